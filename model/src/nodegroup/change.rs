//! Merges resizes and node group changes, so that node groups do not block each other.
//!
//! A request writes the group's new spec at once. A cluster runs one operation at a time, and a provisioner
//! reconciles all groups in one call, so the request's operation supersedes the running change and inherits
//! its work: the groups that it changed, their sizes before it, and the nodes that it must remove. Behind any
//! other operation (an upgrade, a healing, a rotation, a rollback, or a paused change) the request waits in
//! the [`queue`], where later requests are merged with it in the same way.
//!
//! If the merged operation fails, `sizes` sets the size of every group that it resized. A retry repeats all
//! of its changes.

use prost::Message;

use crate::{
    Change,
    cluster::{
        Cluster, Status,
        create::{accepted, begin, timeout_ms},
        resize::is_target,
        update::visible,
        upgrade::ensure_idle,
    },
    context::{Abort, CommandResult, Context},
    event::EventDraft,
    id::{ClusterId, NodeGroupId, OperationId},
    nodegroup::{
        NodeGroup,
        apply::{done, mark_deleting, store},
        query, queue, removal, sizes,
    },
    operation::{self, Kind, Machine, Operation, Request, Rollout, end::supersede},
    record,
    tables::Fault,
};

/// The effect of an operation on one node group.
#[derive(Clone, PartialEq, Message)]
pub struct GroupChange {
    /// The group.
    #[prost(message, required, tag = "1")]
    pub group: NodeGroupId,
    /// The requested size, if the operation resizes the group.
    #[prost(uint32, optional, tag = "2")]
    pub node_count: Option<u32>,
    /// The size before the operation.
    #[prost(uint32, tag = "3")]
    pub previous_node_count: u32,
    /// The group's status during the operation.
    #[prost(enumeration = "Status", tag = "4")]
    pub status: i32,
    /// The status before the operation; `None` if the operation creates the group.
    #[prost(enumeration = "Status", optional, tag = "5")]
    pub previous_status: Option<i32>,
}

impl GroupChange {
    /// Returns whether the operation deletes the group.
    pub fn deletes(&self) -> bool {
        self.status() == Status::DeleteInProgress
    }
}

/// The position of a new change: running or queued.
pub(crate) struct Slot {
    /// The operation that it supersedes.
    pub(crate) earlier: Option<Operation>,
    /// Whether it waits for the running operation.
    pub(crate) queued: bool,
}

impl Slot {
    /// Finds the slot, or refuses if the cluster takes no change. `resized` is the group of a resize, which
    /// may replace a paused resize of the same group.
    pub(crate) fn find(
        context: &Context<'_>,
        cluster: &Cluster,
        resized: Option<&NodeGroup>,
    ) -> Result<Self, Abort> {
        operation::ensure_capacity(context, cluster)?;
        let running = match cluster.operation {
            Some(id) => operation::query::by_id(context.tables, id)?,
            None => None,
        };
        let updating = matches!(cluster.status(), Status::UpdateInProgress | Status::RollbackInProgress);
        let running = match running {
            Some(running) if updating => running,
            _ => {
                ensure_idle(cluster)?;
                return Ok(Self { earlier: None, queued: false });
            }
        };
        let replaces_paused =
            running.kind().resizes() && resized.is_some_and(|group| is_target(running.group, group));
        let merges =
            running.kind().leads() && running.rollback_of.is_none() && (!running.paused() || replaces_paused);
        let waiting = queue::of_cluster(context.tables, cluster)?;
        if merges && waiting.is_none() {
            Ok(Self { earlier: Some(running), queued: false })
        } else {
            Ok(Self { earlier: waiting, queued: true })
        }
    }
}

/// A node group before and after a request.
pub(crate) struct Edit {
    /// `None` for a new group.
    pub(crate) before: Option<NodeGroup>,
    pub(crate) after: NodeGroup,
    /// Whether the request sets the size, which may be the current one.
    pub(crate) resizes: bool,
}

