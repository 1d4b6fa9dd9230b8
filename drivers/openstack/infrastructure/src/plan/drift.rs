//! Creates and repairs the parts that have no entries: the router's interface, rules, pool members, and the
//! targets of floating IPs.
//!
//! A part is changed only if everything that it should contain has been observed.

use std::collections::BTreeSet;

use super::{Action, Planner};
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
        if let Some(((serial, _), (_, subnet))) = self.usable(&Role::Router).zip(unattached) {
            self.act(&Role::Router, serial, Action::AttachSubnet(subnet.id.clone()));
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
        let both = self.usable(&Role::Router).zip(self.usable(subnet));
        both.is_some_and(|((_, router), (_, subnet))| matches!(&router.parts, Parts::Subnets(attached) if attached.contains(&subnet.id)))
    }

    fn permission(&self, rule: &Rule) -> Option<Permission> {
        let remote = match &rule.source {
            Source::Cidr(cidr) => Remote::Cidr(cidr.clone()),
            Source::Subnet => Remote::Cidr(self.usable(&Role::Subnet)?.1.address.clone()?),
            Source::Ipv6Tier(tier) => {
                Remote::Ipv6Group(self.usable(&Role::SecurityGroup(*tier))?.1.id.clone())
            }
            Source::Tier(tier) => Remote::Group(self.usable(&Role::SecurityGroup(*tier))?.1.id.clone()),
        };
        Some(Permission::new(rule.protocol, rule.ports, remote))
    }

    fn repair_rules(&mut self, spec: &Spec, tier: Tier) -> Option<()> {
        let role = Role::SecurityGroup(tier);
        let (serial, group) = self.usable(&role)?;
        let Parts::Rules(rules) = &group.parts else { return None };
        let wanted: BTreeSet<_> = spec
            .rules
            .iter()
            .filter(|rule| rule.tier == tier)
            .map(|rule| self.permission(rule))
            .collect::<Option<_>>()?;
        let missing: Vec<_> = wanted
            .iter()
            .filter(|wanted| rules.iter().all(|rule| rule.permission != **wanted))
            .cloned()
            .collect();
        if !missing.is_empty() {
            // Obsolete rules stay until these exist, so that a changed rule interrupts no traffic.
            self.act(&role, serial, Action::AddRules(missing));
            return Some(());
        }
        for rule in rules.iter().filter(|rule| rule.is_ours && !wanted.contains(&rule.permission)) {
            self.act(&role, serial, Action::DeleteRule(rule.id.clone()));
        }
        Some(())
    }

    fn repair_members(&mut self, spec: &Spec, retries: bool) -> Option<()> {
        let port = spec.balancer.as_ref()?.port;
        let (serial, balancer) = self.usable(&Role::Balancer)?;
        let Parts::Pool { id, members: observed } = &balancer.parts else {
            self.problem(&Role::Balancer, format!("{} has lost its pool", balancer.id));
            return None;
        };
        let mut members = BTreeSet::new();
        let ports = Vec::from_iter(spec.pool_masters().cloned().map(Role::Port));
        for entry in self
            .ledger
            .entries()
            .filter(|entry| (entry.state == State::Ready || entry.is_outgoing) && ports.contains(&entry.role))
        {
            match self.presence(entry) {
                Presence::Present(resource) => {
                    members.extend(resource.address.clone().map(|address| (address, port)))
                }
                Presence::Absent => {}
                Presence::Unknown => return None,
            }
        }
        let others = observed.iter().filter(|(key, _)| !members.contains(*key));
        let foreign =
            BTreeSet::from_iter(others.filter(|(_, member)| !member.is_ours).map(|(key, _)| key.clone()));
        let is_set = |key| {
            observed.get(key).is_some_and(|member| !(retries && matches!(member.health, Health::Failed(_))))
        };
        if !members.is_empty()
            && (members.len() + foreign.len() != observed.len() || !members.iter().all(is_set))
        {
            let subnet = self.usable(&Role::Subnet)?.1.id.clone();
            self.act(
                &Role::Balancer,
                serial,
                Action::SetMembers { pool: id.clone(), subnet, members, foreign },
            );
        }
        Some(())
    }

    fn repair_address(&mut self, role: &Role, target: &Role) -> Option<()> {
        let (serial, address) = self.usable(role)?;
        let port = self.usable(target)?.1.port.as_ref()?;
        match &address.port {
            None => drop(self.act(role, serial, Action::Associate(port.clone()))),
            // Taking it back would cut off the user's own server.
            Some(other) if other != port => {
                self.problem(role, format!("{} was moved to the port {other}", address.id))
            }
            Some(_) => {}
        }
        Some(())
    }
}
