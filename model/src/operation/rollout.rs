//! Rolling operations: selects the next batch of nodes, deterministically, and records it before any backend
//! call.
//!
//! An operation never takes more nodes of a group out of service than its batch size, even if the owner
//! changes. That is `batch_max`, unless the group has a [`Pace`]. Three rules ensure this:
//!
//! * the entry that records the step's intent selects the batch, from the state at that entry;
//! * there is one batch at a time, and a new owner continues it;
//! * nodes that are already unavailable count, so an upgrade that breaks nodes stops by itself.
//!
//! Unavailable nodes go first, because processing them costs no availability. A successor operation starts
//! with the interrupted batch (`resume`). Draining, rebuilding and removing a batch is up to the provisioner.

use std::collections::BTreeSet;

use crate::{
    cluster::{self, create::timeout_ms},
    context::{Abort, Context, refuse},
    message::Message,
    node::{self, Node},
    nodegroup::pace::Pace,
    operation::{LONGEST_MS, Operation, deadline_ms},
    outcome::Class,
    tables::Fault,
};

/// The maximum batch size for masters. More would cost a cluster with three masters its quorum.
pub const MASTERS: usize = 1;

/// Starts the external ID of a node that is known only by its index.
const INDEX_PREFIX: &str = "index:";

/// The progress of an operation that processes nodes in batches.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Rollout {
    /// The maximum number of unavailable nodes; 0 for no limit.
    #[prost(uint32, tag = "1")]
    pub batch_max: u32,
    /// The remaining nodes, in order.
    #[prost(message, repeated, tag = "2")]
    pub waiting: Vec<Machine>,
    /// The current batch.
    #[prost(message, repeated, tag = "3")]
    pub batch: Vec<Machine>,
    /// The number of started batches, including the current one.
    #[prost(uint32, tag = "4")]
    pub batches: u32,
    /// The number of finished nodes.
    #[prost(uint32, tag = "5")]
    pub done: u32,
    /// The number of nodes in the current batch that were available when it was selected.
    #[prost(uint32, tag = "6")]
    pub fresh: u32,
    /// The number of nodes outside the current batch that were unavailable when it was selected.
    #[prost(uint32, tag = "7")]
    pub beside: u32,
    /// Whether new batches are paused.
    #[prost(bool, tag = "8")]
    pub paused: bool,
    /// While paused: the operation's remaining time, in milliseconds.
    #[prost(uint64, tag = "9")]
    pub left_ms: u64,
    /// Name of the step that works on batches; empty before the first.
    #[prost(string, tag = "10")]
    pub step: String,
    /// The number of attempts that earlier batches used.
    #[prost(uint32, tag = "11")]
    pub spent: u32,
    /// Whether a batch waits while any other node of its group is unavailable, even if its own node is
    /// unavailable too.
    #[prost(bool, tag = "12")]
    pub needs_quorum: bool,
    /// Lifts that wait for a master that is unavailable itself, because its successor removes the other dead
    /// members. The owner then asks the [rule](crate::cluster::quorum) for etcd.
    #[prost(bool, tag = "13")]
    pub removes_dead: bool,
    /// The limits of the groups that have their own.
    #[prost(message, repeated, tag = "14")]
    pub paces: Vec<Pace>,
}

/// A node in a rollout.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Machine {
    /// The node's ID in the backend.
    #[prost(string, tag = "1")]
    pub external_id: String,
    /// The node's name.
    #[prost(string, tag = "2")]
    pub name: String,
    /// Name of its node group.
    #[prost(string, tag = "3")]
    pub group: String,
    /// Whether it belongs to the masters.
    #[prost(bool, tag = "4")]
    pub master: bool,
    /// Whether it is removed whatever size a later request asks for, and even if it is ready: a request named
    /// it, or its removal has begun.
    #[prost(bool, tag = "5")]
    pub pinned: bool,
}

/// The next action of a rollout.
#[derive(Clone, Debug, PartialEq)]
pub enum Pick {
    /// Continue the current batch.
    Continue,
    /// Start this batch.
    Begins(Vec<Machine>),
    /// Wait until the operation is resumed.
    Paused,
    /// Wait until fewer nodes are unavailable.
    Full,
    /// All nodes are done.
    Finished,
}

