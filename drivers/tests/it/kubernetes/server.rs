//! The two servers of the contract tests: the fake, and the real one whose kubeconfig is at
//! `JEROBOAM_TEST_KUBERNETES` (see `cargo xtask kubernetes env`).

use std::{
    future::{Ready, ready},
    path::PathBuf,
    sync::Arc,
};

use drivers_core::{Access, Engine};
use drivers_engines::kubernetes::{Client, KubernetesEngine, kubeconfig};
use http::{Method, Request, Response, header::CONTENT_TYPE};
use kube::{
    client::Body,
    config::{Config, Kubeconfig},
};
use model::id::ClusterId;
use serde_json::Value;
use testkit::backend::kubernetes::FakeKubernetes;
use uuid::Uuid;

use crate::contract_kit::{self, fresh};

/// An image that needs no pull: hollow nodes run nothing, and real ones have it preloaded.
pub(super) const IMAGE: &str = "jeroboam-test:1";
pub(super) const JSON: &str = "application/json";
pub(super) const MERGE: &str = "application/merge-patch+json";

/// An API server, and a cluster ID that is new to it.
pub(super) struct Server {
    pub(super) cluster: ClusterId,
    pub(super) http: Http,
    pub(super) fake: Option<FakeKubernetes>,
    client: Arc<Client>,
}

impl Server {
    pub(super) fn fake() -> Self {
        let fake = super::start();
        let url = fake.listener.url();
        let server = kubeconfig::Server { address: url.clone(), access: Access::default() };
        Self { fake: Some(fake), ..Self::new(server, Config::new(url.parse().unwrap())) }
    }

    pub(super) fn mock() -> Ready<Self> {
        ready(Self::fake())
    }

    /// Each test removes its own objects.
    pub(super) fn clean_up(self) -> Ready<()> {
        drop(self);
        ready(())
    }

    /// Prints SKIPPED if there is none.
    pub(super) fn real() -> Option<Self> {
        let Some(path) = std::env::var_os("JEROBOAM_TEST_KUBERNETES").map(PathBuf::from) else {
            skipped("JEROBOAM_TEST_KUBERNETES names no kubeconfig; `cargo xtask kubernetes up` starts one");
            return None;
        };
        Some(Self::new(
            kubeconfig::read(&path).unwrap(),
            Config::try_from(Kubeconfig::read_from(&path).unwrap()).unwrap(),
        ))
    }

    fn new(server: kubeconfig::Server, mut config: Config) -> Self {
        // The tests need to see a 429.
        config.proxy_url = None;
        config.default_retry = false;
        let client = Arc::new(Client::new(&server.address, server.access).unwrap());
        Self {
            cluster: Uuid::from_u128(fresh()).into(),
            http: Http(config.try_into().unwrap()),
            fake: None,
            client,
        }
    }

    pub(super) fn engine(&self) -> Arc<dyn Engine> {
        Arc::new(KubernetesEngine::new(Arc::clone(&self.client), self.cluster, None))
    }
}

/// A client that is not the product's, and returns every response as it is.
#[derive(Clone)]
pub(super) struct Http(kube::Client);

impl Http {
    pub(super) async fn send(
        &self,
        method: Method,
        path: &str,
        content_type: &str,
        body: Vec<u8>,
    ) -> Response<Body> {
        let request = Request::builder().method(method).uri(path).header(CONTENT_TYPE, content_type);
        self.0.send(request.body(Body::from(body)).unwrap()).await.unwrap()
    }

    /// Returns the status and the body. A body that is not JSON becomes a string.
    pub(super) async fn call(
        &self,
        method: Method,
        path: &str,
        content_type: &str,
        body: &Value,
    ) -> (u16, Value) {
        let body = if body.is_null() { Vec::new() } else { body.to_string().into_bytes() };
        let response = self.send(method, path, content_type, body).await;
        let status = response.status().as_u16();
        let body = response.into_body().collect_bytes().await.unwrap();
        (status, serde_json::from_slice(&body).unwrap_or_else(|_| String::from_utf8_lossy(&body).into()))
    }

    pub(super) async fn get(&self, path: &str) -> (u16, Value) {
        self.call(Method::GET, path, JSON, &Value::Null).await
    }
}

pub(super) fn skipped(why: &str) {
    contract_kit::skipped(&format!("no Kubernetes to test against: {why}"));
}
