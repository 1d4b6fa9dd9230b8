//! Puts a new cluster's master first, because workers cannot join before its API server runs.
//!
//! A pass waits for its slowest call, and Nova builds the servers of one pass in any order. So the calls that
//! no master waits for are left to the pass after the one that requests the masters' servers. Nothing waits
//! for a build, or for a call that has failed.

use super::{Action, Call, Planner};
use crate::{
    ledger::Ledger,
    role::{Kind, Role},
    spec::{NodeId, Spec, Tier},
};

/// Whether no server has been requested yet, and nothing has failed.
pub(super) fn is_starting(ledger: &Ledger) -> bool {
    ledger.failures().is_empty() && ledger.entries().all(|entry| entry.role.kind() != Kind::Server)
}

pub(super) fn is_of_worker(spec: &Spec, role: &Role) -> bool {
    role.node().and_then(|node| spec.nodes.get(node)).is_some_and(|node| node.tier == Tier::Workers)
}

impl Planner<'_> {
    /// Whether a role is a worker's, and this pass requests the first servers of masters. Their roles must
    /// have been planned.
    pub(super) fn yields_to_masters(&self, spec: &Spec, role: &Role) -> bool {
        let has_server = |master: &NodeId| self.ledger.live(&Role::Server(master.clone())).is_some();
        self.is_starting && is_of_worker(spec, role) && spec.masters().any(has_server)
    }

    /// Drops the calls for new rules, unless the pass has no others.
    pub(super) fn defer_rules(&mut self) {
        let adds_rules = |call: &Call| matches!(call.action, Action::AddRules(_));
        if !self.is_starting || self.actions.values().flatten().all(adds_rules) {
            return;
        }
        for calls in self.actions.values_mut() {
            calls.retain(|call| !adds_rules(call));
        }
    }
}
