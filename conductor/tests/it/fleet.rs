//! A scripted cloud for one cluster, whose provisioner behaves like Heat and whose engine like Kubernetes.
//!
//! An action ends before its servers have booted, no nodes are listed meanwhile, and a Node stays ready for a while after its server has
//! gone. The fleet records every change, and every server that was taken away with its pods.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use async_trait::async_trait;
use drivers::{
    DesiredCluster, Engine, Error, Mark, ObservedEngine, ObservedNode, Progress, Provisioned, Provisioner, TaggedResource,
    engine::{Cordon, Drain, EngineNode, NodeDrain, NodeReport},
};
use model::{cluster::Health, nodegroup::DEFAULT_MASTER, template::TemplateSpec};
use tokio::time::Instant;

use crate::scripted::ScriptedBackend;

pub(crate) const DRIVER: &str = "fleet";
/// An image whose servers never boot.
pub(crate) const BROKEN: &str = "broken";

const ACTION: Duration = Duration::from_secs(5);
const BOOT: Duration = Duration::from_secs(20);
/// The time for which a Node stays ready without its kubelet.
const GRACE: Duration = Duration::from_secs(40);
/// The pods of a node in service. One round of a drain evicts one.
const PODS: u32 = 3;
const WORKING: Progress<()> = Progress::Working { poll_after: Duration::from_secs(2) };

#[derive(Debug)]
struct Server {
    node: ObservedNode,
    boot: u64,
    /// When it has booted; `None` if it is dead.
    up_at: Option<Instant>,
    /// The ID of the server that it was added to replace.
    surged_for: Option<String>,
}

impl Server {
    fn runs(&self) -> bool {
        self.up_at.is_some_and(|at| at <= Instant::now())
    }
}

#[derive(Debug)]
struct NodeObject {
    boot: u64,
    heard: Instant,
    /// The server and the boot at the last drain.
    cordon: Option<(String, u64)>,
    pods: u32,
}

#[derive(Debug, Default)]
pub(crate) struct Fleet {
    servers: Vec<Server>,
    objects: BTreeMap<String, NodeObject>,
    busy_until: Option<Instant>,
    serial: u64,
    /// The next index of each group.
    indexes: BTreeMap<String, u32>,
    image: String,
    /// Whether workers are rebuilt, as in old stacks, instead of replaced.
    pub(crate) in_place: bool,
    /// An image on which only masters boot.
    pub(crate) broken_for_workers: Option<String>,
    /// Whether new workers never boot.
    pub(crate) boots_fail: bool,
    /// Whether the cloud refuses new servers.
    pub(crate) full: bool,
    /// The servers that run, but cannot reach the API.
    pub(crate) cut_off: BTreeSet<String>,
    /// Whether the API does not respond.
    pub(crate) silent: bool,
    /// The node whose pods a disruption budget holds.
    pub(crate) blocked: Option<String>,
    /// All changes, such as `cordon worker-1`.
    pub(crate) events: Vec<String>,
    /// Changes that hurt workloads or the control plane.
    pub(crate) harm: Vec<String>,
    /// The number of successful node listings.
    pub(crate) listings: usize,
}

impl Fleet {
    /// Lets the kubelets report.
    fn tick(&mut self) {
        for server in self.servers.iter().filter(|server| server.runs() && !self.cut_off.contains(&server.node.name)) {
            let new = NodeObject { boot: server.boot, heard: Instant::now(), cordon: None, pods: PODS };
            let object = self.objects.entry(server.node.name.clone()).or_insert(new);
            (object.boot, object.heard) = (server.boot, Instant::now());
        }
    }

    fn busy(&self) -> bool {
        self.busy_until.is_some_and(|until| Instant::now() < until)
    }

    /// Runs `change` as a stack action, unless one is running or it has nothing to do.
    fn action(&mut self, change: impl FnOnce(&mut Self)) -> Progress<()> {
        if self.busy() {
            return WORKING;
        }
        let before = self.events.len();
        change(self);
        if self.events.len() == before {
            return Progress::Done(());
        }
        self.busy_until = Some(Instant::now() + ACTION);
        WORKING
    }

