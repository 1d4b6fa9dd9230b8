//! The bodies of create requests.

use std::collections::{BTreeMap, BTreeSet};

use base64::{Engine, engine::general_purpose::STANDARD};
use serde_json::{Value, json};

use super::{CLUSTER_KEY, Client, MARK_KEY};
use crate::{
    ledger::Entry,
    observation::{Family, Permission, Remote, Resource},
    role::Role,
    spec::{Balancer, Ipv6Subnet, Network, Node, NodeId, Spec, Tier},
};

/// The listener's idle timeout. Octavia's default of 50 s cuts quiet watches and logs.
const IDLE_MS: u32 = 3_600_000;

/// The resources of a role's prerequisites.
pub(crate) type Inputs = BTreeMap<Role, Resource>;

/// The body of a create request.
pub(super) struct Body {
    pub resource: Value,
    /// The fields beside the resource.
    pub rest: Value,
}

/// Some services reject null for an optional field.
fn without_nulls(mut json: Value) -> Value {
    if let Some(fields) = json.as_object_mut() {
        fields.retain(|_, value| !value.is_null());
    }
    json
}

impl Client<'_> {
    /// `None` if the spec or the inputs lack a part.
    pub(super) fn body(&self, spec: &Spec, entry: &Entry, inputs: &Inputs, user_data: &str) -> Option<Body> {
        let mark = entry.mark(self.cluster);
        let role = &entry.role;
        let id = |role: &Role| inputs.get(role).map(|resource| resource.id.as_str());
        let node = role.node().and_then(|id| spec.nodes.get(id));
        let name = self.name(role);
        let metadata = json!({CLUSTER_KEY: self.cluster, MARK_KEY: mark});
        let mut rest = json!({});
        let resource = match role {
            Role::Network | Role::SecurityGroup(_) => json!({"name": name, "description": mark}),
            Role::Subnet | Role::Ipv6Subnet => {
                let mut subnet = subnet(spec, role)?;
                subnet["name"] = name.into();
                subnet["description"] = mark.into();
                subnet["network_id"] = id(&Role::Network)?.into();
                subnet
            }
            Role::VirtualIp => {
                let address = json!({"subnet_id": id(&Role::Subnet)?, "ip_address": spec.balancer_address});
                json!({
                    "name": name,
                    "description": mark,
                    "network_id": id(&Role::Network)?,
                    "fixed_ips": [without_nulls(address)],
                    // In the default group, the address would be admitted to the project's other servers.
                    "security_groups": [],
                    // Without address pairs, OVN's routers would send to this port's own MAC address, unless
                    // it is disabled.
                    "admin_state_up": spec.port_security,
                })
            }
            Role::Router => {
                json!({
                    "name": name,
                    "description": mark,
                    "external_gateway_info": {"network_id": spec.external_network},
                })
            }
            Role::ServerGroup(group) => json!({"name": mark, "policies": [spec.server_groups.get(group)?]}),
            Role::Balancer => {
                let balancer = spec.balancer.as_ref()?;
                let subnet = inputs.get(&Role::Subnet)?;
                let mut listener = listener(balancer, &name, subnet.address.as_ref()?);
                listener["default_pool"] = pool(balancer, &name);
                if balancer.monitor {
                    listener["default_pool"]["healthmonitor"] = monitor();
                }
                json!({
                    "name": name,
                    "description": mark,
                    "tags": [self.tag()],
                    "vip_subnet_id": subnet.id,
                    "provider": balancer.provider,
                    "listeners": [listener],
                    "vip_address": spec.balancer_address,
                    "flavor_id": balancer.flavor,
                })
            }
            Role::BalancerAddress | Role::Address(_) => {
                let port = inputs.values().find_map(|resource| resource.port.as_ref())?;
                json!({"description": mark, "floating_network_id": spec.external_network, "port_id": port})
            }
            Role::Port(_) | Role::ExtraPort(..) => {
                let mut port = port(spec, role, node?, inputs)?;
                port["name"] = name.into();
                port["description"] = mark.into();
                port
            }
            Role::BootVolume(_) | Role::DataVolume(_) => {
                let volume = spec.volume(role)?;
                let image = if matches!(role, Role::BootVolume(_)) { Some(&node?.image) } else { None };
                json!({
                    "name": name,
                    "metadata": metadata,
                    "size": volume.size_gb,
                    "volume_type": volume.volume_type,
                    "availability_zone": volume.zone,
                    "imageRef": image,
                })
            }
            Role::Server(node_id) => {
                let mut hints = node?.hints.clone();
                if let Some(group) = id(&Role::ServerGroup(node_id.group.clone())) {
                    hints.insert("group".to_owned(), group.into());
                }
                if !hints.is_empty() {
                    rest["os:scheduler_hints"] = json!(hints);
                }
                let boot_volume = id(&Role::BootVolume(node_id.clone()));
                let data_volume = id(&Role::DataVolume(node_id.clone()));
                let mut server = node?.server(boot_volume, data_volume);
                server["networks"] = networks(node_id, inputs)?;
                server["user_data"] = STANDARD.encode(user_data).into();
                server["metadata"] = metadata;
                server["tags"] = json!([self.tag()]);
                server
            }
        };
        Some(Body { resource: without_nulls(resource), rest })
    }

    /// Names are only for people. A node group's name may be too long for one, or have characters that the
    /// cloud's database lacks.
    pub(super) fn name(&self, role: &Role) -> String {
        let role = role.to_string();
        let words = role
            .split(|char: char| !char.is_ascii_alphanumeric())
            .filter(|word| !["", "of", "the"].contains(word));
        format!("jeroboam-{}-{:.100}", self.cluster, words.collect::<Vec<_>>().join("-"))
    }

    pub(super) fn rule(&self, group: &str, permission: &Permission) -> Value {
        let Permission { protocol, ports, remote } = permission;
        let (cidr, remote_group) = match remote {
            Remote::Cidr(cidr) => (Some(cidr), None),
            Remote::Group(group) | Remote::Ipv6Group(group) => (None, Some(group)),
            Remote::Outside(_) => (None, None),
        };
        let is_ipv6 = matches!(remote, Remote::Ipv6Group(_) | Remote::Outside(Family::Ipv6))
            || cidr.is_some_and(|cidr| cidr.contains(':'));
        without_nulls(json!({
            "security_group_id": group,
            "description": self.tag(),
            "direction": if matches!(remote, Remote::Outside(_)) { "egress" } else { "ingress" },
            "protocol": Some(protocol).filter(|protocol| !protocol.is_empty()),
            "ethertype": if is_ipv6 { "IPv6" } else { "IPv4" },
            "port_range_min": ports.map(|(first, _)| first),
            "port_range_max": ports.map(|(_, last)| last),
            "remote_ip_prefix": cidr,
            "remote_group_id": remote_group,
        }))
    }
}

