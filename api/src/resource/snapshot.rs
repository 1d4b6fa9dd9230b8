//! `/v1/clusters/{cluster}/snapshots`: the [snapshots](model::snapshot) of a cluster's etcd. Not part of
//! Magnum's API.

use model::{
    Command, View,
    cluster::{Cluster, query},
    command::{SnapshotCreate, SnapshotDelete},
    id::SnapshotId,
    snapshot::{self, Snapshot, Trigger},
};
use schemars::JsonSchema;
use serde::Serialize;
use uuid::Uuid;

use crate::{
    error::Error,
    resource::{
        accepted::{Accepted, AcceptedResponse},
        cluster::{admission, driver},
    },
    rest::{
        call::{Call, ident, require_one},
        decode::fields::shortened,
        reply::{NoContent, Reply},
        time::Timestamp,
    },
};

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "EtcdSnapshot")]
pub(crate) struct SnapshotResponse {
    uuid: Uuid,
    /// `CREATING`, `READY`, `FAILED` or `DELETING`.
    status: &'static str,
    /// The cause of a failure to take or to delete it.
    status_reason: Option<String>,
    /// `manual`, `schedule` or `master_change`.
    trigger: &'static str,
    /// The size of etcd's database in bytes, before compression.
    size: Option<u64>,
    coe_version: Option<String>,
    created_at: Timestamp,
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
pub(crate) struct Snapshots {
    /// The newest first.
    snapshots: Vec<SnapshotResponse>,
}

impl From<Snapshot> for SnapshotResponse {
    fn from(snapshot: Snapshot) -> Self {
        let status = snapshot.state().word();
        let trigger = snapshot.trigger().word();
        let (size, coe_version) =
            snapshot.contents.map(|contents| (contents.bytes, contents.kube_version)).unzip();
        Self {
            uuid: snapshot.id.uuid(),
            status,
            status_reason: snapshot.error,
            trigger,
            size,
            coe_version,
            created_at: Timestamp(snapshot.created_ms),
        }
    }
}

/// Returns the snapshot with this ID, or 404.
pub(crate) fn find(view: &dyn View, cluster: &Cluster, id: &str) -> Result<Snapshot, Error> {
    let found = match id.parse() {
        Ok(id) => snapshot::by_id(view, cluster.id, id)?,
        Err(_) => None,
    };
    found.ok_or_else(|| Error::missing(format!("snapshot {} could not be found", shortened(id))))
}

fn cluster(call: &Call<'_>, view: &dyn View, rule: &str) -> Result<Cluster, Error> {
    let cluster =
        require_one(query::find(view, ident(call.param(0)), call.own_scope())?, "cluster", call.param(0))?;
    call.allow_cluster(rule, &cluster)?;
    Ok(cluster)
}

/// `GET /v1/clusters/{cluster}/snapshots`
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply<Snapshots>, Error> {
    call.allow_any("snapshot:get")?;
    let view = call.read().await?.view;
    let cluster = cluster(call, &*view, "snapshot:get")?;
    let snapshots = snapshot::of_cluster(&*view, cluster.id)?;
    Reply::json(&Snapshots { snapshots: snapshots.into_iter().map(SnapshotResponse::from).collect() })
}

/// `GET /v1/clusters/{cluster}/snapshots/{snapshot}`
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply<SnapshotResponse>, Error> {
    call.allow_any("snapshot:get")?;
    let view = call.read().await?.view;
    let cluster = cluster(call, &*view, "snapshot:get")?;
    let snapshot = find(&*view, &cluster, call.param(1))?;
    Reply::json(&snapshot.into())
}

/// `POST /v1/clusters/{cluster}/snapshots`
pub(crate) async fn create(call: &Call<'_>) -> Result<Accepted, Error> {
    call.allow_any("snapshot:create")?;
    call.no_body()?;
    let cluster = cluster(call, &*call.read_newest().await?.view, "snapshot:create")?;
    driver::require_maintenance(call, &cluster.driver, "take snapshots")?;
    admission::require_snapshot_store(call)?;
    let command = SnapshotCreate {
        cluster: cluster.id,
        snapshot: SnapshotId::new(call.uuid()),
        trigger: Trigger::Manual.into(),
    };
    let applied = call.write(Command::SnapshotCreate(command)).await?;
    Ok(Reply::json(&AcceptedResponse { uuid: applied.object() })?.replayed(applied.replayed))
}

/// `DELETE /v1/clusters/{cluster}/snapshots/{snapshot}`
pub(crate) async fn delete(call: &Call<'_>) -> Result<NoContent, Error> {
    call.allow_any("snapshot:delete")?;
    let reading = call.read_newest().await?;
    if let Some(applied) = call.prior_outcome(&reading)? {
        return Ok(Reply::nothing().replayed(applied.replayed));
    }
    let cluster = cluster(call, &*reading.view, "snapshot:delete")?;
    let snapshot = find(&*reading.view, &cluster, call.param(1))?;
    drop(reading);
    let command = SnapshotDelete { cluster: snapshot.cluster, snapshot: snapshot.id };
    let applied = call.write(Command::SnapshotDelete(command)).await?;
    Ok(Reply::nothing().replayed(applied.replayed))
}
