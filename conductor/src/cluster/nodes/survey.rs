//! Compares the nodes that the provisioner lists (`listed`) with the engine's report. Pure.

use std::collections::BTreeMap;

use drivers_core::{
    DesiredCluster, ObservedNode,
    engine::{EngineNode, NodeReport},
};
use model::{
    cluster::{
        Status,
        quorum::{MasterStep, Member, Membership, Objection},
    },
    node::Node,
    nodegroup::NodeGroup,
    operation::Machine,
};

/// The most node names in a message.
const MAX_NAMED: usize = 3;

/// Formats node names for a message.
pub(super) fn named<'a>(names: impl ExactSizeIterator<Item = &'a String>) -> String {
    let count = names.len();
    let shown = names.take(MAX_NAMED).map(String::as_str).collect::<Vec<_>>().join(", ");
    match count {
        1 => format!("node {shown}"),
        _ if count <= MAX_NAMED => format!("nodes {shown}"),
        _ => format!("nodes {shown} and {} more", count - MAX_NAMED),
    }
}

/// Identifies a node's server and image. It changes as soon as the provisioner has been told to rebuild or
/// replace the node.
pub(super) fn server(node: &ObservedNode) -> String {
    format!("{} {}", node.external_id, node.image.as_deref().unwrap_or_default())
}

pub(super) fn has_image(node: &ObservedNode, image: &str) -> bool {
    node.image.as_deref() == Some(image)
}

fn machine(node: &ObservedNode) -> Machine {
    let external_id = node.external_id.clone();
    let name = node.name.clone();
    let group = node.group.clone().unwrap_or_default();
    Machine { external_id, name, group, master: node.master, pinned: false }
}

fn contains(machines: &[Machine], node: &ObservedNode) -> bool {
    let index = node.name.rsplit_once('-').and_then(|(_, index)| index.parse::<u64>().ok());
    // A node that was named by its index before it had a server may have booted since.
    let by_index = |machine: &Machine| {
        Machine::unobserved_index(&machine.external_id)
            .is_some_and(|named| Some(named) == node.group.as_deref().zip(index))
    };
    machines.iter().any(|machine| machine.external_id == node.external_id || by_index(machine))
}

fn group<'a>(desired: &'a DesiredCluster, node: &ObservedNode) -> Option<&'a NodeGroup> {
    desired.groups.iter().find(|group| node.group.as_ref() == Some(&group.name))
}

/// Returns the nodes of a batch whose servers still exist.
pub(super) fn of_batch(listed: &[ObservedNode], batch: &[Machine]) -> Vec<ObservedNode> {
    listed.iter().filter(|node| contains(batch, node)).cloned().collect()
}

/// Returns the nodes that must be ready after an upgrade's batch. Nothing links a new worker to the one that
/// it replaces, so these are all nodes of the group that have the new image and no batch ahead of them.
pub(super) fn upgraded(
    listed: &[ObservedNode],
    batch: &[Machine],
    waiting: &[Machine],
    image: &str,
) -> Vec<ObservedNode> {
    let in_group =
        |node: &ObservedNode| batch.iter().any(|machine| node.group.as_ref() == Some(&machine.group));
    let in_batch = |node: &ObservedNode| batch.iter().any(|machine| machine.name == node.name);
    listed
        .iter()
        .filter(|node| {
            in_batch(node) || (in_group(node) && has_image(node, image) && !contains(waiting, node))
        })
        .cloned()
        .collect()
}

/// Returns the nodes that must be ready around a change's batch: the new server of its master, or the workers
/// of its group that the change has added or keeps.
pub(super) fn successors(
    listed: &[ObservedNode],
    batch: &[Machine],
    waiting: &[Machine],
) -> Vec<ObservedNode> {
    let succeeds = |node: &ObservedNode, old: &Machine| {
        if old.master { old.name == node.name } else { node.group.as_ref() == Some(&old.group) }
    };
    let stays = |node: &ObservedNode| {
        !contains(waiting, node) && batch.iter().all(|old| old.external_id != node.external_id)
    };
    listed.iter().filter(|node| stays(node) && batch.iter().any(|old| succeeds(node, old))).cloned().collect()
}