impl Machine {
    /// Converts a node record, if it has an external ID and a group.
    pub fn of(node: &Node) -> Option<Self> {
        let external_id = node.external_id.clone()?;
        let group = node.group.clone()?;
        Some(Self {
            external_id,
            name: node.name.clone().unwrap_or_default(),
            group,
            master: node.master,
            pinned: false,
        })
    }
    /// Stands in for the node with this index that was never observed, such as one whose server could not be
    /// created.
    pub fn unobserved(group: &str, index: u64) -> Self {
        Self {
            external_id: format!("{INDEX_PREFIX}{index}:{group}"),
            group: group.to_owned(),
            ..Self::default()
        }
    }
    /// Returns the group's name and the index if `external_id` is that of an [`unobserved`](Self::unobserved)
    /// node.
    pub fn unobserved_index(external_id: &str) -> Option<(&str, u64)> {
        let (index, group) = external_id.strip_prefix(INDEX_PREFIX)?.split_once(':')?;
        Some((group, index.parse().ok()?))
    }
    /// Returns whether `node` is the record of this node.
    pub fn is(&self, node: &Node) -> bool {
        node.external_id.as_deref() == Some(self.external_id.as_str())
    }
}

impl Rollout {
    /// Creates a rollout for these nodes.
    pub fn new(batch_max: u32, waiting: Vec<Machine>) -> Self {
        Self { batch_max, waiting, ..Self::default() }
    }

    /// Returns the unfinished nodes for a successor, the current batch first.
    pub fn resume(&self) -> Vec<Machine> {
        self.batch.iter().chain(&self.waiting).cloned().collect()
    }

    /// Returns the number of the current batch, or of the next.
    pub fn number(&self) -> u32 {
        if self.batch.is_empty() { self.batches.saturating_add(1) } else { self.batches }
    }

    /// Returns the next action, given the cluster's last observed nodes.
    pub fn pick(&self, nodes: &[Node]) -> Pick {
        if !self.batch.is_empty() {
            return Pick::Continue;
        }
        let Some(first) = self.waiting.first() else { return Pick::Finished };
        if self.paused {
            return Pick::Paused;
        }
        let down = self.down(nodes, &first.group);
        let others_are_down = down.iter().any(|id| *id != first.external_id);
        // A master whose server an earlier attempt has deleted has no record.
        let is_dead = nodes.iter().all(|node| node.not_ready || !first.is(node));
        if others_are_down && self.removes_dead && is_dead {
            return Pick::Begins(vec![first.clone()]);
        }
        if others_are_down && self.needs_quorum {
            return Pick::Full;
        }
        let limit = self.limit(first);
        let of_group = || self.waiting.iter().filter(|machine| machine.group == first.group);
        let mut batch: Vec<Machine> = of_group()
            .filter(|machine| down.contains(machine.external_id.as_str()))
            .take(limit)
            .cloned()
            .collect();
        let room = limit.saturating_sub(down.len()).min(limit.saturating_sub(batch.len()));
        batch.extend(
            of_group().filter(|machine| !down.contains(machine.external_id.as_str())).take(room).cloned(),
        );
        if batch.is_empty() { Pick::Full } else { Pick::Begins(batch) }
    }

    /// Returns the limits of a group, if it has its own.
    pub fn pace(&self, group: &str) -> Option<&Pace> {
        self.paces.iter().find(|pace| pace.group == group)
    }

    /// Returns the most workers of a group in one batch.
    pub fn batch_size(&self, group: &str) -> usize {
        match (self.pace(group), usize::try_from(self.batch_max)) {
            (Some(pace), _) => pace.batch_size(),
            (None, Ok(0) | Err(_)) => usize::MAX,
            (None, Ok(size)) => size,
        }
    }

    /// Returns how many workers of a batch of this group get their successors before they go.
    pub fn surge_size(&self, group: &str) -> usize {
        self.pace(group).map_or_else(|| self.batch_size(group), Pace::surge_size)
    }

    /// Whether workers of this group may go before their successors are added.
    pub fn removes_first(&self, group: &str) -> bool {
        self.pace(group).is_some_and(|pace| pace.unavailable > 0)
    }

    /// Returns how many nodes of this node's group may be out of service.
    pub(super) fn limit(&self, machine: &Machine) -> usize {
        let asked = self.batch_size(&machine.group);
        if machine.master { asked.min(MASTERS) } else { asked }
    }

