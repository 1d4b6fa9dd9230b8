//! Brings a ledger in line with a cloud that is newer, as after a restore of the members. Pure.
//!
//! A mark shows that a resource is the cluster's. Its name tells a server's node, and the other resources
//! belong to the server that they are attached to.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    client::MARK_KEY,
    ledger::{Entry, Ledger, State, mark},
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
    /// The IDs of the further servers at the cluster's ports. Each is a user's, or has lost its mark.
    pub(crate) unmarked_servers: Vec<String>,
    /// The failure of Cinder or Octavia, which may have further ones.
    pub unsearched: Option<openstack_client::Error>,
}

impl Strays {
    /// Their types and IDs, servers first.
    pub fn names(&self) -> Vec<String> {
        let mut strays = Vec::from_iter(&self.found);
        strays.sort_by_key(|stray| stray.kind != Kind::Server);
        strays.iter().map(|stray| format!("{} {}", stray.kind.word(), stray.resource.id)).collect()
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
    /// The further condemned ones, by their serials: floating IPs that are at none of the cluster's ports.
    pub loose_addresses: BTreeMap<u64, String>,
}

/// The group of the resources whose node cannot be told.
const NO_NODE: &str = "no node";

/// An entry and its resource, if that exists.
struct Item<'a> {
    entry: Entry,
    resource: Option<&'a Resource>,
}

/// The item that gets each role.
type Chosen<'a> = BTreeMap<Role, &'a Item<'a>>;

impl Survey {
    /// Reads `GROUP-INDEX` from the end of a name, after the cluster and `part`.
    fn node_in(&self, resource: &Resource, part: &str) -> Option<NodeId> {
        let prefix = format!("jeroboam-{}-{part}", self.cluster);
        let (group, index) = resource.name.strip_prefix(&prefix)?.rsplit_once('-')?;
        Some(NodeId { group: group.to_owned(), index: index.parse().ok()? })
    }

    /// `known` has the ports before the servers, and those before the rest.
    fn role(&self, stray: &Stray, known: &[Item<'_>]) -> Option<Role> {
        let resource = &stray.resource;
        let role = match stray.kind {
            Kind::Network => Role::Network,
            Kind::Subnet => {
                let is_ipv6 = resource.address.as_ref().is_some_and(|range| range.contains(':'));
                if is_ipv6 { Role::Ipv6Subnet } else { Role::Subnet }
            }
            Kind::Router => Role::Router,
            Kind::Balancer => Role::Balancer,
            Kind::SecurityGroup => {
                let tier = if resource.name.ends_with("masters") { Tier::Masters } else { Tier::Workers };
                Role::SecurityGroup(tier)
            }
            Kind::Port => self.role_of_port(resource)?,
            Kind::Volume => match self.node_in(resource, "boot-volume-") {
                Some(node) => Role::BootVolume(node),
                None => Role::DataVolume(self.node_in(resource, "data-volume-")?),
            },
            Kind::Server => {
                let port = find_role(known, &[Kind::Port], |port| port.servers.contains(&resource.id));
                match port.and_then(Role::node) {
                    Some(node) => Role::Server(node.clone()),
                    None => Role::Server(self.node_in(resource, "")?),
                }
            }
            Kind::FloatingIp => {
                let is_its_port = |other: &Resource| other.port.is_some() && other.port == resource.port;
                match find_role(known, &[Kind::Port, Kind::Balancer], is_its_port).map(Role::node) {
                    Some(Some(node)) => Role::Address(node.clone()),
                    Some(None) => Role::BalancerAddress,
                    None => Role::Address(NodeId { group: NO_NODE.to_owned(), index: 0 }),
                }
            }
            Kind::ServerGroup => {
                let member =
                    find_role(known, &[Kind::Server], |server| resource.servers.contains(&server.id));
                let group = member.and_then(Role::group).unwrap_or(NO_NODE);
                Role::ServerGroup(group.to_owned())
            }
        };
        Some(role)
    }

    fn role_of_port(&self, port: &Resource) -> Option<Role> {
        if port.name.ends_with("-virtual-IP") {
            return Some(Role::VirtualIp);
        }
        if let Some(node) = self.node_in(port, "port-") {
            return Some(Role::Port(node));
        }
        // The name of an extra port has its position before the group.
        let NodeId { group, index } = self.node_in(port, "extra-port-")?;
        let (position, group) = group.split_once('-')?;
        Some(Role::ExtraPort(NodeId { group: group.to_owned(), index }, position.parse().ok()?))
    }

    /// Lists the entries, and one for each stray.
    fn items(&self, ledger: &Ledger, now_ms: u64) -> Result<Vec<Item<'_>>, String> {
        let mut items = Vec::new();
        for entry in ledger.entries() {
            items.push(self.item(entry.clone())?);
        }
        let mut strays = Vec::from_iter(self.strays.found.iter().zip(ledger.next_serial()..));
        strays.sort_by_key(|(stray, _)| (stray.kind == Kind::ServerGroup, stray.kind));
        for (stray, serial) in strays {
            let id = &stray.resource.id;
            let Some(role) = self.role(stray, &items) else {
                let kind = stray.kind.word();
                return Err(format!(
                    "the {kind} {id} was renamed, so its node is unknown; restore its name, or delete it"
                ));
            };
            let entry = Entry { id: Some(id.clone()), ..Entry::new(serial, role, State::Ready, now_ms) };
            items.push(Item { entry, resource: Some(&stray.resource) });
        }
        Ok(items)
    }

