//! Resizing a node group. [`crate::nodegroup::change`] merges the request with other changes and selects the nodes to remove.
//!
//! If the driver does not track the nodes of a group, only the count changes.

use crate::{
    cluster::{
        Cluster,
        create::accepted,
        update::{changeable, visible},
    },
    command::ClusterResize,
    context::{Answer, Context, Stop, refuse, still_at},
    id::{NodeGroupId, OperationId},
    legacy, node,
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

/// A change of size that may be accepted.
pub(crate) struct Target<'a> {
    pub(crate) kind: Kind,
    pub(crate) group: Option<NodeGroupId>,
    pub(crate) node_count: u32,
    /// What the machines are called that go first.
    pub(crate) named: &'a [String],
    pub(crate) batch_max: u32,
    pub(crate) operation: OperationId,
    pub(crate) retry_of: Option<OperationId>,
    pub(crate) rollback: Option<OperationId>,
}

/// Leads a node group to a size.
pub(crate) fn resize(context: &mut Context<'_>, command: &ClusterResize) -> Answer {
    let cluster = visible(context, command.id)?;
    still_at(command.expected_revision, cluster.revision)?;
    operation::free(context, command.operation)?;
    let group = group(context, &cluster, command.group)?;
    bounded(&group, command.node_count)?;
    changeable(&cluster, true)?;
    operation::room(context, &cluster)?;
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
    submit(context, (&cluster, cluster.clone()), &target)
}

/// Whether a node group is the one that a change of size is about.
pub(crate) fn about(target: Option<NodeGroupId>, group: &NodeGroup) -> bool {
    target.map_or(group.name == DEFAULT_WORKER, |id| group.id == id)
}

/// The node group that is meant.
pub(crate) fn group(context: &Context<'_>, cluster: &Cluster, target: Option<NodeGroupId>) -> Result<NodeGroup, Stop> {
    let groups = nodegroup::query::of_cluster(context.tables, cluster.id)?;
    match groups.into_iter().find(|group| about(target, group)) {
        Some(group) => Ok(group),
        None => refuse(Class::Missing, "nodegroup-missing", "the cluster has no such node group"),
    }
}

/// Refuses a group that is to go.
pub(crate) fn stays(group: &NodeGroup) -> Result<(), Stop> {
    if group.leaves() {
        let message = format!("node group {} is to go; delete it again, or make another one", group.name);
        return refuse(Class::Invalid, "nodegroup-going", message);
    }
    Ok(())
}

/// Refuses a size that the group may not have.
fn bounded(group: &NodeGroup, node_count: u32) -> Result<(), Stop> {
    if group.role == ROLE_MASTER {
        return refuse(Class::Invalid, "masters-fixed", "the number of masters is fixed when a cluster is made");
    }
    stays(group)?;
    let max = group.max_node_count.filter(|max| *max != 0);
    if node_count < group.min_node_count || max.is_some_and(|max| node_count > max) {
        let most = max.map_or_else(|| "any number of".to_owned(), |max| format!("at most {max}"));
        let message = format!("node group {} has at least {} and {most} nodes, not {node_count}", group.name, group.min_node_count);
        return refuse(Class::Invalid, "node-count-out-of-bounds", message);
    }
    Ok(())
}

/// Accepts a resize. `cluster` is `previous` with the other changes of the same request.
pub(crate) fn submit(context: &mut Context<'_>, (previous, cluster): (&Cluster, Cluster), target: &Target<'_>) -> Answer {
    if !context.is_open(Gate::MergedGroupChanges) {
        return legacy::resize::lead(context, (previous, cluster), target);
    }
    let before = group(context, previous, target.group)?;
    bounded(&before, target.node_count)?;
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

/// Sets the size of a node group; the one before.
pub(crate) fn set_node_count(
    context: &mut Context<'_>,
    cluster: &Cluster,
    target: Option<NodeGroupId>,
    node_count: u32,
) -> Result<Option<u32>, Fault> {
    let groups = nodegroup::query::of_cluster(context.tables, cluster.id)?;
    let Some(previous) = groups.into_iter().find(|group| about(target, group)) else {
        return Ok(None);
    };
    let group = NodeGroup { node_count, revision: context.index, ..previous.clone() };
    record::replace(context.tables, Some(&previous), &group);
    Ok(Some(previous.node_count))
}
