//! The resources that a cluster should have.
//!
//! Rules, pool members and the set of nodes follow a changed spec. Everything else is read when its resource
//! is created, so a changed node needs a new index, or must be [retired](crate::Ledger::retire).

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

pub use crate::node::{ExtraPort, Flavor, Node, Tier, Volume};
use crate::role::Role;

/// The desired infrastructure of one cluster. It refers to existing resources by ID.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Spec {
    /// The network for the router's gateway and for floating IPs; empty if there are neither.
    pub external_network: String,
    /// The nodes' network.
    pub network: Network,
    /// The second subnet of a dual-stack cluster.
    pub ipv6_subnet: Option<Ipv6Subnet>,
    /// Whether the nodes have security groups.
    pub port_security: bool,
    /// The ingress rules of the two security groups.
    pub rules: Vec<Rule>,
    /// The load balancer in front of the masters.
    pub balancer: Option<Balancer>,
    /// The address that the user has chosen or that it has had, which it gets again if it is deleted.
    pub balancer_address: Option<String>,
    /// The roles that keep their resource, but get none if they lack one.
    pub paused: BTreeSet<Role>,
    /// The affinity policies of the node groups that have a Nova server group, by group name.
    pub server_groups: BTreeMap<String, String>,
    /// The nodes.
    pub nodes: BTreeMap<NodeId, Node>,
    /// The names of those that were adopted, for messages.
    pub names: BTreeMap<NodeId, String>,
}

impl Spec {
    /// Whether new security groups would work. An adopted cluster has only its rules for SSH here.
    pub(crate) fn has_all_rules(&self) -> bool {
        self.rules.iter().any(|rule| matches!(rule.source, Source::Tier(_)))
    }

    pub(crate) fn name_of(&self, node: &NodeId) -> String {
        self.names.get(node).cloned().unwrap_or_else(|| node.name())
    }
}

/// The nodes' network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Network {
    /// A network, subnet and router of the cluster's own.
    Own {
        /// The subnet's IPv4 range.
        cidr: String,
        /// The subnet's DNS servers.
        nameservers: Vec<String>,
    },
    /// The user's, which is only borrowed.
    Existing {
        /// The network's ID.
        network: String,
        /// The subnet's ID.
        subnet: String,
    },
}

/// An IPv6 subnet of the nodes' network. The cluster's own uses SLAAC.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ipv6Subnet {
    /// The cluster's own, with this range.
    Range(String),
    /// The cluster's own, with a range from the subnet pool with this ID.
    Pool(String),
    /// The user's, with this ID.
    Existing(String),
}

/// An ingress rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rule {
    /// The nodes that accept the traffic.
    pub tier: Tier,
    /// `tcp`, `udp`, `icmp`, or another protocol's number.
    pub protocol: &'static str,
    /// The first and the last port; `None` for all.
    pub ports: Option<(u16, u16)>,
    /// The permitted senders.
    pub source: Source,
}

/// The senders that a rule permits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// An address range.
    Cidr(String),
    /// The nodes' subnet, from which an amphora connects.
    Subnet,
    /// The cluster's masters or workers.
    Tier(Tier),
    /// The same over IPv6.
    Ipv6Tier(Tier),
}

/// The load balancer of the cluster's API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Balancer {
    /// The TCP port of the listener and of the masters.
    pub port: u16,
    /// Whether its address gets a floating IP.
    pub floating_ip: bool,
    /// Octavia's provider; `None` for the cloud's default.
    pub provider: Option<String>,
    /// The pool's algorithm, such as `ROUND_ROBIN`.
    pub algorithm: String,
    /// Whether the pool has a health monitor.
    pub monitor: bool,
    /// If not empty, only these ranges and the nodes' subnet may connect.
    pub allowed_cidrs: Vec<String>,
    /// The ID of Octavia's flavor.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flavor: Option<String>,
    /// The ID of the user's floating IP, which is only borrowed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub borrowed_address: Option<String>,
    /// Whether it is only a [virtual IP](Role::VirtualIp), without Octavia.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_virtual_ip: bool,
}

impl Balancer {
    /// OVN has neither timeouts nor `allowed_cidrs`. It keeps the client's address, so the masters' security
    /// group applies.
    pub fn is_ovn(&self) -> bool {
        self.provider.as_deref() == Some("ovn")
    }
}

/// Identifies a node. An index is never reused within its group.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, derive_more::Display)]
#[display("{}-{}", self.group, self.index)]
pub struct NodeId {
    /// The node group's name.
    pub group: String,
    /// The node's index.
    pub index: u64,
}

impl NodeId {
    /// The name by which users and Kubernetes know the node. `Display` gives the suffix of its resources'
    /// names.
    pub fn name(&self) -> String {
        format!("{}-{:06}", self.group, self.index)
    }
}
