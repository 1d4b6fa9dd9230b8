//! Plans automatic healing, and pauses it where it would only destroy nodes. The cluster's owner follows
//! the plan.
//!
//! * **Many workers are down at once.** They probably share a cause that a new server does not cure, so
//!   nothing is replaced.
//! * **A group's last replacement failed.** Only that replacement is repeated, with backoff, until one works.
//!   A cause that breaks every new node thus costs a group one node. Other groups are not affected.
//!
//! Both follow from the records alone, so they bind every owner and end by themselves.

use std::fmt;

use crate::{
    View,
    cluster::{Cluster, Status, heal, master},
    id::{NodeGroupId, NodeId, OperationId},
    meta,
    node::Node,
    nodegroup::{self, NodeGroup, ROLE_MASTER},
    operation::{self, Kind, Operation, State, Subject},
    tables::Fault,
};

/// The label that sets a cluster's [`MaxUnhealthy`].
pub const MAX_UNHEALTHY: &str = "auto_healing_max_unhealthy";

/// The key in a cluster's health reasons that tells why healing is paused.
pub const HEALTH_KEY: &str = "auto_healing";

/// The shortest backoff after a failed replacement. It is otherwise twice the cluster's healing delay.
const MIN_BACKOFF_MS: u64 = 60_000;

/// How often the backoff doubles.
const MAX_DOUBLINGS: usize = 4;

/// How many workers may be down while healing continues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MaxUnhealthy {
    /// This many.
    Count(usize),
    /// This share of all workers, rounded down, but at least one.
    Percent(usize),
}

impl MaxUnhealthy {
    /// Applies without the label.
    pub const DEFAULT: Self = Self::Percent(40);

    /// Parses a positive number, or a share from `1%` to `100%`.
    pub fn parse(text: &str) -> Option<Self> {
        match text.trim().strip_suffix('%') {
            Some(percent) => {
                percent.parse().ok().filter(|percent| (1..=100).contains(percent)).map(Self::Percent)
            }
            None => text.trim().parse().ok().filter(|count| *count > 0).map(Self::Count),
        }
    }

    fn among(self, workers: usize) -> usize {
        match self {
            Self::Count(count) => count,
            Self::Percent(percent) => (workers.saturating_mul(percent) / 100).max(1),
        }
    }
}

/// A request that the owner may make.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Action {
    /// Replace this node.
    Replace(NodeId),
    /// Retry this healing. The node is the one that it was to replace, if that still exists.
    Retry(OperationId, Option<NodeId>),
    /// Resize this group to its size, which creates the worker that a failed healing has removed. A retry
    /// would wait for the group's other nodes to be ready.
    Refill(NodeGroupId, u32),
}

/// The reason why healing is paused. Its text changes only with the facts, because it is stored in the
/// cluster's health.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Brake {
    /// Too many workers are down.
    Outage {
        /// The workers that are down.
        down: usize,
        /// The most with which healing continues.
        limit: usize,
    },
    /// The last replacement in the group with this name failed.
    FailedReplacement(String),
}

impl fmt::Display for Brake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Outage { down, limit } => write!(
                f,
                "paused: {down} workers are not ready, and the limit is {limit} ({MAX_UNHEALTHY}); healing \
                 resumes when they recover, or when a resize with nodes_to_remove has replaced the lost ones"
            ),
            Self::FailedReplacement(group) => {
                write!(
                    f,
                    "paused for node group {group}: its last replacement is not ready, and is repeated with \
                     backoff"
                )
            }
        }
    }
}

/// The next steps of healing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// The permitted requests, each with the log time from which it is due. The plan is outdated once one is
    /// made.
    pub actions: Vec<(u64, Action)>,
    /// Why others are not permitted.
    pub brake: Option<Brake>,
}

/// Plans the healing of a cluster with these nodes.
pub fn plan(view: &(impl View + ?Sized), cluster: &Cluster, nodes: &[Node]) -> Result<Plan, Fault> {
    let troubled = nodes.iter().any(|node| node.not_ready) || cluster.status() == Status::UpdateFailed;
    if !troubled || !cluster.status().changeable() {
        return Ok(Plan::default());
    }
    let Some(delay_ms) = heal::policy(cluster) else { return Ok(Plan::default()) };
    let groups = nodegroup::query::of_cluster(view, cluster.id)?;
    let mut operations = operation::query::of_cluster(view, cluster.id, usize::MAX)?;
    operations.retain(|operation| operation.subject() == Subject::Cluster);
    let backoff_ms = delay_ms.saturating_mul(2).max(MIN_BACKOFF_MS);
    Ok(Records {
        cluster,
        groups: &groups,
        nodes,
        operations: &operations,
        version: meta::cluster_version(view)?,
        backoff_ms,
    }
    .plan())
}

struct Records<'a> {
    cluster: &'a Cluster,
    groups: &'a [NodeGroup],
    nodes: &'a [Node],
    /// The operations on the cluster itself, oldest first.
    operations: &'a [Operation],
    version: u32,
    /// The first backoff, and the time for which a replacement must stay ready to count as a success.
    backoff_ms: u64,
}

/// A group's last healing, which did not leave a working node.
struct FailedHealing<'a> {
    operation: &'a Operation,
    /// The new node, if it exists and is down.
    replacement: Option<&'a Node>,
    /// The end of the backoff, in log time.
    until_ms: u64,
}