/// Lists a server's ports, that on the nodes' network first.
fn networks(node: &NodeId, inputs: &Inputs) -> Option<Value> {
    let first = inputs.get(&Role::Port(node.clone()))?;
    let mut networks = vec![json!({"port": first.id})];
    for role in Role::extra_ports(node) {
        if let Some(extra) = inputs.get(&role) {
            networks.push(json!({"port": extra.id}));
        }
    }
    Some(networks.into())
}

fn subnet(spec: &Spec, role: &Role) -> Option<Value> {
    let Network::Own { cidr, nameservers } = &spec.network else { return None };
    if *role == Role::Subnet {
        return Some(json!({"ip_version": 4, "cidr": cidr, "dns_nameservers": nameservers}));
    }
    let mut subnet = match spec.ipv6_subnet.as_ref()? {
        Ipv6Subnet::Range(cidr) => {
            // Neutron's default gateway is the subnet-router anycast address, which every node that forwards
            // also takes.
            let gateway = format!("{}1", cidr.strip_suffix("/64")?);
            json!({"cidr": cidr, "gateway_ip": gateway})
        }
        Ipv6Subnet::Pool(pool) => json!({"subnetpool_id": pool, "prefixlen": 64}),
        Ipv6Subnet::Existing(_) => return None,
    };
    subnet["ip_version"] = 6.into();
    subnet["ipv6_address_mode"] = "slaac".into();
    subnet["ipv6_ra_mode"] = "slaac".into();
    Some(subnet)
}

fn port(spec: &Spec, role: &Role, node: &Node, inputs: &Inputs) -> Option<Value> {
    let own_group = inputs.get(&Role::SecurityGroup(node.tier)).map(|group| &group.id);
    let groups = Vec::from_iter(own_group.into_iter().chain(&node.security_groups));
    let vnic_type = node.bare_metal.then_some("baremetal");
    if let Role::ExtraPort(_, position) = role {
        let extra = node.extra_ports.get(*position)?;
        // Without the field, a filtered port gets the project's default group.
        return Some(json!({
            "network_id": extra.network,
            "security_groups": (extra.is_filtered && !groups.is_empty()).then_some(groups),
            "binding:vnic_type": extra.vnic_type.as_deref().or(vnic_type),
            "fixed_ips": extra.lacks_subnet.then(|| json!([])),
        }));
    }
    let network = inputs.get(&Role::Network)?;
    let subnets = [inputs.get(&Role::Subnet)?].into_iter().chain(inputs.get(&Role::Ipv6Subnet));
    let mut fixed_ips: Value = subnets.map(|subnet| json!({"subnet_id": subnet.id})).collect();
    if let Some(address) = &node.pinned_address {
        fixed_ips[0]["ip_address"] = address.as_str().into();
    }
    let virtual_ip =
        spec.balancer_address.as_ref().or_else(|| inputs.get(&Role::VirtualIp)?.address.as_ref());
    let has_pair = spec.port_security && node.tier == Tier::Masters && spec.wants(&Role::VirtualIp);
    let pairs = has_pair.then(|| json!([{"ip_address": virtual_ip}]));
    // Only the network's owner may send this field. A cloud without the extension rejects it, and does not
    // show it either.
    let differs_from_network = network.lacks_port_security == spec.port_security;
    Some(json!({
        "network_id": network.id,
        "fixed_ips": fixed_ips,
        "binding:vnic_type": vnic_type,
        "allowed_address_pairs": pairs,
        "security_groups": spec.port_security.then_some(groups),
        "port_security_enabled": differs_from_network.then_some(spec.port_security),
    }))
}

pub(super) fn pool(balancer: &Balancer, name: &str) -> Value {
    json!({"name": name, "protocol": "TCP", "lb_algorithm": balancer.algorithm})
}

pub(super) fn monitor() -> Value {
    json!({"type": "TCP", "delay": 5, "timeout": 5, "max_retries": 5})
}

pub(super) fn listener(balancer: &Balancer, name: &str, subnet: &String) -> Value {
    let is_restricted = !balancer.allowed_cidrs.is_empty() && !balancer.is_ovn();
    let allowed =
        is_restricted.then(|| balancer.allowed_cidrs.iter().chain([subnet]).collect::<BTreeSet<_>>());
    let idle_ms = (!balancer.is_ovn()).then_some(IDLE_MS);
    without_nulls(json!({
        "name": name,
        "protocol": "TCP",
        "protocol_port": balancer.port,
        "allowed_cidrs": allowed,
        "timeout_client_data": idle_ms,
        "timeout_member_data": idle_ms,
    }))
}
