//! Selects the nodes that a node group change removes.
//!
//! Pinned nodes always go: those that a request named, and those whose removal has begun. The rest of a
//! group's surplus is selected anew with each request, so a later request can name other nodes instead, or
//! keep them by raising the size.
//!
//! An upgrade adds new nodes before it removes old ones, so a failed upgrade can leave a surplus too.

use std::{cmp::Reverse, collections::BTreeSet};

use crate::{
    cluster::Status,
    id::ClusterId,
    node::{self, Node},
    nodegroup::{NodeGroup, ROLE_MASTER, change::GroupChange, query, spread},
    operation::{Machine, Operation},
    tables::{Fault, View},
};

/// Returns the nodes that any successor of `operation` has to remove.
pub(crate) fn pinned(operation: &Operation) -> Vec<Machine> {
    let Some(roll) = &operation.roll else { return Vec::new() };
    // An operation from below cluster version 7 does not record which of its nodes were named.
    let unmarked = operation.group_changes.is_empty();
    let named = roll.waiting.iter().filter(|machine| machine.pinned || unmarked);
    roll.batch.iter().chain(named).cloned().collect()
}

/// Returns the nodes to remove, in order: the pinned ones, then each group's surplus. Nodes that are not
/// ready go before the youngest of the fullest zones.
pub(crate) fn select(
    view: &(impl View + ?Sized),
    cluster: ClusterId,
    changes: &[GroupChange],
    pinned: Vec<Machine>,
) -> Result<Vec<Machine>, Fault> {
    let nodes = node::query::of_cluster(view, cluster)?;
    let mut taken = BTreeSet::new();
    let mut selected = Vec::new();
    for machine in pinned {
        let machine = node::reference::observed_since(machine, &nodes);
        if taken.insert(machine.external_id.clone()) {
            selected.push(Machine { pinned: true, ..machine });
        }
    }
    for group in query::of_cluster(view, cluster)? {
        let stays = |node: &&Node| {
            node.group.as_ref() == Some(&group.name)
                && node.external_id.as_ref().is_some_and(|id| !taken.contains(id))
        };
        let mut staying: Vec<&Node> = nodes.iter().filter(stays).collect();
        if group.status() != Status::DeleteInProgress {
            // The provisioner shrinks every group to its size. Selecting the surplus of a failed upgrade here
            // gets it drained first.
            let may_have_surged = group.backend_id.is_some() && group.role != ROLE_MASTER;
            let is_resized =
                changes.iter().any(|change| change.group == group.id && change.node_count.is_some());
            if !may_have_surged && !is_resized {
                continue;
            }
            staying.sort_by_key(|node| (node.not_ready, node.serial));
            spread::interleave(&mut staying, |node| (node.not_ready, node.zone.as_deref()));
            staying.reverse();
        }
        let surplus = staying.len().saturating_sub(usize::try_from(group.node_count).unwrap_or(usize::MAX));
        selected.extend(staying.into_iter().take(surplus).filter_map(Machine::of));
    }
    Ok(selected)
}

/// Returns the unready workers beyond the size of `group`, the youngest first. The group is complete without
/// them.
pub(crate) fn failed_surplus<'n>(group: &NodeGroup, nodes: &'n [Node]) -> Vec<&'n Node> {
    let mut workers: Vec<&Node> =
        nodes.iter().filter(|node| !node.master && node.group.as_ref() == Some(&group.name)).collect();
    let surplus = workers.len().saturating_sub(usize::try_from(group.node_count).unwrap_or(usize::MAX));
    workers.retain(|node| node.not_ready);
    workers.sort_by_key(|node| Reverse(node.serial));
    workers.truncate(surplus);
    workers
}
