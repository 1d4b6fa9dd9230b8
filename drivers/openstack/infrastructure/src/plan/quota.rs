//! Checks the project's quota before anything is created.
//!
//! A new cluster must fit as a whole. Later, the shared resources and each node group are checked apart, so
//! that a group that is too large blocks no other. A limit that could not be read stops nothing: the cloud
//! enforces it anyway.

use std::collections::BTreeMap;

use super::Planner;
use crate::{
    ledger::State,
    observation::Quota,
    report::Problem,
    role::{Kind, Role},
    spec::{Spec, Tier},
};

/// Neutron gives each new security group two egress rules.
const DEFAULT_RULES: u64 = 2;

pub(crate) fn cost(spec: &Spec, role: &Role) -> Vec<(Quota, u64)> {
    let mut cost = vec![(Quota::Count(role.kind()), 1)];
    if let Some(volume) = spec.volume(role) {
        cost.push((Quota::VolumeGb, volume.size_gb));
    }
    match role {
        Role::SecurityGroup(tier) => {
            let own_rules = spec.rules.iter().filter(|rule| rule.tier == *tier).count();
            cost.push((Quota::Rules, DEFAULT_RULES + own_rules as u64));
        }
        // The router's interfaces, and the load balancer's address.
        Role::Router | Role::Ipv6Subnet | Role::Balancer => cost.push((Quota::Count(Kind::Port), 1)),
        Role::Server(node) => {
            if let Some(node) = spec.nodes.get(node) {
                cost.push((Quota::Cores, node.flavor.cores));
                cost.push((Quota::RamMb, node.flavor.ram_mb));
            }
        }
        _ => {}
    }
    cost
}

pub(crate) fn unit(quota: Quota) -> &'static str {
    match quota {
        Quota::Count(Kind::Network) => "networks",
        Quota::Count(Kind::Subnet) => "subnets",
        Quota::Count(Kind::Router) => "routers",
        Quota::Count(Kind::SecurityGroup) => "security groups",
        Quota::Count(Kind::ServerGroup) => "server groups",
        Quota::Count(Kind::Balancer) => "load balancers",
        Quota::Count(Kind::Port) => "ports",
        Quota::Count(Kind::Volume) => "volumes",
        Quota::Count(Kind::Server) => "instances",
        Quota::Count(Kind::FloatingIp) => "floating IPs",
        Quota::Rules => "security group rules",
        Quota::Cores => "cores",
        Quota::RamMb => "MiB of RAM",
        Quota::VolumeGb => "GiB of volumes",
    }
}

impl Planner<'_> {
    /// Returns the roles that fit, in their order, and reports the others.
    pub(super) fn within_quota(&mut self, spec: &Spec, mut vacant: Vec<Role>) -> Vec<Role> {
        let is_new = self.ledger.entries().all(|entry| entry.state == State::Borrowed);
        let group_of = |role: &Role| if is_new { None } else { role.group().map(str::to_owned) };
        let mut needs: BTreeMap<Option<String>, BTreeMap<Quota, u64>> = BTreeMap::new();
        for role in &vacant {
            let need = needs.entry(group_of(role)).or_default();
            for (quota, amount) in cost(spec, role) {
                let sum = need.entry(quota).or_default();
                *sum = sum.saturating_add(amount);
            }
        }
        let has_workers =
            |group: &str| spec.nodes.iter().any(|(id, node)| id.group == group && node.tier == Tier::Workers);
        let mut needs = Vec::from_iter(needs);
        // The shared resources and the masters get the quota first.
        needs.sort_by_cached_key(|(group, _)| group.as_deref().is_some_and(has_workers));

        let mut available = BTreeMap::new();
        for (&quota, &unused) in &self.observation.quotas.unused {
            available.insert(quota, u64::try_from(unused).unwrap_or(0));
        }
        for (group, need) in needs {
            let mut shortages = Vec::new();
            for (quota, needed) in &need {
                if let Some(left) = available.get(quota)
                    && left < needed
                {
                    shortages.push(format!("{needed} {} ({left} available)", unit(*quota)));
                }
            }
            if shortages.is_empty() {
                for (quota, left) in &mut available {
                    *left -= need.get(quota).unwrap_or(&0);
                }
                continue;
            }
            let subject = match &group {
                Some(group) => format!("the node group {group}"),
                None => "the cluster".to_owned(),
            };
            let message =
                format!("the project's quota is too small: {subject} needs {}", shortages.join(", "));
            self.problems.push(Problem { role: None, group: group.clone(), message });
            vacant.retain(|role| group_of(role) != group);
        }
        vacant
    }
}