/// A request that has passed all checks.
pub(crate) struct Submission {
    pub(crate) operation: OperationId,
    pub(crate) kind: Kind,
    /// The group that the operation is reported under.
    pub(crate) group: Option<NodeGroupId>,
    pub(crate) edits: Vec<Edit>,
    /// Nodes that the request names.
    pub(crate) remove: Vec<Machine>,
    /// The most nodes to remove at a time; 0 for no limit.
    pub(crate) batch_max: u32,
    pub(crate) retry_of: Option<OperationId>,
    pub(crate) rollback: Option<OperationId>,
}

impl Submission {
    pub(crate) fn new(operation: OperationId, kind: Kind, group: Option<NodeGroupId>) -> Self {
        Self {
            operation,
            kind,
            group,
            edits: Vec::new(),
            remove: Vec::new(),
            batch_max: 0,
            retry_of: None,
            rollback: None,
        }
    }
}

/// Stores the edits and accepts an operation that covers them and the superseded operation. Returns the
/// updated cluster.
pub(crate) fn submit(
    context: &mut Context<'_>,
    cluster: &Cluster,
    slot: Slot,
    submission: Submission,
) -> Result<Cluster, Fault> {
    let Slot { earlier, queued } = slot;
    let mut changes = match &earlier {
        Some(earlier) => changes_of(context, earlier)?,
        None => Vec::new(),
    };
    let edited = submission.edits.first().map(|edit| edit.after.id);
    let other_groups = changes.iter().any(|change| Some(change.group) != edited);
    for edit in submission.edits {
        apply_edit(context, &mut changes, edit);
    }
    let earlier_id = earlier.as_ref().map(|earlier| earlier.id);
    supersede(context, cluster, "merged into a later change of the node groups", |other| {
        Some(other.id) == earlier_id
    })?;
    let cluster = if queued {
        enqueue(context, cluster, submission.operation)
    } else {
        resume_failed(context, cluster.id, None)?;
        begin(context, cluster, Status::UpdateInProgress, submission.operation)
    };
    let earlier = earlier.unwrap_or_default();
    let pinned = [removal::pinned(&earlier), submission.remove].concat();
    let waiting = removal::select(context.tables, cluster.id, &changes, pinned)?;
    // A resize replaces the options of an earlier resize of its group, but not those that were given for
    // other groups.
    let inherits = other_groups || !submission.kind.resizes();
    let earlier_max = match &earlier.roll {
        Some(roll) if inherits => roll.batch_max,
        _ => 0,
    };
    let earlier_rollback = if inherits { earlier.rollback } else { None };
    // The stricter limit applies; 0 is none.
    let limits = [submission.batch_max, earlier_max].into_iter().filter(|max| *max != 0);
    let batch_max = limits.min().unwrap_or(0);
    // A queued operation selects its nodes again when it starts, and needs its limit then.
    let has_rollout = !waiting.is_empty() || (queued && batch_max != 0);
    let groups = query::of_cluster(context.tables, cluster.id)?;
    let resize = match groups.iter().find(|group| is_target(submission.group, group)) {
        Some(group) if submission.kind.resizes() => changes.iter().find(|change| change.group == group.id),
        _ => None,
    };
    let request = Request {
        previous_node_count: resize.map(|change| change.previous_node_count),
        node_count: resize.and_then(|change| change.node_count),
        retry_of: submission.retry_of,
        rollback: submission.rollback.or(earlier_rollback),
        group: submission.group,
        roll: has_rollout.then(|| Rollout::new(batch_max, waiting)),
        group_changes: changes,
        queued,
        earlier_failure: earlier.earlier_failure,
        ..Request::new(submission.operation, &cluster, submission.kind, timeout_ms(&cluster.wanted))
    };
    operation::accept(context, request)?;
    Ok(cluster)
}