    fn boot(&mut self, index: usize, image: &str) {
        self.serial += 1;
        let server = &mut self.servers[index];
        (server.boot, server.node.image) = (self.serial, Some(image.to_owned()));
        let broken = image == BROKEN || (!server.node.master && (self.boots_fail || self.broken_for_workers.as_deref() == Some(image)));
        server.up_at = (!broken).then(|| Instant::now() + BOOT);
    }

    /// Adds a server, named after its group without the prefix `default-`.
    pub(crate) fn add(&mut self, group: &str, image: &str, surged_for: Option<String>) {
        let index = self.indexes.entry(group.to_owned()).or_default();
        let name = format!("{}-{index}", group.trim_start_matches("default-"));
        *index += 1;
        self.events.push(format!("add {name}"));
        let (external_id, master) = (format!("server-{}", self.serial), group == DEFAULT_MASTER);
        let node = ObservedNode { external_id, name, group: Some(group.to_owned()), master, ready: true, ..ObservedNode::default() };
        self.servers.push(Server { node, boot: 0, up_at: None, surged_for });
        self.boot(self.servers.len() - 1, image);
    }

    /// Records that a server goes out of service.
    fn interrupt(&mut self, index: usize, how: &str) {
        let server = &self.servers[index];
        let name = &server.node.name;
        let other_masters: Vec<&Server> = self.servers.iter().filter(|other| other.node.master && other.node.name != *name).collect();
        if server.runs() && self.objects.get(name).is_some_and(|object| object.pods > 0) {
            self.harm.push(format!("{how} {name} with its pods"));
        }
        if server.node.master && !other_masters.iter().all(|other| other.runs()) {
            self.harm.push(format!("{how} {name} while another master is down"));
        }
        self.events.push(format!("{how} {name}"));
    }

    fn remove(&mut self, index: usize) {
        self.interrupt(index, "remove");
        self.servers.remove(index);
    }

    fn find(&self, id: &str) -> Option<usize> {
        self.servers.iter().position(|server| server.node.external_id == id)
    }

    fn find_outdated(&self, id: &str, image: &str) -> Option<usize> {
        self.find(id).filter(|index| self.servers[*index].node.image.as_deref() != Some(image))
    }

    /// Gives each group its size. Like Heat, it removes the newest servers.
    fn resize(&mut self, desired: &DesiredCluster) {
        for group in &desired.groups {
            let member = |server: &Server| server.node.group.as_ref() == Some(&group.name);
            let (size, count) = (usize::try_from(group.node_count).unwrap(), self.servers.iter().filter(|server| member(server)).count());
            for _ in size..count {
                self.remove(self.servers.iter().rposition(member).unwrap());
            }
            for _ in count..if self.full { count } else { size } {
                self.add(&group.name, &self.image.clone(), None);
            }
        }
    }

    fn api(&self) -> Result<(), Error> {
        let masters = self.servers.iter().filter(|server| server.node.master);
        let quorum = masters.clone().filter(|server| server.runs()).count() * 2 > masters.count();
        if quorum && !self.silent { Ok(()) } else { Err(Error::Timeout("the API did not respond".to_owned())) }
    }

    fn report(&self) -> Result<NodeReport, Error> {
        self.api()?;
        let node = |(name, object): (&String, &NodeObject)| EngineNode {
            id: name.clone(),
            name: name.clone(),
            address: None,
            ready: object.heard.elapsed() < GRACE,
            cordon: object.cordon.clone().map(|(server, boot)| Cordon { server, restarted: boot != object.boot }),
        };
        Ok(NodeReport { api_problem: None, nodes: self.objects.iter().map(node).collect() })
    }