impl<'a> Records<'a> {
    fn plan(&self) -> Plan {
        let mut plan = Plan::default();
        let mut down = 0_usize;
        for group in self.groups.iter().filter(|group| !group.leaves()) {
            let due: Vec<(u64, &Node)> =
                self.of_group(group).filter_map(|node| Some((self.due_ms(node)?, node))).collect();
            let failed = self.failed_healing(group);
            // A replacement that never worked does not recover with the others, so it must not keep the brake
            // on after an outage.
            let unused = failed
                .as_ref()
                .and_then(|failed| failed.replacement.filter(|node| !failed.was_in_service(node)));
            down = down
                .saturating_add(due.iter().filter(|(_, node)| !node.master && Some(*node) != unused).count());
            let until_ms = failed.as_ref().map_or(0, |failed| failed.until_ms);
            let actions = match failed.and_then(|failed| self.repetition(group, &failed)) {
                Some(action) => {
                    plan.brake.get_or_insert_with(|| Brake::FailedReplacement(group.name.clone()));
                    vec![action]
                }
                None => due.iter().map(|(due_ms, node)| (*due_ms, Action::Replace(node.id))).collect(),
            };
            plan.actions.extend(actions.into_iter().map(|(due_ms, action)| (due_ms.max(until_ms), action)));
        }
        let max = self
            .cluster
            .wanted
            .labels
            .get(MAX_UNHEALTHY)
            .and_then(|text| MaxUnhealthy::parse(text))
            .unwrap_or(MaxUnhealthy::DEFAULT);
        let limit = max.among(self.nodes.iter().filter(|node| !node.master).count());
        if down > limit {
            Plan { actions: Vec::new(), brake: Some(Brake::Outage { down, limit }) }
        } else {
            plan
        }
    }

    fn of_group(&self, group: &'a NodeGroup) -> impl Iterator<Item = &'a Node> + use<'a> {
        self.nodes.iter().filter(move |node| node.group.as_ref() == Some(&group.name))
    }

    fn due_ms(&self, node: &Node) -> Option<u64> {
        heal::due_ms(self.cluster, self.groups, self.nodes, node, self.version)
    }

    fn failed_healing(&self, group: &'a NodeGroup) -> Option<FailedHealing<'a>> {
        let healings =
            || self.operations.iter().rev().filter(|other| heals(other) && other.group == Some(group.id));
        let operation = healings().next()?;
        let ended_ms = operation.ended_ms?;
        // While the API is down, a node that never joined can be recorded much later. Its record is then
        // still unchanged.
        let early = |node: &Node| {
            node.not_ready_ms <= ended_ms.saturating_add(self.backoff_ms) || node.updated_ms.is_none()
        };
        let newest = self.of_group(group).max_by_key(|node| node.serial);
        let replacement =
            newest.filter(|node| node.not_ready && node.not_ready_ms > operation.accepted_ms && early(node));
        let failures = healings().take_while(|other| other.state() != State::Succeeded).count();
        let backoff_ms = self.backoff_ms.saturating_mul(1 << failures.saturating_sub(1).min(MAX_DOUBLINGS));
        let until_ms = ended_ms.saturating_add(backoff_ms);
        (failures > 0 || replacement.is_some()).then_some(FailedHealing { operation, replacement, until_ms })
    }

    /// Returns the request that repeats a failed healing without removing a further node that was in service.
    fn repetition(&self, group: &'a NodeGroup, failed: &FailedHealing<'_>) -> Option<(u64, Action)> {
        let FailedHealing { operation, replacement, .. } = *failed;
        let old = operation.roll.as_ref().and_then(|roll| roll.resume().into_iter().next());
        let remaining = old.as_ref().and_then(|old| self.nodes.iter().find(|node| old.is(node)));
        if let Some(node) = replacement.filter(|_| remaining.is_none()) {
            return Some((self.due_ms(node)?, Action::Replace(node.id)));
        }
        // A cancelled healing is the user's decision.
        if !matches!(operation.state(), State::Failed | State::Unknown) {
            return None;
        }
        let short = u32::try_from(self.of_group(group).count()).is_ok_and(|count| count < group.node_count);
        if remaining.is_none() && group.role != ROLE_MASTER {
            return short.then_some((0, Action::Refill(group.id, group.node_count)));
        }
        let old = old?;
        // Apply retries only the latest operation.
        let possible = self.operations.last()?.id == operation.id
            && (!old.master
                || master::ensure_quorum(self.cluster, group, self.nodes, &old, self.version).is_ok());
        let unfinished = remaining.map_or(short, |node| node.healed_by == Some(operation.id));
        (possible && unfinished).then(|| (0, Action::Retry(operation.id, remaining.map(|node| node.id))))
    }
}

/// Whether an operation is a healing, or the resize of an [`Action::Refill`]. Only a rollback is another
/// resize without a user.
fn heals(operation: &Operation) -> bool {
    let refills = operation.kind() == Kind::ClusterResize
        && operation.user_id.is_empty()
        && operation.rollback_of.is_none();
    refills || operation.kind() == Kind::ClusterHeal
}

impl FailedHealing<'_> {
    fn was_in_service(&self, replacement: &Node) -> bool {
        self.operation.state() == State::Succeeded && replacement.updated_ms.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_is_a_count_or_a_share_of_at_least_one() {
        let among = |text: &str, workers| MaxUnhealthy::parse(text).map(|max| max.among(workers));
        assert_eq!(
            [among("3", 2), among(" 50% ", 5), among("1%", 5), among("100%", 7)],
            [3, 2, 1, 7].map(Some)
        );
        assert_eq!([1, 2, 4, 5, 10].map(|workers| MaxUnhealthy::DEFAULT.among(workers)), [1, 1, 1, 2, 4]);
        for wrong in ["", "0", "0%", "101%", "-1", "1.5", "%", "half"] {
            assert_eq!(MaxUnhealthy::parse(wrong), None, "{wrong}");
        }
    }
}
