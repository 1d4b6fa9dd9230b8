//! Requests for snapshots, the reports of owners, and retention.
//!
//! Only a snapshot that has succeeded displaces an older one that has, so a broken cluster never loses its
//! last good ones.

use super::{
    DEFAULT_RETENTION, MAX_RETENTION, RETENTION, Snapshot, State, Trigger, by_id, has_etcd, of_cluster,
};
use crate::{
    cluster::{self, Cluster, update::visible},
    command::{SnapshotCreate, SnapshotDelete, SnapshotProgress, SnapshotReport},
    context::{Abort, CommandResult, Context, done_to, refuse},
    event::{EventDraft, Verdict},
    id::{ClusterId, SnapshotId},
    operation,
    outcome::Class,
    ownership, record,
    tables::Fault,
};

/// The most snapshots that users may keep of one cluster.
const MAX_MANUAL: usize = 20;
/// The most records of one cluster, including those whose objects cannot be deleted.
const MAX_RECORDS: usize = 200;
/// The number of snapshots that are kept of those before changes of masters, of those of hibernations, and of
/// failed automatic ones.
const KEPT: u32 = 3;

/// Returns a snapshot, or refuses.
pub(crate) fn find(context: &Context<'_>, cluster: ClusterId, id: SnapshotId) -> Result<Snapshot, Abort> {
    match by_id(context.tables, cluster, id)? {
        Some(snapshot) => Ok(snapshot),
        None => refuse(Class::Missing, "snapshot-missing", format!("snapshot {id} could not be found")),
    }
}

fn event(cluster: &Cluster, snapshot: &Snapshot, action: &'static str, verdict: Verdict) -> EventDraft {
    let draft = EventDraft::cluster(cluster, action)
        .detail(snapshot.trigger().word())
        .verdict(verdict)
        .because(snapshot.error.as_deref());
    EventDraft { object: "snapshot", id: snapshot.id.to_string(), ..draft }
}

pub(crate) fn create(context: &mut Context<'_>, command: &SnapshotCreate) -> CommandResult {
    let cluster = visible(context, command.cluster)?;
    let id = command.snapshot;
    let snapshots = of_cluster(context.tables, cluster.id)?;
    if snapshots.iter().any(|snapshot| snapshot.id == id) {
        return done_to(id.bytes(), context.index);
    }
    if !has_etcd(cluster.status()) {
        return refuse(
            Class::Conflict,
            "cluster-not-running",
            format!("a cluster that is {} has no etcd", cluster.status().word()),
        );
    }
    let manual = snapshots
        .iter()
        .filter(|snapshot| snapshot.trigger() == Trigger::Manual && snapshot.state() != State::Deleting);
    if command.trigger() == Trigger::Manual && manual.count() >= MAX_MANUAL {
        return refuse(
            Class::Conflict,
            "too-many-snapshots",
            format!("a cluster can have {MAX_MANUAL} manual snapshots; delete one first"),
        );
    }
    if snapshots.len() >= MAX_RECORDS {
        return refuse(
            Class::Conflict,
            "too-many-snapshots",
            "too many of the cluster's snapshots are still being deleted",
        );
    }
    let serial = context.index;
    let requested_ms = context.at_ms;
    let created_ms = context.wall_ms;
    let snapshot = Snapshot {
        cluster: cluster.id,
        id,
        serial,
        trigger: command.trigger,
        requested_ms,
        created_ms,
        ..Snapshot::default()
    };
    record::replace(context.tables, None, &snapshot);
    context.event(event(&cluster, &snapshot, "created", Verdict::Pending));
    done_to(id.bytes(), context.index)
}

/// Returns the snapshot that the cluster's operation needs.
fn in_use(context: &Context<'_>, cluster: &Cluster) -> Result<Option<SnapshotId>, Fault> {
    let Some(id) = cluster.operation else { return Ok(None) };
    let running = operation::query::by_id(context.tables, id)?;
    Ok(running.and_then(|operation| operation.snapshot))
}

/// Whether a hibernated cluster would lose its state with this snapshot.
fn holds_state(cluster: &Cluster, snapshot: &Snapshot) -> bool {
    cluster.hibernation.as_ref().is_some_and(|hibernation| hibernation.snapshot == Some(snapshot.id))
}

fn mark_deleting(context: &mut Context<'_>, snapshot: &Snapshot) {
    let marked = Snapshot { state: State::Deleting.into(), error: None, ..snapshot.clone() };
    record::replace(context.tables, Some(snapshot), &marked);
}

