//! The owner's task for [snapshots](model::snapshot): it requests the scheduled ones, takes them, and deletes
//! their objects.
//!
//! It runs beside the workers, so a slow store delays no operation except one that waits for a snapshot.

mod quota;
mod slots;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use drivers_core::{DesiredCluster, Error, Snapshots};
use futures::{StreamExt as _, stream::FuturesUnordered};
use model::{
    Command, cluster,
    command::{SnapshotCreate, SnapshotProgress, SnapshotReport},
    id::{ClusterId, SnapshotId},
    ownership,
    snapshot::{self, Contents, Snapshot, State, Trigger},
};
use tokio::time::{Instant, sleep};

use self::slots::Claim;
use crate::{error::TaskError, shared::Shared};

const TICK: Duration = Duration::from_secs(1);
const SCHEDULE_TICK: Duration = Duration::from_secs(30);
/// The most unfinished snapshots of all members that one look reads.
const MAX_UNFINISHED: usize = 10_000;
/// The attempts at one snapshot, including those that a change of owners has interrupted.
const ATTEMPTS: u32 = 4;
const RETRY_PAUSE: Duration = Duration::from_secs(5);
const DELETION_PAUSE: Duration = Duration::from_secs(60);

/// Runs forever.
pub(crate) async fn run(shared: Arc<Shared>) {
    // A member without a store still fails the requests that others have accepted.
    if shared.registry.provisioners().any(|(_, provisioner)| provisioner.snapshots().is_some()) {
        tokio::join!(work(&shared), schedule(&shared));
    }
    std::future::pending().await
}

fn has_store(shared: &Shared) -> bool {
    shared
        .registry
        .provisioners()
        .any(|(_, provisioner)| provisioner.snapshots().is_some_and(Snapshots::has_store))
}

/// Requests a snapshot, unless it exists.
pub(crate) async fn request(
    shared: &Shared,
    cluster: ClusterId,
    snapshot: SnapshotId,
    trigger: Trigger,
) -> Result<(), String> {
    let create = SnapshotCreate { cluster, snapshot, trigger: trigger.into() };
    match shared.write_in_any_project(Command::SnapshotCreate(create)).await {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(refusal)) => Err(refusal.message),
        Err(error) => Err(error.to_string()),
    }
}

async fn schedule(shared: &Shared) {
    while has_store(shared) {
        sleep(SCHEDULE_TICK).await;
        if let Err(error) = request_due(shared).await {
            tracing::debug!(%error, "failed to check the schedules of snapshots");
        }
    }
}

/// Requests the scheduled snapshots that are due for this member's clusters.
async fn request_due(shared: &Shared) -> Result<(), TaskError> {
    let owned = ownership::query::by_member(&*shared.view().await?, shared.member(), usize::MAX)?;
    for row in owned.iter().filter(|row| shared.is_mine(row)) {
        if is_due(shared, row.cluster).await? {
            let id = shared.handle.platform().id().into();
            if let Err(error) = request(shared, row.cluster, id, Trigger::Schedule).await {
                tracing::warn!(cluster = %row.cluster, error, "failed to request a scheduled snapshot");
            }
        }
        tokio::task::yield_now().await;
    }
    Ok(())
}

async fn is_due(shared: &Shared, cluster: ClusterId) -> Result<bool, TaskError> {
    let view = shared.view().await?;
    let Some(cluster) = cluster::query::by_id(&*view, cluster)? else { return Ok(false) };
    Ok(snapshot::is_due(&*view, &cluster, shared.handle.now_ms())?)
}

/// A snapshot of one of this member's clusters that has to be taken or deleted.
struct Unfinished {
    snapshot: Snapshot,
    epoch: u64,
    claim: Claim,
}

async fn work(shared: &Shared) {
    let mut running = FuturesUnordered::new();
    let mut claims = BTreeMap::<ClusterId, Claim>::new();
    let mut pauses = BTreeMap::<ClusterId, Instant>::new();
    loop {
        let next = tokio::select! {
            Some((cluster, pause)) = running.next() => Some((cluster, pause)),
            () = sleep(TICK) => None,
        };
        if let Some((cluster, pause)) = next {
            claims.remove(&cluster);
            pauses.insert(cluster, Instant::now() + pause);
        }
        pauses.retain(|_, end| *end > Instant::now());
        let mut waiting = own_unfinished(shared)
            .await
            .inspect_err(|error| tracing::debug!(%error, "failed to list the unfinished snapshots"))
            .unwrap_or_default();
        loop {
            waiting.retain(|Unfinished { snapshot, .. }| {
                !claims.contains_key(&snapshot.cluster) && !pauses.contains_key(&snapshot.cluster)
            });
            let Some(index) = slots::next(claims.values(), waiting.iter().map(|one| &one.claim)) else {
                break;
            };
            let Unfinished { snapshot, epoch, claim } = waiting.remove(index);
            claims.insert(snapshot.cluster, claim);
            running.push(async move {
                let cluster = snapshot.cluster;
                let pause = Box::pin(advance(shared, snapshot, epoch)).await.unwrap_or(RETRY_PAUSE);
                (cluster, pause)
            });
        }
    }
}

