//! Records the result of a pass over the cloud's resources.

use std::collections::BTreeSet;

use infrastructure::{
    Addresses, Entry, Kind, Problem, Report, Role, Stage, State as EntryState, gate::Overlap, spec::NodeId,
};

use super::{
    head::Avoided,
    slot::{Boot, Slot},
    state::State,
};
use crate::base::text::summary;

/// After this time, a deletion blocks only the operation that has asked for it, and only if it is that of a
/// server.
const STUCK_AFTER_MS: u64 = 600_000;
const MAX_PROBLEMS: usize = 20;

/// Resizes, healing and restores avoid a zone this long. Otherwise a dead zone, being the emptiest, would get
/// every new node.
const AVOID_MS: u64 = 3_600_000;
const MAX_AVOIDED: usize = 64;

impl State {
    /// `needs_all` tells that the operation waits for every resource, not only for those of its own nodes.
    pub(crate) fn record(&mut self, report: &Report, needs_all: bool, now_ms: u64) {
        let pending = Vec::from_iter(
            report.pending.iter().filter(|role| needs_all || self.needs(role, report, now_ms)),
        );
        let head = &mut self.head;
        head.settled_ms = pending.is_empty().then_some(now_ms);
        head.pending = summary(pending.iter().map(ToString::to_string), ", ");
        self.record_resources(report, now_ms);
        if pending.is_empty() && !self.head.is_asleep() {
            self.fail_blocked_nodes(report);
        }
    }

    /// The part of [`Self::record`] that says nothing about an operation's progress.
    pub(crate) fn record_resources(&mut self, report: &Report, now_ms: u64) {
        let head = &mut self.head;
        head.problems = report.problems.iter().take(MAX_PROBLEMS).map(ToString::to_string).collect();
        let undeletable = report.undeletable.iter().take(MAX_PROBLEMS);
        let describe = |(role, refusal)| {
            format!("the {role} could not be deleted, and is tried again later: {refusal:.300}")
        };
        head.undeletable = undeletable.map(describe).collect();
        keep_known(&mut head.balancer, &report.balancer);
        for (id, slot) in &mut self.slots {
            let Some(node) = report.nodes.get(id) else { continue };
            // The guest keeps its address, even if a user gives the port another. A master that has failed or
            // been expelled may still be a member of etcd under that address.
            let has_used_address = slot.has_booted() || slot.has_failed_guest() || slot.is_expelled;
            let booted_address = if has_used_address { slot.addresses.fixed.clone() } else { None };
            keep_known(&mut slot.addresses, &node.addresses);
            slot.addresses.fixed = booted_address.or(slot.addresses.fixed.take());
            slot.stage = node.stage;
            if node.stage == Stage::Running || node.will_return {
                slot.running_ms.get_or_insert(now_ms);
            }
        }
        self.update_avoided_zones(now_ms);
    }

    /// Whether the operation depends on a role. Upkeep finishes the others.
    fn needs(&self, role: &Role, report: &Report, now_ms: u64) -> bool {
        let is_awaited = |slot: &Slot| slot.boot == Boot::Waiting && slot.operation == self.head.operation;
        let is_being_deleted = |entry: &Entry| {
            let is_own_server = role.kind() == Kind::Server && entry.changed_ms >= self.head.operation_ms;
            entry.is_leaving()
                && entry.role == *role
                && (is_own_server || now_ms < entry.changed_ms.saturating_add(STUCK_AFTER_MS))
        };
        match (role, role.node()) {
            (Role::Balancer | Role::VirtualIp | Role::BalancerAddress, _) => self.masters().any(|slot| {
                slot.operation == self.head.operation && !slot.has_failed() && !self.is_permanent(slot)
            }),
            (_, Some(node)) => {
                // The node's other resources may be waiting for the one that stays.
                let is_refused = report.undeletable.keys().any(|other| other.node() == Some(node));
                let is_built = self.ledger.live(role).is_some_and(|entry| entry.state == EntryState::Ready);
                if is_refused && is_built && role.kind() != Kind::Server {
                    return false;
                }
                self.slots.get(node).is_some_and(is_awaited)
                    || (!is_refused && self.ledger.entries().any(is_being_deleted))
            }
            (_, None) => !report.undeletable.contains_key(role),
        }
    }

    /// After a settled pass, a node that still lacks a resource will not get it.
    fn fail_blocked_nodes(&mut self, report: &Report) {
        let has_endpoint = self.endpoint().is_some();
        for slot in self.slots.values_mut().filter(|slot| slot.boot == Boot::Waiting) {
            // This operation has not waited for its resources.
            if slot.is_early && report.pending.iter().any(|role| role.node() == Some(&slot.id)) {
                continue;
            }
            // Its boot resumes. The boot timeout ends the wait for a server that does not return.
            if report.nodes.get(&slot.id).is_some_and(|node| node.will_return) {
                continue;
            }
            let has_floating_ip = !slot.machine.node.floating_ip || slot.addresses.floating.is_some();
            let is_built = slot.stage == Stage::Running && has_floating_ip;
            // The rest of such a successor is built only when its predecessor has gone.
            let has_its_port = slot.overlap() == Some(Overlap::Port) && slot.addresses.fixed.is_some();
            if !has_endpoint || !(is_built || has_its_port) {
                slot.boot = Boot::Failed(cause(&slot.id, &report.problems));
            }
        }
    }

    /// Notes the zones in which a server could not be built, and forgets those of long ago.
    pub(super) fn update_avoided_zones(&mut self, now_ms: u64) {
        let mut all = Vec::from_iter(self.slots.values().filter_map(|slot| self.failed_zone(slot)));
        all.append(&mut self.head.avoided);
        let mut seen = BTreeSet::new();
        all.retain(|avoided| {
            avoided.until_ms > now_ms && seen.insert((avoided.zone.clone(), avoided.flavor.clone()))
        });
        all.truncate(MAX_AVOIDED);
        self.head.avoided = all;
    }

    fn failed_zone(&self, slot: &Slot) -> Option<Avoided> {
        let role = Role::Server(slot.id.clone());
        if !self.ledger.has_given_up(&role) {
            return None;
        }
        Some(Avoided {
            zone: slot.machine.listed_zone()?.to_owned(),
            flavor: slot.machine.node.flavor.id.clone(),
            until_ms: self.ledger.failures().get(&role)?.at_ms.saturating_add(AVOID_MS),
        })
    }

    /// Whether Nova has lately failed to build a server of this flavor in this zone.
    pub(crate) fn avoids(&self, zone: &str, flavor: &str) -> bool {
        self.head.avoided.iter().any(|avoided| avoided.zone == zone && avoided.flavor == flavor)
    }
}

/// A pass that could not read an address reports none.
fn keep_known(known: &mut Addresses, seen: &Addresses) {
    known.fixed = seen.fixed.clone().or(known.fixed.take());
    known.ipv6 = seen.ipv6.clone().or(known.ipv6.take());
    known.floating = seen.floating.clone().or(known.floating.take());
}

/// Returns the problem that is closest to a node: its own, its group's, the cluster's, or a master's.
fn cause(node: &NodeId, problems: &[Problem]) -> String {
    let distance = |problem: &&Problem| match (problem.role.as_ref().and_then(Role::node), &problem.group) {
        (Some(other), _) if other == node => 0,
        (None, Some(group)) if *group == node.group => 1,
        (None, None) => 2,
        _ => 3,
    };
    problems
        .iter()
        .min_by_key(distance)
        .map_or_else(|| "its resources could not be created".to_owned(), ToString::to_string)
}
