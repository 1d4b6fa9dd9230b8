//! Derives the cloud resources that a cluster should have from its records.

use std::collections::BTreeMap;

use drivers_core::DesiredCluster;
use infrastructure::{
    Kind, Role, Spec,
    gate::Overlap,
    spec::{Node, Rule, Source, Tier},
};

use super::{
    access::{self, ANYWHERE},
    networks,
    safe_default::OPEN_MASTERS,
};
use crate::records::{
    config::Config,
    groups,
    slot::{Boot, Slot},
    state::State,
};

const VRRP: &str = "112";
pub(crate) const SSH_PORT: u16 = 22;
const NODE_PORTS: (u16, u16) = (30_000, 32_767);
/// The masters' ports without those of SSH and etcd. Tenants' DaemonSets, such as node-exporter and MetalLB,
/// talk between all nodes.
const OPEN_TO_WORKERS: [(&str, (u16, u16)); 4] =
    [("tcp", (1, 21)), ("tcp", (23, 2378)), ("tcp", (2382, 65_535)), ("udp", (1, 65_535))];
/// The masters' ports that workers need: the kubelet, VXLAN, Cilium's health checks and Hubble, and Calico's
/// Typha and VXLAN.
const FROM_WORKERS: [(&str, u16); 6] =
    [("tcp", 10_250), ("udp", 8472), ("tcp", 4240), ("tcp", 4244), ("tcp", 5473), ("udp", 4789)];

pub(crate) fn of(state: &State, config: &Config, desired: &DesiredCluster) -> Spec {
    let ssh_sources = access::ssh_sources(desired);
    // An adopted cluster keeps the rules of its old driver, which fit its pod network.
    let rules = if config.inherited.is_some() {
        ssh_rules(&ssh_sources)
    } else {
        rules(config, &ssh_sources, from_workers(desired))
    };
    let mut nodes = BTreeMap::new();
    let mut names = BTreeMap::new();
    // A new API server refuses Keystone's tokens until the webhook's pod runs beside it, which the load
    // balancer cannot see. So it gets requests only after its boot, unless no other master could serve them.
    let has_serving_master =
        state.masters().any(|master| master.serving().has_booted() && !master.is_expelled);
    let admits_only_booted = has_serving_master && config.has_token_webhook();
    for slot in state.slots.values() {
        let is_permanent = state.is_permanent(slot);
        let serving = slot.serving();
        let last_address = slot.last_booted().and_then(|last| last.addresses.fixed.clone());
        let node = Node {
            is_permanent,
            booted_address: if serving.has_booted() { serving.addresses.fixed.clone() } else { None },
            pinned_address: if is_permanent { last_address } else { None },
            is_withdrawn: slot.is_expelled
                || (slot.is_master() && admits_only_booted && !serving.has_booted()),
            ..slot.machine.node.clone()
        };
        nodes.insert(slot.id.clone(), node);
        if let Some(name) = &slot.inherited_name {
            names.insert(slot.id.clone(), name.clone());
        }
    }
    Spec {
        external_network: config.external_network.clone(),
        network: config.network.clone(),
        ipv6_subnet: config.dual_stack.as_ref().map(|ipv6| ipv6.subnet.clone()),
        port_security: networks::has_port_security(desired),
        rules,
        balancer: config.balancer.clone(),
        balancer_address: balancer_address(state, desired),
        paused: state.slots.values().flat_map(|slot| paused(state, slot)).collect(),
        server_groups: server_groups(state, config, desired),
        names,
        nodes,
    }
}

/// Once a master has booted, the address is in the nodes' configuration, so a new load balancer must get it
/// again.
fn balancer_address(state: &State, desired: &DesiredCluster) -> Option<String> {
    if state.head.initialized
        && let Some(address) = &state.head.balancer.fixed
    {
        return Some(address.clone());
    }
    let labels = labels::active(&desired.spec, &desired.spec.labels);
    labels::API_SERVER_FIXED_IP.given(&labels).map(str::to_owned)
}

/// Returns the affinity policies by the prefix of their nodes. An adopted server group keeps its policy.
fn server_groups(state: &State, config: &Config, desired: &DesiredCluster) -> BTreeMap<String, String> {
    let mut policies = BTreeMap::new();
    for slot in state.slots.values() {
        if let Some(policy) = &slot.machine.policy {
            policies.insert(slot.id.group.clone(), policy.clone());
        }
    }
    let Some(inherited) = &config.inherited else { return policies };
    for (prefix, policy) in &inherited.server_groups {
        if desired.groups.iter().any(|group| groups::prefix(group) == *prefix && !group.leaves()) {
            policies.insert(prefix.clone(), policy.clone());
        }
    }
    policies
}

