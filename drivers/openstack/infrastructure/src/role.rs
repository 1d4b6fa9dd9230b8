//! The jobs that resources have in a cluster, and which of them a spec asks for.

use std::{collections::BTreeSet, fmt};

use openstack_client::Collection;
use serde::{Deserialize, Serialize};

use crate::spec::{Ipv6Subnet, Network, NodeId, Spec, Tier, Volume};

/// A type of cloud resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[expect(missing_docs, reason = "OpenStack's names")]
pub enum Kind {
    Network,
    Subnet,
    Router,
    SecurityGroup,
    ServerGroup,
    Balancer,
    Port,
    Volume,
    Server,
    FloatingIp,
}

impl Kind {
    pub(crate) const ALL: [Self; 10] = [
        Self::Network,
        Self::Subnet,
        Self::Router,
        Self::SecurityGroup,
        Self::ServerGroup,
        Self::Balancer,
        Self::Port,
        Self::Volume,
        Self::Server,
        Self::FloatingIp,
    ];

    /// Its name in OpenStack's APIs, such as `security_group`.
    pub fn word(self) -> &'static str {
        self.collection().key
    }

    pub(crate) fn collection(self) -> Collection {
        match self {
            Self::Network => Collection::NETWORKS,
            Self::Subnet => Collection::SUBNETS,
            Self::Router => Collection::ROUTERS,
            Self::SecurityGroup => Collection::SECURITY_GROUPS,
            Self::ServerGroup => Collection::SERVER_GROUPS,
            Self::Balancer => Collection::BALANCERS,
            Self::Port => Collection::PORTS,
            Self::Volume => Collection::VOLUMES,
            Self::Server => Collection::SERVERS,
            Self::FloatingIp => Collection::FLOATING_IPS,
        }
    }

    pub(crate) fn service(self) -> &'static str {
        self.collection().target.name
    }
}

/// The job of one resource. At most one live resource has each role.
///
/// The order is the priority of creation: a node's floating IP comes last, because the server can boot
/// without it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Role {
    /// The nodes' network.
    Network,
    /// The nodes' subnet.
    Subnet,
    /// The nodes' IPv6 subnet.
    Ipv6Subnet,
    /// The router of the cluster's own subnets.
    Router,
    /// The security group of a tier.
    SecurityGroup(Tier),
    /// The server group of the node group with this name.
    ServerGroup(String),
    /// The API's load balancer, with its listener, pool and monitor.
    Balancer,
    /// In its place, an unbound port that reserves the address which the masters pass between them.
    VirtualIp,
    /// The floating IP of either.
    BalancerAddress,
    /// A node's port.
    Port(NodeId),
    /// One of a node's [extra ports](crate::spec::Node::extra_ports), by its position.
    ExtraPort(NodeId, usize),
    /// A node's boot volume. Nova could create it, but leaves it behind after some failed builds.
    BootVolume(NodeId),
    /// A node's second disk.
    DataVolume(NodeId),
    /// A node's server.
    Server(NodeId),
    /// A node's floating IP.
    Address(NodeId),
}

impl Role {
    /// The type of its resource.
    pub fn kind(&self) -> Kind {
        match self {
            Self::Network => Kind::Network,
            Self::Subnet | Self::Ipv6Subnet => Kind::Subnet,
            Self::Router => Kind::Router,
            Self::SecurityGroup(_) => Kind::SecurityGroup,
            Self::ServerGroup(_) => Kind::ServerGroup,
            Self::Balancer => Kind::Balancer,
            Self::Port(_) | Self::ExtraPort(..) | Self::VirtualIp => Kind::Port,
            Self::BootVolume(_) | Self::DataVolume(_) => Kind::Volume,
            Self::Server(_) => Kind::Server,
            Self::BalancerAddress | Self::Address(_) => Kind::FloatingIp,
        }
    }

    /// The node that it is a part of.
    pub fn node(&self) -> Option<&NodeId> {
        match self {
            Self::Port(node)
            | Self::ExtraPort(node, _)
            | Self::BootVolume(node)
            | Self::DataVolume(node)
            | Self::Server(node)
            | Self::Address(node) => Some(node),
            _ => None,
        }
    }

    /// The node group that it serves; `None` if it serves the whole cluster.
    pub fn group(&self) -> Option<&str> {
        if let Self::ServerGroup(group) = self {
            Some(group)
        } else {
            self.node().map(|node| node.group.as_str())
        }
    }

    /// All roles that a node can have.
    pub fn of_node(node: &NodeId) -> [Self; 9] {
        let [port, boot, data, server, address] =
            [Self::Port, Self::BootVolume, Self::DataVolume, Self::Server, Self::Address]
                .map(|role| role(node.clone()));
        let [first, second, third, fourth] = Self::extra_ports(node);
        [port, boot, data, server, address, first, second, third, fourth]
    }

    pub(crate) fn extra_ports(node: &NodeId) -> [Self; 4] {
        std::array::from_fn(|position| Self::ExtraPort(node.clone(), position))
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Network => f.write_str("network"),
            Self::Subnet => f.write_str("subnet"),
            Self::Ipv6Subnet => f.write_str("IPv6 subnet"),
            Self::VirtualIp => f.write_str("virtual IP"),
            Self::Router => f.write_str("router"),
            Self::SecurityGroup(Tier::Masters) => f.write_str("security group of the masters"),
            Self::SecurityGroup(Tier::Workers) => f.write_str("security group of the workers"),
            Self::ServerGroup(group) => write!(f, "server group of {group}"),
            Self::Balancer => f.write_str("load balancer"),
            Self::BalancerAddress => f.write_str("floating IP of the load balancer"),
            Self::Port(node) => write!(f, "port of {node}"),
            Self::ExtraPort(node, position) => write!(f, "extra port {position} of {node}"),
            Self::BootVolume(node) => write!(f, "boot volume of {node}"),
            Self::DataVolume(node) => write!(f, "data volume of {node}"),
            Self::Server(node) => write!(f, "server of {node}"),
            Self::Address(node) => write!(f, "floating IP of {node}"),
        }
    }
}