/// Returns the engine's nodes that are named like the provisioner's, which does not list them. A restored
/// state still shows them as ready.
pub(super) fn without_server(
    desired: &DesiredCluster,
    listed: &[ObservedNode],
    report: &NodeReport,
) -> Vec<Machine> {
    let is_ours = |name: &str| {
        ["master-", "minion-"].iter().any(|prefix| name.starts_with(prefix))
            || desired.has_inherited_name(name)
    };
    let gone = report
        .nodes
        .iter()
        .filter(|known| is_ours(&known.name) && listed.iter().all(|node| node.name != known.name));
    gone.map(|known| Machine { name: known.name.clone(), ..Machine::default() }).collect()
}

/// Returns the node that has replaced `old`: the one with its name, or else the newest of its group.
pub(super) fn replacement(listed: &[ObservedNode], old: &Machine, recorded: &[Node]) -> Option<ObservedNode> {
    let serial = |node: &ObservedNode| {
        recorded
            .iter()
            .find(|record| record.external_id.as_ref() == Some(&node.external_id))
            .map_or(u64::MAX, |record| record.serial)
    };
    let in_group = listed.iter().filter(|node| node.group.as_ref() == Some(&old.group));
    in_group.max_by_key(|node| (node.name == old.name, serial(node))).cloned()
}

/// Whether a node has another image than its group, which only an unfinished upgrade causes.
pub(super) fn left_by_failed_upgrade(desired: &DesiredCluster, node: &ObservedNode) -> bool {
    !has_image(
        node,
        group(desired, node)
            .and_then(|group| group.image_id.as_deref())
            .unwrap_or(&desired.template.image_id),
    )
}

/// Returns the nodes of the groups being upgraded that lack the image or are still cordoned. Begun ones come
/// first, then masters.
pub(super) fn not_upgraded(
    desired: &DesiredCluster,
    listed: &[ObservedNode],
    report: &NodeReport,
    image: &str,
) -> Vec<Machine> {
    let included = |node: &&ObservedNode| {
        group(desired, node).is_some_and(|group| group.status() == Status::UpdateInProgress)
    };
    let mut nodes: Vec<&ObservedNode> = listed
        .iter()
        .filter(included)
        .filter(|node| !has_image(node, image) || is_cordoned(node, report))
        .collect();
    nodes.sort_by_key(|node| (!is_cordoned(node, report), !node.master));
    nodes.into_iter().map(machine).collect()
}

fn is_cordoned(node: &ObservedNode, report: &NodeReport) -> bool {
    report.nodes.iter().any(|known| known.name == node.name && known.cordon.is_some())
}

/// Whether a group has more workers than its size.
pub(super) fn has_surplus(desired: &DesiredCluster, listed: &[ObservedNode]) -> bool {
    !surplus(desired, listed, &NodeReport::default()).is_empty()
}

/// Selects the workers beyond their group's size: those whose drain has begun, then those that are down, then
/// the last by name in the fullest zones.
pub(super) fn surplus(
    desired: &DesiredCluster,
    listed: &[ObservedNode],
    report: &NodeReport,
) -> Vec<Machine> {
    let mut groups: BTreeMap<&str, Vec<&ObservedNode>> = BTreeMap::new();
    for node in listed.iter().filter(|node| !node.master) {
        if let Some(name) = &node.group {
            groups.entry(name).or_default().push(node);
        }
    }
    let mut surplus = Vec::new();
    for (name, mut nodes) in groups {
        let size = desired.groups.iter().find(|group| group.name == name).map_or(0, |group| group.node_count);
        let ready = |node: &ObservedNode| {
            node.ready && report.nodes.iter().any(|known| known.name == node.name && known.ready)
        };
        let class = |node: &ObservedNode| (is_cordoned(node, report), !ready(node));
        nodes.sort_by_cached_key(|node| (class(node), node.name.clone()));
        model::nodegroup::spread::interleave(&mut nodes, |node| (class(node), node.zone.as_deref()));
        let count = nodes.len().saturating_sub(usize::try_from(size).unwrap_or(usize::MAX));
        surplus.extend(nodes.into_iter().rev().take(count).map(machine));
    }
    surplus
}

