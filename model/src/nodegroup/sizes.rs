//! The sizes of node groups after a change that has not succeeded.
//!
//! The next change reconciles every group with its size. A size above the nodes that exist would make it
//! repeat the failure, and a size below them would make it remove nodes that are in service.

use crate::{
    context::Context,
    node::{self, Node},
    nodegroup::{NodeGroup, apply::store, query},
    operation::{Operation, State},
    tables::Fault,
    version::Gate,
};

/// Sets the size of every group that `operation` has resized or created. After a failure it is the size that
/// the group has reached. After a cancellation, before a rollback, and for a driver without node records, it
/// is the earlier size.
pub(crate) fn settle(context: &mut Context<'_>, operation: &Operation) -> Result<(), Fault> {
    let counts = context.is_open(Gate::ReachedSizes)
        && operation.state() == State::Failed
        && operation.rollback.is_none();
    let mut nodes =
        if counts { node::query::of_cluster(context.tables, operation.cluster)? } else { Vec::new() };
    nodes.retain(|node| node.group.is_some());
    for change in &operation.group_changes {
        let Some(group) = query::by_id(context.tables, change.group)? else { continue };
        let Some(requested) = change.node_count else { continue };
        let previous = change.previous_node_count;
        let node_count =
            if nodes.is_empty() { previous } else { reached(&group, &nodes, previous, requested) };
        if !group.leaves() {
            store(context, &group, NodeGroup { node_count, ..group.clone() });
        }
    }
    Ok(())
}

/// Returns a size between the two. A new node counts once it is ready, and an old one until it is gone.
pub(super) fn reached(group: &NodeGroup, nodes: &[Node], previous: u32, requested: u32) -> u32 {
    let counts =
        |node: &&Node| node.group.as_ref() == Some(&group.name) && (requested < previous || !node.not_ready);
    let count = u32::try_from(nodes.iter().filter(counts).count()).unwrap_or(u32::MAX);
    count.clamp(previous.min(requested), previous.max(requested))
}

/// Returns whether a group whose creation has failed needs no further attempt, because its size is the one
/// that it has reached.
pub(crate) fn is_settled(context: &Context<'_>, group: &NodeGroup) -> Result<bool, Fault> {
    if !context.is_open(Gate::ReachedSizes) {
        return Ok(false);
    }
    let nodes = node::query::of_cluster(context.tables, group.cluster)?;
    Ok(reached(group, &nodes, 0, group.node_count) == group.node_count)
}
