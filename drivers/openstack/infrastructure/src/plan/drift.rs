//! Creates and repairs the parts that have no entries: the router's interface and gateway, rules, the
//! ports' security groups, the load balancer's listener, pool and members, and the targets of floating IPs.
//!
//! A part is changed only if everything that it should contain has been observed.

use std::collections::{BTreeMap, BTreeSet};

use super::{Action, Planner, Usable};
use crate::{
    ledger::State,
    observation::{Family, Health, Member, Parts, Permission, Presence, Remote},
    role::Role,
    spec::{Node, NodeId, Rule, Source, Spec, Tier},
};

const SUBNETS: [Role; 2] = [Role::Subnet, Role::Ipv6Subnet];

impl Planner<'_> {
    /// Only if the cluster `is_idle` does it make the calls that may have no effect, as for a member in
    /// `ERROR`. An operation would never end if it repeated those.
    pub(super) fn repair(&mut self, spec: &Spec, is_idle: bool) {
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
        self.repair_gateway(spec);
        for (id, node) in &spec.nodes {
            self.repair_port(spec, id, node);
        }
        self.repair_balancer(spec, is_idle);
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
        let mut missing: Vec<_> = wanted.iter().filter(|permission| !exists(permission)).cloned().collect();
        if !missing.is_empty() {
            // A cloud may give new groups no egress rules. They come only with a group's first rules, because
            // its user may narrow them later.
            if spec.has_all_rules() && !rules.iter().any(|rule| rule.is_ours) {
                let has_ipv6 = spec.rules.iter().any(|rule| matches!(rule.source, Source::Ipv6Tier(_)));
                let needed = [Family::Ipv4].into_iter().chain(has_ipv6.then_some(Family::Ipv6));
                missing.extend(
                    needed.filter(|family| !group.open_egress.contains(family)).map(Permission::egress),
                );
            }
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

    /// A cluster whose API has no floating IP may have been cut off on purpose.
    fn repair_gateway(&mut self, spec: &Spec) {
        let Some(Usable { serial, resource: router }) = self.usable(&Role::Router) else { return };
        let is_public = match &spec.balancer {
            Some(balancer) => balancer.floating_ip,
            None => spec.masters().any(|master| spec.wants(&Role::Address(master.clone()))),
        };
        if router.lacks_gateway && is_public {
            self.act(&Role::Router, serial, Action::SetGateway(spec.external_network.clone()));
        }
    }

    /// A port with other groups or pairs keeps them: adding ours could open what its user has closed.
    fn repair_port(&mut self, spec: &Spec, id: &NodeId, node: &Node) {
        let role = Role::Port(id.clone());
        let Some(Usable { serial, resource: port }) = self.usable(&role) else { return };
        if !spec.port_security || port.lacks_port_security {
            return;
        }
        if port.security_groups.as_ref().is_some_and(Vec::is_empty)
            && let Some(own) = self.usable(&Role::SecurityGroup(node.tier))
        {
            // The user's further groups may have been deleted since.
            self.act(&role, serial, Action::SetGroups(vec![own.resource.id.clone()]));
        }
        let holds_virtual_ip = node.tier == Tier::Masters && spec.wants(&Role::VirtualIp);
        if holds_virtual_ip
            && port.lacks_address_pairs
            && let Some(address) = &spec.balancer_address
        {
            self.act(&role, serial, Action::SetAddressPair(address.clone()));
        }
    }

    /// Octavia takes one change at a time, so each pass restores the next part.
    fn repair_balancer(&mut self, spec: &Spec, is_idle: bool) {
        let Some(settings) = &spec.balancer else { return };
        let Some(Usable { serial, resource: balancer }) = self.usable(&Role::Balancer) else { return };
        let settings = settings.clone();
        let action = match &balancer.parts {
            Parts::NoListener => {
                let subnet = self.usable(&Role::Subnet).and_then(|subnet| subnet.resource.address.clone());
                subnet.map(|subnet| Action::AddListener { settings, subnet })
            }
            Parts::NoPool { listener } => Some(Action::AddPool { settings, listener: listener.clone() }),
            Parts::Pool { id, members } => {
                let is_unmonitored =
                    !members.is_empty() && members.values().all(|member| member.is_unmonitored);
                let adds_monitor = is_idle && settings.monitor && is_unmonitored;
                let monitor = adds_monitor.then(|| Action::AddMonitor { pool: id.clone() });
                self.change_of_members(spec, settings.port, id, members, is_idle).or(monitor)
            }
            _ => None,
        };
        if let Some(action) = action {
            self.act(&Role::Balancer, serial, action);
        }
    }

    fn change_of_members(
        &self,
        spec: &Spec,
        api_port: u16,
        pool: &str,
        observed: &BTreeMap<(String, u16), Member>,
        retries: bool,
    ) -> Option<Action> {
        let members = self.wanted_members(spec, api_port)?;
        if members.is_empty() {
            return None;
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
            return None;
        }
        let subnet = self.usable(&Role::Subnet)?.resource.id.clone();
        Some(Action::SetMembers { pool: pool.to_owned(), subnet, members, foreign })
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