/// Whether the engine knows any node by the provisioner's name. If not, a name that one side lacks means
/// nothing.
fn shares_names(listed: &[ObservedNode], report: &NodeReport) -> bool {
    report.nodes.iter().any(|known| listed.iter().any(|node| node.name == known.name))
}

/// Whether the engine's status of a node may be from before its rebuild.
fn is_stale(node: &ObservedNode, known: &EngineNode) -> bool {
    known.cordon.as_ref().is_some_and(|cordon| cordon.server != server(node) && !cordon.restarted)
}

pub(super) fn api_problem(report: &NodeReport) -> Option<String> {
    report.api_problem.as_ref().map(|problem| format!("the cluster's API is not ready: {problem}"))
}

/// Describes the first of `nodes` that is not in service. `lists_all` tells that the engine knows every
/// running node, as those that drain do. The others know only some, and possibly by address.
pub(super) fn not_up(
    listed: &[ObservedNode],
    nodes: &[ObservedNode],
    report: &NodeReport,
    lists_all: bool,
) -> Option<String> {
    let by_name = lists_all && (report.nodes.is_empty() || shares_names(listed, report));
    nodes.iter().find_map(|node| {
        let same = |known: &&EngineNode| {
            known.name == node.name || (!by_name && known.address.is_some() && known.address == node.address)
        };
        let known: Vec<&EngineNode> = report.nodes.iter().filter(same).collect();
        let problem = if known.is_empty() {
            by_name.then_some("has not joined the cluster")
        } else if known.iter().all(|known| is_stale(node, known)) {
            Some("has not reported since its rebuild")
        } else {
            (!known.iter().any(|known| known.ready && !is_stale(node, known))).then_some("is not ready")
        };
        problem.map(|problem| format!("node {} {problem}", node.name))
    })
}

/// Asks the [rule](model::cluster::quorum) whether the batch can go ahead with the masters as the engine
/// reports them, and describes the master that prevents it.
pub(super) fn masters_problem(
    listed: &[ObservedNode],
    batch: &[Machine],
    report: &NodeReport,
    removes_dead: bool,
) -> Option<String> {
    let problem_of = |node: &ObservedNode| not_up(listed, std::slice::from_ref(node), report, true);
    let masters = || listed.iter().filter(|node| node.master);
    // A batch has at most one master.
    let leaving = batch.iter().find(|machine| machine.master).map(|machine| machine.name.as_str());
    let is_leaving = |node: &ObservedNode| leaving == Some(node.name.as_str());
    let member = |node: &ObservedNode| Member {
        name: node.name.clone(),
        // One whose boot has failed goes as a dead one, even if its kubelet reports.
        is_up: problem_of(node).is_none() && (node.ready || !is_leaving(node)),
    };
    let membership = Membership { members: masters().map(member).collect(), removes_dead };
    let objection = membership.judge(leaving.map_or(MasterStep::Keep, MasterStep::Replace)).err()?;
    let problem = masters().filter(|node| !is_leaving(node)).find_map(problem_of);
    match objection {
        // No wait helps there. The provisioner knows whether the master is only removed, or has a volume.
        Objection::TooFew => None,
        // The records may not show it, so a request to replace the other master would point back at this one.
        Objection::NoQuorum { .. } => problem.map(|problem| {
            format!(
                "{problem}, so the cluster would lose its quorum; reboot the masters that are down, and if that \
                 does not help, take a snapshot and restore it"
            )
        }),
        Objection::DeadFirst(_) | Objection::AlsoDead(_) => problem,
    }
}

