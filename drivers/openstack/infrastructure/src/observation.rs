//! The state of the cloud, as far as one pass has read it.

use std::collections::{BTreeMap, BTreeSet};

use crate::{ledger::Entry, role::Kind};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Health {
    #[default]
    Ready,
    /// Building, changing, or stopped; with the status.
    Busy(String),
    /// With the cloud's reason.
    Failed(String),
    Deleting,
}

impl Health {
    /// Whether it is a server's status that returns to `ACTIVE` by itself.
    pub(crate) fn is_interruption(&self) -> bool {
        matches!(self, Self::Busy(status) if ["REBOOT", "HARD_REBOOT", "MIGRATING"].contains(&status.as_str()))
    }

    /// Whether a server's guest runs. It does during a live migration, and while a resize awaits confirmation.
    pub(crate) fn runs_guest(&self) -> bool {
        match self {
            Self::Ready => true,
            Self::Busy(status) => ["MIGRATING", "VERIFY_RESIZE", "PASSWORD"].contains(&status.as_str()),
            Self::Failed(_) | Self::Deleting => false,
        }
    }
}

/// A rule in a form in which equivalent rules are equal.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Permission {
    pub protocol: String,
    pub ports: Option<(u16, u16)>,
    pub remote: Remote,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Remote {
    Cidr(String),
    Group(String),
    Ipv6Group(String),
    /// Any destination of an egress rule. All others are the sources of ingress rules.
    Outside(Family),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Family {
    Ipv4,
    Ipv6,
}

impl Permission {
    /// Lets all traffic out.
    pub(crate) fn egress(family: Family) -> Self {
        Self::new("", None, Remote::Outside(family))
    }

    /// Neutron stores the whole range of ports as no range.
    pub(crate) fn new(protocol: &str, ports: Option<(u16, u16)>, remote: Remote) -> Self {
        Self { protocol: protocol.to_owned(), ports: ports.filter(|ports| *ports != (1, u16::MAX)), remote }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ObservedRule {
    pub id: String,
    pub permission: Permission,
    /// Whether it has the cluster's tag. Users and the cloud controller add rules too.
    pub is_ours: bool,
}

impl ObservedRule {
    /// Returns its source, if it is the cluster's rule for a range and only this TCP port.
    pub(crate) fn own_range(&self, port: u16) -> Option<String> {
        let Permission { protocol, ports, remote: Remote::Cidr(range) } = &self.permission else {
            return None;
        };
        (self.is_ours && protocol == "tcp" && *ports == Some((port, port))).then(|| range.clone())
    }
}

/// The parts of a resource that have no entries in the ledger.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Parts {
    #[default]
    None,
    /// Of a security group.
    Rules(Vec<ObservedRule>),
    /// The subnets on which a router has an interface.
    Subnets(BTreeSet<String>),
    /// Of a load balancer that is ready.
    Pool { id: String, members: BTreeMap<(String, u16), Member> },
    /// Of such a load balancer without a listener on the API's port.
    NoListener,
    /// Of one whose listener has no pool.
    NoPool { listener: String },
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Member {
    pub subnet: Option<String>,
    pub health: Health,
    /// By a user, so it is not repaired.
    pub is_disabled: bool,
    pub is_unmonitored: bool,
    /// Whether its address is known to be that of a port in the ledger, or of no port in the subnet.
    pub is_ours: bool,
}

/// A user's interest in a resource that is to be deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Claim {
    #[default]
    Unchecked,
    None,
    /// With the evidence.
    Claimed(String),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Resource {
    pub id: String,
    /// The text in the place where this kind has its mark.
    pub mark: String,
    pub created_at: String,
    pub health: Health,
    /// The address of a port, floating IP or load balancer, or the range of a subnet.
    pub address: Option<String>,
    /// A port's IPv6 addresses, by their subnets.
    pub ipv6: BTreeMap<String, String>,
    /// The port of a floating IP or load balancer. That of a port is itself.
    pub port: Option<String>,
    pub parts: Parts,
    pub name: String,
    /// The server of a port or volume, or the members of a server group.
    pub servers: Vec<String>,
    /// Nova's digest of a server's host, and the name of its flavor.
    pub host: Option<String>,
    pub flavor: Option<String>,
    pub zone: Option<String>,
    /// The image of a server or a boot volume.
    pub image: Option<String>,
    pub is_locked: bool,
    pub lacks_port_security: bool,
    pub has_routes: bool,
    /// Whether a security group or a router certainly lets no TCP connection out.
    pub blocks_egress: bool,
    /// The families for which a security group has a rule that lets everything out.
    pub open_egress: BTreeSet<Family>,
    pub lacks_gateway: bool,
    /// Whether a user has set `admin_state_up` to false.
    pub is_disabled: bool,
    /// The IDs of a port's security groups; `None` in a cloud without any.
    pub security_groups: Option<Vec<String>>,
    /// Whether a port certainly has no allowed address pair.
    pub lacks_address_pairs: bool,
    pub claim: Claim,
}

/// The result of a successful search, and of the requests for recorded IDs that it did not return.
#[derive(Clone, Debug, Default)]
pub(crate) struct Listing {
    pub present: BTreeMap<String, Resource>,
    /// The IDs that got a 404.
    pub absent: BTreeSet<String>,
    /// The errors of single IDs.
    pub errors: BTreeMap<String, String>,
}

/// A limit of the project.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Quota {
    Count(Kind),
    Rules,
    Cores,
    RamMb,
    VolumeGb,
}

/// The project's quota, without the limits that are unlimited or cannot be read.
#[derive(Clone, Debug, Default)]
pub(crate) struct Quotas {
    /// Negative if a limit was lowered below the usage.
    pub unused: BTreeMap<Quota, i64>,
    /// Nova's limits of 0, which with unified limits means that there is none.
    pub ambiguous: BTreeSet<Quota>,
    /// Why Nova's limits could not be read this time.
    pub error: Option<String>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Observation {
    pub listings: BTreeMap<Kind, Listing>,
    /// The errors of the kinds that have no listing.
    pub errors: BTreeMap<Kind, String>,
    pub quotas: Quotas,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Presence<'a> {
    Present(&'a Resource),
    Absent,
    Unknown,
}

/// A service with database replicas may not show a resource that it has just created.
const VISIBLE_AFTER_MS: u64 = 5000;

impl Observation {
    pub(crate) fn resource(&self, entry: &Entry) -> Option<&Resource> {
        self.listings.get(&entry.role.kind())?.present.get(entry.id.as_ref()?)
    }

    pub(crate) fn error(&self, entry: &Entry) -> Option<&String> {
        self.listings.get(&entry.role.kind())?.errors.get(entry.id.as_ref()?)
    }

    /// Explains [`Presence::Unknown`].
    pub(crate) fn unreadable(&self, entry: &Entry) -> String {
        let error = self.error(entry).or_else(|| self.errors.get(&entry.role.kind()));
        match error {
            Some(error) => format!("the {} cannot be read: {error}", entry.role),
            None => format!("the {} cannot be read", entry.role),
        }
    }

    pub(crate) fn presence(&self, entry: &Entry, now_ms: u64) -> Presence<'_> {
        let Some(listing) = self.listings.get(&entry.role.kind()) else { return Presence::Unknown };
        let Some(id) = &entry.id else { return Presence::Unknown };
        if let Some(resource) = listing.present.get(id) {
            return Presence::Present(resource);
        }
        let would_be_visible = now_ms.saturating_sub(entry.recorded_ms) >= VISIBLE_AFTER_MS;
        if would_be_visible && listing.absent.contains(id) { Presence::Absent } else { Presence::Unknown }
    }
}
