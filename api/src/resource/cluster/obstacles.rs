//! Refuses a change that the state of the cloud would make fail ([`model::cluster::obstacle`]).
//!
//! Only the cluster's owner has the driver's view of the cloud. If it does not respond in time, the request
//! is accepted, and the owner checks before it touches a node.

use model::{
    Class, Command,
    cluster::{Cluster, obstacle},
    id::OperationId,
    nodegroup, operation, ownership,
    peer::{ObserveClusterRequest, Obstacles, method},
};
use prost::Message as _;
use raft::Reading;
use tokio::time::Instant;

use super::driver;
use crate::{
    error::Error,
    rest::{call::Call, dry_run},
};

/// Checks a command against the state `reading`, from which it was built.
///
/// # Errors
/// 409 with the obstacle and its remedy.
pub(crate) async fn check(
    call: &Call<'_>,
    reading: &Reading,
    cluster: &Cluster,
    command: &Command,
) -> Result<(), Error> {
    // A running operation changes the servers itself, and may clear an obstacle before this change starts.
    if !cluster.status().changeable() || !driver::creates_servers(call, &cluster.driver) {
        return Ok(());
    }
    let Some(owner) = ownership::query::of(&*reading.view, cluster.id)?.and_then(|row| row.owner()) else {
        return Ok(());
    };
    // Any other refusal is left to the write, which stores it under the idempotency key.
    let planned = || {
        let (done, state) = dry_run::preview(call, &*reading.view, reading, command.clone()).ok()?;
        let id = OperationId::new(uuid::Uuid::from_slice(&done.operation).ok()?);
        let operation = operation::query::by_id(&state, id).ok()??;
        let groups = nodegroup::query::of_cluster(&state, cluster.id).ok()?;
        Some((operation, groups))
    };
    let Some((operation, groups)) = planned() else { return Ok(()) };
    let request = ObserveClusterRequest { cluster: cluster.id }.encode_to_vec();
    let now = Instant::now();
    let halfway = now + call.deadline.saturating_duration_since(now) / 2;
    let response = call.app.handle.call(owner, method::OBSTACLES, request.into(), halfway).await;
    let found = response.ok().and_then(|response| Obstacles::decode(response).ok()).unwrap_or_default();
    match obstacle::stopping(&found.obstacles, &operation, &groups) {
        Some(obstacle) => {
            let code = obstacle.code.as_deref().unwrap_or("obstacle");
            Err(Error::class(Class::Conflict, obstacle.reason.clone()).coded(code))
        }
        None => Ok(()),
    }
}