/// Names a worker among `nodes` that could not take the pods of a drained one, although it is ready.
pub(super) fn not_initialized(nodes: &[ObservedNode], report: &NodeReport) -> Option<String> {
    let waits = |node: &&ObservedNode| {
        !node.master && report.nodes.iter().any(|known| known.name == node.name && known.is_uninitialized)
    };
    nodes
        .iter()
        .find(waits)
        .map(|node| format!("the cloud controller has not initialized node {}", node.name))
}

/// Returns the engine's nodes that have no server. One that is ready may have been joined by the tenant, and
/// stays unless we removed it.
pub(super) fn to_delete<'a>(
    listed: &[ObservedNode],
    batch: &[Machine],
    report: &'a NodeReport,
) -> Vec<&'a EngineNode> {
    let comparable = shares_names(listed, report);
    let gone = |known: &&EngineNode| {
        if listed.iter().any(|node| node.name == known.name) {
            // A rebuilt node has joined again under another ID.
            return !known.ready && report.nodes.iter().any(|other| other.name == known.name && other.ready);
        }
        batch.iter().any(|machine| machine.name == known.name)
            || (comparable && (!known.ready || known.cordon.is_some()))
    };
    report.nodes.iter().filter(gone).collect()
}

/// Returns the cordoned nodes whose server is unchanged, or ready again after its change.
pub(super) fn to_uncordon<'a>(listed: &[ObservedNode], report: &'a NodeReport) -> Vec<&'a EngineNode> {
    let in_service = |known: &&EngineNode| {
        let Some(cordon) = &known.cordon else { return false };
        let Some(node) = listed.iter().find(|node| node.name == known.name) else { return false };
        cordon.server == server(node) || (known.ready && cordon.restarted)
    };
    report.nodes.iter().filter(in_service).collect()
}

#[cfg(test)]
mod tests {
    use drivers_core::engine::Cordon;

    use super::*;

    fn listed(name: &str) -> ObservedNode {
        ObservedNode {
            external_id: format!("id-{name}"),
            name: name.to_owned(),
            group: Some("pool".to_owned()),
            ..ObservedNode::default()
        }
    }

    fn report(nodes: &[(&str, bool)]) -> NodeReport {
        let node = |(name, ready): &(&str, bool)| EngineNode {
            name: (*name).to_owned(),
            ready: *ready,
            ..EngineNode::default()
        };
        NodeReport { api_problem: None, nodes: nodes.iter().map(node).collect() }
    }

    #[test]
    fn a_node_named_by_its_index_is_drained_if_it_has_appeared() {
        let nodes = ["minion-3-000001", "minion-3-000002"].map(listed);
        assert_eq!(
            of_batch(&nodes, &[Machine::unobserved("pool", 2), Machine::unobserved("other", 1)]),
            [nodes[1].clone()]
        );
    }

    #[test]
    fn nothing_is_deleted_from_an_engine_that_uses_other_names() {
        assert!(to_delete(&[listed("a")], &[], &report(&[("x", true), ("y", false)])).is_empty());
        assert_eq!(to_delete(&[listed("x")], &[], &report(&[("x", true), ("y", false)])).len(), 1);
    }

    #[test]
    fn a_node_that_has_joined_again_is_up_and_its_old_entry_is_deleted() {
        let nodes = [listed("a")];
        let twice = report(&[("a", false), ("a", true)]);
        assert_eq!(not_up(&nodes, &nodes, &twice, true), None);
        assert_eq!(to_delete(&nodes, &[], &twice), [&twice.nodes[0]]);
    }

    #[test]
    fn a_rebuilt_node_is_up_only_if_another_boot_is_ready() {
        let nodes = [listed("a")];
        for (ready, restarted) in [(true, false), (false, true), (true, true)] {
            let mut report = report(&[("a", ready)]);
            report.nodes[0].cordon = Some(Cordon { server: "before".to_owned(), restarted });
            let up =
                (not_up(&nodes, &nodes, &report, true).is_none(), to_uncordon(&nodes, &report).len() == 1);
            assert_eq!(up, (ready && restarted, ready && restarted));
        }
    }
}
