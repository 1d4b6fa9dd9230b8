//! A proxy that provokes rare conditions on a real server. All responses are the server's own, and other clients are unaffected.
//!
//! The first pod watch starts at an expired version (`cargo xtask kubernetes` ensures that there is one), and the object is modified right
//! before the first apply.

use std::path::Path;

use axum::{Router, body::Body, extract::State};
use bytes::Bytes;
use http::{HeaderMap, Method, Request, Response, StatusCode, Uri, header::CONTENT_TYPE};
use kube::config::{Config, Kubeconfig};
use serde_json::Value;
use tokio::{net::TcpListener, sync::watch};

#[derive(Clone)]
pub(super) struct FaultProxy {
    pub(super) address: String,
    server: kube::Client,
    /// Lists and watches of pods, and applies, each with the code that the server gave.
    noted: watch::Sender<Vec<(&'static str, u64)>>,
}

impl FaultProxy {
    pub(super) async fn start(kubeconfig: &Path) -> Self {
        let mut config = Config::try_from(Kubeconfig::read_from(kubeconfig).unwrap()).unwrap();
        config.proxy_url = None;
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("http://{}", listener.local_addr().unwrap());
        let between = Self { address, server: kube::Client::try_from(config).unwrap(), noted: watch::Sender::new(Vec::new()) };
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

    async fn ask(&self, method: Method, path: &str, kind: &str, body: Bytes) -> Response<kube::client::Body> {
        let request = Request::builder().method(method).uri(path).header(CONTENT_TYPE, kind);
        self.server.send(request.body(kube::client::Body::from(body)).unwrap()).await.unwrap()
    }

    /// Sends a watch with an expired version. The server responds 200 with a single error event.
    async fn late(&self, path: &str) -> (StatusCode, Body) {
        let (rest, _) = path.split_once("&resourceVersion=").unwrap();
        let answer = self.ask(Method::GET, &format!("{rest}&resourceVersion=1"), "application/json", Bytes::new()).await;
        let status = answer.status();
        let told = answer.into_body().collect_bytes().await.unwrap();
        let event: Value = serde_json::from_slice(&told).unwrap();
        self.note("watch", event["object"]["code"].as_u64().unwrap());
        (status, Body::from(told))
    }

    async fn meddle(&self, path: &str) {
        let change = Bytes::from_static(br#"{"metadata": {"labels": {"meddled": "yes"}}}"#);
        let answer = self.ask(Method::PATCH, path, "application/merge-patch+json", change).await;
        assert_eq!(answer.status(), StatusCode::OK);
    }
}

async fn pass(State(between): State<FaultProxy>, method: Method, uri: Uri, headers: HeaderMap, body: Bytes) -> (StatusCode, Body) {
    let path = uri.path_and_query().unwrap().as_str();
    let kind = headers.get(CONTENT_TYPE).map_or("application/json", |kind| kind.to_str().unwrap());
    let verb = match uri.path() {
        "/api/v1/pods" => Some(if path.contains("watch=true") { "watch" } else { "list" }),
        _ => kind.contains("apply-patch").then_some("apply"),
    };
    match verb.filter(|verb| between.noted().iter().all(|(noted, _)| noted != verb)) {
        Some("watch") => return between.late(path).await,
        Some("apply") => between.meddle(uri.path()).await,
        _ => {}
    }
    let answer = between.ask(method, path, kind, body).await;
    if let Some(verb) = verb {
        between.note(verb, answer.status().as_u16().into());
    }
    (answer.status(), Body::new(answer.into_body()))
}
