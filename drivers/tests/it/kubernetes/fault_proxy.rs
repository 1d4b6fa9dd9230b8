//! A proxy that provokes rare conditions on any server. All responses are the server's own, and other clients
//! are unaffected.
//!
//! The first pod watch starts at an expired version (the fake and `cargo xtask kubernetes` ensure that there
//! is one), and the object is modified right before the first apply.

use axum::{Router, body::Body, extract::State};
use bytes::Bytes;
use http::{HeaderMap, Method, StatusCode, Uri, header::CONTENT_TYPE};
use serde_json::json;
use tokio::{net::TcpListener, sync::watch};

use super::server::{Http, JSON, MERGE};

#[derive(Clone)]
pub(super) struct FaultProxy {
    pub(super) address: String,
    server: Http,
    /// Lists and watches of pods, and applies, each with the code that the server gave.
    noted: watch::Sender<Vec<(&'static str, u64)>>,
}

impl FaultProxy {
    pub(super) async fn start(server: Http) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("http://{}", listener.local_addr().unwrap());
        let between = Self { address, server, noted: watch::Sender::new(Vec::new()) };
        let router = Router::new().fallback(pass).with_state(between.clone());
        tokio::spawn(async move { axum::serve(listener, router).await });
        between
    }

    pub(super) fn noted(&self) -> Vec<(&'static str, u64)> {
        self.noted.borrow().clone()
    }

    /// Until so many answers were noted.
    pub(super) async fn until(&self, count: usize) {
        self.noted.subscribe().wait_for(|noted| noted.len() >= count).await.unwrap();
    }

    fn note(&self, verb: &'static str, code: u64) {
        self.noted.send_modify(|noted| noted.push((verb, code)));
    }

    /// Sends a watch with an expired version. The server responds 200 with a single error event.
    async fn late(&self, path: &str) -> (StatusCode, Body) {
        let (rest, _) = path.split_once("&resourceVersion=").unwrap();
        let (status, event) = self.server.get(&format!("{rest}&resourceVersion=1")).await;
        self.note("watch", event["object"]["code"].as_u64().unwrap());
        (StatusCode::from_u16(status).unwrap(), Body::from(format!("{event}\n")))
    }

    async fn modify(&self, path: &str) {
        let change = json!({"metadata": {"labels": {"modified": "yes"}}});
        assert_eq!(self.server.call(Method::PATCH, path, MERGE, &change).await.0, 200);
    }
}

async fn pass(
    State(between): State<FaultProxy>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> (StatusCode, Body) {
    let path = uri.path_and_query().unwrap().as_str();
    let kind = headers.get(CONTENT_TYPE).map_or(JSON, |kind| kind.to_str().unwrap());
    let verb = match uri.path() {
        "/api/v1/pods" => Some(if path.contains("watch=true") { "watch" } else { "list" }),
        _ => kind.contains("apply-patch").then_some("apply"),
    };
    match verb.filter(|verb| between.noted().iter().all(|(noted, _)| noted != verb)) {
        Some("watch") => return between.late(path).await,
        Some("apply") => between.modify(uri.path()).await,
        _ => {}
    }
    let answer = between.server.send(method, path, kind, body.into()).await;
    if let Some(verb) = verb {
        between.note(verb, answer.status().as_u16().into());
    }
    (answer.status(), Body::new(answer.into_body()))
}
