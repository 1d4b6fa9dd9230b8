//! Derives the cloud resources that a cluster should have from its records.

use drivers_core::DesiredCluster;
use infrastructure::{
    Kind, Role, Spec,
    gate::Overlap,
    spec::{Node, Rule, Source, Tier},
};

use super::{access, access::ANYWHERE, networks};
use crate::records::{
    config::Config,
    groups,
    slot::{Boot, Slot},
    state::State,
};
const VRRP: &str = "112";
const NODE_PORTS: (u16, u16) = (30_000, 32_767);
/// The masters' ports that workers use: the kubelet, VXLAN, Cilium's health checks and Hubble, and Calico's
/// Typha and VXLAN.
const FROM_WORKERS: [(&str, u16); 6] =
    [("tcp", 10_250), ("udp", 8472), ("tcp", 4240), ("tcp", 4244), ("tcp", 5473), ("udp", 4789)];

pub(crate) fn of(state: &State, config: &Config, desired: &DesiredCluster) -> Spec {
    let chosen = labels::API_SERVER_FIXED_IP
        .given(&labels::active(&desired.spec, &desired.spec.labels))
        .map(str::to_owned);
    let node = |slot: &Slot| {
        (
            slot.id.clone(),
            Node {
                is_permanent: state.is_permanent(slot),
                is_withdrawn: slot.is_expelled,
                ..slot.machine.node.clone()
            },
        )
    };
    let policies =
        state.slots.values().filter_map(|slot| Some((slot.id.group.clone(), slot.machine.policy.clone()?)));
    let mut inherited =
        config.inherited.as_ref().map(|inherited| inherited.server_groups.clone()).unwrap_or_default();
    inherited.retain(|prefix, _| {
        desired.groups.iter().any(|group| groups::prefix(group) == *prefix && !group.leaves())
    });
    Spec {
        external_network: config.external_network.clone(),
        network: config.network.clone(),
        ipv6_subnet: config.dual_stack.as_ref().map(|ipv6| ipv6.subnet.clone()),
        port_security: networks::has_port_security(desired),
        // An adopted cluster keeps the rules of its old driver, which fit its pod network.
        rules: if config.inherited.is_some() {
            ssh_rules(&access::ssh_sources(desired))
        } else {
            rules(config, &access::ssh_sources(desired))
        },
        balancer: config.balancer.clone(),
        balancer_address: state.head.balancer.fixed.clone().filter(|_| state.head.initialized).or(chosen),
        paused: state.slots.values().flat_map(paused).collect(),
        server_groups: policies.chain(inherited).collect(),
        names: state
            .slots
            .values()
            .filter_map(|slot| Some((slot.id.clone(), slot.inherited_name.clone()?)))
            .collect(),
        nodes: state.slots.values().map(node).collect(),
    }
}

fn paused(slot: &Slot) -> impl Iterator<Item = Role> {
    let is_paused = |role: &Role| {
        slot.has_failed() || (slot.overlap() == Some(Overlap::Port) && role.kind() != Kind::Port)
    };
    Role::of_node(&slot.id).into_iter().filter(is_paused)
}

/// Without an operation, only the nodes that have a server or have lost one to a replacement are completed.
pub(crate) fn paused_while_idle(state: &State) -> impl Iterator<Item = Role> {
    let has_begun =
        |slot: &Slot| slot.former.is_some() || state.ledger.live(&Role::Server(slot.id.clone())).is_some();
    state
        .slots
        .values()
        .filter(move |slot| slot.boot != Boot::Waiting || !has_begun(slot))
        .flat_map(|slot| Role::of_node(&slot.id))
}

fn over_ipv6(rule: &Rule) -> Option<Rule> {
    let source = match &rule.source {
        Source::Tier(tier) => Source::Ipv6Tier(*tier),
        Source::Cidr(range) if range == ANYWHERE => Source::Cidr("::/0".to_owned()),
        _ => return None,
    };
    Some(Rule { source, ..*rule })
}

fn ssh_rules(sources: &[String]) -> Vec<Rule> {
    let of = |tier| {
        sources.iter().map(move |range| Rule {
            tier,
            protocol: "tcp",
            ports: Some((22, 22)),
            source: Source::Cidr(range.clone()),
        })
    };
    [Tier::Masters, Tier::Workers].into_iter().flat_map(of).collect()
}

/// Workers never reach etcd. SSH and the API are open only over IPv4.
fn rules(config: &Config, ssh_sources: &[String]) -> Vec<Rule> {
    let rule = |tier, protocol, ports, source| Rule { tier, protocol, ports, source };
    let anywhere = || Source::Cidr(ANYWHERE.to_owned());
    let mut rules = Vec::new();
    for tier in [Tier::Masters, Tier::Workers] {
        rules.push(rule(tier, "icmp", None, anywhere()));
        for protocol in ["tcp", "udp"] {
            rules.extend([
                rule(tier, protocol, Some(NODE_PORTS), anywhere()),
                rule(tier, protocol, None, Source::Tier(Tier::Masters)),
            ]);
        }
    }
    for protocol in ["tcp", "udp"] {
        let sources = [Source::Tier(Tier::Workers), Source::Cidr(config.options.pods.clone())];
        rules.extend(sources.map(|source| rule(Tier::Workers, protocol, None, source)));
    }
    rules.extend(FROM_WORKERS.map(|(protocol, port)| {
        rule(Tier::Masters, protocol, Some((port, port)), Source::Tier(Tier::Workers))
    }));
    if config.dual_stack.is_some() {
        rules.extend(Vec::from_iter(rules.iter().filter_map(over_ipv6)));
    }
    rules.extend(ssh_rules(ssh_sources));
    rules.extend(
        config.uses_keepalived().then(|| rule(Tier::Masters, VRRP, None, Source::Tier(Tier::Masters))),
    );
    let listed = config.api_sources.iter().cloned().map(Source::Cidr);
    let sources = listed.chain([if config.api_sources.is_empty() { anywhere() } else { Source::Subnet }]);
    rules.extend(
        sources.map(|source| rule(Tier::Masters, "tcp", Some((config.api_port, config.api_port)), source)),
    );
    rules
}
