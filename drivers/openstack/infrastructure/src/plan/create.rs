//! Intends a resource for each vacant role whose prerequisites are ready.

use std::collections::{BTreeMap, BTreeSet};

use super::{Action, Planner, REFUSED_FOR_GOOD_MS, Usable, delete::PATIENCE_MS, priority};
use crate::{
    ledger::{Change, Entry, InvalidChange, State},
    observation::{Parts, Presence, Resource},
    role::{Kind, Role},
    spec::{NodeId, Spec, Tier},
};

const FIRST_BACKOFF_MS: u64 = 2000;
const MAX_BACKOFF_MS: u64 = 60_000;

impl Planner<'_> {
    /// Returns the roles that fit into the quota, and have to wait.
    pub(super) fn create(&mut self, spec: &Spec) -> Result<BTreeSet<Role>, InvalidChange> {
        let mut vacant = Vec::new();
        for role in spec.roles() {
            self.report_failure(&role);
            if self.ledger.live(&role).is_some() {
                continue;
            }
            if let Some(id) = spec.borrowed(&role) {
                self.wait(&role);
                self.change(Change::Borrow(role, id.to_owned()))?;
                continue;
            }
            let has_given_up = self.fate_sharing(&role).iter().any(|role| self.ledger.has_given_up(role));
            if !has_given_up && !spec.paused.contains(&role) {
                vacant.push(role);
            }
        }
        let occupied = self.occupied_roles(spec);
        let mut admitted = self.within_quota(spec, vacant);
        admitted.sort_by_cached_key(|role| priority::is_of_worker(spec, role));
        for role in &admitted {
            let is_early = self.awaits_server(role)
                || self.yields_to_masters(spec, role)
                || self.awaits_placement(spec, role)
                || self.awaits_chosen_address(spec, role);
            let is_backing_off = self.fate_sharing(role).iter().any(|role| self.is_backing_off(role));
            if !self.has_room(role) || is_early || is_backing_off {
                self.wait(role);
            } else if !occupied.contains(role) {
                self.intend(spec, role.clone())?;
            }
        }
        Ok(admitted.into_iter().filter(|role| self.ledger.live(role).is_none()).collect())
    }

    fn report_failure(&mut self, role: &Role) {
        let Some(failure) = self.ledger.failures().get(role) else { return };
        let noun = if failure.attempts == 1 { "attempt" } else { "attempts" };
        self.problem(role, format!("{} ({} {noun})", failure.reason, failure.attempts));
    }

    /// The roles whose old resource must be gone before a new one is created. The cloud refuses a second
    /// subnet with the same range, and a second floating IP or server on a port.
    fn occupied_roles(&self, spec: &Spec) -> BTreeSet<Role> {
        let mut roles = BTreeSet::new();
        for entry in self.ledger.entries().filter(|entry| entry.is_leaving()) {
            let is_unique = matches!(entry.role.kind(), Kind::Subnet | Kind::FloatingIp | Kind::Balancer);
            if (is_unique && !self.is_stuck_elsewhere(entry)) || self.is_in_the_way(spec, entry) {
                roles.insert(entry.role.clone());
            }
        }
        roles
    }

    /// Whether this is a floating IP that the cloud does not delete, on a port that its node no longer has.
    fn is_stuck_elsewhere(&self, entry: &Entry) -> bool {
        let Role::Address(node) = &entry.role else { return false };
        let Presence::Present(address) = self.presence(entry) else { return false };
        let port = self.ledger.live(&Role::Port(node.clone()));
        self.age_ms(entry.changed_ms) >= REFUSED_FOR_GOOD_MS
            && port.is_some_and(|port| port.id != address.port)
    }

    /// Whether a condemned server has its successor's port or, unless its deletion is stuck, the host that a
    /// new master should get.
    fn is_in_the_way(&self, spec: &Spec, entry: &Entry) -> bool {
        let Role::Server(node) = &entry.role else { return false };
        let has_port =
            self.ledger.live(&Role::Port(node.clone())).is_some_and(|port| entry.uses.contains(&port.serial));
        let has_host =
            spec.server_groups.contains_key(&node.group) && !priority::is_of_worker(spec, &entry.role);
        has_port || (has_host && self.age_ms(entry.changed_ms) < PATIENCE_MS)
    }

    /// Nova's soft anti-affinity counts only the servers that have spawned, so it would put simultaneous
    /// masters on one host.
    fn awaits_placement(&self, spec: &Spec, role: &Role) -> bool {
        let Role::Server(node) = role else { return false };
        let is_building = |other: &NodeId| {
            self.ledger.live(&Role::Server(other.clone())).is_some_and(|server| server.state != State::Ready)
        };
        let is_spread =
            spec.server_groups.get(&node.group).is_some_and(|policy| policy == "soft-anti-affinity");
        let is_virtual_master =
            spec.nodes.get(node).is_some_and(|node| node.tier == Tier::Masters && !node.bare_metal);
        is_spread && is_virtual_master && spec.masters().any(is_building)
    }

    /// Neutron could give a node the address that the user has chosen for a new load balancer, or that of a
    /// deleted virtual IP.
    fn awaits_chosen_address(&self, spec: &Spec, role: &Role) -> bool {
        let is_requested =
            self.ledger.live(&spec.api_role()).is_some_and(|balancer| balancer.state == State::Intended);
        matches!(role, Role::Port(_))
            && (self.is_starting || spec.wants(&Role::VirtualIp))
            && spec.balancer_address.is_some()
            && is_requested
    }

    /// A floating IP is not needed before cloud-init has run. Earlier, it would compete with Nova for
    /// Neutron, and be lost with a failed build.
    fn awaits_server(&self, role: &Role) -> bool {
        let Role::Address(node) = role else { return false };
        self.ledger.live(&Role::Server(node.clone())).is_some_and(|server| server.state != State::Ready)
    }

    /// The roles whose failure blocks this one. A node without a server needs no other resources, but can
    /// boot without its address.
    fn fate_sharing(&self, role: &Role) -> Vec<Role> {
        let Some(node) = role.node() else { return vec![role.clone()] };
        let mut roles = Role::of_node(node).to_vec();
        roles.retain(|other| other == role || !matches!(other, Role::Address(_)));
        roles
    }

    fn is_backing_off(&self, role: &Role) -> bool {
        let Some(failure) = self.ledger.failures().get(role) else { return false };
        let factor = 2_u64.saturating_pow(failure.attempts.saturating_sub(1));
        let backoff_ms = FIRST_BACKOFF_MS.saturating_mul(factor).min(MAX_BACKOFF_MS);
        self.age_ms(failure.at_ms) < backoff_ms
    }

    fn intend(&mut self, spec: &Spec, role: Role) -> Result<(), InvalidChange> {
        let mut inputs = BTreeMap::new();
        let mut uses = Vec::new();
        for prerequisite in spec.prerequisites(&role) {
            let Some(Usable { serial, resource }) = self.usable(&prerequisite) else { return Ok(()) };
            if prerequisite == Role::Router && !self.is_routed() {
                return Ok(());
            }
            // Nova deletes a group that has members, so a server does not keep it.
            if prerequisite.kind() != Kind::ServerGroup {
                uses.push(serial);
            }
            inputs.insert(prerequisite, Resource { parts: Parts::None, ..resource.clone() });
        }
        let serial = self.ledger.next_serial();
        self.change(Change::Intend { serial, role: role.clone(), uses })?;
        self.act(&role, serial, Action::Create(inputs));
        Ok(())
    }
}
