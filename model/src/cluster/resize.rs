//! Resizing a node group. [`crate::nodegroup::change`] merges the request with other changes and selects the
//! nodes to remove.
//!
//! If the driver does not track the nodes of a group, only the count changes.

use crate::{
    cluster::{
        Cluster,
        create::accepted,
        master,
        update::{ensure_changeable, visible},
    },
    command::ClusterResize,
    context::{Abort, CommandResult, Context, check_revision, refuse},
    id::{NodeGroupId, OperationId},
    legacy,
    message::Message,
    node,
    nodegroup::{
        self, DEFAULT_WORKER, NodeGroup, ROLE_MASTER,
        change::{self, Edit, Slot, Submission},
    },
    operation::{self, Kind},
    outcome::Class,
    record,
    tables::Fault,
    version::Gate,
};

/// A resize that has passed the initial checks.
pub(crate) struct Target<'a> {
    pub(crate) kind: Kind,
    pub(crate) group: Option<NodeGroupId>,
    pub(crate) node_count: u32,
    /// The nodes to remove first.
    pub(crate) named: &'a [String],
    pub(crate) batch_max: u32,
    pub(crate) operation: OperationId,
    pub(crate) retry_of: Option<OperationId>,
    pub(crate) rollback: Option<OperationId>,
}

/// Resizes a node group.
pub(crate) fn resize(context: &mut Context<'_>, command: &ClusterResize) -> CommandResult {
    let cluster = visible(context, command.id)?;
    check_revision(command.expected_revision, cluster.revision)?;
    operation::ensure_unused_id(context, command.operation)?;
    let group = group(context, &cluster, command.group)?;
    let names_masters =
        group.role == ROLE_MASTER && command.node_count == group.node_count && !command.remove.is_empty();
    if names_masters && context.is_open(Gate::MasterReplacement) {
        return master::replace(context, &cluster, &group, command);
    }
    validate_size(&group, command.node_count)?;
    ensure_changeable(&cluster, true)?;
    operation::ensure_capacity(context, &cluster)?;
    let target = Target {
        kind: Kind::ClusterResize,
        group: Some(group.id),
        node_count: command.node_count,
        named: &command.remove,
        batch_max: command.max_batch_size,
        operation: command.operation,
        retry_of: None,
        rollback: None,
    };
    submit(context, &cluster, cluster.clone(), &target)
}

/// Returns whether `group` is the target of a resize; `None` means `default-worker`.
pub(crate) fn is_target(target: Option<NodeGroupId>, group: &NodeGroup) -> bool {
    match target {
        Some(id) => group.id == id,
        None => group.name == DEFAULT_WORKER,
    }
}

/// Returns the target node group.
pub(crate) fn group(
    context: &Context<'_>,
    cluster: &Cluster,
    target: Option<NodeGroupId>,
) -> Result<NodeGroup, Abort> {
    let groups = nodegroup::query::of_cluster(context.tables, cluster.id)?;
    match groups.into_iter().find(|group| is_target(target, group)) {
        Some(group) => Ok(group),
        None => refuse(Class::Missing, "nodegroup-missing", "the cluster has no such node group"),
    }
}

/// Refuses a group that is marked for deletion.
pub(crate) fn ensure_not_deleting(group: &NodeGroup) -> Result<(), Abort> {
    if group.leaves() {
        let message = Message::GroupDeleting { group: group.name.clone() };
        return refuse(Class::Invalid, "nodegroup-going", message);
    }
    Ok(())
}

/// Refuses a size that the group may not have.
fn validate_size(group: &NodeGroup, node_count: u32) -> Result<(), Abort> {
    if group.role == ROLE_MASTER {
        return refuse(Class::Invalid, "masters-fixed", Message::MastersFixed);
    }
    ensure_not_deleting(group)?;
    let max = group.max_node_count.filter(|max| *max != 0);
    if node_count < group.min_node_count || max.is_some_and(|max| node_count > max) {
        let message = Message::ResizeOutOfBounds {
            group: group.name.clone(),
            count: node_count,
            min: group.min_node_count,
            max,
        };
        return refuse(Class::Invalid, "node-count-out-of-bounds", message);
    }
    Ok(())
}

/// Accepts a resize. `cluster` is `previous` with the other changes of the same request.
pub(crate) fn submit(
    context: &mut Context<'_>,
    previous: &Cluster,
    cluster: Cluster,
    target: &Target<'_>,
) -> CommandResult {
    if !context.is_open(Gate::MergedGroupChanges) {
        return legacy::resize::lead(context, previous, cluster, target);
    }
    let before = group(context, previous, target.group)?;
    validate_size(&before, target.node_count)?;
    let slot = Slot::find(context, previous, Some(&before))?;
    let remove = node::reference::resolve(context.tables, &before, target.named)?;
    record::replace(context.tables, Some(previous), &cluster);
    let after = NodeGroup { node_count: target.node_count, ..before.clone() };
    let submission = Submission {
        edits: vec![Edit { before: Some(before), after, resizes: true }],
        remove,
        batch_max: target.batch_max,
        rollback: target.rollback,
        ..Submission::new(target.operation, target.kind, target.group)
    };
    let cluster = change::submit(context, &cluster, slot, submission)?;
    Ok(accepted(&cluster, target.operation))
}

/// Sets the size of a node group and returns the previous one.
pub(crate) fn set_node_count(
    context: &mut Context<'_>,
    cluster: &Cluster,
    target: Option<NodeGroupId>,
    node_count: u32,
) -> Result<Option<u32>, Fault> {
    let groups = nodegroup::query::of_cluster(context.tables, cluster.id)?;
    let Some(previous) = groups.into_iter().find(|group| is_target(target, group)) else {
        return Ok(None);
    };
    let group = NodeGroup { node_count, revision: context.index, ..previous.clone() };
    record::replace(context.tables, Some(&previous), &group);
    Ok(Some(previous.node_count))
}
