//! Adds and removes intended nodes. Every edit but `add` changes nothing when it is repeated.

use std::collections::BTreeSet;

use drivers_core::Error;
use infrastructure::{Change, spec::NodeId};
use model::nodegroup::{NodeGroup, spread};

use super::{
    groups,
    slot::{Boot, Machine, Slot},
    state::State,
};

impl State {
    /// Starts an operation, unless it has begun. Workers that have never booted are given up, so that they
    /// fail no other operation; the operation adds as many as it needs.
    pub(crate) fn begin(&mut self, operation: &str, now_ms: u64) -> Result<(), Error> {
        if self.head.operation == operation {
            return Ok(());
        }
        self.head.operation = operation.to_owned();
        self.head.operation_ms = now_ms;
        self.head.settled_ms = None;
        self.head.abort = None;
        self.head.failed_boot = None;
        self.head.expect_change();
        self.update_avoided_zones(now_ms);
        // Workers may have joined a first master that is about to be replaced by an empty one.
        let starts_over = !self.head.initialized && self.masters().any(Slot::has_failed);
        self.remove_workers(|slot| starts_over || slot.has_failed());
        for slot in self.slots.values_mut() {
            if slot.boot == Boot::Waiting {
                slot.operation = operation.to_owned();
            }
            slot.is_early = false;
        }
        let retries = Vec::from_iter(self.ledger.failures().keys().cloned().map(Change::Retry));
        self.change(now_ms, &retries)
    }

    pub(crate) fn change(&mut self, now_ms: u64, changes: &[Change]) -> Result<(), Error> {
        self.ledger.apply(now_ms, changes).map_err(|error| Error::Broken(error.to_string()))
    }

    /// Adds a node under its group's next index. `cluster` is the start of its server's name.
    pub(crate) fn add(&mut self, cluster: &str, prefix: &str, mut machine: Machine) -> NodeId {
        let next = self.head.next_index.entry(prefix.to_owned()).or_default();
        let id = NodeId { group: prefix.to_owned(), index: *next };
        *next = next.saturating_add(1);
        machine.node.name = format!("{cluster}-{id}");
        self.slots.insert(id.clone(), Slot::new(id.clone(), machine, self.head.operation.clone()));
        self.head.settled_ms = None;
        id
    }

    /// Removes the workers that `selects` names.
    pub(crate) fn remove_workers(&mut self, selects: impl Fn(&Slot) -> bool) {
        let before = self.slots.len();
        self.slots.retain(|_, slot| slot.is_master() || !selects(slot));
        if self.slots.len() != before {
            self.head.settled_ms = None;
        }
    }

    /// Removes the workers beyond their group's size. The conductor drains and removes the surplus that it
    /// knows before.
    pub(crate) fn shrink(&mut self, all: &[NodeGroup]) {
        let mut kept = BTreeSet::new();
        for group in all {
            let prefix = groups::prefix(group);
            let mut slots = Vec::from_iter(self.of_group(&prefix));
            sort_for_removal(&mut slots, &[]);
            kept.extend(slots.into_iter().take(groups::size(group)).map(|slot| slot.id.clone()));
        }
        self.remove_workers(|slot| !kept.contains(&slot.id) && !slot.is_early);
    }

    /// Removes a master that is no member of etcd.
    pub(crate) fn remove_master(&mut self, id: &NodeId) {
        self.slots.remove(id);
        self.head.settled_ms = None;
    }
}

/// Sorts a group's nodes so that a shrinking group loses the last: those that have not booted or that `down`
/// names, then the newest of the fullest zones.
pub(crate) fn sort_for_removal(slots: &mut Vec<&Slot>, down: &[String]) {
    let is_useless = |slot: &Slot| slot.boot != Boot::Up || down.contains(&slot.name());
    slots.sort_by_key(|slot| (is_useless(slot), slot.id.index));
    spread::interleave(slots, |slot| (is_useless(slot), slot.machine.listed_zone()));
}
