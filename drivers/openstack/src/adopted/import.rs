//! Builds the records of an adopted cluster from its description. Pure.

use std::collections::{BTreeMap, BTreeSet};

use adoption::description::{self, Description, KeyPair, Secrets, Servers};
use certificates::CertificateAuthority;
use drivers_cloud::{addons::Plan, kubeadm::Options, node_labels};
use drivers_core::{DesiredCluster, Error};
use infrastructure::{
    Addresses, Ledger, Role, Stage,
    spec::{Balancer, Network, Node, NodeId, Tier},
};
use model::{driver::Adopted, ledger::LedgerRow, nodegroup::NodeGroup};
use serde_json::Value;

use crate::{
    base::MAX_NODES,
    definitions::{api_server, checks, inherited, inherited_group, machines, spec},
    records::{
        config::{Config, Inherited, Proxies},
        describe, groups,
        head::Origin,
        keys::{
            ACCOUNTS_KEY, ETCD_CERTIFICATE, ETCD_KEY, FRONT_PROXY_CERTIFICATE, FRONT_PROXY_KEY, MASTER_FILES,
            WORKER_FILES,
        },
        rows,
        slot::{Boot, MASTERS, Machine, Slot},
        state::State,
    },
};

fn invalid(reason: impl std::fmt::Display) -> Error {
    Error::Refused(format!("the description of the cluster is invalid: {reason}"))
}

pub(super) fn parse(description: &str) -> Result<Description, Error> {
    // The parser's own message may quote a key.
    serde_json::from_str(description).map_err(|error| {
        invalid(format_args!("it cannot be read at column {}; use this release's command", error.column()))
    })
}

pub(crate) fn records(desired: &DesiredCluster, description: &str) -> Result<Adopted, Error> {
    let description = parse(description)?;
    let is_stack = desired.adoption.as_ref().is_some_and(|adoption| adoption.is_stack());
    let (state, keys) = match description {
        Description::Stack(stack) if is_stack && !stack.ids.is_empty() => {
            (of_stack(desired, stack), BTreeMap::new())
        }
        Description::Servers(servers) if !is_stack => {
            (of_servers(desired, &servers)?, keys(&servers.secrets)?)
        }
        _ => return Err(invalid("it does not fit the source")),
    };
    let provisioned = describe::provisioned(desired, &state);
    let Some(api_address) = provisioned.and_then(|found| found.api_address) else {
        return Err(invalid("it has no address"));
    };
    let mut rows = Vec::new();
    for (name, value) in state.encode()? {
        rows.push(LedgerRow { name, value, ..LedgerRow::default() });
    }
    Ok(Adopted { rows, secret: rows::encode(&keys)?, api_address })
}

fn of_stack(desired: &DesiredCluster, stack: description::Stack) -> State {
    let origin = Origin { cloud_name: desired.id.to_string(), stack: Some(stack), ..Origin::default() };
    let mut state = State::default();
    state.head.origin = Some(origin);
    state
}

fn keys(secrets: &Secrets) -> Result<BTreeMap<&'static str, String>, Error> {
    for KeyPair { certificate, key } in [&secrets.etcd, &secrets.front_proxy] {
        CertificateAuthority::from_pem(certificate, key).map_err(invalid)?;
    }
    let accounts_key = input::pem::private_key(secrets.accounts_key.as_bytes()).map_err(invalid)?;
    Ok(BTreeMap::from([
        (ETCD_KEY, secrets.etcd.key.clone()),
        (ETCD_CERTIFICATE, secrets.etcd.certificate.clone()),
        (FRONT_PROXY_KEY, secrets.front_proxy.key.clone()),
        (FRONT_PROXY_CERTIFICATE, secrets.front_proxy.certificate.clone()),
        (ACCOUNTS_KEY, accounts_key.to_string()),
        (MASTER_FILES, inherited::file_list(&secrets.master_files)?),
        (WORKER_FILES, inherited::file_list(&secrets.worker_files)?),
    ]))
}

