//! Rolls back a failed resize on request (Magnum's `PATCH /v1/clusters/{cluster}?rollback=True`).
//!
//! The entry that fails the resize also accepts an operation that restores the previous size, so
//! `UPDATE_FAILED` appears only in events. The rollback is an ordinary resize with `ROLLBACK_*` statuses:
//! removed nodes are replaced by new ones. Cancelled operations and rollbacks are not rolled back.

use crate::{
    cluster::{
        Cluster, Status,
        create::{begin, set_group_status, timeout_ms},
        query,
        resize::is_target,
    },
    context::Context,
    legacy,
    nodegroup::{self, change::GroupChange, removal},
    operation::{self, Kind, Operation, Request, Rollout, State},
    record,
    tables::Fault,
};

/// Starts the rollback of an operation that has just ended, if it failed and asked for one.
pub(super) fn follow(context: &mut Context<'_>, ended: &Operation) -> Result<(), Fault> {
    if ended.state() != State::Failed {
        return Ok(());
    }
    let Some(id) = ended.rollback else { return Ok(()) };
    let Some(cluster) = query::by_id(context.tables, ended.cluster)? else { return Ok(()) };
    let back =
        |change: &GroupChange| GroupChange { node_count: Some(change.previous_node_count), ..change.clone() };
    // A group that the failed operation created has no earlier size, and keeps its failed status.
    let resized =
        |change: &&GroupChange| change.node_count.is_some() && change.status() == Status::UpdateInProgress;
    let group_changes: Vec<GroupChange> = ended.group_changes.iter().filter(resized).map(back).collect();
    let mut groups = nodegroup::query::of_cluster(context.tables, cluster.id)?;
    if ended.group_changes.is_empty() {
        // An operation from below cluster version 7 records only its own group.
        groups.retain(|group| ended.previous_node_count.is_some() && is_target(ended.group, group));
    } else {
        groups.retain(|group| group_changes.iter().any(|change| change.group == group.id));
    }
    if record::exists::<Operation>(context.tables, id.bytes())? {
        return Ok(());
    }
    let Some(first) = groups.first() else { return Ok(()) };
    let half_removed = ended.roll.as_ref().map(|roll| roll.batch.clone()).unwrap_or_default();
    let waiting = if group_changes.is_empty() {
        legacy::resize::condemned(context, first, first.node_count, &[], half_removed)?
    } else {
        removal::select(context.tables, cluster.id, &group_changes, half_removed)?
    };
    let begun = begin(context, &cluster, Status::RollbackInProgress, id);
    // The reason outlasts a successful rollback, to tell why the cluster does not have the requested size.
    let cluster = Cluster { status_reason: ended.reason.clone(), ..begun.clone() };
    record::replace(context.tables, Some(&begun), &cluster);
    let rolled_back = |other: &nodegroup::NodeGroup| groups.iter().any(|group| group.id == other.id);
    set_group_status(context, &cluster, Status::RollbackInProgress, ended.reason.as_deref(), rolled_back)?;
    let same_group = ended.kind().resizes() && is_target(ended.group, first);
    let kind = if same_group { ended.kind() } else { Kind::ClusterResize };
    let request = Request {
        node_count: Some(first.node_count),
        rollback_of: Some(ended.id),
        group: if same_group { ended.group } else { Some(first.id) },
        roll: (!waiting.is_empty()).then(|| Rollout::new(0, waiting)),
        group_changes,
        ..Request::new(id, &cluster, kind, timeout_ms(&cluster.wanted))
    };
    operation::accept(context, request)
}
