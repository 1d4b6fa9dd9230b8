//! A mock or a real Marathon with its Mesos master.
//!
//! `JEROBOAM_TEST_MARATHON` is the URL of a real one, with the master on the same host, two agents that have
//! [`IMAGE`], and a supervisor that restarts it. The tests restart it and fill its limits, so they must run
//! one at a time, and on a Marathon of their own.

use std::{sync::Arc, time::Duration};

use drivers::Settings;
use drivers_contract::Fixture;
use drivers_core::{
    DesiredCluster, DesiredWorkload, Engine, Error, Mark, ObservedWorkload, Progress, Registry,
};
use http::{Method, Request, header::CONTENT_TYPE};
use openstack_client::{HttpTransport, Limits, Transport as _};
use serde_json::Value;
use testkit::{
    Clock, RandomSource,
    backend::{Backend, Journal, Script},
};
use uuid::Uuid;

use crate::contract_kit::{eventually, fresh, skipped};

pub(super) const IMAGE: &str = "busybox:1";

/// A Marathon, and a cluster that is new to it.
pub(super) struct Server {
    pub(super) registry: Registry,
    pub(super) desired: DesiredCluster,
    address: String,
    http: HttpTransport,
    mock: Option<Backend>,
}

impl Server {
    pub(super) async fn mock() -> Self {
        let (clock, random) = (Clock::start(), RandomSource::seeded(1));
        let backend = Backend::start(clock, random, Script::default(), Journal::default()).await.unwrap();
        let server = Self::new(backend.marathon(), vec![backend.marathon()]);
        Self { mock: Some(backend), ..server }
    }

    /// Prints SKIPPED if there is none.
    pub(super) fn real() -> Option<Self> {
        let address = std::env::var("JEROBOAM_TEST_MARATHON").ok();
        if address.is_none() {
            skipped("JEROBOAM_TEST_MARATHON is not set");
        }
        Some(Self::new(address?, Vec::new()))
    }

    fn new(address: String, masters: Vec<String>) -> Self {
        let server = drivers_marathon::Server { address: address.clone(), masters, ..Default::default() };
        let marathon = Some(drivers_marathon::Settings { servers: [("lab".to_owned(), server)].into() });
        Self {
            registry: drivers::registry(&Settings { marathon, ..Settings::default() }).unwrap(),
            desired: new_cluster(),
            address,
            http: HttpTransport::new(Limits::default(), None).unwrap(),
            mock: None,
        }
    }

    pub(super) fn mark(&self, operation: u128) -> Mark {
        Mark { cluster: self.desired.id, epoch: 1, operation: Uuid::from_u128(operation).into() }
    }

    /// Creates the cluster, and connects to it.
    pub(super) async fn engine(&self) -> Arc<dyn Engine> {
        let provisioner = self.registry.provisioner(&self.desired).unwrap();
        let provisioned = done(async || provisioner.create(&self.mark(1), &self.desired).await).await;
        self.registry.connect(&self.desired, &provisioned.unwrap()).unwrap()
    }

    pub(super) async fn fixture(&self) -> Fixture {
        Fixture {
            engine: self.engine().await,
            image: IMAGE.to_owned(),
            cluster: self.desired.id,
            seed: fresh(),
        }
    }

    /// Returns the ID of the cluster's group.
    pub(super) fn group(&self) -> String {
        format!("/jeroboam/{}", self.desired.id)
    }

    /// Returns the status and the JSON body of a request that is not the product's. The status is 0 without a
    /// response.
    pub(super) async fn call(&self, method: Method, path: &str, body: &Value) -> (u16, Value) {
        let request = Request::builder().method(method).uri(format!("{}{path}", self.address));
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let request = request.header(CONTENT_TYPE, "application/json").body(body.into()).unwrap();
        let Ok(response) = self.http.send("Marathon", request).await else { return (0, Value::Null) };
        (response.status.as_u16(), serde_json::from_slice(&response.body).unwrap_or_default())
    }

    pub(super) async fn get(&self, path: &str) -> (u16, Value) {
        self.call(Method::GET, path, &Value::Null).await
    }

    pub(super) async fn delete(&self, path: &str) -> (u16, Value) {
        self.call(Method::DELETE, path, &Value::Null).await
    }

    /// Returns an app with all embedded resources.
    pub(super) async fn app(&self, id: &str) -> Value {
        let embed = "embed=app.tasks&embed=app.deployments&embed=app.lastTaskFailure";
        self.get(&format!("/v2/apps{id}?{embed}")).await.1["app"].take()
    }

    pub(super) async fn await_no_deployments(&self) {
        let is_idle = async || self.get("/v2/deployments").await.1.as_array()?.is_empty().then_some(());
        eventually("no deployment is left", is_idle).await;
    }

    pub(super) async fn restart(&self) {
        assert_eq!(self.delete("/v2/leader").await.0, 200);
        if self.mock.is_none() {
            eventually("Marathon exits", async || (self.get("/v2/apps").await.0 == 0).then_some(())).await;
        }
        eventually("Marathon is back", async || (self.get("/v2/apps").await.0 == 200).then_some(())).await;
    }

    /// Deletes the cluster, which must leave not even its group.
    pub(super) async fn clean_up(&self) {
        let provisioner = self.registry.provisioner(&self.desired).unwrap();
        let last = Mark { epoch: u64::MAX, ..self.mark(1) };
        done(async || provisioner.delete(&last, &self.desired).await).await.unwrap();
        assert_eq!(self.get(&format!("/v2/groups{}", self.group())).await.0, 404);
        self.await_no_deployments().await;
    }
}

/// Returns a cluster of the driver `marathon` with an unused ID.
pub(super) fn new_cluster() -> DesiredCluster {
    DesiredCluster {
        id: Uuid::from_u128(fresh()).into(),
        coe: "mesos".to_owned(),
        driver: drivers_marathon::NAME.to_owned(),
        ..DesiredCluster::default()
    }
}

/// Repeats a call, as the owner would, until it is done or has failed for good.
pub(super) async fn done<T>(call: impl AsyncFn() -> Result<Progress<T>, Error>) -> Result<T, Error> {
    let attempt = async || match call().await {
        Ok(Progress::Done(value)) => Some(Ok(value)),
        Ok(Progress::Working { .. }) | Err(Error::Busy { .. }) => None,
        Err(error) => Some(Err(error)),
    };
    eventually("the call is done", attempt).await
}

pub(super) async fn applied(
    engine: &Arc<dyn Engine>,
    mark: &Mark,
    desired: &DesiredWorkload,
) -> Result<ObservedWorkload, Error> {
    done(async || engine.apply(mark, desired).await).await
}

pub(super) async fn withdrawn(
    engine: &Arc<dyn Engine>,
    mark: &Mark,
    desired: &DesiredWorkload,
) -> Result<(), Error> {
    done(async || engine.withdraw(mark, desired.id, &desired.name).await).await
}

/// Long enough for Marathon to launch a task that it is going to launch.
pub(super) fn launch_time(server: &Server) -> Duration {
    if server.mock.is_some() { Duration::from_millis(300) } else { Duration::from_secs(20) }
}
