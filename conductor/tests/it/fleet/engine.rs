//! The Kubernetes of a fleet. A Node appears when its server has booted, and stays ready for a while after
//! the server has gone.

use std::time::Duration;

use async_trait::async_trait;
use drivers_core::{
    Engine, Error, Mark, ObservedEngine, ObservedNode,
    engine::{Cordon, Drain, EngineNode, NodeDrain, NodeReport},
};
use model::{cluster::Health, id::ClusterId};
use tokio::time::Instant;

use super::Fleet;
use crate::scripted::ScriptedBackend;

/// The time for which a Node stays ready without its kubelet.
const GRACE: Duration = Duration::from_secs(40);
/// The pods of a node in service. One round of a drain evicts one.
const PODS: u32 = 3;

#[derive(Debug)]
pub(super) struct NodeObject {
    boot: u64,
    heard: Instant,
    /// The server and the boot at the last drain.
    cordon: Option<(String, u64)>,
    pub(super) pods: u32,
}

impl Fleet {
    pub(super) fn report_heartbeats(&mut self) {
        for server in
            self.servers.iter().filter(|server| server.runs() && !self.cut_off.contains(&server.node.name))
        {
            let new = NodeObject { boot: server.boot, heard: Instant::now(), cordon: None, pods: PODS };
            let object = self.objects.entry(server.node.name.clone()).or_insert(new);
            object.boot = server.boot;
            object.heard = Instant::now();
        }
    }

    fn api(&self) -> Result<(), Error> {
        let masters = self.servers.iter().filter(|server| server.node.master);
        let quorum = masters.clone().filter(|server| server.runs()).count() * 2 > masters.count();
        if quorum && !self.silent {
            Ok(())
        } else {
            Err(Error::Timeout("the API did not respond".to_owned()))
        }
    }

    fn report(&self) -> Result<NodeReport, Error> {
        self.api()?;
        let node = |(name, object): (&String, &NodeObject)| EngineNode {
            id: name.clone(),
            name: name.clone(),
            address: None,
            ready: object.heard.elapsed() < GRACE,
            is_uninitialized: self.uninitialized.as_ref() == Some(name),
            cordon: object
                .cordon
                .clone()
                .map(|(server, boot)| Cordon { server, restarted: boot != object.boot }),
        };
        Ok(NodeReport { api_problem: None, nodes: self.objects.iter().map(node).collect() })
    }

    fn drain(&mut self, requests: &[NodeDrain]) -> Result<Drain, Error> {
        self.api()?;
        let is_attached = self.detach_at.is_some_and(|at| Instant::now() < at);
        let mut progress = if is_attached {
            Drain::Detaching("volume data is still attached".to_owned())
        } else {
            self.balancers
                .filter(|_| requests.iter().all(|request| request.leaves_balancers))
                .map_or(Drain::Done, Drain::LeavingBalancers)
        };
        for NodeDrain { name, server, .. } in requests {
            let Some(object) = self.objects.get_mut(name) else { continue };
            if object.cordon.replace((server.clone(), object.boot)).is_none() {
                self.events.push(format!("cordon {name}"));
            }
            if object.pods == 0 || object.heard.elapsed() >= GRACE {
                continue;
            }
            progress = Drain::Waiting(format!("pod web on node {name} is held by the budget web-pdb"));
            if self.blocked.as_ref() != Some(name) {
                object.pods -= 1;
                self.events.extend((object.pods == 0).then(|| format!("empty {name}")));
            }
        }
        Ok(progress)
    }

    /// Adds a Node without a server, whose kubelet last reported at `heard`.
    pub(crate) fn add_object(&mut self, name: &str, heard: Instant) {
        self.objects.insert(name.to_owned(), NodeObject { boot: 0, heard, cordon: None, pods: 0 });
    }

    /// Returns the names of the Node objects, with `!` after those that are cordoned.
    pub(crate) fn objects(&self) -> Vec<String> {
        self.objects
            .iter()
            .map(|(name, object)| format!("{name}{}", if object.cordon.is_some() { "!" } else { "" }))
            .collect()
    }
}

pub(crate) struct FleetEngine {
    pub(crate) backend: ScriptedBackend,
    pub(crate) cluster: ClusterId,
}

#[async_trait]
impl Engine for FleetEngine {
    async fn look(&self) -> Result<ObservedEngine, Error> {
        let nodes = self.backend.fleet(self.cluster, |fleet| fleet.report())?.nodes.into_iter();
        let nodes: Vec<ObservedNode> = nodes
            .map(|node| ObservedNode {
                external_id: node.id,
                name: node.name,
                ready: node.ready,
                ..ObservedNode::default()
            })
            .collect();
        let health = if nodes.iter().all(|node| node.ready) { Health::Healthy } else { Health::Unhealthy };
        Ok(ObservedEngine {
            health: Some(health),
            nodes,
            coe_version: Some("v1.34.0".to_owned()),
            coverage: drivers_core::NodeCoverage::All,
            ..ObservedEngine::default()
        })
    }
    fn drains(&self) -> bool {
        true
    }
    async fn node_report(&self) -> Result<NodeReport, Error> {
        self.backend.fleet(self.cluster, |fleet| fleet.report())
    }
    async fn drain(&self, _mark: &Mark, nodes: &[NodeDrain]) -> Result<Drain, Error> {
        self.backend.fleet(self.cluster, |fleet| fleet.drain(nodes))
    }
    async fn uncordon(&self, _mark: &Mark, node: &EngineNode) -> Result<(), Error> {
        self.backend.fleet(self.cluster, |fleet| {
            fleet.api()?;
            let object = fleet.objects.get_mut(&node.name).unwrap();
            object.cordon = None;
            object.pods = PODS;
            fleet.events.push(format!("uncordon {}", node.name));
            Ok(())
        })
    }
    async fn remove_node(&self, _mark: &Mark, node: &EngineNode) -> Result<(), Error> {
        self.backend.fleet(self.cluster, |fleet| {
            fleet.api()?;
            if fleet.servers.iter().any(|server| server.node.name == node.name) {
                fleet.harm.push(format!("delete {}, which has a server", node.name));
            }
            fleet.objects.remove(&node.name);
            fleet.events.push(format!("delete {}", node.name));
            Ok(())
        })
    }
}