    fn drain(&mut self, requests: &[NodeDrain]) -> Result<Drain, Error> {
        self.api()?;
        let mut progress = Drain::Done;
        for NodeDrain { name, server } in requests {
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

    /// Powers a server off.
    pub(crate) fn kill(&mut self, name: &str) {
        self.servers.iter_mut().find(|server| server.node.name == name).unwrap().up_at = None;
    }

    /// Deletes a server behind the provisioner's back, and its Node as the cloud controller would.
    pub(crate) fn lose(&mut self, name: &str) {
        self.kill(name);
        self.objects.remove(name);
    }

    /// Returns the names of the workers whose servers run.
    pub(crate) fn running_workers(&self) -> Vec<String> {
        self.servers.iter().filter(|server| server.runs() && !server.node.master).map(|server| server.node.name.clone()).collect()
    }

    /// Adds a Node without a server, whose kubelet last reported at `heard`.
    pub(crate) fn add_object(&mut self, name: &str, heard: Instant) {
        self.objects.insert(name.to_owned(), NodeObject { boot: 0, heard, cordon: None, pods: 0 });
    }

    /// Returns each server as `name:image`.
    pub(crate) fn servers(&self) -> Vec<String> {
        self.listed().into_iter().map(|node| format!("{}:{}", node.name, node.image.unwrap())).collect()
    }

    /// Returns the names of the Node objects, with `!` after those that are cordoned.
    pub(crate) fn objects(&self) -> Vec<String> {
        self.objects.iter().map(|(name, object)| format!("{name}{}", if object.cordon.is_some() { "!" } else { "" })).collect()
    }

    pub(crate) fn all_run(&self) -> bool {
        self.servers.iter().all(Server::runs)
    }

    fn listed(&self) -> Vec<ObservedNode> {
        let mut nodes: Vec<ObservedNode> = self.servers.iter().map(|server| server.node.clone()).collect();
        nodes.sort_by(|one, other| one.name.cmp(&other.name));
        nodes
    }
}

fn no_host() -> Error {
    Error::Refused("no valid host was found".to_owned())
}

/// The fleet's provisioner and engine.
#[derive(Clone)]
pub(crate) struct FleetDriver(pub(crate) ScriptedBackend);

impl FleetDriver {
    pub(crate) fn with<T>(&self, work: impl FnOnce(&mut Fleet) -> T) -> T {
        self.0.world(|world| {
            world.fleet.tick();
            work(&mut world.fleet)
        })
    }

    async fn reconcile(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<Provisioned>, Error> {
        match self.with(|fleet| fleet.action(|fleet| fleet.resize(cluster))) {
            Progress::Done(()) if self.with(|fleet| fleet.full) => Err(no_host()),
            Progress::Done(()) => Provisioner::update(&self.0, mark, cluster).await,
            Progress::Working { poll_after } => Ok(Progress::Working { poll_after }),
        }
    }
}

#[async_trait]
impl Provisioner for FleetDriver {
    fn coes(&self) -> &[&'static str] {
        &["kubernetes"]
    }
    async fn tagged(&self) -> Result<Vec<TaggedResource>, Error> {
        // Its clusters are the scripted backend's, which lists them under its own driver.
        Ok(Vec::new())
    }
    async fn look(&self, cluster: &DesiredCluster) -> Result<Option<Provisioned>, Error> {
        Provisioner::look(&self.0, cluster).await
    }
    async fn create(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<Provisioned>, Error> {
        self.with(|fleet| fleet.image.clone_from(&cluster.template.image_id));
        let progress = self.reconcile(mark, cluster).await?;
        Ok(if self.with(|fleet| fleet.all_run()) { progress } else { Progress::Working { poll_after: ACTION } })
    }
    async fn update(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<Provisioned>, Error> {
        self.reconcile(mark, cluster).await
    }
    async fn delete(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<()>, Error> {
        self.with(|fleet| fleet.servers.clear());
        Provisioner::delete(&self.0, mark, cluster).await
    }
    async fn nodes(&self, _cluster: &DesiredCluster) -> Result<Option<Vec<ObservedNode>>, Error> {
        self.with(|fleet| {
            if fleet.busy() {
                return Err(Error::Busy { reason: "an action is in progress".to_owned(), retry_after: Duration::from_secs(2) });
            }
            fleet.listings += 1;
            Ok(Some(fleet.listed()))
        })
    }
    async fn remove_nodes(&self, _mark: &Mark, _cluster: &DesiredCluster, nodes: &[String]) -> Result<Progress<()>, Error> {
        let remove = |fleet: &mut Fleet| {
            for id in nodes {
                let Some(index) = fleet.find(id) else { continue };
                fleet.remove(index);
            }
        };
        Ok(self.with(|fleet| fleet.action(remove)))
    }
    async fn replaces_masters(&self, _cluster: &DesiredCluster) -> Result<bool, Error> {
        Ok(true)
    }
    async fn replace_node(&self, _mark: &Mark, cluster: &DesiredCluster, node: &str) -> Result<Progress<()>, Error> {
        let replace = |fleet: &mut Fleet| match fleet.find(node) {
            Some(index) if fleet.servers[index].node.master => {
                fleet.interrupt(index, "replace");
                fleet.servers[index].node.external_id = format!("server-{}", fleet.serial);
                fleet.boot(index, &fleet.image.clone());
            }
            Some(index) => {
                fleet.remove(index);
                fleet.resize(cluster);
            }
            // Every update of a stack creates its missing servers.
            None => fleet.resize(cluster),
        };
        match self.with(|fleet| (fleet.action(replace), fleet.full)) {
            (Progress::Done(()), true) => Err(no_host()),
            (progress, _) => Ok(progress),
        }
    }
    async fn surge(&self, _mark: &Mark, _cluster: &DesiredCluster, to: &TemplateSpec, nodes: &[String]) -> Result<Progress<()>, Error> {
        let surge = |fleet: &mut Fleet| {
            for id in nodes {
                let Some(old) = fleet.find_outdated(id, &to.image_id).map(|index| fleet.servers[index].node.clone()) else { continue };
                if !(fleet.in_place || old.master || fleet.servers.iter().any(|server| server.surged_for.as_ref() == Some(id))) {
                    fleet.add(&old.group.unwrap(), &to.image_id, Some(id.clone()));
                }
            }
        };
        Ok(self.with(|fleet| fleet.action(surge)))
    }
    async fn upgrade(&self, _mark: &Mark, _cluster: &DesiredCluster, to: &TemplateSpec, nodes: &[String]) -> Result<Progress<()>, Error> {
        let upgrade = |fleet: &mut Fleet| {
            let all: Vec<String> = fleet.listed().into_iter().map(|node| node.external_id).collect();
            if nodes.is_empty() {
                fleet.image.clone_from(&to.image_id);
            }
            for id in if nodes.is_empty() { all.as_slice() } else { nodes } {
                let Some(index) = fleet.find_outdated(id, &to.image_id) else { continue };
                if fleet.servers.iter().any(|server| server.surged_for.as_ref() == Some(id)) {
                    fleet.remove(index);
                } else {
                    fleet.interrupt(index, "rebuild");
                    fleet.boot(index, &to.image_id);
                }
            }
        };
        Ok(self.with(|fleet| fleet.action(upgrade)))
    }
}

#[async_trait]
impl Engine for FleetDriver {
    async fn look(&self) -> Result<ObservedEngine, Error> {
        let nodes = self.with(|fleet| fleet.report())?.nodes.into_iter();
        let nodes: Vec<ObservedNode> = nodes
            .map(|node| ObservedNode { external_id: node.id, name: node.name, ready: node.ready, ..ObservedNode::default() })
            .collect();
        let health = if nodes.iter().all(|node| node.ready) { Health::Healthy } else { Health::Unhealthy };
        Ok(ObservedEngine { health: Some(health), nodes, ..ObservedEngine::default() })
    }
    fn drains(&self) -> bool {
        true
    }
    async fn node_report(&self) -> Result<NodeReport, Error> {
        self.with(|fleet| fleet.report())
    }
    async fn drain(&self, _mark: &Mark, nodes: &[NodeDrain]) -> Result<Drain, Error> {
        self.with(|fleet| fleet.drain(nodes))
    }
    async fn uncordon(&self, _mark: &Mark, node: &EngineNode) -> Result<(), Error> {
        self.with(|fleet| {
            fleet.api()?;
            let object = fleet.objects.get_mut(&node.name).unwrap();
            (object.cordon, object.pods) = (None, PODS);
            fleet.events.push(format!("uncordon {}", node.name));
            Ok(())
        })
    }
    async fn remove_node(&self, _mark: &Mark, node: &EngineNode) -> Result<(), Error> {
        self.with(|fleet| {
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
