//! Brings a ledger in line with a cloud that is newer, as after a restore of the members. Pure.
//!
//! A mark shows that a resource is the cluster's. Its name tells a server's node, and the other resources
//! belong to the server that they are attached to.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    ledger::{Entry, Ledger, State},
    observation::{Health, Observation, Presence, Resource},
    report::Addresses,
    role::{Kind, Role},
    spec::{NodeId, Tier},
};

#[derive(Clone, Debug)]
pub(crate) struct Stray {
    pub kind: Kind,
    pub serial: u64,
    pub resource: Resource,
}

/// The resources that have the cluster's mark, and that its ledger lacks.
#[derive(Clone, Debug, Default)]
pub struct Strays {
    pub(crate) found: Vec<Stray>,
    /// The failure of Cinder or Octavia, which may have further ones.
    pub unsearched: Option<openstack_client::Error>,
}

impl Strays {
    /// Their types and IDs, servers first.
    pub fn names(&self) -> Vec<String> {
        let (servers, others): (Vec<_>, Vec<_>) =
            self.found.iter().partition(|stray| stray.kind == Kind::Server);
        servers
            .into_iter()
            .chain(others)
            .map(|stray| format!("{} {}", stray.kind.word(), stray.resource.id))
            .collect()
    }
}

/// All of a cluster's resources, in its ledger or not.
#[derive(Clone, Debug)]
pub struct Survey {
    pub(crate) cluster: String,
    pub(crate) observation: Observation,
    pub(crate) strays: Strays,
}

/// A node's server as the cloud shows it.
#[derive(Clone, Debug)]
pub struct FoundServer {
    /// Its ID.
    pub id: String,
    /// Orders the servers by their age.
    pub serial: u64,
    /// The name of its flavor.
    pub flavor: Option<String>,
    /// The ID of its image.
    pub image: Option<String>,
    /// Its addresses.
    pub addresses: Addresses,
    /// Whether it has a boot volume, and a data volume.
    pub volumes: [bool; 2],
    /// Its zone.
    pub zone: Option<String>,
    /// The number of its extra ports.
    pub extra_ports: usize,
}

/// The result of [`Survey::adopt`].
#[derive(Clone, Debug)]
pub struct Adoption {
    /// The new ledger.
    pub ledger: Ledger,
    /// The nodes that have a server.
    pub servers: BTreeMap<NodeId, FoundServer>,
    /// The nodes of which neither a server nor a port is left.
    pub gone: BTreeSet<NodeId>,
    /// The resources that no node uses, and that the new ledger condemns.
    pub unused: Vec<String>,
}

/// An entry and its resource, if that exists.
type Item<'a> = (Entry, Option<&'a Resource>);

impl Survey {
    /// Reads `GROUP-INDEX` from the end of a name, after the cluster and `part`.
    fn node_in(&self, resource: &Resource, part: &str) -> Option<NodeId> {
        let (group, index) =
            resource.name.strip_prefix(&format!("jeroboam-{}-{part}", self.cluster))?.rsplit_once('-')?;
        Some(NodeId { group: group.to_owned(), index: index.parse().ok()? })
    }

