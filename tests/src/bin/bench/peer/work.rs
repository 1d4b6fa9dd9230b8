//! The requests of each load, and the wait for its operations to finish.

use std::time::{Duration, Instant};

use load::{Call, Rest};
use serde_json::{Value, json};

use super::recorded::Kind;
use crate::{READ_OBJECTS, Result};

/// Time limit for clusters to complete after a load.
const REST: Duration = Duration::from_secs(600);
/// The poll interval.
const LOOK: Duration = Duration::from_millis(500);
/// The status of a created cluster.
const COMPLETE: &str = "CREATE_COMPLETE";

/// The members as the holder of a token sees them.
pub(super) struct Members {
    client: reqwest::Client,
    endpoints: Vec<String>,
    token: String,
}

impl Members {
    /// Creates a client for the members at these `host:port`s.
    pub(super) fn new(endpoints: &[String], token: &str) -> Result<Self> {
        let client = reqwest::Client::builder().no_proxy().timeout(Duration::from_secs(60)).build()?;
        Ok(Self { client, endpoints: endpoints.to_vec(), token: token.to_owned() })
    }

    /// Sends a request to the first member and returns the JSON response.
    pub(super) async fn ask(&self, path: &str, body: Option<Value>) -> Result<Value> {
        let url = format!("http://{}{path}", self.endpoints.first().ok_or("there are no members")?);
        let request = match body {
            None => self.client.get(url),
            Some(body) => self.client.post(url).json(&body),
        };
        Ok(request.header("x-auth-token", &self.token).send().await?.error_for_status()?.json().await?)
    }

    /// Waits until all clusters are complete. `made` counts those in the engine; while it grows, the
    /// expensive query of the members is skipped.
    pub(super) async fn at_rest(&self, made: impl Fn() -> usize) -> Result<()> {
        let started = Instant::now();
        let mut seen = usize::MAX;
        while started.elapsed() < REST {
            tokio::time::sleep(LOOK).await;
            let now = made();
            if now == seen && self.last_status().await? == COMPLETE {
                return Ok(());
            }
            seen = now;
        }
        Err(format!("the clusters were not complete within {} s", REST.as_secs()).into())
    }

    /// Returns the alphabetically last status of all clusters. The complete status sorts first.
    async fn last_status(&self) -> Result<String> {
        let page = self.ask("/v1/clusters?sort_key=status&sort_dir=desc&limit=1", None).await?;
        let status = page.pointer("/clusters/0/status").and_then(Value::as_str).unwrap_or(COMPLETE);
        if status.ends_with("_FAILED") {
            Err(format!("a cluster is {status}").into())
        } else {
            Ok(status.to_owned())
        }
    }
}

/// Returns a load's request.
pub(super) async fn call(members: &Members, kind: Kind) -> Result<Call> {
    let template = |name: &str, coe: &str| {
        json!({
            "name": name,
            "flavor_id": "m1.small",
            "master_flavor_id": "m1.small",
            "image_id": "atomic",
            "keypair_id": null,
            "external_network_id": "public",
            "fixed_network": null,
            "network_driver": null,
            "volume_driver": null,
            "dns_nameserver": "8.8.8.8",
            "docker_volume_size": 1,
            "coe": coe,
            "http_proxy": null,
            "https_proxy": null,
            "no_proxy": null,
            "labels": {"tier": "bench", "zone": "az-1"},
            "tls_disabled": false,
            "public": false,
            "registry_enabled": false,
        })
    };
    let (body, paths) = match kind {
        Kind::Get => (None, templates(members).await?),
        Kind::List => (None, vec!["/v1/clustertemplates?limit=100".to_owned()]),
        Kind::MakeTemplate => {
            (Some(template(load::NAME, "kubernetes")), vec!["/v1/clustertemplates".to_owned()])
        }
        Kind::MakeCluster => {
            let made = members.ask("/v1/clustertemplates", Some(template("for-clusters", "swarm"))).await?;
            let uuid = made.get("uuid").and_then(Value::as_str).ok_or("a template has no uuid")?;
            let body =
                json!({"name": load::NAME, "cluster_template_id": uuid, "node_count": 1, "master_count": 1});
            (Some(body), vec!["/v1/clusters".to_owned()])
        }
    };
    let headers = vec![
        ("x-auth-token", members.token.clone()),
        ("openstack-api-version", "container-infra latest".to_owned()),
    ];
    Ok(Call::Rest(Rest { paths, headers, body: body.map(|body| body.to_string()), keyed: false }))
}

/// Paths of templates that are there.
async fn templates(members: &Members) -> Result<Vec<String>> {
    let page = members.ask(&format!("/v1/clustertemplates?limit={READ_OBJECTS}"), None).await?;
    let rows = page.get("clustertemplates").and_then(Value::as_array).into_iter().flatten();
    let paths: Vec<String> =
        rows.filter_map(|row| Some(format!("/v1/clustertemplates/{}", row.get("uuid")?.as_str()?))).collect();
    if paths.is_empty() { Err("there are no templates to read".into()) } else { Ok(paths) }
}