    /// Finds the resource of an entry, by its mark if the ID is unknown.
    fn item(&self, mut entry: Entry) -> Result<Item<'_>, String> {
        let Some(listing) = self.observation.listings.get(&entry.role.kind()) else {
            return Err(self.observation.unreadable(&entry));
        };
        if entry.id.is_none() {
            let mark = entry.mark(&self.cluster);
            let Some(found) = listing.present.values().find(|found| found.mark == mark) else {
                return Ok(Item { entry, resource: None });
            };
            entry.id = Some(found.id.clone());
            entry.state = if entry.state.is_live() { State::Created } else { State::Condemned };
        }
        match self.observation.presence(&entry, u64::MAX) {
            Presence::Present(resource) => Ok(Item { entry, resource: Some(resource) }),
            Presence::Absent => Ok(Item { entry, resource: None }),
            Presence::Unknown => Err(self.observation.unreadable(&entry)),
        }
    }

    /// Otherwise such a server's port would count as unused, and be deleted from a running node.
    fn require_marked_servers(&self, ledger: &Ledger, now_ms: u64) -> Result<(), String> {
        let Some(id) = self.strays.unmarked_servers.first() else { return Ok(()) };
        let mark = mark(&self.cluster, ledger.next_serial(), now_ms);
        Err(format!(
            "the server {id} uses a port of the cluster, but lacks its mark; if it is a node, run `openstack \
             server set --property '{MARK_KEY}={mark}' {id}`, and otherwise detach that port"
        ))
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
        self.require_marked_servers(ledger, now_ms)?;
        let items = self.items(ledger, now_ms)?;
        let chosen = choose(&items, ledger, has_joined);
        let mut servers = BTreeMap::new();
        for (role, item) in &chosen {
            if let Role::Server(node) = role
                && let Some(server) = item.resource
            {
                servers.insert(node.clone(), describe(node, item.entry.serial, server, &chosen));
            }
        }
        let mut gone = BTreeSet::new();
        for node in items.iter().filter_map(|item| item.entry.role.node()) {
            let has_port = resource_of(&chosen, &Role::Port(node.clone())).is_some();
            if !has_port && !servers.contains_key(node) {
                gone.insert(node.clone());
            }
        }

        let mut entries = Vec::new();
        let mut unused = Vec::new();
        let mut loose_addresses = BTreeMap::new();
        for item in &items {
            let mut entry = item.entry.clone();
            let is_chosen = chosen.get(&entry.role).is_some_and(|other| other.entry.serial == entry.serial);
            let is_of_gone_node = entry.role.node().is_some_and(|node| gone.contains(node));
            if !is_chosen || is_of_gone_node {
                if !entry.is_leaving()
                    && let Some(resource) = item.resource
                {
                    let name = format!("{} {}", entry.role.kind().word(), resource.id);
                    if entry.role.node().is_some_and(|node| node.group == NO_NODE) {
                        loose_addresses.insert(entry.serial, name);
                    } else {
                        unused.push(name);
                    }
                }
                entry.state = if entry.id.is_some() { State::Condemned } else { State::Abandoned };
            } else if matches!(entry.state, State::Created | State::Condemned) {
                entry.state = State::Ready;
            }
            let is_stray = ledger.entry(entry.serial).is_none();
            if is_stray && let Some(resource) = item.resource {
                entry.uses = uses(entry.role.kind(), resource, &items);
            }
            entry.is_outgoing = false;
            entries.push(entry);
        }
        let in_entries = entries.iter().map(|entry| entry.serial);
        // Users can edit marks, so their serials are capped.
        let in_marks = self.strays.found.iter().map(|stray| stray.serial.min(u32::MAX.into()));
        let next_serial =
            in_entries.chain(in_marks).map(|serial| serial + 1).fold(ledger.next_serial(), u64::max);
        let ledger = Ledger::restore(entries, BTreeMap::new(), next_serial);
        Ok(Adoption { ledger, servers, gone, unused, loose_addresses })
    }
}

