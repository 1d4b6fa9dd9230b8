//! Published ports.
//!
//! Apply assigns and reserves host ports. An engine would choose another one at each restart, outside the
//! range that security groups admit. A port is unique in its cluster, or among all clusters that share the
//! hosts of members.

use std::{collections::BTreeSet, ops::RangeInclusive};

use prost::Message;

use super::Container;
use crate::{
    cluster::Cluster,
    command::ContainerCreate,
    context::{Abort, Context, refuse},
    id::ClusterId,
    outcome::Class,
    record::{Index, index_prefix},
    tables::{KeyRange, Visit},
};

/// The most published ports of a container.
pub const MAX_PORTS: usize = 16;

/// The host ports that are assigned if the user names none.
pub const ASSIGNED: RangeInclusive<u32> = 30_000..=32_767;

/// The same on Mesos, whose agents offer no others by default.
const ASSIGNED_ON_MESOS: RangeInclusive<u32> = 31_000..=32_000;

/// A port of a container that is reachable from outside.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct Port {
    /// The port inside the container.
    #[prost(uint32, tag = "1")]
    pub container_port: u32,
    /// The first port on the host. In a command, 0 asks for any.
    #[prost(uint32, tag = "2")]
    pub host_port: u32,
    /// Whether the protocol is UDP, and not TCP.
    #[prost(bool, tag = "3")]
    pub udp: bool,
    /// The number of consecutive host ports: one for each replica on the same host.
    #[prost(uint32, tag = "4")]
    pub count: u32,
}

impl Port {
    /// Returns the ports that it takes on the host.
    pub fn host_ports(&self) -> std::ops::Range<u32> {
        self.host_port..self.host_port.saturating_add(self.count)
    }

    /// Returns the protocol's name.
    pub fn protocol(&self) -> &'static str {
        if self.udp { "udp" } else { "tcp" }
    }
}

fn scope(cluster: ClusterId, shares_host: bool) -> [u8; 16] {
    if shares_host { [0; 16] } else { *cluster.bytes() }
}

/// Returns the sort keys of a container's rows in [`Index::ContainerByPort`].
pub(super) fn index_keys(container: &Container) -> impl Iterator<Item = Vec<u8>> {
    let scope = scope(container.cluster, container.shares_host);
    let ports = container.spec.ports.iter().chain(&container.reserved_ports);
    let mut seen = BTreeSet::new();
    let ports = ports
        .flat_map(|port| port.host_ports().map(|number| (port.udp, number)))
        .filter(move |port| seen.insert(*port));
    ports.map(move |(udp, number)| [scope.as_slice(), &[udp.into()], &number.to_be_bytes()].concat())
}

/// Returns the ports in use, each with whether it is UDP. There are at most 131,070.
fn taken(context: &Context<'_>, command: &ContainerCreate) -> Result<BTreeSet<(bool, u32)>, Abort> {
    let mut taken = BTreeSet::from_iter(command.reserved_ports.iter().map(|number| (false, *number)));
    let prefix = index_prefix(Index::ContainerByPort, &scope(command.cluster, command.shares_host));
    context.tables.scan(KeyRange::prefix(&prefix), &mut |row, _| {
        if let Some([udp, number @ ..]) = row.get(prefix.len()..).and_then(<[u8]>::first_chunk::<5>) {
            taken.insert((*udp != 0, u32::from_be_bytes(*number)));
        }
        Visit::Continue
    })?;
    Ok(taken)
}

/// Returns a container's ports, each with its host ports. `own` are those that it has so far.
pub(super) fn assign(
    context: &Context<'_>,
    cluster: &Cluster,
    command: &ContainerCreate,
    own: &[Port],
) -> Result<Vec<Port>, Abort> {
    if command.spec.ports.is_empty() {
        return Ok(Vec::new());
    }
    // In swarm mode, each replica has a node of its own.
    let count = if cluster.coe == "swarm" { command.spec.replica_count() } else { 1 };
    let range = if cluster.coe == "mesos" { ASSIGNED_ON_MESOS } else { ASSIGNED };
    let mut ports = Vec::from_iter(command.spec.ports.iter().map(|port| Port { count, ..*port }));
    let mut taken = taken(context, command)?;
    taken.retain(|(udp, number)| {
        !own.iter().any(|port| port.udp == *udp && port.host_ports().contains(number))
    });
    // Named ports come first, so that no assigned one takes their numbers.
    let (any, named): (Vec<_>, Vec<_>) = ports.iter_mut().partition(|port| port.host_port == 0);
    for port in named.into_iter().chain(any) {
        let conflict = |port: &Port| port.host_ports().find(|number| taken.contains(&(port.udp, *number)));
        if port.host_port == 0 {
            // Not always from the first: another program on the host may use that one.
            let bytes = command.id.bytes().iter();
            let start = bytes.fold(0, |sum, byte| (sum * 256 + usize::from(*byte)) % range.clone().count());
            let numbers = range.clone().skip(start).chain(range.clone().take(start));
            let mut candidates = numbers.map(|host_port| Port { host_port, ..*port });
            let is_free = |port: &Port| port.host_ports().end <= range.end() + 1 && conflict(port).is_none();
            match candidates.find(is_free) {
                Some(free) => *port = free,
                None => {
                    return refuse(
                        Class::Conflict,
                        "ports-exhausted",
                        "no host port is free; delete containers that publish ports",
                    );
                }
            }
        } else if port.host_ports().end > 1 << 16 {
            return refuse(
                Class::Invalid,
                "port-invalid",
                format!("{count} host ports from {} on would exceed 65535", port.host_port),
            );
        } else if let Some(number) = conflict(port) {
            let message = format!(
                "the host port {number}/{} is in use; choose another, or omit host_port",
                port.protocol()
            );
            return refuse(Class::Conflict, "port-taken", message);
        }
        taken.extend(port.host_ports().map(|number| (port.udp, number)));
    }
    Ok(ports)
}