    /// `known` has the ports before the servers, and those before the rest.
    fn role(&self, Stray { kind, resource, .. }: &Stray, known: &[Item<'_>]) -> Option<Role> {
        let role_of = |kinds: &[Kind], fits: &dyn Fn(&Resource) -> bool| {
            known
                .iter()
                .find(|(entry, other)| kinds.contains(&entry.role.kind()) && other.is_some_and(fits))
                .map(|(entry, _)| &entry.role)
        };
        Some(match kind {
            Kind::Network => Role::Network,
            Kind::Subnet if resource.address.as_ref().is_some_and(|range| range.contains(':')) => {
                Role::Ipv6Subnet
            }
            Kind::Subnet => Role::Subnet,
            Kind::Router => Role::Router,
            Kind::Balancer => Role::Balancer,
            Kind::SecurityGroup => Role::SecurityGroup(if resource.name.ends_with("masters") {
                Tier::Masters
            } else {
                Tier::Workers
            }),
            Kind::Port if resource.name.ends_with("-virtual-IP") => Role::VirtualIp,
            Kind::Port => self.node_in(resource, "port-").map(Role::Port).or_else(|| {
                let NodeId { group, index } = self.node_in(resource, "extra-port-")?;
                let (position, group) = group.split_once('-')?;
                Some(Role::ExtraPort(NodeId { group: group.to_owned(), index }, position.parse().ok()?))
            })?,
            Kind::Volume => self
                .node_in(resource, "boot-volume-")
                .map(Role::BootVolume)
                .or(self.node_in(resource, "data-volume-").map(Role::DataVolume))?,
            Kind::Server => {
                let by_port = role_of(&[Kind::Port], &|port| port.servers.contains(&resource.id))
                    .and_then(Role::node)
                    .cloned();
                Role::Server(by_port.or_else(|| self.node_in(resource, ""))?)
            }
            Kind::FloatingIp => role_of(&[Kind::Port, Kind::Balancer], &|other| other.port == resource.port)?
                .node()
                .cloned()
                .map_or(Role::BalancerAddress, Role::Address),
            Kind::ServerGroup => {
                let group = role_of(&[Kind::Server], &|server| resource.servers.contains(&server.id))
                    .and_then(Role::group);
                Role::ServerGroup(group.unwrap_or("no node").to_owned())
            }
        })
    }

    /// Lists the entries, and one for each stray.
    fn items(&self, ledger: &Ledger, now_ms: u64) -> Result<Vec<Item<'_>>, String> {
        let mut items = Vec::new();
        for mut entry in ledger.entries().cloned() {
            let listed = self
                .observation
                .listings
                .get(&entry.role.kind())
                .ok_or_else(|| self.observation.unreadable(&entry))?;
            if let Some(found) = listed
                .present
                .values()
                .find(|found| entry.id.is_none() && found.mark == entry.mark(&self.cluster))
            {
                entry.id = Some(found.id.clone());
                entry.state = if entry.state.is_live() { State::Created } else { State::Condemned };
            }
            if entry.id.is_some() && matches!(self.observation.presence(&entry, u64::MAX), Presence::Unknown)
            {
                return Err(self.observation.unreadable(&entry));
            }
            items.push((entry.clone(), self.observation.resource(&entry)));
        }
        let mut strays = Vec::from_iter(self.strays.found.iter().zip(ledger.next_serial()..));
        strays.sort_by_key(|(stray, _)| (stray.kind == Kind::ServerGroup, stray.kind));
        for (stray, serial) in strays {
            let renamed = || {
                format!(
                    "the {} {} was renamed, so its node is unknown; restore its name, or delete it",
                    stray.kind.word(),
                    stray.resource.id
                )
            };
            let entry =
                Entry::new(serial, self.role(stray, &items).ok_or_else(renamed)?, State::Ready, now_ms);
            items.push((Entry { id: Some(stray.resource.id.clone()), ..entry }, Some(&stray.resource)));
        }
        Ok(items)
    }

    /// Returns a ledger with all resources. `has_joined` tells whether Kubernetes knows the server with this
    /// ID.
    ///
    /// # Errors
    /// Fails if a resource could not be read, or its node cannot be told.
    pub fn adopt(
        &self,
        ledger: &Ledger,
        has_joined: impl Fn(&str) -> bool,
        now_ms: u64,
    ) -> Result<Adoption, String> {
        let items = self.items(ledger, now_ms)?;
        let holders = holders(&items, ledger, has_joined);
        let holder = |role: Role| holders.get(&role).and_then(|(_, resource)| *resource);
        let describe = |(role, (entry, server)): (&Role, &&Item<'_>)| {
            let (Role::Server(node), Some(server)) = (role, server) else { return None };
            let [port, boot, data, _, address, extra @ ..] = Role::of_node(node).map(holder);
            let [fixed, floating] = [port, address].map(|part| part?.address.clone());
            let ipv6 = port
                .zip(holder(Role::Ipv6Subnet))
                .and_then(|(port, subnet)| port.ipv6.get(&subnet.id).cloned());
            let id = server.id.clone();
            let flavor = server.flavor.clone();
            let image = server.image.clone().or_else(|| boot?.image.clone());
            let volumes = [boot.is_some(), data.is_some()];
            let zone = server.zone.clone();
            let extra_ports = extra.iter().rposition(Option::is_some).map_or(0, |last| last + 1);
            let addresses = Addresses { fixed, floating, ipv6 };
            Some((
                node.clone(),
                FoundServer {
                    id,
                    serial: entry.serial,
                    flavor,
                    image,
                    addresses,
                    volumes,
                    zone,
                    extra_ports,
                },
            ))
        };
        let servers: BTreeMap<_, _> = holders.iter().filter_map(describe).collect();
        let is_gone =
            |node: &&NodeId| !servers.contains_key(*node) && holder(Role::Port((*node).clone())).is_none();
        let gone: BTreeSet<NodeId> =
            items.iter().filter_map(|(entry, _)| entry.role.node()).filter(is_gone).cloned().collect();

        let mut entries = Vec::new();
        let mut unused = Vec::new();
        for (entry, resource) in &items {
            let holds = holders.get(&entry.role).is_some_and(|(holder, _)| holder.serial == entry.serial);
            let state = match entry.state {
                _ if !holds || entry.role.node().is_some_and(|node| gone.contains(node)) => {
                    unused.extend(
                        resource
                            .filter(|_| !entry.is_leaving())
                            .map(|resource| format!("{} {}", entry.role.kind().word(), resource.id)),
                    );
                    if entry.id.is_some() { State::Condemned } else { State::Abandoned }
                }
                State::Created | State::Condemned => State::Ready,
                state => state,
            };
            let uses = resource
                .filter(|_| ledger.entry(entry.serial).is_none())
                .map_or_else(|| entry.uses.clone(), |new| uses(entry, new, &items));
            entries.push(Entry { state, uses, is_outgoing: false, ..entry.clone() });
        }
        let serials = entries
            .iter()
            .map(|entry| entry.serial)
            .chain(self.strays.found.iter().map(|stray| stray.serial.min(u32::MAX.into())));
        let next_serial = serials.map(|serial| serial + 1).fold(ledger.next_serial(), u64::max);
        Ok(Adoption { ledger: Ledger::restore(entries, BTreeMap::new(), next_serial), servers, gone, unused })
    }
}

