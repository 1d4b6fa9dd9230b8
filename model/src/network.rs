//! The address ranges of a cluster, and the combinations that cannot work. An error is a message for the
//! client.

pub use ipnet::{Ipv4Net as Cidr, Ipv6Net as Ipv6Cidr};

/// Parses a network such as `10.0.0.0/24`. Unlike ipnet's parser, it refuses `010.0.0.0/24`, which other
/// programs read as octal.
pub fn parse(text: &str) -> Option<Cidr> {
    let (address, prefix) = text.split_once('/')?;
    Cidr::new(address.parse().ok()?, prefix.parse().ok()?).ok()
}

/// Whether the networks have an address in common.
pub fn overlap(one: Cidr, other: Cidr) -> bool {
    one.contains(&other) || other.contains(&one)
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
    /// Checks the subnet of the nodes. They could not reach an address of it that is also in one of the
    /// ranges.
    pub fn check_subnet(&self, subnet: Cidr) -> Result<(), String> {
        match [self.pods, self.services].into_iter().find(|(_, range)| overlap(*range, subnet)) {
            Some((label, range)) => Err(format!(
                "the nodes' subnet {subnet} overlaps {range}; choose another subnet, or set the label \
                 {label}"
            )),
            None => Ok(()),
        }
    }

    /// Checks that the pod range suffices for this many nodes, masters included.
    pub fn check_capacity(&self, nodes: u32) -> Result<(), String> {
        let (label, range) = self.pods;
        let Some(prefix) = self.node_prefix else { return Ok(()) };
        let max = prefix.checked_sub(range.prefix_len().into()).map_or(0, |bits| 2_u32.saturating_pow(bits));
        if nodes > max {
            return Err(format!(
                "the pod range {range} ({label}) has a /{prefix} for {max} of the {nodes} nodes, masters \
                 included; create the cluster with a larger range"
            ));
        }
        Ok(())
    }
}
