//! The fake Kubernetes API on a port of its own, with faults for single requests.

use std::{
    collections::VecDeque,
    net::Ipv4Addr,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use futures::{Stream, StreamExt as _, stream};
use hyper::{Response, body::Bytes, http::request::Parts};
use tokio::time::sleep;

use super::{Kubernetes, KubernetesRequest, verbs::failure};
use crate::{
    Error,
    backend::listener::{self, Body, Listener, Lost},
};

/// The number of requests that are remembered.
const REMEMBERED: usize = 10_000;

/// A fault for one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The request gets this status and has no effect.
    Status(u16),
    /// It takes effect, but the connection breaks without a response.
    Lost,
    /// It takes effect, but the response is delayed by so many seconds.
    Slow(u64),
    /// Another client modifies the object just before.
    ConcurrentWrite,
}

/// A request that the server has received.
#[derive(Clone, Debug)]
pub struct Received {
    /// The HTTP method.
    pub method: String,
    /// The path, without the query.
    pub path: String,
    /// See [`KubernetesRequest::verb`].
    pub verb: &'static str,
    /// The header `Jeroboam-Epoch`.
    pub epoch: Option<String>,
    /// The header `Authorization`.
    pub authorization: Option<String>,
}

#[derive(Debug, Default)]
struct State {
    kubernetes: Kubernetes,
    /// The queued faults, each with the method that it waits for.
    faults: Vec<(String, Fault)>,
    received: VecDeque<Received>,
    bulk: Option<Bytes>,
}

/// A running Kubernetes API; it ends when dropped.
#[derive(Debug)]
pub struct FakeKubernetes {
    /// Has the server's address, and turns on TLS.
    pub listener: Listener,
    state: Arc<Mutex<State>>,
}

impl FakeKubernetes {
    /// The string that stands for the value of [`Self::set_bulk`].
    pub const BULK: &str = "<bulk>";

    /// Listens on a free port of 127.0.0.1. It needs a Tokio runtime.
    pub fn start() -> Result<Self, Error> {
        Self::start_at((Ipv4Addr::LOCALHOST, 0).into())
    }

    /// Listens at this address.
    pub fn start_at(address: std::net::SocketAddr) -> Result<Self, Error> {
        let state = Arc::new(Mutex::default());
        let served = Arc::clone(&state);
        Ok(Self {
            listener: Listener::start(address, move |head, body| serve(Arc::clone(&served), head, body))?
                .with_http2(),
            state,
        })
    }

    /// Reads or changes the objects, between two requests.
    pub fn with<T>(&self, work: impl FnOnce(&mut Kubernetes) -> T) -> T {
        work(&mut lock(&self.state).kubernetes)
    }

    /// Serves this JSON in place of each string [`Self::BULK`], so that large objects cost the fake neither
    /// memory nor time.
    pub fn set_bulk(&self, json: String) {
        lock(&self.state).bulk = Some(json.into());
    }

    /// Queues a fault for the next request with this method that has none yet.
    pub fn inject(&self, method: &str, fault: Fault) {
        lock(&self.state).faults.push((method.to_owned(), fault));
    }

    /// Returns the latest requests, in order.
    pub fn received(&self) -> Vec<Received> {
        lock(&self.state).received.iter().cloned().collect()
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

impl State {
    /// Records a request, and takes its fault from the queue.
    fn receive(&mut self, head: &Parts, request: &KubernetesRequest) -> Option<Fault> {
        let [epoch, authorization] = ["jeroboam-epoch", "authorization"]
            .map(|name| Some(head.headers.get(name)?.to_str().ok()?.to_owned()));
        self.received.push_back(Received {
            method: head.method.to_string(),
            path: request.path.clone(),
            verb: request.verb(),
            epoch,
            authorization,
        });
        if self.received.len() > REMEMBERED {
            self.received.pop_front();
        }
        let index = self.faults.iter().position(|(method, _)| method == head.method.as_str())?;
        Some(self.faults.remove(index).1)
    }
}

fn expanded(json: &str, bulk: &Bytes) -> impl Stream<Item = Bytes> + use<> {
    let marker = format!("{:?}", FakeKubernetes::BULK);
    stream::iter(Vec::from_iter(
        json.split(&marker).flat_map(|piece| [bulk.clone(), piece.to_owned().into()]).skip(1),
    ))
}

async fn serve(state: Arc<Mutex<State>>, head: Parts, body: Bytes) -> Result<Response<Body>, Lost> {
    let request = KubernetesRequest::read("", &head, &body).ok_or(Lost)?;
    let (fault, response) = {
        let state = &mut *lock(&state);
        let fault = state.receive(&head, &request);
        let kubernetes = &mut state.kubernetes;
        if fault == Some(Fault::ConcurrentWrite) && kubernetes.get(&request.path).is_object() {
            kubernetes.set(&request.path, kubernetes.get(&request.path));
        }
        let response = match (fault, kubernetes.watch(&request), state.bulk.clone()) {
            (Some(Fault::Status(code)), ..) => listener::response(failure(code, "", "an injected fault")),
            (_, Some(lines), None) => listener::streamed(lines),
            (_, Some(lines), Some(bulk)) => listener::streamed(
                lines.flat_map(move |line| expanded(&String::from_utf8_lossy(&line), &bulk)),
            ),
            (_, None, bulk) => match (kubernetes.execute(&request).0, bulk) {
                (answer, Some(bulk)) if answer.status == 200 && answer.body.is_object() => {
                    listener::streamed(expanded(&answer.body.to_string(), &bulk))
                }
                (answer, _) => listener::response(answer),
            },
        };
        (fault, response)
    };
    match fault {
        Some(Fault::Lost) => return Err(Lost),
        Some(Fault::Slow(seconds)) => sleep(Duration::from_secs(seconds)).await,
        _ => {}
    }
    Ok(response)
}
