//! Auto-healing: replaces a failed node once per failure, even if the cluster's owner changes.
//!
//! Magnum's label `auto_healing_enabled` turns it on, and `auto_healing_after` sets how many seconds of log
//! time a node must be unready (default [`DEFAULT_DELAY_S`]). `auto_healing_controller` selects nothing,
//! because no in-cluster agent is installed.
//!
//! A failure lasts from when a node is observed unready until it is ready or gone. The node's record holds
//! the start time and the replacing operation, so any owner may repeat the request. [`super::brake`] decides
//! which requests an owner makes.
//!
//! A master is healed only if the [rule](super::quorum) for etcd permits it. The nodes of a group marked for
//! deletion are not healed, nor are those beyond their group's size.

use super::adoption::Need;
use crate::{
    Change,
    cluster::{
        Cluster, Status,
        create::{accepted, begin, set_group_status, timeout_ms},
        master, query,
        resize::ensure_not_deleting,
        update::visible,
        upgrade::ensure_idle,
    },
    command::ClusterHeal,
    context::{Abort, CommandResult, Context, refuse},
    event::EventDraft,
    id::{NodeGroupId, OperationId},
    message::Message,
    node::{self, Node},
    nodegroup::{self, NodeGroup, removal},
    operation::{self, Kind, Machine, Operation, Request, Rollout},
    outcome::Class,
    ownership, record,
    version::{self, Gate},
};

/// The default time that a node must be unready before it is replaced, in seconds of log time.
pub const DEFAULT_DELAY_S: u64 = 300;

/// Returns the delay before a failed node is replaced, in milliseconds of log time, or `None` if auto-healing
/// is off.
pub fn policy(cluster: &Cluster) -> Option<u64> {
    if !is_enabled(cluster) || !cluster.permits(Need::Workers) || cluster.hibernation.is_some() {
        return None;
    }
    let seconds =
        label(cluster, "auto_healing_after").and_then(|text| text.parse().ok()).unwrap_or(DEFAULT_DELAY_S);
    Some(seconds.saturating_mul(1000))
}

/// Returns the [`policy`] that apply follows at `cluster_version`. Older versions leave healing to Magnum's
/// auto-healer if a label names it.
pub(super) fn policy_at(cluster: &Cluster, cluster_version: u32) -> Option<u64> {
    if has_agent(cluster) && !Gate::HealingWithoutAgent.is_open(cluster_version) {
        return None;
    }
    policy(cluster)
}

/// Whether its labels turn auto-healing on.
pub fn is_enabled(cluster: &Cluster) -> bool {
    let name = "auto_healing_enabled";
    match label(cluster, name).filter(|value| !value.is_empty()) {
        Some(value) => crate::defaults::boolean(&value) == Some(true),
        None => cluster.wanted.is_enabled_by_default(name),
    }
}

fn has_agent(cluster: &Cluster) -> bool {
    label(cluster, "auto_healing_controller").is_some_and(|value| value == "magnum-auto-healer")
}

fn label(cluster: &Cluster, name: &str) -> Option<String> {
    cluster.effective_label(name).map(|value| value.trim().to_ascii_lowercase())
}

/// Returns the log time at which `node` is due for replacement, given the cluster's groups and nodes. `None`
/// if it is ready, already being replaced, or not to be healed.
pub fn due_ms(
    cluster: &Cluster,
    groups: &[NodeGroup],
    nodes: &[Node],
    node: &Node,
    cluster_version: u32,
) -> Option<u64> {
    if !node.not_ready || node.healed_by.is_some() {
        return None;
    }
    let after_ms = policy_at(cluster, cluster_version)?;
    let machine = Machine::of(node)?;
    let group = groups.iter().find(|group| group.name == machine.group && !group.leaves())?;
    let heals = if node.master {
        Gate::MasterReplacement.is_open(cluster_version)
            && cluster.permits(Need::Whole)
            && master::ensure_quorum(cluster, group, nodes, &machine, cluster_version).is_ok()
    } else {
        !Gate::SurplusNodes.is_open(cluster_version)
            || removal::failed_surplus(group, nodes).iter().all(|surplus| surplus.id != node.id)
    };
    heals.then(|| node.not_ready_ms.saturating_add(after_ms))
}

