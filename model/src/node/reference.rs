//! Resolves the entries of a resize's `nodes_to_remove`.
//!
//! An entry is a server ID, a Kubernetes provider ID (`openstack:///SERVER`), the node's own UUID, its name,
//! its server's name, its address, or its index in the group, which is the number at the end of its name.
//!
//! The cluster autoscaler reads a group's stack itself, and names by index the nodes that have no server yet.
//! These have no record, so their index is passed to the provisioner ([`Machine::unobserved`]).

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

use uuid::Uuid;

use crate::{
    cluster::Status,
    context::{Abort, refuse},
    id::ClusterId,
    node::{self, Node, removed},
    nodegroup::{NodeGroup, ROLE_MASTER},
    operation::Machine,
    outcome::Class,
    tables::View,
};

/// Returns the nodes of `group` that `entries` name, in the order of their creation. An entry for a node that
/// is already removed names none; an unknown or ambiguous entry is refused.
pub(crate) fn resolve(
    view: &(impl View + ?Sized),
    group: &NodeGroup,
    entries: &[String],
) -> Result<Vec<Machine>, Abort> {
    if entries.is_empty() {
        return Ok(Vec::new());
    }
    let in_group = |node: &Node| node.group.as_ref() == Some(&group.name) && node.external_id.is_some();
    let (nodes, others): (Vec<Node>, Vec<Node>) =
        node::query::of_cluster(view, group.cluster)?.into_iter().partition(in_group);
    let mut live: BTreeMap<String, Vec<usize>> = BTreeMap::new();
    for (index, node) in nodes.iter().enumerate() {
        for alias in aliases(group.cluster, node) {
            live.entry(alias).or_default().push(index);
        }
    }
    let ids: BTreeSet<_> = nodes.iter().map(|node| node.id).collect();
    let mut gone = BTreeSet::new();
    for removed in removed::of_cluster(view, group.cluster)? {
        if in_group(&removed.node) && !ids.contains(&removed.node.id) {
            gone.extend(aliases(group.cluster, &removed.node));
        }
    }

    let mut selected = BTreeSet::new();
    let mut unobserved = BTreeSet::new();
    for entry in entries {
        let alias = normalize(entry);
        // Neutron reuses addresses, so a repeated request would otherwise remove the node that has the
        // address now.
        let reused = gone.contains(&alias) && alias.parse::<IpAddr>().is_ok();
        match live.get(&alias).map(Vec::as_slice) {
            Some([index]) if !reused => {
                selected.insert(*index);
            }
            Some(_) => {
                let message = format!(
                    "nodes_to_remove: {entry:?} matches more than one current or removed node; use the \
                     server ID"
                );
                return refuse(Class::Invalid, "node-ambiguous", message);
            }
            None if gone.contains(&alias) => {}
            None => match alias.parse::<u64>() {
                Ok(index) if may_have_unobserved_nodes(group) => {
                    unobserved.insert(index);
                }
                _ => return refuse(Class::Invalid, "node-unknown", unknown(group, entry, &others)),
            },
        }
    }
    let selected = selected.into_iter().filter_map(|index| nodes.get(index)).filter_map(Machine::of);
    let unobserved = unobserved.into_iter().map(|index| Machine::unobserved(&group.name, index));
    Ok(selected.chain(unobserved).collect())
}

/// Returns whether the group's own stack may hold nodes without a record, because its last change is running
/// or has failed.
fn may_have_unobserved_nodes(group: &NodeGroup) -> bool {
    let complete =
        matches!(group.status(), Status::CreateComplete | Status::UpdateComplete | Status::RollbackComplete);
    group.backend_id.is_some() && group.role != ROLE_MASTER && !complete
}

/// Returns the recorded node that an [`unobserved`](Machine::unobserved) one has become meanwhile, or else
/// `machine`.
pub(crate) fn observed_since(machine: Machine, nodes: &[Node]) -> Machine {
    let Some((group, index)) = Machine::unobserved_index(&machine.external_id) else { return machine };
    let found = nodes.iter().find(|node| {
        node.group.as_deref() == Some(group) && split_name(node).is_some_and(|(_, own)| own == index)
    });
    found.and_then(Machine::of).unwrap_or(machine)
}

/// Splits a node's name into its prefix and its index.
fn split_name(node: &Node) -> Option<(&str, u64)> {
    let (prefix, index) = node.name.as_deref()?.rsplit_once('-')?;
    Some((prefix, index.parse().ok()?))
}

fn unknown(group: &NodeGroup, entry: &str, others: &[Node]) -> String {
    let alias = normalize(entry);
    // Every group has its own indexes, so an index says nothing about another group.
    let is_index = alias.parse::<u64>().is_ok();
    let elsewhere = if is_index {
        None
    } else {
        others.iter().find(|node| aliases(group.cluster, node).contains(&alias))
    };
    let hint = match elsewhere.map(|node| &node.group) {
        Some(Some(other)) => format!("it belongs to node group {other}"),
        Some(None) => "the cluster's driver cannot remove this node".to_owned(),
        None => "use a node's server ID, name, address or index".to_owned(),
    };
    format!("nodes_to_remove: {entry:?} is not a node of node group {}; {hint}", group.name)
}

/// Returns the normalized entries that name `node`.
fn aliases(cluster: ClusterId, node: &Node) -> BTreeSet<String> {
    let mut aliases: BTreeSet<String> = [&node.external_id, &node.name, &node.address]
        .into_iter()
        .flatten()
        .map(|text| normalize(text))
        .collect();
    aliases.insert(node.id.uuid().to_string());
    if let Some((prefix, index)) = split_name(node) {
        aliases.extend([index.to_string(), format!("jeroboam-{cluster}-{prefix}-{index}")]);
    }
    aliases
}

/// Returns the one spelling of a UUID, an index or an address; other text is unchanged.
fn normalize(entry: &str) -> String {
    let entry = entry
        .strip_prefix("openstack://")
        .and_then(|rest| rest.split_once('/'))
        .map_or(entry, |(_region, server)| server);
    if let Ok(uuid) = Uuid::try_parse(entry) {
        uuid.to_string()
    } else if let Ok(index) = entry.parse::<u64>() {
        index.to_string()
    } else if let Ok(address) = entry.parse::<IpAddr>() {
        address.to_string()
    } else {
        entry.to_owned()
    }
}
