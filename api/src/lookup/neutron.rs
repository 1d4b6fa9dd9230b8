//! The fields that lookups read from the resources of Neutron and Octavia.
//!
//! Extensions and the caller's rights decide which fields a response has, so each is optional.

use std::net::Ipv4Addr;

use model::network::{self, Cidr};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;

/// Returns `None` if a field has an unexpected type.
pub(super) fn parse<T: DeserializeOwned>(resource: &Value) -> Option<T> {
    T::deserialize(resource).ok()
}

/// Leaves out the resources that [`parse`] cannot read.
pub(super) fn parse_all<T: DeserializeOwned>(resources: &[Value]) -> Vec<T> {
    resources.iter().filter_map(parse).collect()
}

#[derive(Deserialize)]
pub(super) struct Network {
    pub(super) id: Option<String>,
    pub(super) project_id: Option<String>,
    shared: Option<bool>,
    port_security_enabled: Option<bool>,
}

impl Network {
    /// Whether it is known not to be shared.
    pub(super) fn is_private(&self) -> bool {
        self.shared == Some(false)
    }

    pub(super) fn has_port_security(&self) -> bool {
        self.port_security_enabled != Some(false)
    }
}

#[derive(Deserialize)]
pub(super) struct Subnet {
    pub(super) network_id: Option<String>,
    pub(super) project_id: Option<String>,
    pub(super) cidr: Option<String>,
    pub(super) gateway_ip: Option<String>,
    allocation_pools: Option<Vec<AllocationPool>>,
}

/// An inclusive range of addresses, of either IP version.
#[derive(Deserialize)]
struct AllocationPool {
    start: String,
    end: String,
}

impl Subnet {
    pub(super) fn ipv4_range(&self) -> Option<Cidr> {
        network::parse(self.cidr.as_ref()?)
    }

    /// Counts the IPv4 addresses that Neutron hands out, free or not.
    pub(super) fn pool_size(&self) -> Option<u64> {
        let mut size = 0;
        for pool in self.allocation_pools.as_ref()? {
            let start: Ipv4Addr = pool.start.parse().ok()?;
            let end: Ipv4Addr = pool.end.parse().ok()?;
            let after_end = u64::from(end.to_bits()) + 1;
            size += after_end.checked_sub(start.to_bits().into())?;
        }
        Some(size)
    }
}

#[derive(Deserialize)]
pub(super) struct SubnetPool {
    ip_version: Option<u8>,
    min_prefixlen: Option<PrefixLength>,
    max_prefixlen: Option<PrefixLength>,
    pub(super) prefixes: Option<Vec<String>>,
}

/// Neutron sends these numbers as text.
#[derive(Deserialize)]
#[serde(untagged)]
enum PrefixLength {
    Number(u64),
    Text(String),
}

impl SubnetPool {
    /// Whether it hands out IPv6 subnets with a prefix of this length. An unknown bound is no obstacle.
    pub(super) fn gives_ipv6(&self, length: u64) -> bool {
        let bound = |bound: &Option<PrefixLength>| match bound {
            Some(PrefixLength::Number(number)) => *number,
            Some(PrefixLength::Text(text)) => text.parse().unwrap_or(length),
            None => length,
        };
        let lengths = bound(&self.min_prefixlen)..=bound(&self.max_prefixlen);
        self.ip_version == Some(6) && lengths.contains(&length)
    }
}

#[derive(Deserialize)]
pub(super) struct FloatingIp {
    pub(super) port_id: Option<String>,
    pub(super) floating_network_id: Option<String>,
}

#[derive(Deserialize)]
pub(super) struct BalancerFlavor {
    pub(super) enabled: Option<bool>,
}

#[derive(Deserialize)]
pub(super) struct BalancerProvider {
    pub(super) name: Option<String>,
}
