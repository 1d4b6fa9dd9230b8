//! The two servers of the contract tests: the fake, and the real one whose kubeconfig is at
//! `JEROBOAM_TEST_KUBERNETES` (see `cargo xtask kubernetes env`).

use std::{io::Write, path::PathBuf, sync::Arc, time::Duration};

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

/// An image that needs no pull: hollow nodes run nothing, and real ones have it preloaded.
pub(super) const IMAGE: &str = "jeroboam-test:1";
pub(super) const JSON: &str = "application/json";
pub(super) const MERGE: &str = "application/merge-patch+json";
/// The limit of every wait for a real server.
pub(super) const LIMIT: Duration = Duration::from_secs(120);

/// Declares the tests `fake::NAME` and `real::NAME` for each function that takes a [`Server`].
macro_rules! on_both_servers {
    ($($name:ident),* $(,)?) => {
        mod fake {
            $(#[tokio::test]
            async fn $name() {
                super::$name(&super::Server::fake()).await;
            })*
        }
        mod real {
            $(#[tokio::test]
            async fn $name() {
                let Some(server) = super::Server::real() else { return };
                super::$name(&server).await;
            })*
        }
    };
}
pub(super) use on_both_servers;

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

/// Returns an unused seed.
pub(crate) fn fresh() -> u128 {
    let text = std::fs::read_to_string("/proc/sys/kernel/random/uuid").unwrap();
    text.trim().parse::<Uuid>().unwrap().as_u128() & !0xffff
}

pub(super) fn skipped(why: &str) {
    // Bypasses the test harness, which captures the output of passing tests.
    std::io::stderr()
        .write_all(format!("SKIPPED: no Kubernetes to test against: {why}\n").as_bytes())
        .unwrap();
}

/// Polls until `check` returns a value.
pub(crate) async fn eventually<T>(what: &str, check: impl AsyncFn() -> Option<T>) -> T {
    let polls = async {
        loop {
            if let Some(value) = check().await {
                return value;
            }
            tokio::time::sleep(Duration::from_millis(250)).await;
        }
    };
    tokio::time::timeout(LIMIT, polls).await.unwrap_or_else(|_| panic!("timed out waiting until {what}"))
}
