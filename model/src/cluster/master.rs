//! Replacing a master. The new server keeps the master's name, and copies the cluster's state from the other
//! masters.
//!
//! The operation is a healing ([`super::heal`]), whether auto-healing or a user requests it. It is accepted
//! if the [rule](super::quorum) permits it for the recorded nodes.

use crate::{
    View,
    cluster::{
        Cluster,
        heal::{self, Healing},
        quorum::{MasterStep, Member, Membership, Objection},
        upgrade::ensure_idle,
    },
    command::ClusterResize,
    context::{Abort, CommandResult, Context, refuse},
    event::EventDraft,
    legacy,
    node::{self, Node},
    nodegroup::NodeGroup,
    operation::{self, Machine},
    outcome::Class,
    version::{self, Gate},
};

/// The fewest masters that keep a quorum without one of them.
pub const MIN_MASTERS: u32 = 3;

/// The driver whose masters remove other dead members from etcd before they join. Apply cannot ask a driver.
const DRIVER_THAT_REMOVES_DEAD: &str = "openstack";

/// Whether a dead master of a cluster of this driver can be replaced while others are dead too.
pub fn removes_dead(driver: &str, cluster_version: u32) -> bool {
    driver == DRIVER_THAT_REMOVES_DEAD && Gate::SeveralDeadMasters.is_open(cluster_version)
}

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
    let cluster_version = version::of(&context.meta);
    if !Gate::RequestsWithoutApi.is_open(cluster_version) {
        ensure_quorum(cluster, group, &nodes, &machine, cluster_version)?;
    } else if group.node_count >= MIN_MASTERS
        && let Some(reason) = api_outage(cluster)
    {
        // The rule would name a master by its outdated record.
        at_risk(&machine, reason)?;
    } else {
        ensure_permitted(cluster, group, &nodes, &machine, cluster_version)?;
    }
    for node in nodes.iter().filter(|node| machine.is(node)) {
        let node = if node.not_ready { heal::mark(context, node, command.operation) } else { node.clone() };
        context.event(EventDraft::node(&node, "replacing"));
    }
    heal::start(
        context,
        cluster,
        Healing { machine, group: group.id, operation: command.operation, retry_of: None },
    )
}

/// Refuses unless current records show that the master `machine` of `group` may be replaced.
pub(super) fn ensure_quorum(
    cluster: &Cluster,
    group: &NodeGroup,
    nodes: &[Node],
    machine: &Machine,
    cluster_version: u32,
) -> Result<(), Abort> {
    ensure_permitted(cluster, group, nodes, machine, cluster_version)?;
    ensure_api_responds(cluster, machine)
}

fn refusal(machine: &Machine, class: Class, code: &'static str, reason: &str) -> Result<(), Abort> {
    refuse(class, code, format!("cannot replace master {}: {reason}", machine.name))
}

fn at_risk(machine: &Machine, reason: &str) -> Result<(), Abort> {
    refusal(machine, Class::Conflict, "quorum-at-risk", reason)
}

/// Asks the rule about the recorded masters.
fn ensure_permitted(
    cluster: &Cluster,
    group: &NodeGroup,
    nodes: &[Node],
    machine: &Machine,
    cluster_version: u32,
) -> Result<(), Abort> {
    let size = group.node_count;
    if size < MIN_MASTERS {
        let reason = format!(
            "the cluster would lose its quorum; this needs at least {MIN_MASTERS} masters, and it has {size}"
        );
        return refusal(machine, Class::Invalid, "too-few-masters", &reason);
    }
    if !Gate::SeveralDeadMasters.is_open(cluster_version)
        && let Some(reason) = legacy::master::objection(group, nodes, machine)
    {
        return at_risk(machine, &reason);
    }
    let mut membership = Membership {
        members: recorded_members(group, nodes, machine),
        removes_dead: removes_dead(&cluster.driver, cluster_version),
    };
    // A master without a record, as after a change that has stopped, may still be a member.
    let lacks_records = membership.members.len() < size as usize;
    if lacks_records {
        membership.members.resize(size as usize, Member { name: String::new(), is_up: false });
    }
    match membership.judge(MasterStep::Replace(&machine.name)) {
        Ok(_) => Ok(()),
        Err(_) if lacks_records => {
            at_risk(machine, "the cluster would lose its quorum, because another master is missing")
        }
        Err(objection) => at_risk(machine, &describe(&objection)),
    }
}

/// While the API is down, the node records keep their last readiness.
fn ensure_api_responds(cluster: &Cluster, machine: &Machine) -> Result<(), Abort> {
    if health(cluster, "api").is_some_and(|state| state != "ok") {
        return at_risk(
            machine,
            "the cluster's API does not respond, so the other masters may not have a quorum",
        );
    }
    Ok(())
}

/// Returns the reason why a user cannot change one of several masters now, whatever their records say.
pub fn api_outage(cluster: &Cluster) -> Option<&'static str> {
    // A poll fails once the CA has expired, and its rotation may need a new master. An operation reaches the
    // API all the same, and asks the rule again.
    let may_fail_polls = health(cluster, "certificates").is_some();
    if may_fail_polls || health(cluster, "api").is_none_or(|state| state == "ok") {
        return None;
    }
    Some(
        "the cluster's API does not respond, so the other masters may not have a quorum; if most are dead, \
         bring one back, or restore a snapshot",
    )
}

/// Returns an entry of the cluster's `health_status_reason`.
fn health<'a>(cluster: &'a Cluster, key: &str) -> Option<&'a String> {
    cluster.observed.as_ref()?.health_reason.get(key)
}

/// Takes each recorded master for a member of etcd. So is `leaving`, even if an earlier attempt has deleted
/// its server.
fn recorded_members(group: &NodeGroup, nodes: &[Node], leaving: &Machine) -> Vec<Member> {
    let mut members = Vec::new();
    let mut own = Member { name: leaving.name.clone(), is_up: false };
    for node in nodes.iter().filter(|node| node.group.as_ref() == Some(&group.name)) {
        if node.name.as_ref() == Some(&leaving.name) {
            own.is_up = !node.not_ready;
        } else {
            members.push(Member { name: node.name.clone().unwrap_or_default(), is_up: !node.not_ready });
        }
    }
    members.push(own);
    members
}

/// Explains an objection to a user. Apply replicates these texts, so a change needs a gate.
pub fn describe(objection: &Objection) -> String {
    match objection {
        Objection::NoQuorum { up, members } => format!(
            "the cluster would lose its quorum, because only {up} of {members} masters are ready; bring one \
             back, or restore a snapshot; if the API still works, take a snapshot first"
        ),
        Objection::DeadFirst(name) => format!("master {name} is not ready; replace it first"),
        Objection::AlsoDead(name) => {
            format!(
                "master {name} is not ready either, and etcd admits no new member meanwhile; bring one back"
            )
        }
        Objection::TooFew => "too few masters would stay; first resize default-master".to_owned(),
    }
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
    if group.node_count != 1 {
        return None;
    }
    match node::reference::resolve(view, group, entries).ok()?.as_slice() {
        [machine] => Some(Machine { pinned: true, ..machine.clone() }),
        _ => None,
    }
}