/// Repeats all changes of a failed or cancelled operation.
pub(crate) fn retry(context: &mut Context<'_>, old: &Operation, id: OperationId) -> CommandResult {
    let cluster = visible(context, old.cluster)?;
    let slot = Slot::find(context, &cluster, None)?;
    let mut edits = Vec::new();
    for change in changes_of(context, old)? {
        let Some(before) = query::by_id(context.tables, change.group)? else { continue };
        let node_count = if before.leaves() { None } else { change.node_count };
        let after = NodeGroup { node_count: node_count.unwrap_or(before.node_count), ..before.clone() };
        edits.push(Edit { before: Some(before), after, resizes: node_count.is_some() });
    }
    let reported = if old.kind().groups() {
        edits.iter().find(|edit| Some(edit.after.id) == old.group).map(|edit| edit.after.clone())
    } else {
        None
    };
    let submission = Submission {
        edits,
        remove: removal::pinned(old),
        batch_max: old.roll.as_ref().map_or(0, |roll| roll.batch_max),
        retry_of: Some(old.id),
        rollback: old.rollback,
        ..Submission::new(id, old.kind(), old.group)
    };
    let cluster = submit(context, &cluster, slot, submission)?;
    match reported {
        Some(group) => Ok(done(&group, context.index, Some(id))),
        None => Ok(accepted(&cluster, id)),
    }
}

/// Puts groups whose creation or deletion failed back in progress, because the next call reconciles all
/// groups. So is `target`. A group that the failure has shrunk to its working nodes stays as it is.
pub(crate) fn resume_failed(
    context: &mut Context<'_>,
    cluster: ClusterId,
    target: Option<NodeGroupId>,
) -> Result<(), Fault> {
    for previous in &query::of_cluster(context.tables, cluster)? {
        let status = match previous.status() {
            Status::DeleteFailed if !previous.is_default => {
                store(context, previous, mark_deleting(previous));
                continue;
            }
            Status::CreateFailed if !previous.is_default && !sizes::is_settled(context, previous)? => {
                Status::CreateInProgress
            }
            status if Some(previous.id) == target && !status.in_progress() => Status::UpdateInProgress,
            _ => continue,
        };
        let group = NodeGroup { status: status.into(), status_reason: None, ..previous.clone() };
        store(context, previous, group);
    }
    Ok(())
}

/// Returns the changes of an operation. One that was accepted below cluster version 7 records only its own
/// group.
fn changes_of(context: &Context<'_>, operation: &Operation) -> Result<Vec<GroupChange>, Fault> {
    if !operation.group_changes.is_empty() {
        return Ok(operation.group_changes.clone());
    }
    let groups = query::of_cluster(context.tables, operation.cluster)?;
    let change = |group: &NodeGroup| GroupChange {
        group: group.id,
        node_count: operation.node_count,
        previous_node_count: operation.previous_node_count.unwrap_or(group.node_count),
        status: group.status,
        previous_status: Some(group.status),
    };
    Ok(groups.iter().filter(|group| is_target(operation.group, group)).map(change).collect())
}

fn apply_edit(context: &mut Context<'_>, changes: &mut Vec<GroupChange>, edit: Edit) {
    let Edit { before, after, resizes } = edit;
    let status = match after.status() {
        _ if after.is_default => Status::UpdateInProgress,
        Status::DeleteInProgress | Status::DeleteFailed => Status::DeleteInProgress,
        Status::CreateInProgress | Status::CreateFailed => Status::CreateInProgress,
        _ => Status::UpdateInProgress,
    };
    let previous_node_count = match &before {
        Some(before) => before.node_count,
        None if resizes => 0,
        None => after.node_count,
    };
    // A merged change keeps the size and the status from before the group's first change.
    let first = match changes.iter().position(|change| change.group == after.id) {
        Some(index) => changes.remove(index),
        None => GroupChange {
            group: after.id,
            previous_node_count,
            previous_status: before.as_ref().map(|before| before.status),
            ..GroupChange::default()
        },
    };
    let node_count = if status == Status::DeleteInProgress {
        None
    } else if resizes {
        Some(after.node_count)
    } else {
        first.node_count
    };
    changes.push(GroupChange { node_count, status: status.into(), ..first });
    let after = NodeGroup { status: status.into(), status_reason: None, ..after };
    match before {
        Some(before) => store(context, &before, after),
        None => record::replace(context.tables, None, &after),
    }
}

fn enqueue(context: &mut Context<'_>, previous: &Cluster, operation: OperationId) -> Cluster {
    let cluster = Cluster {
        revision: context.index,
        queued_operation: Some(operation),
        updated_ms: Some(context.wall_ms),
        ..previous.clone()
    };
    record::replace(context.tables, Some(previous), &cluster);
    context.changes.push(Change::Cluster(cluster.id));
    context.event(EventDraft::cluster(&cluster, "updated"));
    cluster
}