    /// Returns the external IDs of a group's unavailable nodes.
    pub(super) fn down<'a>(&self, nodes: &'a [Node], group: &str) -> BTreeSet<&'a str> {
        let down = nodes.iter().filter(|node| node.not_ready && node.group.as_deref() == Some(group));
        down.filter_map(|node| node.external_id.as_deref()).collect()
    }

    /// Begins a batch.
    fn take(&mut self, batch: Vec<Machine>, nodes: &[Node]) {
        let group = batch.first().map(|machine| machine.group.clone()).unwrap_or_default();
        let down = self.down(nodes, &group);
        let is_down = |machine: &&Machine| down.contains(machine.external_id.as_str());
        let among = batch.iter().filter(is_down).count();
        let is_gone = |machine: &&Machine| self.removes_dead && nodes.iter().all(|node| !machine.is(node));
        let unavailable = among.saturating_add(batch.iter().filter(is_gone).count());
        self.fresh = u32::try_from(batch.len().saturating_sub(unavailable)).unwrap_or(u32::MAX);
        self.beside = u32::try_from(down.len().saturating_sub(among)).unwrap_or(u32::MAX);
        self.waiting.retain(|machine| !batch.iter().any(|taken| taken.external_id == machine.external_id));
        self.batches = self.batches.saturating_add(1);
        self.batch = batch;
    }

    /// Describes a violated invariant, if any.
    pub(crate) fn violation(&self) -> Option<&'static str> {
        let limit = self.batch.first().map_or(usize::MAX, |machine| self.limit(machine));
        let out = self.batch.len().saturating_add(usize::try_from(self.beside).unwrap_or(usize::MAX));
        let mut ids = BTreeSet::new();
        if self.batch.len() > limit || (self.fresh > 0 && out > limit) {
            return Some("makes too many nodes unavailable");
        }
        if !self.batch.iter().chain(&self.waiting).all(|machine| ids.insert(machine.external_id.as_str())) {
            return Some("lists a node twice");
        }
        if self.batch.windows(2).any(|pair| matches!(pair, [one, two] if one.group != two.group)) {
            return Some("works on two node groups at a time");
        }
        (self.batch.is_empty() && (self.fresh, self.beside) != (0, 0))
            .then_some("counts nodes of a finished batch")
    }
}

/// Ties `step` to the current batch, selecting the next one if there is none.
pub(super) fn begin(context: &Context<'_>, operation: &mut Operation, step: &str) -> Result<(), Abort> {
    let nodes = node::query::of_cluster(context.tables, operation.cluster)?;
    let id = operation.id;
    let Some(roll) = operation.roll.as_mut() else {
        return refuse(Class::Invalid, "operation-without-batches", Message::NoRollout { operation: id });
    };
    match roll.pick(&nodes) {
        Pick::Continue => {}
        Pick::Begins(batch) => roll.take(batch, &nodes),
        Pick::Paused => {
            return refuse(Class::Conflict, "operation-paused", format!("operation {id} is paused"));
        }
        Pick::Full => {
            let message = Message::TooManyUnavailable { operation: id };
            return refuse(Class::Conflict, "machines-out-of-service", message);
        }
        Pick::Finished => {
            return refuse(Class::Conflict, "machines-done", Message::RolloutFinished { operation: id });
        }
    }
    step.clone_into(&mut roll.step);
    Ok(())
}

/// Ends the current batch if `step` is its step, and returns its nodes.
pub(super) fn complete(operation: &mut Operation, step: &str) -> Vec<Machine> {
    let begun = operation.begun();
    let Some(roll) = operation.roll.as_mut().filter(|roll| roll.step == step && !roll.batch.is_empty())
    else {
        return Vec::new();
    };
    roll.done = roll.done.saturating_add(u32::try_from(roll.batch.len()).unwrap_or(u32::MAX));
    roll.fresh = 0;
    roll.beside = 0;
    roll.spent = begun;
    std::mem::take(&mut roll.batch)
}

/// Gives the next batch the cluster's whole timeout, so that a rollout fails only if one batch takes too
/// long. It still ends a day after its acceptance.
pub(super) fn restart_timeout(context: &Context<'_>, operation: &mut Operation) -> Result<(), Fault> {
    let Some(cluster) = cluster::query::by_id(context.tables, operation.cluster)? else { return Ok(()) };
    let deadline_ms = deadline_ms(context, timeout_ms(&cluster.wanted));
    match operation.roll.as_mut().filter(|roll| roll.paused) {
        Some(roll) => roll.left_ms = deadline_ms.saturating_sub(context.at_ms),
        None => {
            operation.deadline_ms =
                deadline_ms.min(operation.accepted_ms.saturating_add(LONGEST_MS)).max(operation.deadline_ms)
        }
    }
    Ok(())
}
