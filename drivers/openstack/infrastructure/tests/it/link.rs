//! The way to the fake cloud: no sockets, so that time can be virtual, and faults chosen for each request.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use async_trait::async_trait;
use bytes::Bytes;
use http::{HeaderMap, Method, Request};
use infrastructure::State;
use openstack_client::{Error, HttpResponse, Transport};
use serde_json::Value;
use testkit::backend::cloud::{Cloud, CloudRequest, Pace};
use tokio::time::{Instant, sleep};

use crate::sample::Log;

pub(crate) const LATENCY: Duration = Duration::from_millis(100);
/// The time that a server, volume or load balancer takes for any action.
pub(crate) const BUILD: Duration = Duration::from_secs(20);

/// The fate of one request.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Fate {
    Normal,
    /// It is accepted, and the resource ends in an error.
    BuildFails,
    Unreachable,
    /// It has no effect, and gets this status.
    Rejected(u16),
    /// It takes effect, and the connection breaks.
    ResponseLost,
    /// It gets a 504, and takes effect this much later.
    Late(Duration),
}

type Script = Box<dyn FnMut(&CloudRequest, &Value) -> Fate + Send>;

pub(crate) struct Shared {
    pub cloud: Cloud,
    pub script: Script,
    /// The changing requests that have reached the cloud.
    pub changes: Vec<String>,
    /// The number of all requests to each service.
    pub counts: BTreeMap<String, u32>,
    /// The resources that the committed ledger had condemned when a request was sent.
    condemned: BTreeSet<String>,
    /// The bodies of the accepted create requests.
    accepted: BTreeSet<String>,
    began: Instant,
}

#[derive(Clone)]
pub(crate) struct Link {
    shared: Arc<Mutex<Shared>>,
    log: Arc<Mutex<Log>>,
}

impl std::fmt::Debug for Link {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Link")
    }
}

impl Shared {
    fn advance(&mut self, fails: bool) {
        let nanoseconds = |time: Duration| time.as_nanos().try_into().unwrap();
        self.cloud.pass(Pace { now: nanoseconds(self.began.elapsed()), takes: nanoseconds(BUILD), fails });
    }
}

impl Link {
    pub(crate) fn new(log: Arc<Mutex<Log>>) -> Self {
        let shared = Shared {
            cloud: Cloud::with_all_services(),
            script: Box::new(|_, _| Fate::Normal),
            changes: Vec::new(),
            counts: BTreeMap::new(),
            condemned: BTreeSet::new(),
            accepted: BTreeSet::new(),
            began: Instant::now(),
        };
        Self { shared: Arc::new(Mutex::new(shared)), log }
    }

    pub(crate) fn shared(&self) -> MutexGuard<'_, Shared> {
        let mut shared = self.shared.lock().unwrap();
        shared.advance(false);
        shared
    }

    /// In every test, a deletion must name a condemned ID.
    fn check(&self, method: &Method, path: &str, body: &Value) {
        let is_forced = body.get("forceDelete").is_some();
        if (method == Method::DELETE && !path.contains("security-group-rules")) || is_forced {
            let id = path.trim_end_matches("/action").rsplit('/').next().unwrap();
            let mut shared = self.shared.lock().unwrap();
            let log = self.log.lock().unwrap();
            shared.condemned.extend(
                log.ledger
                    .entries()
                    .filter(|entry| entry.state == State::Condemned)
                    .filter_map(|entry| entry.id.clone()),
            );
            assert!(shared.condemned.contains(id), "{path} was not condemned");
        }
    }

    fn execute(&self, request: &CloudRequest, body: &Value, fails: bool) -> HttpResponse {
        let mut shared = self.shared.lock().unwrap();
        shared.advance(fails);
        let (response, _) = shared.cloud.execute(request, "");
        if request.changes() {
            shared.changes.push(request.line.clone());
            let has_mark = request.line.starts_with("POST")
                && body.to_string().contains(&format!("{} ", crate::sample::CLUSTER));
            assert!(
                !has_mark || response.status >= 300 || shared.accepted.insert(body.to_string()),
                "created twice: {body}"
            );
        }
        let headers = response
            .token
            .iter()
            .map(|token| ("x-subject-token".parse().unwrap(), token.parse().unwrap()))
            .collect();
        HttpResponse {
            status: response.status.try_into().unwrap(),
            headers,
            body: response.body.to_string().into(),
        }
    }
}

#[async_trait]
impl Transport for Link {
    async fn send(&self, service: &str, request: Request<Bytes>) -> Result<HttpResponse, Error> {
        let (mut head, bytes) = request.into_parts();
        head.headers.insert("host", "cloud.test".parse().unwrap());
        let request = CloudRequest::read(&head, &bytes).unwrap();
        let body = serde_json::from_slice(&bytes).unwrap_or_default();
        self.check(&head.method, head.uri.path(), &body);
        let fate = {
            let mut shared = self.shared.lock().unwrap();
            *shared.counts.entry(service.to_owned()).or_default() += 1;
            (shared.script)(&request, &body)
        };
        let link = self.clone();
        let service = service.to_owned();
        let reason = "injected".to_owned();
        let error = |status: u16| {
            let headers =
                HeaderMap::from_iter((status == 429).then(|| ("retry-after".parse().unwrap(), 3.into())));
            Ok(HttpResponse { status: status.try_into().unwrap(), headers, body: "injected".into() })
        };
        let delay = match fate {
            Fate::Unreachable => return Err(Error::Unreachable { service, reason }),
            Fate::Rejected(status) => return error(status),
            Fate::Late(delay) => delay,
            _ => LATENCY,
        };
        // A request that is on its way takes effect even if its sender dies.
        let response = tokio::spawn(async move {
            sleep(delay).await;
            link.execute(&request, &body, fate == Fate::BuildFails)
        });
        match fate {
            Fate::Late(_) => error(504),
            Fate::ResponseLost => response.await.map(|_| Err(Error::Lost { service, reason })).unwrap(),
            _ => Ok(response.await.unwrap()),
        }
    }
}
