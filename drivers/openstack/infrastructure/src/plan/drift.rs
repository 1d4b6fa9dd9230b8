//! Creates and repairs the parts that have no entries: the router's interface, rules, pool members, and the
//! targets of floating IPs.
//!
//! A part is changed only if everything that it should contain has been observed.

use std::collections::BTreeSet;

use super::{Action, Planner, Usable};
use crate::{
    ledger::State,
    observation::{Health, Parts, Permission, Presence, Remote},
    role::Role,
    spec::{Rule, Source, Spec, Tier},
};

const SUBNETS: [Role; 2] = [Role::Subnet, Role::Ipv6Subnet];

impl Planner<'_> {
    /// With `retries`, members in `ERROR` are requested again. An operation would never end if it did that.
    pub(super) fn repair(&mut self, spec: &Spec, retries: bool) {
        let unattached =
            SUBNETS.iter().filter(|role| !self.is_attached(role)).find_map(|role| self.usable(role));
        if let Some(router) = self.usable(&Role::Router)
            && let Some(subnet) = unattached
        {
            self.act(&Role::Router, router.serial, Action::AttachSubnet(subnet.resource.id.clone()));
        }
        for tier in [Tier::Masters, Tier::Workers] {
            self.repair_rules(spec, tier);
        }
        self.repair_members(spec, retries);
        if !self.is_starting || !spec.wants(&Role::Router) || self.is_routed() {
            self.repair_address(&Role::BalancerAddress, &spec.api_role());
        }
        for node in spec.nodes.keys() {
            self.repair_address(&Role::Address(node.clone()), &Role::Port(node.clone()));
        }
    }

    /// Whether the cluster's router has an interface on each of its subnets.
    pub(super) fn is_routed(&self) -> bool {
        SUBNETS.iter().all(|role| self.is_attached(role) || self.spec.is_some_and(|spec| !spec.wants(role)))
    }

    fn is_attached(&self, subnet: &Role) -> bool {
        let Some(router) = self.usable(&Role::Router) else { return false };
        let Some(subnet) = self.usable(subnet) else { return false };
        matches!(&router.resource.parts, Parts::Subnets(attached) if attached.contains(&subnet.resource.id))
    }

    /// `None` if the rule's source is not usable yet.
    fn permission(&self, rule: &Rule) -> Option<Permission> {
        let group_id = |tier: Tier| Some(self.usable(&Role::SecurityGroup(tier))?.resource.id.clone());
        let remote = match &rule.source {
            Source::Cidr(cidr) => Remote::Cidr(cidr.clone()),
            Source::Subnet => Remote::Cidr(self.usable(&Role::Subnet)?.resource.address.clone()?),
            Source::Ipv6Tier(tier) => Remote::Ipv6Group(group_id(*tier)?),
            Source::Tier(tier) => Remote::Group(group_id(*tier)?),
        };
        Some(Permission::new(rule.protocol, rule.ports, remote))
    }

    fn repair_rules(&mut self, spec: &Spec, tier: Tier) {
        let role = Role::SecurityGroup(tier);
        let Some(Usable { serial, resource: group }) = self.usable(&role) else { return };
        let Parts::Rules(rules) = &group.parts else { return };
        let mut wanted = BTreeSet::new();
        for rule in spec.rules.iter().filter(|rule| rule.tier == tier) {
            let Some(permission) = self.permission(rule) else { return };
            wanted.insert(permission);
        }
        let exists = |permission: &Permission| rules.iter().any(|rule| rule.permission == *permission);
        let missing: Vec<_> = wanted.iter().filter(|permission| !exists(permission)).cloned().collect();
        if !missing.is_empty() {
            // Obsolete rules stay until these exist, so that a changed rule interrupts no traffic.
            self.act(&role, serial, Action::AddRules(missing));
            return;
        }
        for rule in rules {
            if rule.is_ours && !wanted.contains(&rule.permission) {
                self.act(&role, serial, Action::DeleteRule(rule.id.clone()));
            }
        }
    }

    fn repair_members(&mut self, spec: &Spec, retries: bool) {
        let Some(settings) = &spec.balancer else { return };
        let Some(Usable { serial, resource: balancer }) = self.usable(&Role::Balancer) else { return };
        let Parts::Pool { id, members: observed } = &balancer.parts else {
            self.problem(&Role::Balancer, format!("{} has lost its pool", balancer.id));
            return;
        };
        let Some(members) = self.wanted_members(spec, settings.port) else { return };
        if members.is_empty() {
            return;
        }
        let mut foreign = BTreeSet::new();
        let mut has_obsolete = false;
        for (key, member) in observed.iter().filter(|(key, _)| !members.contains(*key)) {
            if member.is_ours {
                has_obsolete = true;
            } else {
                foreign.insert(key.clone());
            }
        }
        let needs_request = |key| match observed.get(key) {
            Some(member) => retries && matches!(member.health, Health::Failed(_)),
            None => true,
        };
        if !has_obsolete && !members.iter().any(needs_request) {
            return;
        }
        let Some(subnet) = self.usable(&Role::Subnet) else { return };
        let action =
            Action::SetMembers { pool: id.clone(), subnet: subnet.resource.id.clone(), members, foreign };
        self.act(&Role::Balancer, serial, action);
    }

    /// The addresses and ports to which the pool should forward; `None` if a master's port was not observed.
    fn wanted_members(&self, spec: &Spec, api_port: u16) -> Option<BTreeSet<(String, u16)>> {
        let ports = Vec::from_iter(spec.pool_masters().cloned().map(Role::Port));
        let mut members = BTreeSet::new();
        for entry in self.ledger.entries() {
            let is_in_service = entry.state == State::Ready || entry.is_outgoing;
            if !is_in_service || !ports.contains(&entry.role) {
                continue;
            }
            match self.presence(entry) {
                Presence::Present(port) => {
                    if let Some(address) = &port.address {
                        members.insert((address.clone(), api_port));
                    }
                }
                Presence::Absent => {}
                Presence::Unknown => return None,
            }
        }
        Some(members)
    }

    fn repair_address(&mut self, role: &Role, target: &Role) {
        let Some(Usable { serial, resource: address }) = self.usable(role) else { return };
        let Some(target) = self.usable(target) else { return };
        let Some(port) = &target.resource.port else { return };
        match &address.port {
            None => {
                self.act(role, serial, Action::Associate(port.clone()));
            }
            // Taking it back would cut off the user's own server.
            Some(other) if other != port => {
                self.problem(role, format!("{} was moved to the port {other}", address.id));
            }
            Some(_) => {}
        }
    }
}
