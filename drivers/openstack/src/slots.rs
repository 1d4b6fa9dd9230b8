//! Adds, removes and restarts the intended nodes. Every edit is pure, and changes nothing when it is
//! repeated.

use drivers_core::Error;
use infrastructure::{Addresses, Change, Stage, spec::NodeId};
use model::{
    nodegroup::{DEFAULT_MASTER, DEFAULT_WORKER, NodeGroup},
    operation::Machine as Reference,
};

use super::state::{Boot, MASTERS, Machine, Slot, State};

/// Returns the start of the names of a group's nodes, which is their [`NodeId::group`].
pub(super) fn prefix(group: &NodeGroup) -> String {
    match group.name.as_str() {
        DEFAULT_MASTER => MASTERS.to_owned(),
        DEFAULT_WORKER => "minion".to_owned(),
        _ => format!("minion-{}", group.former_serial.unwrap_or(group.serial)),
    }
}

/// Returns a node's host name. Names sort numerically up to a million.
pub(super) fn name(prefix: &str, index: u64) -> String {
    NodeId { group: prefix.to_owned(), index }.name()
}

/// Returns the number of nodes that a group should have.
pub(super) fn size(group: &NodeGroup) -> usize {
    if group.leaves() { 0 } else { usize::try_from(group.node_count).unwrap_or(usize::MAX) }
}

impl Slot {
    pub(super) fn new(id: NodeId, machine: Machine, operation: String) -> Self {
        Self {
            id,
            machine,
            operation,
            boot: Boot::Waiting,
            stage: Stage::Preparing,
            running_ms: None,
            server: None,
            port: None,
            volume: None,
            addresses: Addresses::default(),
            predecessors: Vec::new(),
            claim: None,
            former: None,
            inherited_name: None,
        }
    }

    /// The ID by which the conductor names the node: its server's, or else its index.
    pub(super) fn external_id(&self) -> String {
        self.server
            .clone()
            .unwrap_or_else(|| Reference::unobserved(&self.machine.group, self.id.index).external_id)
    }

    pub(super) fn is_among(&self, ids: &[String]) -> bool {
        let index = Some((self.machine.group.as_str(), self.id.index));
        ids.iter().any(|id| self.server.as_ref() == Some(id) || Reference::unobserved_index(id) == index)
    }
}

impl State {
    /// Starts an operation, unless it has begun. Workers that have never booted are given up, so that they
    /// fail no other operation; the operation adds as many as it needs.
    pub(super) fn begin(&mut self, operation: &str, now_ms: u64) -> Result<(), Error> {
        if self.head.operation == operation {
            return Ok(());
        }
        self.head.operation = operation.to_owned();
        self.head.operation_ms = now_ms;
        self.head.settled_ms = None;
        self.head.abort = None;
        self.head.expect_change();
        self.update_avoided_zones(now_ms);
        // Workers may have joined a first master that is about to be replaced by an empty one.
        let starts_over = !self.head.initialized && self.masters().any(Slot::has_failed);
        self.slots.retain(|_, slot| slot.is_master() || !(slot.has_failed() || starts_over));
        self.slots
            .values_mut()
            .filter(|slot| slot.boot == Boot::Waiting)
            .for_each(|slot| slot.operation = operation.to_owned());
        let retries: Vec<_> = self.ledger.failures().keys().cloned().map(Change::Retry).collect();
        self.change(now_ms, &retries)
    }

    pub(super) fn change(&mut self, now_ms: u64, changes: &[Change]) -> Result<(), Error> {
        self.ledger.apply(now_ms, changes).map_err(|error| Error::Broken(error.to_string()))
    }

    pub(super) fn of_group<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = &'a Slot> {
        self.slots.values().filter(move |slot| slot.id.group == prefix)
    }

    /// Adds a node under its group's next index. `cluster` is the start of its server's name.
    pub(super) fn add(&mut self, cluster: &str, prefix: &str, mut machine: Machine) {
        let next = self.head.next_index.entry(prefix.to_owned()).or_default();
        let id = NodeId { group: prefix.to_owned(), index: std::mem::replace(next, next.saturating_add(1)) };
        machine.node.name = format!("{cluster}-{id}");
        self.slots.insert(id.clone(), Slot::new(id, machine, self.head.operation.clone()));
        self.head.settled_ms = None;
    }

    /// Removes the workers that `selects` names.
    pub(super) fn remove_workers(&mut self, selects: impl Fn(&Slot) -> bool) {
        let before = self.slots.len();
        self.slots.retain(|_, slot| slot.is_master() || !selects(slot));
        self.head.settled_ms = self.head.settled_ms.filter(|_| self.slots.len() == before);
    }

    /// Removes the workers beyond their group's size. The conductor drains and removes the surplus that it
    /// knows before.
    pub(super) fn shrink(&mut self, groups: &[NodeGroup]) {
        let mut kept = std::collections::BTreeSet::new();
        for group in groups {
            let prefix = prefix(group);
            let mut slots: Vec<_> = self.of_group(&prefix).collect();
            super::zones::sort_for_removal(&mut slots);
            kept.extend(slots.into_iter().take(size(group)).map(|slot| slot.id.clone()));
        }
        self.remove_workers(|slot| !kept.contains(&slot.id));
    }

    /// Whether a master has failed to boot in an earlier operation.
    pub(super) fn has_failed_earlier(&self, slot: &Slot) -> bool {
        slot.is_master() && slot.has_failed() && slot.operation != self.head.operation
    }

    /// Removes a master that is no member of etcd.
    pub(super) fn remove_master(&mut self, id: &NodeId) {
        self.slots.remove(id);
        self.head.settled_ms = None;
    }
}
