//! The result of a pass, for the owner and for users.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use serde::{Deserialize, Serialize};

use crate::{
    ledger::{Ledger, State},
    observation::{Health, Observation, Presence},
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
        self.role.iter().try_for_each(|role| write!(f, "{role}: "))?;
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
        let resource = |role| {
            observation.resource(
                ledger.live(&role).filter(|entry| matches!(entry.state, State::Ready | State::Borrowed))?,
            )
        };
        let address = |role| resource(role)?.address.clone();
        let ipv6 = |role| resource(role)?.ipv6.get(ledger.live(&Role::Ipv6Subnet)?.id.as_ref()?).cloned();
        let api = || spec.map_or(Role::Balancer, Spec::api_role);
        // The user's floating IP may have gone to another port since it was chosen.
        let leads_to_api = spec.is_none_or(|spec| spec.borrowed(&Role::BalancerAddress).is_none())
            || resource(Role::BalancerAddress)
                .zip(resource(api()))
                .is_some_and(|(address, balancer)| address.port == balancer.port);
        let describe = |node: &NodeId| {
            let server = ledger.live(&Role::Server(node.clone()));
            let stage = match server.map(|entry| (entry.state, observation.presence(entry, now_ms))) {
                _ if spec.is_none_or(|spec| !spec.nodes.contains_key(node)) => Stage::Deleting,
                None if Role::of_node(node).iter().any(|role| ledger.has_given_up(role)) => Stage::Failed,
                None => Stage::Preparing,
                Some((State::Ready, Presence::Present(server))) if server.health == Health::Ready => {
                    Stage::Running
                }
                Some((State::Ready, Presence::Unknown)) => Stage::Unknown,
                Some((State::Ready, _)) => Stage::Down,
                Some(_) => Stage::Building,
            };
            let [fixed, floating] = [Role::Port, Role::Address].map(|role| address(role(node.clone())));
            let addresses = Addresses { fixed, floating, ipv6: ipv6(Role::Port(node.clone())) };
            (node.clone(), NodeReport { stage, server: server.and_then(|entry| entry.id.clone()), addresses })
        };
        let leaving = ledger
            .entries()
            .filter(|entry| entry.state == State::Condemned)
            .filter_map(|entry| entry.role.node());
        Self {
            nodes: spec.iter().flat_map(|spec| spec.nodes.keys()).chain(leaving).map(describe).collect(),
            balancer: Addresses {
                fixed: address(api()),
                floating: address(Role::BalancerAddress).filter(|_| leads_to_api),
                ipv6: None,
            },
            ..Self::default()
        }
    }
}
