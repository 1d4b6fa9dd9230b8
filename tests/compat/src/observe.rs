//! Starts members on restored data directories and records their behaviour.

use std::{fs, path::Path, time::Duration};

use anyhow::{Context as _, Result, ensure};
use reqwest::{Method, RequestBuilder};
use serde_json::{Map, Value};
use testkit::Wait;

use crate::{
    Interfaces, Kind, Lines,
    group::{Group, LIMIT, MEMBERS, json},
    json::fields,
    openapi, openstack,
    populate::keyed_create,
};

/// Collections whose objects are read one by one, too.
const COLLECTIONS: [&str; 11] = [
    "baymodels",
    "bays",
    "clusters",
    "clustertemplates",
    "containers",
    "federations",
    "nodes",
    "pods",
    "rcs",
    "services",
    "x509keypairs",
];

/// Other paths whose bodies depend on the stored data alone.
const STORED: [&str; 7] = [
    "/v1/quotas",
    "/v1/stats",
    "/v1/certificates/stack",
    "/v1/clusters/stack/nodegroups",
    "/v1/clusters/stack/nodegroups/extra",
    "/v1/clusters/stack/operations",
    "/v1/clusters/stack/events?limit=8",
];

/// Commands that print JSON.
const JSON_COMMANDS: [&str; 7] = [
    "status",
    "member list",
    "ownership map",
    "operation list stack",
    "operation orphans",
    "secrets status",
    "events stack",
];

/// Series that need a periodic pass of the leader, or a refused request.
const LATE_SERIES: [&str; 4] = ["bays", "audit_lag_events", "http_limited_total", "operation_seconds_count"];

pub(crate) struct Observed {
    /// Response bodies by request.
    pub(crate) responses: Value,
    pub(crate) digests: Lines,
    pub(crate) headers: Lines,
    pub(crate) interfaces: Interfaces,
}