pub(super) fn of_servers(desired: &DesiredCluster, servers: &Servers) -> Result<State, Error> {
    checks::check(desired, groups::master_count(desired))?;
    let mut state = State::default();
    let mut config = config(desired, servers)?;
    let mut resources = shared_resources(servers);
    let inherited = config.inherited.get_or_insert_default();
    for group in &desired.groups {
        let found = match servers.groups.get(&group.name) {
            Some(found) if found.nodes.len() == groups::size(group) => found,
            _ => return Err(invalid(format_args!("it lacks the nodes of {}", group.name))),
        };
        let prefix = groups::prefix(group);
        if let Some(description::ServerGroup { id, policy }) = &found.server_group {
            resources.insert(Role::ServerGroup(prefix.clone()), id.clone());
            inherited.server_groups.insert(prefix.clone(), policy.clone());
        }
        if let Some(hardware) = found.hardware.clone() {
            inherited.groups.insert(prefix.clone(), inherited_group::record(desired, group, hardware)?);
        }
        inherited.node_labels.insert(group.name.clone(), found.node_labels.clone());
        state.head.next_index.insert(prefix.clone(), found.nodes.len() as u64);
        for (node, index) in found.nodes.iter().zip(0..) {
            let id = NodeId { group: prefix.clone(), index };
            resources.insert(Role::Server(id.clone()), node.server.clone());
            resources.insert(Role::Port(id.clone()), node.port.clone());
            let machine = machine(desired, group, found, node)?;
            state.slots.insert(id.clone(), slot(id, machine, node)?);
        }
    }
    add_endpoint(&mut state, &mut resources, servers)?;
    check_distinct(&state, &resources)?;
    state.head.initialized = true;
    state.ledger = Ledger::of_existing(&spec::of(&state, &config, desired), resources);
    let cloud_name = servers.cloud_name.clone();
    let first_own_serial = state.ledger.next_serial();
    state.head.origin = Some(Origin { cloud_name, first_own_serial, ..Origin::default() });
    state.config = Some(config);
    Ok(state)
}

/// Records the API's addresses: those of the load balancer, or else of the first master.
fn add_endpoint(
    state: &mut State,
    resources: &mut BTreeMap<Role, String>,
    servers: &Servers,
) -> Result<(), Error> {
    let first = NodeId { group: MASTERS.to_owned(), index: 0 };
    let master = state.slots.get_mut(&first).ok_or_else(|| invalid("it has no master"))?;
    let floating = if servers.floating_ip.is_some() { Some(servers.host.to_string()) } else { None };
    let role = if let Some(balancer) = &servers.balancer {
        state.head.balancer = Addresses { fixed: Some(balancer.address.to_string()), floating, ipv6: None };
        Role::BalancerAddress
    } else {
        master.machine.node.floating_ip = floating.is_some();
        master.addresses.floating = floating;
        Role::Address(first)
    };
    if let Some(floating_ip) = &servers.floating_ip {
        resources.insert(role, floating_ip.id.clone());
    }
    Ok(())
}

/// A resource with two roles would be deleted with the first.
fn check_distinct(state: &State, resources: &BTreeMap<Role, String>) -> Result<(), Error> {
    let ids = BTreeSet::from_iter(resources.values());
    let names = BTreeSet::from_iter(state.slots.values().map(Slot::name));
    let has_duplicate = ids.len() < resources.len() || names.len() < state.slots.len();
    if has_duplicate || ids.iter().any(|id| id.is_empty()) {
        return Err(invalid("a resource or a name is missing, or occurs twice"));
    }
    if names.len() > MAX_NODES as usize {
        return Err(invalid(format_args!("it has more than {MAX_NODES} nodes")));
    }
    Ok(())
}

fn shared_resources(servers: &Servers) -> BTreeMap<Role, String> {
    let mut resources = BTreeMap::from([
        (Role::Network, servers.network.clone()),
        (Role::Subnet, servers.subnet.clone()),
        (Role::SecurityGroup(Tier::Masters), servers.master_security_group.clone()),
        (Role::SecurityGroup(Tier::Workers), servers.worker_security_group.clone()),
    ]);
    if let Some(own) = &servers.own_network {
        resources.insert(Role::Router, own.router.clone());
    }
    if let Some(balancer) = &servers.balancer {
        resources.insert(Role::Balancer, balancer.id.clone());
    }
    resources
}