/// Returns the role of the first resource of these kinds that fits.
fn find_role<'a>(
    items: &'a [Item<'_>],
    kinds: &[Kind],
    fits: impl Fn(&Resource) -> bool,
) -> Option<&'a Role> {
    let mut candidates = items.iter().filter(|item| kinds.contains(&item.entry.role.kind()));
    let found = candidates.find(|item| item.resource.is_some_and(&fits))?;
    Some(&found.entry.role)
}

fn resource_of<'a>(chosen: &Chosen<'a>, role: &Role) -> Option<&'a Resource> {
    chosen.get(role)?.resource
}

fn describe(node: &NodeId, serial: u64, server: &Resource, chosen: &Chosen<'_>) -> FoundServer {
    let port = resource_of(chosen, &Role::Port(node.clone()));
    let floating_ip = resource_of(chosen, &Role::Address(node.clone()));
    let boot_volume = resource_of(chosen, &Role::BootVolume(node.clone()));
    let data_volume = resource_of(chosen, &Role::DataVolume(node.clone()));
    let ipv6_subnet = resource_of(chosen, &Role::Ipv6Subnet);
    let addresses = Addresses {
        fixed: port.and_then(|port| port.address.clone()),
        floating: floating_ip.and_then(|floating_ip| floating_ip.address.clone()),
        ipv6: port.and_then(|port| port.ipv6.get(&ipv6_subnet?.id).cloned()),
    };
    let last_extra_port =
        Role::extra_ports(node).iter().rposition(|role| resource_of(chosen, role).is_some());
    FoundServer {
        id: server.id.clone(),
        serial,
        flavor: server.flavor.clone(),
        image: server.image.clone().or_else(|| boot_volume?.image.clone()),
        addresses,
        volumes: [boot_volume.is_some(), data_volume.is_some()],
        zone: server.zone.clone(),
        extra_ports: last_extra_port.map_or(0, |position| position + 1),
    }
}

/// Selects the item for each role. Of two servers of a master, the newer waits until the older is deleted.
fn choose<'a>(items: &'a [Item<'a>], ledger: &Ledger, has_joined: impl Fn(&str) -> bool) -> Chosen<'a> {
    let mut candidates = Vec::new();
    for item in items {
        if let Some(resource) = item.resource
            && resource.health != Health::Deleting
            && !item.entry.is_leaving()
        {
            candidates.push((item, resource));
        }
    }
    // Servers come first and floating IPs last, because each part must fit what it is attached to.
    candidates.sort_by_key(|(item, resource)| {
        let kind = item.entry.role.kind();
        (kind != Kind::Server, kind, !has_joined(&resource.id), item.entry.serial)
    });
    let mut chosen = Chosen::new();
    for (item, resource) in candidates {
        let id = |role: Role| chosen.get(&role).and_then(|other| other.entry.id.as_ref());
        let fits = match &item.entry.role {
            Role::Address(node) => {
                id(Role::Port(node.clone())).is_some_and(|port| resource.port.as_ref() == Some(port))
            }
            Role::Port(node) | Role::ExtraPort(node, _) | Role::BootVolume(node) | Role::DataVolume(node) => {
                id(Role::Server(node.clone())).is_some_and(|server| resource.servers.contains(server))
            }
            _ => true,
        };
        if fits {
            chosen.entry(item.entry.role.clone()).or_insert(item);
        }
    }
    // Without a better one, a recorded resource keeps its role: an only master's volume outlives its server.
    for item in items {
        let is_recorded = ledger.entry(item.entry.serial).is_some();
        if is_recorded && item.entry.state.is_live() {
            chosen.entry(item.entry.role.clone()).or_insert(item);
        }
    }
    chosen
}

/// Returns the serials of the resources that a stray is built on.
fn uses(kind: Kind, stray: &Resource, items: &[Item<'_>]) -> Vec<u64> {
    let is_used = |other: &&Item<'_>| match (kind, other.entry.role.kind()) {
        (Kind::Subnet | Kind::Port, Kind::Network) | (Kind::Port | Kind::Balancer, Kind::Subnet) => true,
        (Kind::Port, Kind::SecurityGroup) | (Kind::Server | Kind::FloatingIp, Kind::Router) => true,
        (Kind::Server, Kind::Port | Kind::Volume) => {
            other.resource.is_some_and(|part| part.servers.contains(&stray.id))
        }
        (Kind::FloatingIp, Kind::Port | Kind::Balancer) => {
            other.resource.is_some_and(|target| target.port == stray.port)
        }
        _ => false,
    };
    items.iter().filter(is_used).map(|other| other.entry.serial).collect()
}
