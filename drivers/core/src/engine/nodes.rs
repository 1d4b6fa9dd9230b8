//! The types with which an engine's nodes are drained, and checked after a rebuild.

use std::time::Duration;

use crate::observed::ObservedEngine;

/// The state of an engine's API and nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeReport {
    /// Why the API is not ready, although it responds.
    pub api_problem: Option<String>,
    /// The nodes. A swarm may list a name twice, if a rebuilt node has joined again.
    pub nodes: Vec<EngineNode>,
}

/// A node as its engine knows it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EngineNode {
    /// The engine's ID, which a later node of the same name does not share.
    pub id: String,
    /// The name, which is also the provisioner's.
    pub name: String,
    /// An address of the node, if known.
    pub address: Option<String>,
    /// Whether the node is ready, cordoned or not.
    pub ready: bool,
    /// Whether it takes no workload until a cloud controller has initialized it.
    pub is_uninitialized: bool,
    /// Set from [`Engine::drain`](super::Engine::drain) until [`Engine::uncordon`](super::Engine::uncordon).
    pub cordon: Option<Cordon>,
}

/// The state that a drain has stored with a node, so that any owner can tell how far the node's change has
/// come.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cordon {
    /// [`NodeDrain::server`] of the last drain.
    pub server: String,
    /// Whether the node's status comes from another boot than at the last drain. True if the engine cannot
    /// tell boots apart.
    pub restarted: bool,
}

/// A request to drain one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeDrain {
    /// The node's name.
    pub name: String,
    /// Identifies the server and its image before the change. The engine only stores it.
    pub server: String,
    /// Whether the node also leaves the load balancers of the cluster's services, once it is empty.
    pub leaves_balancers: bool,
    /// Whether its workloads stop whatever their disruption budgets say, because the whole cluster stops.
    pub ignores_budgets: bool,
}

/// A token with which new nodes join, in Kubernetes' two parts.
#[derive(Clone, Debug)]
pub struct JoinToken {
    /// The public part.
    pub id: String,
    /// The secret part.
    pub secret: openstack_client::Secret,
}

impl JoinToken {
    /// Splits a token of 6 and 16 lower-case letters and digits.
    pub fn parse(text: &str) -> Option<Self> {
        let valid =
            text.len() == 22 && text.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit());
        if !valid {
            return None;
        }
        let (id, secret) = text.split_at_checked(6)?;
        Some(Self { id: id.to_owned(), secret: openstack_client::Secret::new(secret) })
    }
}

/// The progress of a drain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Drain {
    /// The nodes may be taken out of service.
    Done,
    /// Workloads are left; repeat the call. The text names one, and the reason why it stays.
    Waiting(String),
    /// The workloads have left, but the volume in the text is still attached. That of a workload which stays
    /// never detaches.
    Detaching(String),
    /// The nodes are empty, and load balancers are dropping them. Nothing confirms that, so they get this
    /// long from the first report on.
    LeavingBalancers(Duration),
}

impl From<ObservedEngine> for NodeReport {
    fn from(observed: ObservedEngine) -> Self {
        let nodes = observed.nodes.into_iter();
        let nodes = nodes.map(|node| EngineNode {
            id: node.external_id,
            name: node.name,
            address: node.address,
            ready: node.ready,
            ..EngineNode::default()
        });
        Self { api_problem: None, nodes: nodes.collect() }
    }
}
