//! Selects the nodes that a node group change removes.
//!
//! Pinned nodes always go: those that a request named, and those whose removal has begun. The rest of a group's surplus is selected anew
//! with each request, so a later request can name other nodes instead, or keep them by raising the size.

use std::{cmp::Reverse, collections::BTreeSet};

use crate::{
    cluster::Status,
    id::ClusterId,
    node::{self, Node},
    nodegroup::{change::GroupChange, query},
    operation::{Machine, Operation},
    tables::{Fault, View},
};

/// Returns the nodes that any successor of `operation` has to remove.
pub(crate) fn pinned(operation: &Operation) -> Vec<Machine> {
    let Some(roll) = &operation.roll else { return Vec::new() };
    // An operation from below cluster version 7 does not record which of its nodes were named.
    let unmarked = operation.group_changes.is_empty();
    roll.batch.iter().chain(roll.waiting.iter().filter(|machine| machine.pinned || unmarked)).cloned().collect()
}

/// Returns the nodes to remove, in order: the pinned ones, then each group's surplus. Nodes that are not ready go before the youngest.
pub(crate) fn select(
    view: &(impl View + ?Sized),
    cluster: ClusterId,
    changes: &[GroupChange],
    pinned: Vec<Machine>,
) -> Result<Vec<Machine>, Fault> {
    let mut taken = BTreeSet::new();
    let pinned = pinned.into_iter().filter(|machine| taken.insert(machine.external_id.clone()));
    let mut selected: Vec<Machine> = pinned.map(|machine| Machine { pinned: true, ..machine }).collect();
    let nodes = node::query::of_cluster(view, cluster)?;
    for group in query::of_cluster(view, cluster)? {
        let stays =
            |node: &&Node| node.group.as_ref() == Some(&group.name) && node.external_id.as_ref().is_some_and(|id| !taken.contains(id));
        let mut staying: Vec<&Node> = nodes.iter().filter(stays).collect();
        if group.status() != Status::DeleteInProgress {
            if !changes.iter().any(|change| change.group == group.id && change.node_count.is_some()) {
                continue;
            }
            staying.sort_by_key(|node| (!node.not_ready, Reverse(node.serial)));
        }
        let surplus = staying.len().saturating_sub(usize::try_from(group.node_count).unwrap_or(usize::MAX));
        selected.extend(staying.into_iter().take(surplus).filter_map(Machine::of));
    }
    Ok(selected)
}
