//! Auto-healing: replaces a failed node once per failure, even if the cluster's owner changes.
//!
//! Magnum's label `auto_healing_enabled` turns it on, and `auto_healing_after` sets how many seconds of log time a node must be unready
//! (default [`DEFAULT_DELAY_S`]). If `auto_healing_controller` names Magnum's auto-healer, that in-cluster agent heals instead.
//!
//! A failure lasts from when a node is observed unready until it is ready or gone. The node's record holds the start time and the replacing
//! operation, so any owner may repeat the request. A failed healing is not retried automatically, but can be retried like any operation.
//!
//! Masters are not healed, because replacing one takes more than a new server. Nor are the nodes of a group marked for deletion.

use crate::{
    Change,
    cluster::{
        Cluster, Status,
        create::{accepted, begin, set_group_status, timeout_ms},
        query,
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
    nodegroup::{self, NodeGroup},
    operation::{self, Kind, Machine, Operation, Request, Rollout},
    outcome::Class,
    ownership, record,
};

/// The default time that a node must be unready before it is replaced, in seconds of log time.
pub const DEFAULT_DELAY_S: u64 = 300;

/// Returns the delay before a failed node is replaced, in milliseconds of log time, or `None` if Jeroboam does not heal the cluster.
pub fn policy(cluster: &Cluster) -> Option<u64> {
    if !enabled(cluster) || has_agent(cluster) {
        return None;
    }
    let seconds = label(cluster, "auto_healing_after").and_then(|text| text.parse().ok()).unwrap_or(DEFAULT_DELAY_S);
    Some(seconds.saturating_mul(1000))
}

/// Returns whether an in-cluster agent reports the health and heals the cluster, according to Magnum's labels.
pub fn pushed(cluster: &Cluster) -> bool {
    enabled(cluster) && has_agent(cluster)
}

fn enabled(cluster: &Cluster) -> bool {
    label(cluster, "auto_healing_enabled").is_some_and(|value| crate::defaults::boolean(&value) == Some(true))
}

fn has_agent(cluster: &Cluster) -> bool {
    label(cluster, "auto_healing_controller").is_some_and(|value| value == "magnum-auto-healer")
}

fn label(cluster: &Cluster, name: &str) -> Option<String> {
    cluster.wanted.labels.get(name).map(|value| value.trim().to_ascii_lowercase())
}

/// Returns the log time at which a node is due for replacement. `None` if it is ready, already being replaced, a master, or in a group that
/// is missing or marked for deletion.
pub fn due_ms(node: &Node, groups: &[NodeGroup], after_ms: u64) -> Option<u64> {
    let missed = groups.iter().any(|group| node.group.as_ref() == Some(&group.name) && !group.leaves());
    let ours = missed && node.not_ready && node.healed_by.is_none() && !node.master && Machine::of(node).is_some();
    ours.then(|| node.not_ready_ms.saturating_add(after_ms))
}

/// Starts replacing a node, if it is due.
pub(crate) fn heal(context: &mut Context<'_>, command: &ClusterHeal) -> CommandResult {
    ownership::apply::ensure_current(context.tables, command.id, command.epoch)?;
    let Some(cluster) = query::by_id(context.tables, command.id)? else {
        return refuse(Class::Missing, "cluster-missing", format!("cluster {} could not be found", command.id));
    };
    let found = node::query::by_id(context.tables, command.node)?.filter(|node| node.cluster == Some(cluster.id));
    let Some(node) = found else {
        return refuse(Class::Missing, "node-missing", Message::NodeNotInCluster { cluster: cluster.id, node: command.node });
    };
    let groups = nodegroup::query::of_cluster(context.tables, cluster.id)?;
    let due = policy(&cluster).and_then(|after_ms| due_ms(&node, &groups, after_ms)).is_some_and(|due_ms| due_ms <= context.at_ms);
    let Some(machine) = Machine::of(&node).filter(|_| due) else {
        return refuse(Class::Conflict, "node-not-due", Message::NodeNotDue { node: node.id });
    };
    ensure_idle(&cluster)?;
    operation::ensure_unused_id(context, command.operation)?;
    operation::ensure_capacity(context, &cluster)?;
    let group = group_of(context, &cluster, &machine)?;
    let marked = Node { revision: context.index, healed_by: Some(command.operation), ..node.clone() };
    record::replace(context.tables, Some(&node), &marked);
    context.changes.push(Change::Node(node.id));
    context.event(EventDraft::node(&marked, "replacing").epoch(command.epoch));
    start(context, &cluster, (machine, group), (command.operation, None))
}

/// Retries the replacement of a node.
pub(crate) fn retry(context: &mut Context<'_>, old: &Operation, id: OperationId) -> CommandResult {
    let cluster = visible(context, old.cluster)?;
    ensure_idle(&cluster)?;
    operation::ensure_capacity(context, &cluster)?;
    let machine = old.roll.clone().unwrap_or_default().resume().into_iter().next();
    let Some(machine) = machine else {
        return refuse(Class::Conflict, "operation-unrepeatable", Message::NoNodeToReplace { operation: old.id });
    };
    let group = group_of(context, &cluster, &machine)?;
    for node in node::query::of_cluster(context.tables, cluster.id)?.iter().filter(|node| machine.is(node) && node.not_ready) {
        let marked = Node { revision: context.index, healed_by: Some(id), ..node.clone() };
        record::replace(context.tables, Some(node), &marked);
        context.changes.push(Change::Node(node.id));
    }
    start(context, &cluster, (machine, group), (id, Some(old.id)))
}

fn group_of(context: &Context<'_>, cluster: &Cluster, machine: &Machine) -> Result<NodeGroupId, Abort> {
    let groups = nodegroup::query::of_cluster(context.tables, cluster.id)?;
    match groups.into_iter().find(|group| group.name == machine.group) {
        Some(group) => ensure_not_deleting(&group).map(|()| group.id),
        None => refuse(Class::Missing, "nodegroup-missing", Message::HealGroupMissing { group: machine.group.clone() }),
    }
}

fn start(
    context: &mut Context<'_>,
    previous: &Cluster,
    (machine, group): (Machine, NodeGroupId),
    (id, retry_of): (OperationId, Option<OperationId>),
) -> CommandResult {
    let cluster = begin(context, previous, Status::UpdateInProgress, id);
    set_group_status(context, &cluster, Status::UpdateInProgress, None, |other| other.id == group)?;
    let request = Request {
        retry_of,
        group: Some(group),
        roll: Some(Rollout::new(1, vec![machine])),
        ..Request::new(id, &cluster, Kind::ClusterHeal, timeout_ms(&cluster.wanted))
    };
    operation::accept(context, request)?;
    Ok(accepted(&cluster, id))
}
