//! Replacing a master. The new server keeps the master's name and address, and copies the cluster's state
//! from the other masters.
//!
//! The operation is a healing ([`super::heal`]), whether auto-healing or a user requests it. It needs all
//! other masters to be ready, both when it is accepted and when its batch starts.

use crate::{
    View,
    cluster::{Cluster, heal, upgrade::ensure_idle},
    command::ClusterResize,
    context::{Abort, CommandResult, Context, refuse},
    event::EventDraft,
    node::{self, Node},
    nodegroup::NodeGroup,
    operation::{self, Machine},
    outcome::Class,
};

/// The fewest masters that keep a quorum without one of them.
pub const MIN_MASTERS: u32 = 3;

/// Starts replacing the master that a resize names.
pub(super) fn replace(
    context: &mut Context<'_>,
    cluster: &Cluster,
    group: &NodeGroup,
    command: &ClusterResize,
) -> CommandResult {
    ensure_idle(cluster)?;
    operation::ensure_capacity(context, cluster)?;
    let machine = match node::reference::resolve(context.tables, group, &command.remove)?.as_slice() {
        [machine] => Machine { pinned: true, ..machine.clone() },
        [] => {
            return refuse(
                Class::Conflict,
                "master-replaced",
                "nodes_to_remove names a master that has already been replaced",
            );
        }
        _ => {
            return refuse(
                Class::Invalid,
                "several-masters",
                "only one master can be replaced at a time; name one in nodes_to_remove",
            );
        }
    };
    let nodes = node::query::of_cluster(context.tables, cluster.id)?;
    ensure_quorum(cluster, group, &nodes, &machine)?;
    for node in nodes.iter().filter(|node| machine.is(node)) {
        let node = if node.not_ready { heal::mark(context, node, command.operation) } else { node.clone() };
        context.event(EventDraft::node(&node, "replacing"));
    }
    heal::start(context, cluster, (machine, group.id), (command.operation, None))
}

/// Refuses unless the masters of `group` keep their quorum without `machine`.
pub(super) fn ensure_quorum(
    cluster: &Cluster,
    group: &NodeGroup,
    nodes: &[Node],
    machine: &Machine,
) -> Result<(), Abort> {
    let refusal = |class, code, reason: String| {
        refuse(class, code, format!("cannot replace master {}: {reason}", machine.name))
    };
    let size = group.node_count;
    if size < MIN_MASTERS {
        let reason = format!(
            "the cluster would lose its quorum; this needs at least {MIN_MASTERS} masters, and it has {size}"
        );
        return refusal(Class::Invalid, "too-few-masters", reason);
    }
    let other =
        |node: &&Node| node.group.as_ref() == Some(&group.name) && node.name.as_ref() != Some(&machine.name);
    if let Some(down) = nodes.iter().filter(other).find(|node| node.not_ready) {
        let name = down.name.as_deref().unwrap_or_default();
        return refusal(
            Class::Conflict,
            "quorum-at-risk",
            format!("the cluster would lose its quorum, because master {name} is not ready"),
        );
    }
    if u32::try_from(nodes.iter().filter(other).count()).is_ok_and(|others| others.saturating_add(1) < size) {
        return refusal(
            Class::Conflict,
            "quorum-at-risk",
            "the cluster would lose its quorum, because another master is missing".to_owned(),
        );
    }
    // While the API is down, the node records keep their last readiness.
    if cluster
        .observed
        .as_ref()
        .and_then(|observed| observed.health_reason.get("api"))
        .is_some_and(|state| state != "ok")
    {
        let reason =
            "the cluster's API does not respond, so the other masters may not have a quorum".to_owned();
        return refusal(Class::Conflict, "quorum-at-risk", reason);
    }
    Ok(())
}

/// Returns the master that has the name of `machine` now, if it is another server.
pub(super) fn successor(machine: &Machine, nodes: &[Node]) -> Option<Machine> {
    if !machine.master || nodes.iter().any(|node| machine.is(node)) {
        return None;
    }
    nodes
        .iter()
        .filter_map(Machine::of)
        .find(|other| other.master && other.group == machine.group && other.name == machine.name)
}

/// Returns the only master, if `entries` name it. A [change](super::change) replaces it, because that needs
/// no quorum.
pub fn only(view: &dyn View, group: &NodeGroup, entries: &[String]) -> Option<Machine> {
    let named = node::reference::resolve(view, group, entries)
        .ok()
        .filter(|named| named.len() == 1 && group.node_count == 1)?;
    named.into_iter().next().map(|machine| Machine { pinned: true, ..machine })
}