/// Returns those that an operation waits for, then those to delete, which make room, then the other ones to
/// take; the oldest first. Deletions that have failed come last.
async fn own_unfinished(shared: &Shared) -> Result<Vec<Unfinished>, TaskError> {
    let view = shared.view().await?;
    let mut own = Vec::new();
    for snapshot in snapshot::unfinished(&*view, MAX_UNFINISHED)? {
        let Some(epoch) = shared.epoch_in(&view, snapshot.cluster)? else { continue };
        let project = cluster::query::by_id(&*view, snapshot.cluster)?.unwrap_or_default().project_id;
        let is_awaited = snapshot.state() == State::Creating && snapshot.trigger().is_awaited();
        own.push(Unfinished { snapshot, epoch, claim: Claim { project, is_awaited } });
    }
    own.sort_by_key(|Unfinished { snapshot, claim, .. }| {
        (!claim.is_awaited, snapshot.error.is_some(), snapshot.state() == State::Creating, snapshot.serial)
    });
    Ok(own)
}

/// Makes one attempt, and returns the pause before the cluster's next one.
async fn advance(shared: &Shared, mut snapshot: Snapshot, epoch: u64) -> Result<Duration, TaskError> {
    let report = |snapshot: &Snapshot, progress: SnapshotProgress, contents, error: Option<String>| {
        let cluster = snapshot.cluster;
        let attempts = snapshot.attempts;
        let progress = progress.into();
        let error = error.map(|error| error.chars().take(500).collect());
        shared.write(Command::SnapshotReport(SnapshotReport {
            cluster,
            snapshot: snapshot.id,
            epoch,
            attempts,
            progress,
            contents,
            error,
        }))
    };
    let Some(proof) = shared.lease.prove(epoch) else { return Ok(TICK) };
    let takes = snapshot.state() == State::Creating;
    if takes && snapshot.attempts >= ATTEMPTS {
        let error = "it was interrupted too often".to_owned();
        drop(report(&snapshot, SnapshotProgress::Failed, None, Some(error)).await?);
        return Ok(TICK);
    }
    if takes {
        if report(&snapshot, SnapshotProgress::Beginning, None, None).await?.is_err() {
            return Ok(TICK);
        }
        snapshot.attempts += 1;
    }
    let call = shared.caller(snapshot.cluster, epoch, "snapshot").makes(Box::pin(call(shared, &snapshot)));
    let Ok(result) = shared.lease.guard(proof, call).await else { return Ok(TICK) };
    match result {
        Ok(Some(contents)) => {
            drop(report(&snapshot, SnapshotProgress::Stored, Some(contents), None).await?);
            Ok(Duration::ZERO)
        }
        Ok(None) => {
            drop(report(&snapshot, SnapshotProgress::Deleted, None, None).await?);
            Ok(Duration::ZERO)
        }
        Err(error) => {
            tracing::warn!(
                cluster = %snapshot.cluster,
                snapshot = %snapshot.id,
                %error,
                takes,
                "failed to take or to delete a snapshot"
            );
            let takes_again = takes && !error.is_final() && snapshot.attempts < ATTEMPTS;
            let error = Some(error.to_string());
            if !takes_again && error != snapshot.error {
                drop(report(&snapshot, SnapshotProgress::Failed, None, error).await?);
            }
            Ok(if takes { RETRY_PAUSE } else { DELETION_PAUSE })
        }
    }
}

/// Takes the snapshot and returns its contents, or deletes its objects.
async fn call(shared: &Shared, snapshot: &Snapshot) -> Result<Option<Contents>, Error> {
    let read = async { Ok::<_, TaskError>(shared.endpoint_view(&*shared.view().await?, snapshot.cluster)?) };
    let view = read.await.map_err(|error| Error::Broken(error.to_string()))?;
    let desired = view.ok_or_else(|| Error::Gone("the cluster is gone".to_owned()))?.desired;
    let provisioner = shared.registry.provisioner(&desired)?;
    let snapshots = provisioner.snapshots().ok_or_else(|| desired.unsupported("take snapshots"))?;
    if snapshot.state() == State::Creating {
        return take(shared, snapshots, &desired, snapshot).await.map(Some);
    }
    let has_no_objects = snapshot.attempts == 0 || (snapshot.contents.is_none() && !snapshots.has_store());
    if !has_no_objects {
        snapshots.delete_snapshot(&desired, snapshot).await?;
    }
    Ok(None)
}

/// Makes one attempt within the project's quota. Failed attempts count against no quota, so their objects are
/// deleted at once.
async fn take(
    shared: &Shared,
    snapshots: &dyn Snapshots,
    desired: &DesiredCluster,
    snapshot: &Snapshot,
) -> Result<Contents, Error> {
    let discard = async |attempts| {
        if attempts == 0 {
            return;
        }
        let failed = Snapshot { attempts, ..snapshot.clone() };
        if let Err(error) = snapshots.delete_snapshot(desired, &failed).await {
            tracing::warn!(
                cluster = %desired.id,
                snapshot = %snapshot.id,
                %error,
                "a failed attempt stays in the store until its snapshot is deleted"
            );
        }
    };
    discard(snapshot.attempts.saturating_sub(1)).await;
    quota::check(shared, snapshot, 1).await?;
    let taken = match snapshots.take_snapshot(desired, snapshot).await {
        Ok(contents) => quota::check(shared, snapshot, contents.bytes).await.map(|()| contents),
        failed => failed,
    };
    if taken.is_err() {
        discard(snapshot.attempts).await;
    }
    taken
}

/// Returns whether a cluster that is being deleted has no snapshot left. Fails with the reason why one cannot
/// be deleted.
pub(crate) async fn are_deleted(shared: &Shared, cluster: ClusterId) -> Result<bool, Error> {
    let read = async { Ok::<_, TaskError>(snapshot::of_cluster(&*shared.view().await?, cluster)?) };
    let left = read.await.map_err(|error| Error::Broken(error.to_string()))?;
    if let Some(error) = left.iter().find_map(|snapshot| snapshot.error.clone()) {
        return Err(Error::Broken(error));
    }
    Ok(left.is_empty())
}
