//! Clusters of the driver `openstack` in the middle of a creation, a resize and a change of flavor. Their new
//! servers exist, with the user data of the recorded program, and have not booted.

use std::{path::PathBuf, time::Duration};

use anyhow::{Context as _, Result, ensure};
use reqwest::Method;
use serde_json::json;
use testkit::backend::BootingCloud;
use tokio::time::{Instant, sleep};

use crate::{
    group::{Group, LIMIT, json},
    populate::post,
};

/// The cloud's file among the data directories.
pub(crate) const CLOUD: &str = "cloud.json";
const PAUSE: Duration = Duration::from_millis(200);
/// Three masters, three workers, the resize's new worker and the change's successor.
const SERVERS: usize = 8;

pub(crate) async fn begin(group: &Group, cloud: &mut BootingCloud) -> Result<()> {
    let create = async |name| {
        post(group, "/v1/clusters", json!({"name": name, "cluster_template_id": "openstack"})).await
    };
    post(group, "/v1/clustertemplates", BootingCloud::template()).await?;
    for name in ["growing", "changing"] {
        create(name).await?;
        complete(group, cloud, name).await?;
    }
    create("booting").await?;
    post(group, "/v1/clusters/growing/actions/resize", json!({"node_count": 2})).await?;
    change(group, "changing", "replace", "/flavor_id", "m1.large").await?;
    for name in ["booting", "growing", "changing"] {
        group
            .wait_for(1, &format!("/v1/clusters/{name}"), |body| {
                body["status_reason"].to_string().contains("nodes to boot")
            })
            .await?;
    }
    ensure!(cloud.servers().len() == SERVERS, "the cloud has the servers {:?}", cloud.servers());
    Ok(())
}

/// Starts the cloud of unpacked data. The fixtures from before 728cfd8 have none.
pub(crate) async fn load(group: &mut Group) -> Result<Option<BootingCloud>> {
    let path = PathBuf::from(group.path(CLOUD));
    if !path.exists() {
        return Ok(None);
    }
    let mut cloud = group.cloud().await?;
    cloud.load(&path)?;
    Ok(Some(cloud))
}

/// Completes the operations, and a further change that concerns no node. Only the worker with the former
/// flavor may go.
pub(crate) async fn finish(group: &Group, cloud: &mut BootingCloud) -> Result<()> {
    let mut expected = cloud.servers();
    for name in ["booting", "growing", "changing"] {
        complete(group, cloud, name).await?;
    }
    change(group, "growing", "add", "/labels/node_drain_timeout", "90").await?;
    complete(group, cloud, "growing").await?;
    let changed = group.get(1, "/v1/clusters/changing").await?;
    let replaced =
        format!("jeroboam-{}-minion-0", changed["uuid"].as_str().context("the cluster has no uuid")?);
    expected.retain(|_, name| *name != replaced);
    ensure!(
        expected.len() == SERVERS - 1 && cloud.servers() == expected,
        "the servers are {:?} instead of {expected:?}",
        cloud.servers()
    );
    Ok(())
}

async fn change(group: &Group, cluster: &str, op: &str, path: &str, value: &str) -> Result<()> {
    let patch = json!([{"op": op, "path": path, "value": value}]);
    json(group.request(1, Method::PATCH, &format!("/v1/clusters/{cluster}")).json(&patch)).await.map(drop)
}

async fn complete(group: &Group, cloud: &mut BootingCloud, cluster: &str) -> Result<()> {
    // A new owner first waits out the calls that its predecessor may have in flight.
    let deadline = Instant::now() + 3 * LIMIT;
    loop {
        cloud.boot(&group.url(1)).await?;
        let shown = group.wait_for(1, &format!("/v1/clusters/{cluster}"), |_| true).await?;
        let status = shown["status"].as_str().unwrap_or_default();
        if status.ends_with("_COMPLETE") {
            return Ok(());
        }
        ensure!(
            status.ends_with("_IN_PROGRESS") && Instant::now() < deadline,
            "{cluster} is {status}: {}",
            shown["status_reason"]
        );
        sleep(PAUSE).await;
    }
}
