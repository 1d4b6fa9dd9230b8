//! The address ranges of a cluster, and the combinations that cannot work. An error is a message for the client.

use std::{fmt, net::Ipv4Addr};

/// An IPv4 network: an address and a prefix length.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cidr(pub Ipv4Addr, pub u32);

impl Cidr {
    /// Parses a network such as `10.0.0.0/24`.
    pub fn parse(text: &str) -> Option<Self> {
        let (address, prefix) = text.split_once('/')?;
        Some(Self(address.parse().ok()?, prefix.parse().ok().filter(|prefix| *prefix <= 32)?))
    }

    /// Whether the networks have an address in common.
    pub fn overlaps(self, other: Self) -> bool {
        (self.0.to_bits() ^ other.0.to_bits()).leading_zeros() >= self.1.min(other.1)
    }
}

impl fmt::Display for Cidr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.0, self.1)
    }
}

/// The ranges that a Kubernetes cluster routes itself, each with the label that sets it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClusterRanges {
    /// The addresses of pods.
    pub pods: (&'static str, Cidr),
    /// The addresses of services.
    pub services: (&'static str, Cidr),
    /// The prefix length of the part of the pod range that each node takes, if nodes take a fixed part.
    pub node_prefix: Option<u32>,
}

impl ClusterRanges {
    /// Checks the subnet of the nodes. They could not reach an address of it that is also in one of the ranges.
    pub fn check_subnet(&self, subnet: Cidr) -> Result<(), String> {
        match [self.pods, self.services].into_iter().find(|(_, range)| range.overlaps(subnet)) {
            Some((label, range)) => {
                Err(format!("the nodes' subnet {subnet} overlaps {range}; choose another subnet, or set the label {label}"))
            }
            None => Ok(()),
        }
    }

    /// Checks that the pod range suffices for this many nodes, masters included.
    pub fn check_capacity(&self, nodes: u32) -> Result<(), String> {
        let (label, range) = self.pods;
        let Some(prefix) = self.node_prefix else { return Ok(()) };
        let max = prefix.checked_sub(range.1).map_or(0, |bits| 2_u32.saturating_pow(bits));
        if nodes > max {
            return Err(format!(
                "the pod range {range} ({label}) has a /{prefix} for {max} of the {nodes} nodes, masters included; create the cluster with a \
                 larger range"
            ));
        }
        Ok(())
    }
}
