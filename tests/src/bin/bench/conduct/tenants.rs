//! The tenants' requests, spread over all members.

use std::{
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};

use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::{Result, jeroboam};

/// The number of projects. Each gets [`CLUSTERS_PER_PROJECT`] clusters before the next one gets any.
pub(super) const PROJECTS: usize = 2000;
const CLUSTERS_PER_PROJECT: usize = 5;
/// The attempts of a request while the group is overloaded.
const ATTEMPTS: usize = 100;
/// The interval of all waits.
const PAUSE: Duration = Duration::from_millis(200);
/// The time limit for a cluster to show a state.
const TIMEOUT: Duration = Duration::from_secs(600);

/// A client for all projects.
pub(super) struct Tenants {
    members: Vec<String>,
    /// Numbers the requests, and so selects their members and idempotency keys.
    sent: AtomicUsize,
    http: reqwest::Client,
}

/// A tenant's cluster.
#[derive(Clone)]
pub(super) struct Cluster {
    pub id: String,
    token: String,
}

impl Tenants {
    pub(super) fn new(members: Vec<String>) -> Result<Self> {
        let http = reqwest::Client::builder().no_proxy().timeout(Duration::from_secs(60)).build()?;
        Ok(Self { members, sent: AtomicUsize::new(0), http })
    }

    /// Creates a template, which must be public, and returns its ID.
    pub(super) async fn create_template(&self, body: &Value) -> Result<Value> {
        Ok(self.send(jeroboam::ADMIN, "clustertemplates", Some(body)).await?["uuid"].take())
    }

    /// Requests the cluster with this number.
    pub(super) async fn create(&self, number: usize, mut body: Value) -> Result<Cluster> {
        let token = jeroboam::tenant(number / CLUSTERS_PER_PROJECT % PROJECTS);
        body["name"] = format!("c{number}").into();
        let created = self.send(&token, "clusters", Some(&body)).await?;
        Ok(Cluster { id: created["uuid"].as_str().ok_or("a new cluster has no ID")?.to_owned(), token })
    }

    pub(super) async fn resize(&self, Cluster { id, token }: &Cluster, workers: u64) -> Result<()> {
        self.send(token, &format!("clusters/{id}/actions/resize"), Some(&json!({"node_count": workers})))
            .await
            .map(drop)
    }

    /// Waits until a field of the cluster has this value, and returns the cluster. A failed operation is an
    /// error.
    pub(super) async fn wait_for(
        &self,
        Cluster { id, token }: &Cluster,
        field: &str,
        value: &str,
    ) -> Result<Value> {
        let end = Instant::now() + TIMEOUT;
        loop {
            let shown = self.send(token, &format!("clusters/{id}"), None).await?;
            if shown[field] == value {
                return Ok(shown);
            }
            if Instant::now() > end
                || shown["status"].as_str().is_some_and(|status| status.ends_with("_FAILED"))
            {
                let [status, reason, health] =
                    ["status", "status_reason", "health_status_reason"].map(|field| &shown[field]);
                return Err(format!(
                    "the cluster {id} does not reach {field} {value}: {status}, {reason}, {health}"
                )
                .into());
            }
            sleep(PAUSE).await;
        }
    }

    /// Sends a POST request with a body, or else a GET request.
    async fn send(&self, token: &str, path: &str, body: Option<&Value>) -> Result<Value> {
        let number = self.sent.fetch_add(1, Ordering::Relaxed);
        for member in self.members.iter().cycle().skip(number % self.members.len()).take(ATTEMPTS) {
            let request = self.http.request(
                if body.is_some() { Method::POST } else { Method::GET },
                format!("http://{member}/v1/{path}"),
            );
            let request = request
                .header("x-auth-token", token)
                .header("openstack-api-version", "container-infra latest");
            let request = body
                .into_iter()
                .fold(request, |request, body| request.header("idempotency-key", number).json(body));
            // The member may have closed this connection while it was idle.
            let Ok(response) = request.send().await else { continue };
            match response.status().as_u16() {
                200..300 => return Ok(response.json().await?),
                503 => sleep(PAUSE).await,
                status => return Err(format!("/v1/{path}: {status} {}", response.text().await?).into()),
            }
        }
        Err(format!("/v1/{path} keeps failing").into())
    }
}