impl Spec {
    /// The roles that should have a resource.
    pub(crate) fn roles(&self) -> BTreeSet<Role> {
        let mut roles = BTreeSet::from([
            Role::Network,
            Role::Subnet,
            Role::Ipv6Subnet,
            Role::Router,
            self.api_role(),
            Role::BalancerAddress,
            Role::SecurityGroup(Tier::Masters),
            Role::SecurityGroup(Tier::Workers),
        ]);
        roles.extend(self.server_groups.keys().cloned().map(Role::ServerGroup));
        roles.extend(self.nodes.keys().flat_map(Role::of_node));
        roles.retain(|role| self.wants(role));
        roles
    }

    /// The role that has the API's fixed address, if no master has.
    pub fn api_role(&self) -> Role {
        if self.balancer.as_ref().is_some_and(|balancer| balancer.is_virtual_ip) {
            Role::VirtualIp
        } else {
            Role::Balancer
        }
    }

    pub(crate) fn wants(&self, role: &Role) -> bool {
        match role {
            Role::Network | Role::Subnet => true,
            Role::SecurityGroup(_) => self.port_security,
            Role::ExtraPort(node, position) => {
                self.nodes.get(node).is_some_and(|node| *position < node.extra_ports.len())
            }
            Role::Router => matches!(self.network, Network::Own { .. }),
            Role::ServerGroup(group) => self.server_groups.contains_key(group),
            Role::Ipv6Subnet => self.ipv6_subnet.is_some(),
            Role::Balancer | Role::VirtualIp => self.balancer.is_some() && *role == self.api_role(),
            Role::BalancerAddress => self.balancer.as_ref().is_some_and(|balancer| balancer.floating_ip),
            Role::Port(node) | Role::Server(node) => self.nodes.contains_key(node),
            Role::BootVolume(_) | Role::DataVolume(_) => self.volume(role).is_some(),
            Role::Address(node) => self.nodes.get(node).is_some_and(|node| node.floating_ip),
        }
    }

    pub(crate) fn masters(&self) -> impl Iterator<Item = &NodeId> {
        self.nodes.iter().filter(|(_, node)| node.tier == Tier::Masters).map(|(id, _)| id)
    }

    /// The masters to which the load balancer forwards.
    pub(crate) fn pool_masters(&self) -> impl Iterator<Item = &NodeId> {
        self.masters().filter(|id| self.nodes.get(id).is_some_and(|node| !node.is_withdrawn))
    }

    pub(crate) fn is_permanent(&self, node: &NodeId) -> bool {
        self.nodes.get(node).is_some_and(|node| node.is_permanent)
    }

    /// The ID of the user's resource for a role.
    pub(crate) fn borrowed(&self, role: &Role) -> Option<&str> {
        match (&self.network, role) {
            (Network::Existing { network: id, .. }, Role::Network)
            | (Network::Existing { subnet: id, .. }, Role::Subnet) => Some(id),
            (_, Role::Ipv6Subnet) => match &self.ipv6_subnet {
                Some(Ipv6Subnet::Existing(id)) => Some(id),
                _ => None,
            },
            (_, Role::BalancerAddress) => self.balancer.as_ref()?.borrowed_address.as_deref(),
            _ => None,
        }
    }

    pub(crate) fn volume(&self, role: &Role) -> Option<&Volume> {
        match role {
            Role::BootVolume(node) => self.nodes.get(node)?.boot_volume.as_ref(),
            Role::DataVolume(node) => self.nodes.get(node)?.data_volume.as_ref(),
            _ => None,
        }
    }

    /// The roles whose resources must be ready before this one's is created.
    pub(crate) fn prerequisites(&self, role: &Role) -> Vec<Role> {
        let mut roles = match role {
            Role::Subnet => vec![Role::Network],
            Role::Balancer => vec![Role::Subnet],
            Role::Ipv6Subnet | Role::VirtualIp => vec![Role::Network, Role::Subnet],
            Role::BalancerAddress => vec![self.api_role(), Role::Router],
            Role::Port(node) => {
                let mut roles = vec![Role::Network, Role::Subnet, Role::Ipv6Subnet];
                if let Some(node) = self.nodes.get(node) {
                    roles.push(Role::SecurityGroup(node.tier));
                    // Once the address is known, the loss of its port blocks no healing.
                    if node.tier == Tier::Masters && self.balancer_address.is_none() {
                        roles.push(Role::VirtualIp);
                    }
                }
                roles
            }
            Role::ExtraPort(node, _) => match self.nodes.get(node) {
                Some(node) => vec![Role::SecurityGroup(node.tier)],
                None => Vec::new(),
            },
            Role::Server(node) => {
                let mut roles = vec![
                    Role::Port(node.clone()),
                    Role::BootVolume(node.clone()),
                    Role::DataVolume(node.clone()),
                ];
                roles.extend(Role::extra_ports(node));
                roles.extend([Role::Router, Role::ServerGroup(node.group.clone())]);
                roles
            }
            Role::Address(node) => vec![Role::Port(node.clone()), Role::Router],
            _ => Vec::new(),
        };
        roles.retain(|role| self.wants(role));
        roles
    }
}