/// The export of the project as it is at the end of a run.
pub(crate) enum Export<'a> {
    Record(&'a Path),
    Check(&'a Path),
    Skip,
}

pub(crate) async fn observe(group: &mut Group, export: Export<'_>) -> Result<Observed> {
    let digests = digests(group).await?;

    for member in MEMBERS {
        group.start(member, &[])?;
    }
    let transcript = stored(group).await?;
    group.kill_all().await?;

    let _backend = group.backend().await?;
    let mut cloud = openstack::load(group).await?;
    // The limit spares administrators, so it only serves to produce the metric of limited requests.
    let settings = [("api.project_rate", "1"), ("api.project_burst", "1")];
    for member in MEMBERS {
        group.start(member, &settings)?;
    }
    finish_open_operations(group).await?;
    if let Some(cloud) = &mut cloud {
        openstack::finish(group, cloud).await?;
    }
    // Some metrics and fields appear only at the newest cluster version.
    finalize(group).await?;
    if let Some(cloud) = &mut cloud
        && openstack::has_further_clusters(cloud)
    {
        openstack::replace_workers(group, cloud).await?;
    }
    let document = group.get(1, "/openapi.json").await?;
    let interfaces = Interfaces::from([
        (Kind::Routes, openapi::routes(&document)),
        (Kind::Fields, openapi::fields(&document)),
        (Kind::CliFields, cli_fields(group).await?),
        (Kind::Metrics, metrics(group).await?),
    ]);
    match export {
        Export::Record(file) => {
            fs::write(file, group.tenant_command(&["export"]).await?)?;
            check_applied(group, file).await?;
        }
        Export::Check(file) => check_applied(group, file).await?,
        Export::Skip => {}
    }
    Ok(Observed { responses: transcript.bodies.into(), digests, headers: transcript.headers, interfaces })
}

/// Raises the cluster version to the program's, once every member has announced that.
async fn finalize(group: &Group) -> Result<()> {
    let is_announced = async || {
        let status = group.command(1, &["upgrade", "status", "--json"]).await.unwrap_or_default();
        let status: Value = serde_json::from_str(&status).unwrap_or_default();
        Ok(status["outdated_members"].as_array().is_some_and(Vec::is_empty))
    };
    Wait::every_ms(200, LIMIT).until("all members to announce their version", is_announced).await?;
    group.command(1, &["upgrade", "finalize"]).await?;
    Ok(())
}

/// Fails unless the file matches the project.
async fn check_applied(group: &Group, file: &Path) -> Result<()> {
    let file = file.display().to_string();
    let plan = group.tenant_command(&["apply", "--file", &file, "--plan", "--prune"]).await?;
    // The mock engine starts empty, so the recorded container is lost, and would be started again.
    let is_difference = |line: &str| line.starts_with(['+', '-']) && !line.contains(" state: ");
    ensure!(!plan.lines().any(is_difference), "{file} plans changes:\n{plan}");
    Ok(())
}

/// Starts each member alone. Without a quorum it replays its log as far as it knows it to be committed, and
/// adds nothing.
async fn digests(group: &mut Group) -> Result<Lines> {
    let mut lines = Lines::new();
    for member in MEMBERS {
        group.start(member, &[])?;
        let replayed =
            |status: &Value| status["applied"].as_u64() > Some(0) && status["applied"] == status["committed"];
        group.wait_for(member, "/v1/jeroboam/status", replayed).await?;
        let state = group.get(member, "/v1/jeroboam/digest").await?;
        lines.insert(format!("member {member} at index {}: {}", state["applied"], state["digest"]));
        group.kill_all().await?;
    }
    Ok(lines)
}

/// Reads the stored objects, once member 1 serves.
pub(crate) async fn stored(group: &Group) -> Result<Transcript> {
    group.wait_for(1, "/v1/stats", |_| true).await?;
    let mut transcript = Transcript::default();
    transcript.read_everything(group).await?;
    Ok(transcript)
}

#[derive(Default)]
pub(crate) struct Transcript {
    pub(crate) bodies: Map<String, Value>,
    headers: Lines,
}

impl Transcript {
    async fn read_everything(&mut self, group: &Group) -> Result<()> {
        for collection in COLLECTIONS {
            let list = self.get(group, &format!("/v1/{collection}/detail")).await?;
            let first = list[collection][0]["uuid"]
                .as_str()
                .with_context(|| format!("no {collection} are stored: {list}"))?;
            self.get(group, &format!("/v1/{collection}/{first}")).await?;
            let path = format!("/v1/{collection}");
            self.send(format!("GET {path} without a version"), group.unversioned(1, Method::GET, &path))
                .await?;
        }
        for path in STORED {
            self.get(group, path).await?;
        }
        self.send("POST /v1/baymodels again".to_owned(), keyed_create(group)).await.map(drop)
    }

    async fn get(&mut self, group: &Group, path: &str) -> Result<Value> {
        self.send(format!("GET {path}"), group.request(1, Method::GET, path)).await
    }

    async fn send(&mut self, name: String, request: RequestBuilder) -> Result<Value> {
        let response = request.send().await?;
        let status = response.status();
        let headers: Vec<String> =
            response.headers().keys().map(|header| format!("{name}: {status} {header}")).collect();
        let body: Value = response.json().await?;
        ensure!(status.is_success(), "{name} returned {status}: {body}");
        self.headers.extend(headers);
        self.bodies.insert(name, body.clone());
        Ok(body)
    }
}

async fn finish_open_operations(group: &Group) -> Result<()> {
    for cluster in ["open-docker", "open-stack"] {
        group
            .wait_for(1, &format!("/v1/clusters/{cluster}"), |body| body["status"] == "CREATE_COMPLETE")
            .await?;
    }
    let deleted = |body: &Value| {
        body["clusters"].as_array().is_some_and(|all| all.iter().all(|cluster| cluster["name"] != "doomed"))
    };
    group.wait_for(1, "/v1/clusters", deleted).await?;
    sign(group).await
}

/// Signs a certificate. That needs the cluster's CA key, which the release has encrypted.
pub(crate) async fn sign(group: &Group) -> Result<()> {
    json(group.request(1, Method::POST, "/v1/certificates").json(&signing_request(group).await?))
        .await
        .map(drop)
}

async fn signing_request(group: &Group) -> Result<Value> {
    let cluster = group.get(1, "/v1/clusters/stack").await?;
    Ok(serde_json::json!({"cluster_uuid": cluster["uuid"], "csr": include_str!("../fixtures/request.csr")}))
}

async fn cli_fields(group: &Group) -> Result<Lines> {
    let mut lines = Lines::new();
    for command in JSON_COMMANDS {
        let arguments: Vec<&str> = command.split(' ').chain(["--json"]).collect();
        for value in serde_json::Deserializer::from_str(&group.command(1, &arguments).await?).into_iter() {
            fields(&format!("{command}: "), &value?, &mut lines);
        }
    }
    Ok(lines)
}

/// Collects metrics until the series that appear late are among them, or for half a minute.
async fn metrics(group: &Group) -> Result<Lines> {
    let mut lines = Lines::new();
    for _ in 0..150 {
        group.as_tenant(1, Method::GET, "/v1/bays").send().await?;
        lines.extend(scrape(group).await?);
        if LATE_SERIES.iter().all(|series| lines.contains(*series)) {
            break;
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    Ok(lines)
}

/// The families with their types, and the series with the names of their labels.
async fn scrape(group: &Group) -> Result<Lines> {
    let mut lines = Lines::new();
    for member in MEMBERS {
        let text =
            group.request(member, Method::GET, "/metrics").send().await?.error_for_status()?.text().await?;
        for line in text.lines() {
            if let Some(family) = line.strip_prefix("# TYPE ") {
                lines.insert(family.to_owned());
            } else if let Some((series, _)) = line.rsplit_once(' ').filter(|_| !line.starts_with('#')) {
                let (name, labels) = series.split_once('{').unwrap_or((series, ""));
                lines.insert(name.to_owned());
                lines.extend(
                    labels
                        .split("\",")
                        .filter_map(|pair| Some(format!("{name}{{{}}}", pair.split_once('=')?.0))),
                );
            }
        }
    }
    Ok(lines)
}