fn range(text: &str) -> Result<String, Error> {
    let range = model::network::parse(text).ok_or_else(|| invalid("a range is no CIDR"))?;
    Ok(range.to_string())
}

fn balancer(servers: &Servers) -> Result<Option<Balancer>, Error> {
    let borrowed = servers.floating_ip.as_ref().filter(|address| address.is_borrowed);
    let Some(found) = &servers.balancer else {
        if borrowed.is_some() {
            return Err(Error::Refused(
                "a floating IP that the user has supplied can only be adopted on a load balancer".to_owned(),
            ));
        }
        return Ok(None);
    };
    let algorithm = if found.provider.as_deref() == Some("ovn") { "SOURCE_IP_PORT" } else { "ROUND_ROBIN" };
    Ok(Some(Balancer {
        port: servers.port,
        floating_ip: servers.floating_ip.is_some(),
        provider: found.provider.clone(),
        algorithm: algorithm.to_owned(),
        monitor: true,
        allowed_cidrs: Vec::new(),
        flavor: None,
        borrowed_address: borrowed.map(|address| address.id.clone()),
        is_virtual_ip: false,
    }))
}

fn config(desired: &DesiredCluster, servers: &Servers) -> Result<Config, Error> {
    let options =
        Options { pods: range(&servers.pods)?, services: range(&servers.services)?, ..Options::of(desired)? };
    let api_server = api_server::of(&desired.spec.labels, &options.api_server)?;
    let mut kubeadm = servers.kubeadm.clone();
    // These follow the labels from now on, and must go with them.
    if let Some(Value::Array(flags)) = kubeadm.cluster.pointer_mut("/apiServer/extraArgs") {
        flags.retain(|flag| api_server.flags.iter().all(|(own, _)| flag["name"] != *own));
    }
    let inherited = Inherited { host: servers.host.to_string(), kubeadm, ..Inherited::default() };
    let balancer = balancer(servers)?;
    let network = match &servers.own_network {
        Some(own) => Network::Own { cidr: range(&own.cidr)?, nameservers: own.nameservers.clone() },
        None => Network::Existing { network: servers.network.clone(), subnet: servers.subnet.clone() },
    };
    Ok(Config {
        external_network: servers.external_network.clone(),
        network,
        lacks_dhcp: false,
        dual_stack: None,
        api_port: servers.port,
        api_sources: Vec::new(),
        range_change: None,
        balancer,
        public_key: servers.public_key.clone(),
        volume_zones: servers.volume_zones.clone(),
        region: String::new(),
        proxies: Proxies::of(&desired.template),
        options,
        api_server,
        // The first operation plans them, because that needs the members' settings.
        addons: Plan::default(),
        first_addons: None,
        source: None,
        needs_trust: false,
        proven: None,
        proven_proxies: None,
        trial: None,
        inherited: Some(Box::new(inherited)),
    })
}

/// Nova deletes the volumes of such a node with its server, so it has none here.
fn machine(
    desired: &DesiredCluster,
    group: &NodeGroup,
    found: &description::NodeGroup,
    node: &description::Node,
) -> Result<Machine, Error> {
    let draft = machines::draft(None, desired, group, groups::image_of(desired, group))?;
    let node = Node {
        name: node.name.clone(),
        zone: node.zone.clone(),
        tier: draft.node.tier,
        flavor: draft.node.flavor.clone(),
        image: found.image.clone(),
        ..Node::default()
    };
    Ok(Machine { node, policy: None, is_inherited: true, ..draft })
}

fn slot(id: NodeId, machine: Machine, node: &description::Node) -> Result<Slot, Error> {
    if !node.name.split('.').all(node_labels::is_valid_name) || node.name.is_empty() {
        return Err(invalid(format_args!("{:.100?} is no name of a Node", node.name)));
    }
    Ok(Slot {
        inherited_name: Some(node.name.clone()),
        boot: Boot::Up,
        stage: Stage::Running,
        running_ms: Some(0),
        server: Some(node.server.clone()),
        port: Some(node.port.clone()),
        addresses: Addresses { fixed: Some(node.address.to_string()), ..Addresses::default() },
        ..Slot::new(id, machine, String::new())
    })
}
