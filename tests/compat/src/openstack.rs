//! Clusters of the driver `openstack` in the middle of a creation, a resize and a change of flavor. Their new
//! servers exist, with the user data of the recorded program, and have not booted.
//!
//! From e9df1ce on, a zoned cluster and one that was adopted from Cluster API are in a resize too.

use std::{collections::BTreeMap, path::PathBuf, time::Duration};

use anyhow::{Context as _, Result, ensure};
use reqwest::Method;
use serde_json::{Value, json};
use testkit::{
    Wait,
    backend::{BootingCloud, magnum::MagnumCluster},
};
use tokio::time::{Instant, sleep};

use crate::{
    group::{Group, LIMIT, PROJECT, json},
    populate::post,
};

/// The cloud's file among the data directories.
pub(crate) const CLOUD: &str = "cloud.json";
const PAUSE: Duration = Duration::from_millis(200);

const PLAIN: [&str; 3] = ["booting", "growing", "changing"];
/// Three masters, three workers, the resize's new worker and the change's successor.
const PLAIN_SERVERS: usize = 8;

const ZONED: &str = "zoned";
const ADOPTED: &str = MagnumCluster::UUID;
/// Three and one, in the zoned and the adopted cluster.
const FURTHER_MASTERS: usize = 4;
/// Three and two, with those of the resizes.
const FURTHER_WORKERS: usize = 5;

pub(crate) async fn begin(group: &Group, cloud: &mut BootingCloud) -> Result<()> {
    let create = async |name| {
        post(group, "/v1/clusters", json!({"name": name, "cluster_template_id": "openstack"})).await
    };
    let template = post(group, "/v1/clustertemplates", BootingCloud::template()).await?;
    for name in ["growing", "changing"] {
        create(name).await?;
        complete(group, cloud, name).await?;
    }
    post(group, "/v1/clusters", BootingCloud::zoned_cluster(ZONED, 2)).await?;
    complete(group, cloud, ZONED).await?;
    adopt(group, cloud, uuid(&template)?).await?;

    create("booting").await?;
    for (name, workers) in [("growing", 2), (ZONED, 3), (ADOPTED, 2)] {
        post(group, &format!("/v1/clusters/{name}/actions/resize"), json!({"node_count": workers})).await?;
    }
    change(group, "changing", "replace", "/flavor_id", "m1.large").await?;
    for name in PLAIN.into_iter().chain([ZONED, ADOPTED]) {
        group
            .wait_for(1, &format!("/v1/clusters/{name}"), |body| {
                body["status_reason"].to_string().contains("nodes to boot")
            })
            .await?;
    }
    let servers = cloud.servers();
    ensure!(
        servers.len() == PLAIN_SERVERS + FURTHER_MASTERS + FURTHER_WORKERS,
        "the cloud has the servers {servers:?}"
    );
    Ok(())
}

/// Sends the members' share of `jeroboam adopt manage` and `commit`.
async fn adopt(group: &Group, cloud: &mut BootingCloud, template: &str) -> Result<()> {
    post(group, "/v1/jeroboam/import/cluster", cloud.run_magnum(PROJECT, template)?).await?;
    let path = format!("/v1/jeroboam/adoptions/{ADOPTED}");
    for stage in ["managed", "committing", "committed"] {
        // The request gets 503 until the cluster has an owner.
        let advance = async || Ok(post(group, &path, json!({"stage": stage})).await);
        Wait::every_ms(200, LIMIT).last(advance, Result::is_ok).await??;
    }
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

/// Whether the data has the zoned and the adopted cluster.
pub(crate) fn has_further_clusters(cloud: &BootingCloud) -> bool {
    cloud.servers().values().any(|name| name.starts_with(MagnumCluster::RELEASE))
}

/// Completes the operations, and further changes that concern no node. Only the worker with the former flavor
/// may go.
pub(crate) async fn finish(group: &Group, cloud: &mut BootingCloud) -> Result<()> {
    let mut expected = cloud.servers();
    let mut count = PLAIN_SERVERS - 1;
    let mut resized = vec!["growing"];
    if has_further_clusters(cloud) {
        count += FURTHER_MASTERS + FURTHER_WORKERS;
        resized.extend([ZONED, ADOPTED]);
    }
    for name in ["booting", "changing"].iter().chain(&resized) {
        complete(group, cloud, name).await?;
    }
    for name in &resized {
        change(group, name, "add", "/labels/node_drain_timeout", "90").await?;
    }
    for name in &resized {
        complete(group, cloud, name).await?;
    }
    let changed = group.get(1, "/v1/clusters/changing").await?;
    let replaced = format!("jeroboam-{}-minion-0", uuid(&changed)?);
    expected.retain(|_, name| *name != replaced);
    ensure!(
        expected.len() == count && cloud.servers() == expected,
        "the servers are {:?} instead of {expected:?}",
        cloud.servers()
    );
    Ok(())
}

/// Changes the flavor of the zoned and the adopted cluster's workers. Exactly those must be replaced, and the
/// clusters must keep their zones and their adoption.
pub(crate) async fn replace_workers(group: &Group, cloud: &mut BootingCloud) -> Result<()> {
    let zoned = group.get(1, &format!("/v1/clusters/{ZONED}")).await?;
    let zoned = uuid(&zoned)?;
    cloud.check_spread(zoned)?;
    let prefixes = [
        format!("jeroboam-{zoned}-minion-"),
        format!("jeroboam-{ADOPTED}-minion-"),
        format!("{}-default-worker-", MagnumCluster::RELEASE),
    ];
    let is_worker = |(_, name): &(String, String)| prefixes.iter().any(|prefix| name.starts_with(prefix));
    let (old_workers, others): (BTreeMap<_, _>, BTreeMap<_, _>) =
        cloud.servers().into_iter().partition(is_worker);

    for name in [ZONED, ADOPTED] {
        change(group, name, "replace", "/flavor_id", "m1.large").await?;
    }
    for name in [ZONED, ADOPTED] {
        complete(group, cloud, name).await?;
    }

    let (workers, kept): (BTreeMap<_, _>, BTreeMap<_, _>) = cloud.servers().into_iter().partition(is_worker);
    ensure!(kept == others, "a change of the workers has turned the servers {others:?} into {kept:?}");
    ensure!(
        workers.len() == FURTHER_WORKERS && workers.keys().all(|id| !old_workers.contains_key(id)),
        "a change of flavor has turned the workers {old_workers:?} into {workers:?}"
    );
    cloud.check_spread(zoned)?;
    let adoption = group.get(1, &format!("/v1/jeroboam/adoptions/{ADOPTED}")).await?;
    ensure!(adoption["stage"] == "committed", "the adoption has become {adoption}");
    Ok(())
}

fn uuid(object: &Value) -> Result<&str> {
    object["uuid"].as_str().with_context(|| format!("{object} has no uuid"))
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
