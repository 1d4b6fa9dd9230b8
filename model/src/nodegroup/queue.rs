//! The node group change that waits for a cluster's running operation. There is at most one, because later
//! requests merge with it.
//!
//! Clients see the queued change at once, but the running operation must not act on it: a healing that saw a
//! smaller size would remove nodes that the resize did not select. [`groups_in_effect`] therefore gives the
//! owner the groups as they were before the change.
//!
//! Only growth need not wait, because the running operation may itself be waiting for a new node. The owner
//! builds those nodes [early](growth), and each counts toward its group's size once it is ready.

use std::collections::BTreeMap;

use crate::{
    Change,
    cluster::{
        self, Cluster, Status,
        create::{begin, timeout_ms},
    },
    context::Context,
    event::EventDraft,
    id::{NodeGroupId, OperationId},
    node,
    nodegroup::{
        NodeGroup,
        apply::{mark_deleting, store},
        change::{GroupChange, resume_failed},
        query, removal, sizes,
    },
    operation::{self, Operation, Rollout, State},
    record,
    tables::{Fault, View},
    version::Gate,
};

/// Returns the cluster's node groups without the effects of its queued change.
pub fn groups_in_effect(view: &(impl View + ?Sized), cluster: &Cluster) -> Result<Vec<NodeGroup>, Fault> {
    let groups = query::of_cluster(view, cluster.id)?;
    let Some(queued) = of_cluster(view, cluster)? else { return Ok(groups) };
    let nodes = node::query::of_cluster(view, cluster.id)?;
    let in_effect = |group: NodeGroup| {
        let Some(change) = queued.group_changes.iter().find(|change| change.group == group.id) else {
            return Some(group);
        };
        let mut before = reverted(&group, change)?;
        if let Some(requested) = grown_size(change) {
            before.node_count = sizes::reached(&group, &nodes, change.previous_node_count, requested);
        }
        Some(before)
    };
    Ok(groups.into_iter().filter_map(in_effect).collect())
}

/// The part of a queued change that only adds nodes to existing groups.
#[derive(Clone, Debug)]
pub struct Growth {
    /// The queued operation.
    pub queued: OperationId,
    /// The number of nodes that it adds to each group that grows.
    pub additions: BTreeMap<NodeGroupId, u32>,
}

/// Returns the growth that waits for the cluster's running operation, if any does.
pub fn growth(view: &(impl View + ?Sized), cluster: &Cluster) -> Result<Option<Growth>, Fault> {
    let Some(queued) = of_cluster(view, cluster)? else { return Ok(None) };
    let addition =
        |change: &GroupChange| Some((change.group, grown_size(change)? - change.previous_node_count));
    let growth =
        Growth { queued: queued.id, additions: queued.group_changes.iter().filter_map(addition).collect() };
    Ok(if growth.additions.is_empty() { None } else { Some(growth) })
}

fn grown_size(change: &GroupChange) -> Option<u32> {
    let exists = change.previous_status.is_some() && !change.deletes();
    change.node_count.filter(|count| exists && *count > change.previous_node_count)
}

/// Returns the cluster's queued operation.
pub(crate) fn of_cluster(view: &(impl View + ?Sized), cluster: &Cluster) -> Result<Option<Operation>, Fault> {
    let Some(id) = cluster.queued_operation else { return Ok(None) };
    operation::query::by_id(view, id)
}

/// Returns the group before `change`; `None` if the change creates it.
fn reverted(group: &NodeGroup, change: &GroupChange) -> Option<NodeGroup> {
    Some(NodeGroup {
        status: change.previous_status?,
        node_count: change.previous_node_count,
        ..group.clone()
    })
}

/// Takes the queued changes out of the stored groups. A group that they create is left as failed.
pub(crate) fn revert(context: &mut Context<'_>, queued: &Operation) -> Result<(), Fault> {
    for change in &queued.group_changes {
        let Some(group) = query::by_id(context.tables, change.group)? else { continue };
        let node_count = if context.is_open(Gate::ReachedSizes) && change.node_count.is_some() {
            0
        } else {
            group.node_count
        };
        let failed = || NodeGroup {
            status: Status::CreateFailed.into(),
            status_reason: queued.reason.clone(),
            node_count,
            ..group.clone()
        };
        store(context, &group, reverted(&group, change).unwrap_or_else(failed));
    }
    Ok(())
}

/// Removes a cancelled operation from the queue. The running operation is not affected.
pub(crate) fn withdraw(context: &mut Context<'_>, queued: &Operation) -> Result<(), Fault> {
    let Some(previous) = cluster::query::by_id(context.tables, queued.cluster)? else { return Ok(()) };
    revert(context, queued)?;
    let cluster = Cluster {
        revision: context.index,
        queued_operation: None,
        updated_ms: Some(context.wall_ms),
        ..previous.clone()
    };
    record::replace(context.tables, Some(&previous), &cluster);
    context.changes.push(Change::Cluster(cluster.id));
    Ok(())
}

/// Starts the queued operation after `ended`, whose result was applied to the [`revert`]ed groups.
pub(crate) fn promote(context: &mut Context<'_>, queued: &Operation, ended: &Operation) -> Result<(), Fault> {
    let Some(cluster) = cluster::query::by_id(context.tables, queued.cluster)? else { return Ok(()) };
    let mut group_changes = Vec::new();
    for change in &queued.group_changes {
        let Some(before) = query::by_id(context.tables, change.group)? else { continue };
        let after = if change.deletes() {
            mark_deleting(&before)
        } else {
            let node_count = change.node_count.unwrap_or(before.node_count);
            NodeGroup { node_count, status: change.status, status_reason: None, ..before.clone() }
        };
        store(context, &before, after);
        group_changes.push(GroupChange { previous_node_count: before.node_count, ..change.clone() });
    }
    resume_failed(context, cluster.id, None)?;
    let cluster = begin(context, &cluster, Status::UpdateInProgress, queued.id);
    // The operation that ended may have replaced nodes or left a batch half removed, so the surplus is
    // selected again.
    let half_removed = match &ended.roll {
        Some(roll) if ended.kind().leads() => roll.batch.clone(),
        _ => Vec::new(),
    };
    let pinned = [half_removed, removal::pinned(queued)].concat();
    let waiting = removal::select(context.tables, cluster.id, &group_changes, pinned)?;
    let batch_max = queued.roll.as_ref().map_or(0, |roll| roll.batch_max);
    let earlier_failure = if ended.state() == State::Failed {
        let reason = ended.reason.as_deref().unwrap_or("no reason was given");
        Some(format!("{} failed: {reason}", ended.kind().word()))
    } else {
        ended.earlier_failure.clone()
    };
    let operation = Operation {
        queued: false,
        deadline_ms: operation::deadline_ms(context, timeout_ms(&cluster.wanted)),
        roll: (!waiting.is_empty()).then(|| Rollout::new(batch_max, waiting)),
        group_changes,
        earlier_failure,
        ..queued.clone()
    };
    record::replace(context.tables, Some(queued), &operation);
    context.changes.push(Change::Operation(operation.id, operation.cluster));
    context.event(EventDraft::operation(&operation, "started").end(State::Open));
    Ok(())
}