pub(crate) fn delete(context: &mut Context<'_>, command: &SnapshotDelete) -> CommandResult {
    let cluster = visible(context, command.cluster)?;
    let snapshot = find(context, cluster.id, command.snapshot)?;
    let is_in_use = in_use(context, &cluster)? == Some(snapshot.id);
    if holds_state(&cluster, &snapshot) || (is_in_use && cluster.hibernation.is_some()) {
        let message = format!("the cluster needs snapshot {} to wake", snapshot.id);
        return refuse(Class::Conflict, "snapshot-in-use", message);
    }
    if is_in_use {
        return refuse(
            Class::Conflict,
            "snapshot-in-use",
            format!("the cluster is being restored from snapshot {}", snapshot.id),
        );
    }
    mark_deleting(context, &snapshot);
    context.event(event(&cluster, &snapshot, "deleting", Verdict::Pending));
    done_to(snapshot.id.bytes(), context.index)
}

/// Marks the snapshots of a cluster that is being deleted. Their key ends with the cluster.
pub(crate) fn delete_all(context: &mut Context<'_>, cluster: ClusterId) -> Result<(), Fault> {
    for snapshot in of_cluster(context.tables, cluster)? {
        mark_deleting(context, &snapshot);
    }
    Ok(())
}

/// Removes the records that a forced deletion has left.
pub(crate) fn forget(context: &mut Context<'_>, cluster: ClusterId) -> Result<(), Fault> {
    for snapshot in of_cluster(context.tables, cluster)? {
        record::delete(context.tables, &snapshot);
    }
    Ok(())
}

pub(crate) fn report(context: &mut Context<'_>, command: SnapshotReport) -> CommandResult {
    ownership::apply::ensure_current(context.tables, command.cluster, command.epoch)?;
    let previous = find(context, command.cluster, command.snapshot)?;
    let cluster = cluster::query::by_id(context.tables, command.cluster)?.unwrap_or_default();
    let changed = || {
        let message = format!("snapshot {} has changed since it was read", previous.id);
        refuse(Class::Conflict, "snapshot-changed", message)
    };
    if command.attempts != previous.attempts {
        return changed();
    }
    let mut snapshot = previous.clone();
    match (command.progress(), previous.state()) {
        (SnapshotProgress::Beginning, State::Creating) => {
            snapshot.attempts = previous.attempts.saturating_add(1);
            snapshot.created_ms = context.wall_ms;
        }
        (SnapshotProgress::Stored, State::Creating) if command.contents.is_some() => {
            snapshot.state = State::Ready.into();
            snapshot.contents = command.contents;
            context.event(event(&cluster, &snapshot, "stored", Verdict::Success).epoch(command.epoch));
        }
        (SnapshotProgress::Failed, State::Creating) => {
            snapshot.state = State::Failed.into();
            snapshot.error = command.error;
            context.event(event(&cluster, &snapshot, "failed", Verdict::Failure).epoch(command.epoch));
        }
        (SnapshotProgress::Failed, State::Deleting) => snapshot.error = command.error,
        (SnapshotProgress::Deleted, State::Deleting) => {
            record::delete(context.tables, &previous);
            context.event(event(&cluster, &previous, "deleted", Verdict::Success).epoch(command.epoch));
            return done_to(previous.id.bytes(), context.index);
        }
        _ => return changed(),
    }
    record::replace(context.tables, Some(&previous), &snapshot);
    if snapshot.state != previous.state && snapshot.trigger() != Trigger::Manual {
        prune(context, &cluster, &snapshot)?;
    }
    done_to(snapshot.id.bytes(), context.index)
}

/// Marks the oldest snapshots with the trigger and the state of `newest`, beyond their retention.
fn prune(context: &mut Context<'_>, cluster: &Cluster, newest: &Snapshot) -> Result<(), Fault> {
    let label = cluster.wanted.labels.get(RETENTION);
    let retention = label.and_then(|text| text.trim().parse().ok()).unwrap_or(DEFAULT_RETENTION);
    let kept = if newest.trigger() == Trigger::Schedule && newest.state() == State::Ready {
        retention.clamp(1, MAX_RETENTION)
    } else {
        KEPT
    };
    let snapshots = of_cluster(context.tables, cluster.id)?;
    let in_use = in_use(context, cluster)?;
    let alike = snapshots
        .iter()
        .filter(|snapshot| snapshot.trigger == newest.trigger && snapshot.state == newest.state);
    for snapshot in alike.skip(kept as usize) {
        if Some(snapshot.id) != in_use && !holds_state(cluster, snapshot) {
            mark_deleting(context, snapshot);
        }
    }
    Ok(())
}
