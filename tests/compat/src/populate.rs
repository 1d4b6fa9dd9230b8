//! Fills three members with every kind of object, and leaves their data directories in three different
//! conditions.
//!
//! * Member 1 is killed with its whole history in the log and nothing flushed.
//! * Member 2 takes a snapshot, purges its log, and is killed.
//! * Member 3 joins late, installs that snapshot, and stops gracefully.

use std::time::Duration;

use anyhow::{Context as _, Result};
use reqwest::Method;
use serde_json::{Value, json};
use testkit::backend::Script;

use crate::{
    group::{Group, json},
    openstack,
};

/// Clusters that are complete in the fixture: name, driver and COE.
const CLUSTERS: [(&str, &str, &str); 5] = [
    ("docker", "local", "swarm"),
    ("doomed", "local", "swarm"),
    ("stack", "heat", "swarm-mode"),
    ("namespace", "attach", "kubernetes"),
    ("apps", "marathon", "mesos"),
];

pub(crate) async fn populate(group: &mut Group) -> Result<()> {
    let backend = group.backend().await?;
    let mut cloud = group.cloud().await?;
    group.command(1, &["pki", "key", &group.path("secrets.key")]).await?;
    group.start(1, &[("cluster.bootstrap", "true")])?;
    group.wait_for(1, "/v1/jeroboam/members", |body| body["members"][0]["incarnation"] == 1).await?;
    join(group, 2, &[("raft.keep_entries", "100")]).await?;
    clusters(group).await?;
    workloads(group).await?;
    records(group).await?;

    // Enough entries for member 2 to purge its log, so that it can bring member 3 up to date by a snapshot
    // only.
    for _ in 0..120 {
        group.command(1, &["member", "undrain", "1"]).await?;
    }
    group.command(1, &["member", "transfer-leader", "2"]).await?;
    group.command(2, &["snapshot"]).await?;
    group.wait_for(2, "/v1/jeroboam/status", |status| status["purged"].as_u64() > Some(0)).await?;
    join(group, 3, &[]).await?;
    group.command(2, &["member", "add"]).await?;

    openstack::begin(group, &mut cloud).await?;
    backend.play(Script { hang: (100, Duration::from_secs(600)), ..Script::default() });
    for (name, template) in [("open-docker", "docker"), ("open-stack", "stack")] {
        post(group, "/v1/clusters", json!({"name": name, "cluster_template_id": template})).await?;
    }
    json(group.request(1, Method::DELETE, "/v1/clusters/doomed")).await?;
    let begun =
        |body: &Value| body["operations"][0]["steps"].as_array().is_some_and(|steps| !steps.is_empty());
    group.wait_for(1, "/v1/clusters/open-docker/operations", begun).await?;
    group.member(3)?.ask_to_stop()?;
    group.member(3)?.wait(Duration::from_secs(60)).await?;
    group.kill_all().await?;
    Ok(cloud.save(group.path(openstack::CLOUD).as_ref())?)
}

async fn join(group: &mut Group, member: usize, settings: &[(&str, &str)]) -> Result<()> {
    let token = group.command(1, &["member", "add", "--quiet"]).await?;
    group.start(member, &[settings, &[("cluster.token", token.trim())]].concat())?;
    group
        .wait_for(member, "/v1/jeroboam/status", |status| {
            status["voters"].as_array().map(Vec::len) == Some(member)
        })
        .await
        .map(drop)
}

pub(crate) async fn post(group: &Group, path: &str, body: Value) -> Result<Value> {
    json(group.request(1, Method::POST, path).json(&body)).await
}

async fn complete(group: &Group, cluster: &str) -> Result<()> {
    let done = |body: &Value| body["status"].as_str().is_some_and(|status| status.ends_with("_COMPLETE"));
    group.wait_for(1, &format!("/v1/clusters/{cluster}"), done).await.map(drop)
}

async fn clusters(group: &Group) -> Result<()> {
    for (name, driver, coe) in CLUSTERS {
        let template = json!({
            "name": name,
            "driver": driver,
            "coe": coe,
            "image_id": "image",
            "keypair_id": "key",
            "external_network_id": "public",
            "labels": {"team": "größe"},
            "public": driver == "heat",
        });
        post(group, "/v1/clustertemplates", template).await?;
        post(group, "/v1/clusters", json!({"name": name, "cluster_template_id": name})).await?;
        complete(group, name).await?;
    }
    post(group, "/v1/clusters/stack/actions/resize", json!({"node_count": 2})).await?;
    complete(group, "stack").await?;
    post(group, "/v1/clusters/stack/nodegroups", json!({"name": "extra", "node_count": 1})).await?;
    complete(group, "stack").await?;
    group.command(1, &["ownership", "pin", "docker", "2"]).await.map(drop)
}

async fn workloads(group: &Group) -> Result<()> {
    let container = json!({
        "name": "web",
        "image": "image",
        "bay_uuid": "docker",
        "command": "sleep 1",
        "environment": {"A": "b"},
    });
    post(group, "/v1/containers", container).await?;
    json(group.request(1, Method::PUT, "/v1/containers/web/start")).await?;
    let pod = json!({"containers": [{"name": "web", "image": "image"}]});
    let labels = json!({"app": "web"});
    let manifests = [
        ("pods", "Pod", pod.clone()),
        ("services", "Service", json!({"selector": labels, "ports": [{"port": 80}]})),
        (
            "rcs",
            "ReplicationController",
            json!({
                "replicas": 2,
                "selector": labels,
                "template": {"metadata": {"labels": labels}, "spec": pod},
            }),
        ),
    ];
    for (collection, kind, spec) in manifests {
        let manifest = json!({
            "apiVersion": "v1",
            "kind": kind,
            "metadata": {"name": "web", "labels": labels},
            "spec": spec,
        });
        post(
            group,
            &format!("/v1/{collection}"),
            json!({"bay_uuid": "namespace", "manifest": manifest.to_string()}),
        )
        .await?;
    }
    Ok(())
}

/// The objects that have no effect on a backend.
async fn records(group: &Group) -> Result<()> {
    let cluster = group.get(1, "/v1/clusters/stack").await?;
    let uuid = cluster["uuid"].as_str().context("the cluster has no uuid")?;
    post(
        group,
        "/v1/federations",
        json!({"name": "federation", "hostcluster_id": uuid, "properties": {"dns-zone": "example.org."}}),
    )
    .await?;
    post(
        group,
        "/v1/x509keypairs",
        json!({"name": "keypair", "bay_uuid": uuid, "certificate": "public", "private_key": "private"}),
    )
    .await?;
    post(group, "/v1/nodes", json!({"type": "virt", "image_id": "image"})).await?;
    post(group, "/v1/quotas", json!({"project_id": "compat", "resource": "Cluster", "hard_limit": 30}))
        .await?;
    json(keyed_create(group)).await.map(drop)
}

/// A create with an idempotency key; a later release must recognise its repetition.
pub(crate) fn keyed_create(group: &Group) -> reqwest::RequestBuilder {
    let body = json!({"name": "keyed", "coe": "swarm", "image_id": "image", "keypair_id": "key"});
    group.unversioned(1, Method::POST, "/v1/baymodels").header("Idempotency-Key", "compat").json(&body)
}
