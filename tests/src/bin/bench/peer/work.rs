//! The requests of each load, and the wait for its operations to finish.

use std::{
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use serde_json::{Value, json};

use super::recorded::Kind;
use crate::Result;

/// Templates that reads choose from.
const TEMPLATES: usize = 1000;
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

    /// Waits until all clusters are complete. `made` counts those in the engine; while it grows, the expensive query of the members is
    /// skipped.
    pub(super) async fn at_rest(&self, made: impl Fn() -> usize) -> Result<()> {
        let (started, mut seen) = (Instant::now(), usize::MAX);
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
        if status.ends_with("_FAILED") { Err(format!("a cluster is {status}").into()) } else { Ok(status.to_owned()) }
    }
}

/// Returns a load's script and arguments for each member.
pub(super) async fn scripts(members: &Members, directory: &Path, kind: Kind, run: usize) -> Result<Vec<(PathBuf, Vec<String>)>> {
    let template = |name: &str, coe: &str| {
        json!({"name": name, "flavor_id": "m1.small", "master_flavor_id": "m1.small", "image_id": "atomic", "keypair_id": null,
            "external_network_id": "public", "fixed_network": null, "network_driver": null, "volume_driver": null, "dns_nameserver": "8.8.8.8",
            "docker_volume_size": 1, "coe": coe, "http_proxy": null, "https_proxy": null, "no_proxy": null,
            "labels": {"tier": "bench", "zone": "az-1"}, "tls_disabled": false, "public": false, "registry_enabled": false})
    };
    let (method, body, paths) = match kind {
        Kind::Get => ("GET", "-".to_owned(), templates(members).await?),
        Kind::List => ("GET", "-".to_owned(), vec!["/v1/clustertemplates?limit=100".to_owned()]),
        Kind::MakeTemplate => ("POST", template("@", "kubernetes").to_string(), vec!["/v1/clustertemplates".to_owned()]),
        Kind::MakeCluster => {
            let made = members.ask("/v1/clustertemplates", Some(template("for-clusters", "swarm"))).await?;
            let uuid = made.get("uuid").and_then(Value::as_str).ok_or("a template has no uuid")?;
            let body = json!({"name": "@", "cluster_template_id": uuid, "node_count": 1, "master_count": 1});
            ("POST", body.to_string(), vec!["/v1/clusters".to_owned()])
        }
    };
    let script = directory.join("ask.lua");
    let arguments = |member: usize| {
        let name = format!("{}{run}m{member}-", if kind == Kind::MakeCluster { "c" } else { "t" });
        let mut arguments = vec![members.token.clone(), method.to_owned(), body.clone(), name];
        arguments.extend_from_slice(&paths);
        (script.clone(), arguments)
    };
    Ok((0..members.endpoints.len()).map(arguments).collect())
}

/// Paths of templates that are there.
async fn templates(members: &Members) -> Result<Vec<String>> {
    let page = members.ask(&format!("/v1/clustertemplates?limit={TEMPLATES}"), None).await?;
    let rows = page.get("clustertemplates").and_then(Value::as_array).into_iter().flatten();
    let paths: Vec<String> = rows.filter_map(|row| Some(format!("/v1/clustertemplates/{}", row.get("uuid")?.as_str()?))).collect();
    if paths.is_empty() { Err("there are no templates to read".into()) } else { Ok(paths) }
}