/// Starts replacing a node, if it is due.
pub(crate) fn heal(context: &mut Context<'_>, command: &ClusterHeal) -> CommandResult {
    ownership::apply::ensure_current(context.tables, command.id, command.epoch)?;
    let Some(cluster) = query::by_id(context.tables, command.id)? else {
        return refuse(
            Class::Missing,
            "cluster-missing",
            format!("cluster {} could not be found", command.id),
        );
    };
    let found =
        node::query::by_id(context.tables, command.node)?.filter(|node| node.cluster == Some(cluster.id));
    let Some(node) = found else {
        return refuse(
            Class::Missing,
            "node-missing",
            Message::NodeNotInCluster { cluster: cluster.id, node: command.node },
        );
    };
    let groups = nodegroup::query::of_cluster(context.tables, cluster.id)?;
    let nodes = node::query::of_cluster(context.tables, cluster.id)?;
    let due = due_ms(&cluster, &groups, &nodes, &node, version::of(&context.meta))
        .is_some_and(|due_ms| due_ms <= context.at_ms);
    let Some(machine) = Machine::of(&node).filter(|_| due) else {
        return refuse(Class::Conflict, "node-not-due", Message::NodeNotDue { node: node.id });
    };
    ensure_idle(&cluster)?;
    operation::ensure_unused_id(context, command.operation)?;
    operation::ensure_capacity(context, &cluster)?;
    let group = group_of(context, &cluster, &machine)?;
    let marked = mark(context, &node, command.operation);
    context.event(EventDraft::node(&marked, "replacing").epoch(command.epoch));
    start(
        context,
        &cluster,
        Healing { machine, group: group.id, operation: command.operation, retry_of: None },
    )
}

/// Retries the replacement of a node.
pub(crate) fn retry(context: &mut Context<'_>, old: &Operation, id: OperationId) -> CommandResult {
    let cluster = visible(context, old.cluster)?;
    ensure_idle(&cluster)?;
    operation::ensure_capacity(context, &cluster)?;
    let machine = old.roll.clone().unwrap_or_default().resume().into_iter().next();
    let Some(machine) = machine else {
        return refuse(
            Class::Conflict,
            "operation-unrepeatable",
            Message::NoNodeToReplace { operation: old.id },
        );
    };
    let group = group_of(context, &cluster, &machine)?;
    let nodes = node::query::of_cluster(context.tables, cluster.id)?;
    // Only operations from cluster version 9 on have a master.
    let machine = if machine.master {
        master::ensure_quorum(&cluster, &group, &nodes, &machine, version::of(&context.meta))?;
        // The failed attempt may have created a new server, or only deleted the old one. In that case there
        // is no node that could recover.
        let pinned = machine.pinned || !nodes.iter().any(|node| machine.is(node));
        master::successor(&machine, &nodes).unwrap_or(Machine { pinned, ..machine })
    } else {
        machine
    };
    for node in nodes.iter().filter(|node| machine.is(node) && node.not_ready) {
        mark(context, node, id);
    }
    start(context, &cluster, Healing { machine, group: group.id, operation: id, retry_of: Some(old.id) })
}

/// Records that `operation` replaces an unready node, and returns the updated node.
pub(super) fn mark(context: &mut Context<'_>, node: &Node, operation: OperationId) -> Node {
    let marked = Node { revision: context.index, healed_by: Some(operation), ..node.clone() };
    record::replace(context.tables, Some(node), &marked);
    context.changes.push(Change::Node(node.id));
    marked
}

fn group_of(context: &Context<'_>, cluster: &Cluster, machine: &Machine) -> Result<NodeGroup, Abort> {
    let groups = nodegroup::query::of_cluster(context.tables, cluster.id)?;
    match groups.into_iter().find(|group| group.name == machine.group) {
        Some(group) => ensure_not_deleting(&group).map(|()| group),
        None => refuse(
            Class::Missing,
            "nodegroup-missing",
            Message::HealGroupMissing { group: machine.group.clone() },
        ),
    }
}

/// The replacement of one node.
pub(super) struct Healing {
    pub machine: Machine,
    pub group: NodeGroupId,
    pub operation: OperationId,
    pub retry_of: Option<OperationId>,
}

/// Accepts the operation that replaces a node.
pub(super) fn start(context: &mut Context<'_>, previous: &Cluster, healing: Healing) -> CommandResult {
    let Healing { machine, group, operation: id, retry_of } = healing;
    let needs_quorum = machine.master;
    let removes_dead = machine.master && master::removes_dead(&previous.driver, version::of(&context.meta));
    let cluster = begin(context, previous, Status::UpdateInProgress, id);
    set_group_status(context, &cluster, Status::UpdateInProgress, None, |other| other.id == group)?;
    let request = Request {
        retry_of,
        group: Some(group),
        roll: Some(Rollout { needs_quorum, removes_dead, ..Rollout::new(1, vec![machine]) }),
        ..Request::new(id, &cluster, Kind::ClusterHeal, timeout_ms(&cluster.wanted))
    };
    operation::accept(context, request)?;
    Ok(accepted(&cluster, id))
}
