//! The result of a pass, for the owner and for users.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use serde::{Deserialize, Serialize};

use crate::{
    ledger::{Ledger, State},
    observation::{Health, Observation, Presence, Resource},
    role::Role,
    spec::{NodeId, Spec},
};

/// The state of a cluster's infrastructure, as observed at the start of a pass.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The roles that further passes can advance. An operation on one node group need not wait for those of
    /// another.
    pub pending: BTreeSet<Role>,
    /// Whether the pass has changed something that the next one can build on at once.
    pub progressed: bool,
    /// The current failures. Those of a settled cluster need a user, or healing.
    pub problems: Vec<Problem>,
    /// The roles whose old resource the cloud has refused to delete for a while, each with the refusal.
    pub undeletable: BTreeMap<Role, String>,
    /// The nodes of the spec, and those that are being deleted.
    pub nodes: BTreeMap<NodeId, NodeReport>,
    /// The load balancer's addresses, from the time that they can no longer change.
    pub balancer: Addresses,
}

/// A failure that users should see.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The resource; `None` if several are affected.
    pub role: Option<Role>,
    /// The only node group that is affected.
    pub group: Option<String>,
    /// The cause.
    pub message: String,
}

impl Problem {
    pub(crate) fn of(role: &Role, message: String) -> Self {
        Self { role: Some(role.clone()), group: role.group().map(str::to_owned), message }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(role) = &self.role {
            write!(f, "{role}: ")?;
        }
        f.write_str(&self.message)
    }
}

/// The addresses of a node or a load balancer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Addresses {
    /// The address in the nodes' subnet.
    pub fixed: Option<String>,
    /// The floating IP.
    pub floating: Option<String>,
    /// A node's address in the IPv6 subnet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ipv6: Option<String>,
}

/// The progress of one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeReport {
    /// The server's stage.
    pub stage: Stage,
    /// Whether the server is [`Stage::Down`] only until Nova has rebooted or moved it.
    pub will_return: bool,
    /// The server's ID.
    pub server: Option<String>,
    /// The port's addresses.
    pub addresses: Addresses,
}

/// The stage of a node's server. [`Report::problems`] has the causes of failures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stage {
    /// It waits for its port, its volumes, quota or its next attempt.
    Preparing,
    /// Nova is building it.
    Building,
    /// Nova shows it as active.
    Running,
    /// It ran, and is now stopped, broken or gone.
    Down,
    /// Every attempt to create the node has failed.
    Failed,
    /// The node is no longer in the spec, and some of its resources still exist.
    Deleting,
    /// Nova did not show its state.
    Unknown,
}

impl Report {
    /// Whether further passes would change nothing. Without problems, the cloud then matches the spec.
    pub fn is_settled(&self) -> bool {
        self.pending.is_empty()
    }

    /// Describes the nodes and the load balancer.
    pub(crate) fn of(spec: Option<&Spec>, ledger: &Ledger, observation: &Observation, now_ms: u64) -> Self {
        let facts = Facts { spec, ledger, observation, now_ms };
        let wanted = spec.iter().flat_map(|spec| spec.nodes.keys());
        let condemned = ledger.entries().filter(|entry| entry.state == State::Condemned);
        let leaving = condemned.filter_map(|entry| entry.role.node());
        let nodes = wanted.chain(leaving).map(|node| (node.clone(), facts.node(node))).collect();
        Self { nodes, balancer: facts.balancer(), ..Self::default() }
    }
}

/// The sources of a report.
struct Facts<'a> {
    spec: Option<&'a Spec>,
    ledger: &'a Ledger,
    observation: &'a Observation,
    now_ms: u64,
}

impl Facts<'_> {
    /// The resource of a role, once it has been ready.
    fn resource(&self, role: &Role) -> Option<&Resource> {
        let entry = self.ledger.live(role)?;
        match entry.state {
            State::Ready | State::Borrowed => self.observation.resource(entry),
            _ => None,
        }
    }

    fn address(&self, role: &Role) -> Option<String> {
        self.resource(role)?.address.clone()
    }

    fn ipv6_address(&self, port: &Role) -> Option<String> {
        let subnet = self.ledger.live(&Role::Ipv6Subnet)?.id.as_ref()?;
        self.resource(port)?.ipv6.get(subnet).cloned()
    }

    fn balancer(&self) -> Addresses {
        let api = self.spec.map_or(Role::Balancer, Spec::api_role);
        let is_borrowed = self.spec.is_some_and(|spec| spec.borrowed(&Role::BalancerAddress).is_some());
        let leads_to_api = match (self.resource(&Role::BalancerAddress), self.resource(&api)) {
            (Some(address), Some(balancer)) => address.port == balancer.port,
            _ => false,
        };
        // The user's floating IP may have gone to another port since it was chosen.
        let floating = if is_borrowed && !leads_to_api { None } else { self.address(&Role::BalancerAddress) };
        Addresses { fixed: self.address(&api), floating, ipv6: None }
    }

    fn node(&self, node: &NodeId) -> NodeReport {
        let port = Role::Port(node.clone());
        let addresses = Addresses {
            fixed: self.address(&port),
            floating: self.address(&Role::Address(node.clone())),
            ipv6: self.ipv6_address(&port),
        };
        let entry = self.ledger.live(&Role::Server(node.clone()));
        let resource = entry.and_then(|entry| self.observation.resource(entry));
        NodeReport {
            stage: self.stage(node),
            will_return: resource.is_some_and(|server| server.health.is_interruption()),
            server: entry.and_then(|entry| entry.id.clone()),
            addresses,
        }
    }

    fn stage(&self, node: &NodeId) -> Stage {
        if self.spec.is_none_or(|spec| !spec.nodes.contains_key(node)) {
            return Stage::Deleting;
        }
        let Some(entry) = self.ledger.live(&Role::Server(node.clone())) else {
            let has_given_up = Role::of_node(node).iter().any(|role| self.ledger.has_given_up(role));
            return if has_given_up { Stage::Failed } else { Stage::Preparing };
        };
        if entry.state != State::Ready {
            return Stage::Building;
        }
        match self.observation.presence(entry, self.now_ms) {
            Presence::Present(server) if server.health == Health::Ready => Stage::Running,
            Presence::Present(_) | Presence::Absent => Stage::Down,
            Presence::Unknown => Stage::Unknown,
        }
    }
}
