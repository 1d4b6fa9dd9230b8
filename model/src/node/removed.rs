//! The nodes that a cluster has lost most recently.
//!
//! They tell a repeated request for a removed node from a name that never was a node, and keep a late
//! observation from restoring a removed node, which a resize would then count.

use std::collections::BTreeSet;

use prost::Message;

use crate::{
    Change,
    context::Context,
    event::EventDraft,
    id::{ClusterId, NodeId},
    node::{Node, query},
    operation::Machine,
    record::{self, Record},
    tables::{Fault, View, table},
    version::Gate,
};

/// The most nodes that are kept for a cluster. It equals the most that one request can name.
const KEPT: usize = 1000;

/// The time during which observations of a removed node count as late, in milliseconds of log time. After
/// that the node evidently still exists.
const LATE_MS: u64 = 10 * 60 * 1000;

/// The removed nodes of one cluster, oldest first.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct RemovedNodes {
    #[prost(message, required, tag = "1")]
    pub(crate) cluster: ClusterId,
    #[prost(message, repeated, tag = "2")]
    pub(crate) nodes: Vec<RemovedNode>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct RemovedNode {
    /// Only the fields that identify the node are set.
    #[prost(message, required, tag = "1")]
    pub(crate) node: Node,
    /// The log time at which the provisioner confirmed the removal; `None` if the node only went missing from
    /// an observation.
    #[prost(uint64, optional, tag = "2")]
    confirmed_ms: Option<u64>,
}

impl Record for RemovedNodes {
    const TABLE: u8 = table::REMOVED_NODES;
    fn key(&self) -> Vec<u8> {
        self.cluster.bytes().to_vec()
    }
}

pub(crate) fn of_cluster(view: &(impl View + ?Sized), cluster: ClusterId) -> Result<Vec<RemovedNode>, Fault> {
    Ok(record::get::<RemovedNodes>(view, cluster.bytes())?.map(|removed| removed.nodes).unwrap_or_default())
}

/// Returns the nodes whose observations are ignored.
pub(crate) fn just_removed(context: &Context<'_>, cluster: ClusterId) -> Result<BTreeSet<NodeId>, Fault> {
    let recent = |removed: &RemovedNode| {
        removed.confirmed_ms.is_some_and(|at_ms| context.at_ms < at_ms.saturating_add(LATE_MS))
    };
    Ok(of_cluster(context.tables, cluster)?
        .into_iter()
        .filter(recent)
        .map(|removed| removed.node.id)
        .collect())
}

/// Deletes the records of a batch that the provisioner has removed, without waiting for the next observation.
pub(crate) fn confirm(
    context: &mut Context<'_>,
    cluster: ClusterId,
    batch: &[Machine],
    epoch: u64,
) -> Result<(), Fault> {
    if batch.is_empty() || !context.is_open(Gate::MergedGroupChanges) {
        return Ok(());
    }
    let ids: BTreeSet<&str> = batch.iter().map(|machine| machine.external_id.as_str()).collect();
    let mut nodes = query::of_cluster(context.tables, cluster)?;
    nodes.retain(|node| node.external_id.as_deref().is_some_and(|id| ids.contains(id)));
    delete(context, cluster, &nodes, epoch, true)
}

/// Deletes the records of `nodes`, and remembers those that belonged to a node group.
pub(crate) fn delete(
    context: &mut Context<'_>,
    cluster: ClusterId,
    nodes: &[Node],
    epoch: u64,
    confirmed: bool,
) -> Result<(), Fault> {
    let mut added = Vec::new();
    for node in nodes {
        record::delete(context.tables, node);
        context.changes.push(Change::Node(node.id));
        context.event(EventDraft::node(node, "deleted").epoch(epoch));
        let Node { id, name, address, external_id, group, .. } = node.clone();
        if group.is_some() {
            let node = Node { id, name, address, external_id, group, ..Node::default() };
            added.push(RemovedNode { node, confirmed_ms: confirmed.then_some(context.at_ms) });
        }
    }
    if added.is_empty() || !context.is_open(Gate::MergedGroupChanges) {
        return Ok(());
    }
    let mut nodes = of_cluster(context.tables, cluster)?;
    nodes.append(&mut added);
    nodes.drain(..nodes.len().saturating_sub(KEPT));
    record::replace(context.tables, None, &RemovedNodes { cluster, nodes });
    Ok(())
}

/// Deletes the list of a cluster that is gone.
pub(crate) fn forget(context: &mut Context<'_>, cluster: ClusterId) -> Result<(), Fault> {
    if let Some(removed) = record::get::<RemovedNodes>(context.tables, cluster.bytes())? {
        record::delete(context.tables, &removed);
    }
    Ok(())
}