/// Selects the item for each role. Of two servers of a master, the newer waits until the older is deleted.
fn holders<'i, 'r>(
    items: &'i [Item<'r>],
    ledger: &Ledger,
    has_joined: impl Fn(&str) -> bool,
) -> BTreeMap<Role, &'i Item<'r>> {
    let mut candidates = Vec::from_iter(items.iter().filter_map(|item| Some((item, item.1?))));
    candidates.retain(|((entry, _), resource)| !entry.is_leaving() && resource.health != Health::Deleting);
    candidates.sort_by_key(|((entry, _), resource)| {
        (entry.role.kind() != Kind::Server, entry.role.kind(), !has_joined(&resource.id), entry.serial)
    });
    let mut holders: BTreeMap<Role, &Item<'_>> = BTreeMap::new();
    for (item @ (entry, _), resource) in candidates {
        let id = |role: Role| holders.get(&role).and_then(|(entry, _)| entry.id.as_ref());
        let fits = match &entry.role {
            Role::Address(node) => {
                id(Role::Port(node.clone())).is_some_and(|port| resource.port.as_ref() == Some(port))
            }
            Role::Port(node) | Role::ExtraPort(node, _) | Role::BootVolume(node) | Role::DataVolume(node) => {
                id(Role::Server(node.clone())).is_some_and(|server| resource.servers.contains(server))
            }
            _ => true,
        };
        if fits {
            holders.entry(entry.role.clone()).or_insert(item);
        }
    }
    // Without a better one, a recorded resource keeps its role: an only master's volume outlives its server.
    for item in
        items.iter().filter(|(entry, _)| entry.state.is_live() && ledger.entry(entry.serial).is_some())
    {
        holders.entry(item.0.role.clone()).or_insert(item);
    }
    holders
}

/// Returns the serials of the resources that a stray is built on.
fn uses(entry: &Entry, resource: &Resource, items: &[Item<'_>]) -> Vec<u64> {
    let is_used = |(other, found): &&Item<'_>| match (entry.role.kind(), other.role.kind()) {
        (Kind::Subnet | Kind::Port, Kind::Network) | (Kind::Port | Kind::Balancer, Kind::Subnet) => true,
        (Kind::Port, Kind::SecurityGroup) | (Kind::Server | Kind::FloatingIp, Kind::Router) => true,
        (Kind::Server, Kind::Port | Kind::Volume) => {
            found.is_some_and(|found| found.servers.contains(&resource.id))
        }
        (Kind::FloatingIp, Kind::Port | Kind::Balancer) => {
            found.is_some_and(|found| found.port == resource.port)
        }
        _ => false,
    };
    items.iter().filter(is_used).map(|(other, _)| other.serial).collect()
}