/// Returns the roles of a node that get no new resource at present.
fn paused(state: &State, slot: &Slot) -> impl Iterator<Item = Role> {
    let gets_nothing = slot.has_failed() || state.head.is_asleep();
    let gets_only_port = slot.overlap() == Some(Overlap::Port);
    let roles = Role::of_node(&slot.id).into_iter();
    roles.filter(move |role| gets_nothing || (gets_only_port && role.kind() != Kind::Port))
}

/// Without an operation, only the nodes that have a server, have lost one to a replacement, or belong to a queued operation are completed.
pub(crate) fn paused_while_idle(state: &State) -> impl Iterator<Item = Role> {
    let has_server = |slot: &Slot| state.ledger.live(&Role::Server(slot.id.clone())).is_some();
    let has_begun = move |slot: &Slot| slot.former.is_some() || slot.is_early || has_server(slot);
    let renewed = state.head.renewal.and(state.api_address_role());
    let is_paused = move |slot: &&Slot| slot.boot != Boot::Waiting || !has_begun(slot);
    state
        .slots
        .values()
        .filter(is_paused)
        .flat_map(|slot| Role::of_node(&slot.id))
        .filter(move |role| renewed.as_ref() != Some(role))
}

fn over_ipv6(rule: &Rule) -> Option<Rule> {
    let source = match &rule.source {
        Source::Tier(tier) => Source::Ipv6Tier(*tier),
        Source::Cidr(range) if range == ANYWHERE => Source::Cidr("::/0".to_owned()),
        _ => return None,
    };
    Some(Rule { source, ..*rule })
}

fn open_port(tier: Tier, protocol: &'static str, port: u16, source: Source) -> Rule {
    Rule { tier, protocol, ports: Some((port, port)), source }
}

fn open_protocol(tier: Tier, protocol: &'static str, source: Source) -> Rule {
    Rule { tier, protocol, ports: None, source }
}

fn anywhere() -> Source {
    Source::Cidr(ANYWHERE.to_owned())
}

fn ssh_rules(sources: &[String]) -> Vec<Rule> {
    let mut rules = Vec::new();
    for tier in [Tier::Masters, Tier::Workers] {
        for range in sources {
            rules.push(open_port(tier, "tcp", SSH_PORT, Source::Cidr(range.clone())));
        }
    }
    rules
}

fn api_rules(config: &Config) -> Vec<Rule> {
    let open_to = |source| open_port(Tier::Masters, "tcp", config.api_port, source);
    if config.api_sources.is_empty() {
        return vec![open_to(anywhere())];
    }
    let mut rules = Vec::new();
    for range in &config.api_sources {
        rules.push(open_to(Source::Cidr(range.clone())));
    }
    rules.push(open_to(Source::Subnet));
    rules
}

/// Returns the rules that let workers reach the masters. Workers never reach etcd.
fn from_workers(desired: &DesiredCluster) -> Vec<Rule> {
    // Requests with an invalid value are refused.
    let ranges = if OPEN_MASTERS.is_on(desired).unwrap_or(false) {
        OPEN_TO_WORKERS.to_vec()
    } else {
        FROM_WORKERS.map(|(protocol, port)| (protocol, (port, port))).to_vec()
    };
    let mut rules = Vec::new();
    for (protocol, ports) in ranges {
        let source = Source::Tier(Tier::Workers);
        rules.push(Rule { tier: Tier::Masters, protocol, ports: Some(ports), source });
    }
    rules
}

/// SSH and the API are open to other hosts only over IPv4.
fn rules(config: &Config, ssh_sources: &[String], from_workers: Vec<Rule>) -> Vec<Rule> {
    let mut rules = Vec::new();
    for tier in [Tier::Masters, Tier::Workers] {
        rules.push(open_protocol(tier, "icmp", anywhere()));
        for protocol in ["tcp", "udp"] {
            rules.push(Rule { tier, protocol, ports: Some(NODE_PORTS), source: anywhere() });
            rules.push(open_protocol(tier, protocol, Source::Tier(Tier::Masters)));
        }
    }
    for protocol in ["tcp", "udp"] {
        rules.push(open_protocol(Tier::Workers, protocol, Source::Tier(Tier::Workers)));
        rules.push(open_protocol(Tier::Workers, protocol, Source::Cidr(config.options.pods.clone())));
    }
    rules.extend(from_workers);
    if config.dual_stack.is_some() {
        let ipv6_rules = Vec::from_iter(rules.iter().filter_map(over_ipv6));
        rules.extend(ipv6_rules);
    }
    rules.extend(ssh_rules(ssh_sources));
    if config.uses_keepalived() {
        rules.push(open_protocol(Tier::Masters, VRRP, Source::Tier(Tier::Masters)));
    }
    rules.extend(api_rules(config));
    rules
}
