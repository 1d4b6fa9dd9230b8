//! The fake servers of a cluster, with their [`provisioner`] and a Kubernetes [`engine`].
//!
//! A [`Profile`] sets the timing and the few choices in which provisioners differ; each is registered as a
//! driver. The fleet records every change, and every server that was taken away with its pods.

pub(crate) mod cloud;
pub(crate) mod engine;
pub(crate) mod provisioner;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use drivers_core::{DesiredCluster, ObservedNode, Progress};
use model::{
    cluster::obstacle::Obstacle,
    id::ClusterId,
    nodegroup::{DEFAULT_MASTER, NodeGroup},
};
use tokio::time::Instant;

use crate::scripted::ScriptedBackend;
use engine::NodeObject;

/// An image whose servers never boot.
pub(crate) const BROKEN: &str = "broken";

/// The behaviour of a provisioner.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Profile {
    pub(crate) driver: &'static str,
    /// The duration of a stack action, during which no other starts and no nodes are listed.
    action: Duration,
    /// The time until a new or rebuilt server runs.
    boot: Duration,
    /// The time for which a server is listed as not ready before it is removed or rebuilt.
    pub(crate) outage: Duration,
    /// Whether names have the whole group name and the server's number, as in `default-worker-002`, instead
    /// of `worker-0`.
    long_names: bool,
    /// Whether a removal adds the servers that a group needs to keep its size.
    replaces_removed: bool,
    /// Whether an upgrade without named nodes rebuilds all that are outdated.
    upgrades_rest: bool,
    /// Whether workers are rebuilt in an upgrade, as in old stacks, instead of replaced.
    pub(crate) in_place: bool,
    /// Whether the masters cannot admit a new one.
    pub(crate) fixed_masters: bool,
}

/// Every change takes effect at once.
pub(crate) const INSTANT: Profile = Profile {
    driver: "heat",
    action: Duration::ZERO,
    boot: Duration::ZERO,
    outage: Duration::ZERO,
    long_names: false,
    replaces_removed: false,
    upgrades_rest: false,
    in_place: false,
    fixed_masters: false,
};

/// Servers change independently of each other, and are listed meanwhile.
pub(crate) const RACKS: Profile = Profile {
    driver: "racks",
    outage: Duration::from_secs(3),
    long_names: true,
    replaces_removed: true,
    in_place: true,
    fixed_masters: true,
    ..INSTANT
};

/// Like Heat: an action ends before its servers have booted. Only these clusters have the [`engine`].
pub(crate) const KUBERNETES: Profile = Profile {
    driver: "fleet",
    action: Duration::from_secs(5),
    boot: Duration::from_secs(20),
    upgrades_rest: true,
    ..INSTANT
};

#[derive(Clone, Debug)]
enum Change {
    Remove,
    Rebuild { image: String },
}

#[derive(Debug, Default)]
struct Server {
    /// The server as the cloud reports it, which does not know whether it runs.
    node: ObservedNode,
    boot: u64,
    /// When it has booted; `None` if it is dead.
    up_at: Option<Instant>,
    /// The ID of the server that it was added to replace.
    surged_for: Option<String>,
    /// The change that ends its outage, and when.
    pending: Option<(Instant, Change)>,
}

impl Server {
    fn runs(&self) -> bool {
        self.up_at.is_some_and(|at| at <= Instant::now())
    }

    fn in_service(&self) -> bool {
        self.node.ready && self.pending.is_none()
    }

    fn is_in(&self, group: &NodeGroup) -> bool {
        self.node.group.as_ref() == Some(&group.name)
    }
}

/// The servers and Node objects of one cluster.
#[derive(Debug, Default)]
pub(crate) struct Fleet {
    pub(crate) profile: Profile,
    servers: Vec<Server>,
    objects: BTreeMap<String, NodeObject>,
    busy_until: Option<Instant>,
    /// The number of server IDs so far.
    created: u64,
    /// The next index of each group.
    indexes: BTreeMap<String, u32>,
    /// The image of new servers, after an upgrade.
    image: Option<String>,
    /// An image on which only masters boot.
    pub(crate) broken_for_workers: Option<String>,
    /// A node that the cloud controller does not initialize.
    pub(crate) uninitialized: Option<String>,
    /// Whether new workers never boot.
    pub(crate) boots_fail: bool,
    /// Whether the cloud refuses new servers.
    pub(crate) full: bool,
    /// The problems that the provisioner reports before a change.
    pub(crate) obstacles: Vec<Obstacle>,
    /// Says why updates do not finish, while they do not.
    pub(crate) stalled: Option<String>,
    /// The servers that run, but cannot reach the API.
    pub(crate) cut_off: BTreeSet<String>,
    /// Whether the API does not respond.
    pub(crate) silent: bool,
    /// The node whose pods a disruption budget holds.
    pub(crate) blocked: Option<String>,
    /// The time that load balancers need to drop a node.
    pub(crate) balancers: Option<Duration>,
    /// When the volumes of drained nodes detach.
    pub(crate) detach_at: Option<Instant>,
    /// All changes, such as `cordon worker-1`.
    pub(crate) events: Vec<String>,
    /// Changes that hurt workloads or the control plane.
    pub(crate) harm: Vec<String>,
    /// The servers that were removed on request, and not by a resize.
    gone: Vec<String>,
    /// The most servers that were out of service at the start of a change.
    most_out: usize,
    /// The number of successful node listings.
    pub(crate) listings: usize,
}

impl Fleet {
    /// Lets time pass.
    fn tick(&mut self) {
        self.finish_changes();
        self.report_heartbeats();
    }

    fn finish_changes(&mut self) {
        let due = |(at, _): &mut (Instant, Change)| *at <= Instant::now();
        while let Some((index, (_, change))) = self
            .servers
            .iter_mut()
            .enumerate()
            .find_map(|(index, server)| Some((index, server.pending.take_if(due)?)))
        {
            match change {
                Change::Remove => {
                    self.gone.push(self.servers[index].node.name.clone());
                    self.remove(index);
                }
                Change::Rebuild { image } => {
                    self.interrupt(index, "rebuild");
                    self.boot(index, &image);
                }
            }
        }
    }

    /// Takes a server out of service for a change, unless it has one already.
    fn begin(&mut self, index: usize, change: Change) {
        self.servers[index].pending.get_or_insert((Instant::now() + self.profile.outage, change));
        self.most_out = self.most_out.max(self.servers.iter().filter(|server| !server.in_service()).count());
        self.finish_changes();
    }

    fn busy(&self) -> bool {
        self.busy_until.is_some_and(|until| Instant::now() < until)
    }

    /// Runs `change` as a stack action, unless one is running. It is done once it has nothing to do and
    /// `nodes` have no pending change.
    fn action(&mut self, nodes: &[String], change: impl FnOnce(&mut Self)) -> Progress<()> {
        if !self.busy() {
            let before = self.events.len();
            change(self);
            self.busy_until = (self.events.len() > before).then(|| Instant::now() + self.profile.action);
        }
        if self.busy() {
            Progress::Working { poll_after: Duration::from_secs(2) }
        } else if self
            .servers
            .iter()
            .any(|server| server.pending.is_some() && nodes.contains(&server.node.external_id))
        {
            Progress::Working { poll_after: Duration::from_millis(500) }
        } else {
            Progress::Done(())
        }
    }

    fn next_id(&mut self) -> String {
        self.created += 1;
        format!("server-{}", self.created)
    }

    fn boot(&mut self, index: usize, image: &str) {
        let server = &mut self.servers[index];
        server.boot += 1;
        server.node.image = Some(image.to_owned());
        server.node.ready = true;
        let broken = image == BROKEN
            || (!server.node.master
                && (self.boots_fail || self.broken_for_workers.as_deref() == Some(image)));
        server.up_at = (!broken).then(|| Instant::now() + self.profile.boot);
    }

    /// Adds a server to a group.
    pub(crate) fn add(&mut self, group: &str, image: &str, surged_for: Option<String>) {
        let external_id = self.next_id();
        let index = self.indexes.entry(group.to_owned()).or_default();
        let name = match self.profile.long_names {
            true => format!("{group}-{:03}", self.created),
            false => format!("{}-{index}", group.trim_start_matches("default-")),
        };
        *index += 1;
        self.events.push(format!("add {name}"));
        let node = ObservedNode {
            external_id,
            name,
            group: Some(group.to_owned()),
            master: group == DEFAULT_MASTER,
            ..ObservedNode::default()
        };
        self.servers.push(Server { node, surged_for, ..Server::default() });
        self.boot(self.servers.len() - 1, image);
    }

    fn new_image(&self, desired: &DesiredCluster, group: &NodeGroup) -> String {
        self.image.as_ref().or(group.image_id.as_ref()).unwrap_or(&desired.template.image_id).clone()
    }

    /// Records that a server goes out of service.
    fn interrupt(&mut self, index: usize, how: &str) {
        let server = &self.servers[index];
        let name = &server.node.name;
        let other_masters: Vec<&Server> =
            self.servers.iter().filter(|other| other.node.master && other.node.name != *name).collect();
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

    /// Finds a server that an upgrade to this image has to change. That also repairs one that has failed.
    fn find_outdated(&self, id: &str, image: &str) -> Option<usize> {
        self.find(id).filter(|index| {
            self.servers[*index].node.image.as_deref() != Some(image) || !self.servers[*index].node.ready
        })
    }

    fn has_successor(&self, id: &str) -> bool {
        self.servers.iter().any(|server| server.surged_for.as_deref() == Some(id))
    }

    /// Gives each group its size. Like Heat, it removes the newest servers.
    fn resize(&mut self, desired: &DesiredCluster) {
        for group in &desired.groups {
            let size = usize::try_from(group.node_count).unwrap();
            let count = self.servers.iter().filter(|server| server.is_in(group)).count();
            for _ in size..count {
                self.remove(self.servers.iter().rposition(|server| server.is_in(group)).unwrap());
            }
            for _ in count..if self.full { count } else { size } {
                self.add(&group.name, &self.new_image(desired, group), None);
            }
        }
    }

    fn remove_nodes(&mut self, desired: &DesiredCluster, nodes: &[String]) {
        let refilled = if self.profile.replaces_removed { desired.groups.as_slice() } else { &[] };
        for group in refilled {
            let present =
                self.servers.iter().filter(|server| server.is_in(group) && server.pending.is_none());
            let (leave, stay): (Vec<_>, Vec<_>) =
                present.partition(|server| nodes.contains(&server.node.external_id));
            for _ in 0..usize::try_from(group.node_count).unwrap().saturating_sub(stay.len()).min(leave.len())
            {
                self.add(&group.name, &self.new_image(desired, group), None);
            }
        }
        for id in nodes {
            let Some(index) = self.find(id) else { continue };
            self.begin(index, Change::Remove);
        }
    }

    /// A master keeps its name, and a worker gets a new one.
    fn replace(&mut self, desired: &DesiredCluster, id: &str) {
        match self.find(id) {
            Some(index) if self.servers[index].node.master => {
                let group = desired.groups.iter().find(|group| self.servers[index].is_in(group)).unwrap();
                self.interrupt(index, "replace");
                self.servers[index].node.external_id = self.next_id();
                return self.boot(index, &self.new_image(desired, group));
            }
            Some(index) => self.begin(index, Change::Remove),
            None => {}
        }
        // Every update of a stack creates its missing servers.
        if self.find(id).is_none() {
            self.resize(desired);
        }
    }

    fn surge(&mut self, nodes: &[String], image: &str) {
        for id in nodes {
            let Some(old) = self.find_outdated(id, image).map(|index| self.servers[index].node.clone())
            else {
                continue;
            };
            if !(self.profile.in_place || old.master || self.has_successor(id)) {
                self.add(&old.group.unwrap(), image, Some(id.clone()));
            }
        }
    }

    fn upgrade(&mut self, nodes: &[String], image: &str) {
        let mut nodes = nodes.to_vec();
        if nodes.is_empty() {
            self.image = Some(image.to_owned());
            nodes.extend(
                self.listed().into_iter().map(|node| node.external_id).filter(|_| self.profile.upgrades_rest),
            );
        }
        for id in &nodes {
            let Some(index) = self.find_outdated(id, image) else { continue };
            self.begin(
                index,
                if self.has_successor(id) {
                    Change::Remove
                } else {
                    Change::Rebuild { image: image.to_owned() }
                },
            );
        }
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
        self.servers
            .iter()
            .filter(|server| server.runs() && !server.node.master)
            .map(|server| server.node.name.clone())
            .collect()
    }

    /// Returns each server as `name:image`.
    pub(crate) fn servers(&self) -> Vec<String> {
        self.listed().into_iter().map(|node| format!("{}:{}", node.name, node.image.unwrap())).collect()
    }

    pub(crate) fn all_run(&self) -> bool {
        self.servers.iter().all(Server::runs)
    }

    fn listed(&self) -> Vec<ObservedNode> {
        let mut nodes: Vec<_> = self
            .servers
            .iter()
            .map(|server| ObservedNode { ready: server.in_service(), ..server.node.clone() })
            .collect();
        nodes.sort_by(|one, other| one.name.cmp(&other.name));
        nodes
    }
}

impl ScriptedBackend {
    /// Reads or changes the fleet of a cluster whose creation has begun.
    pub(crate) fn fleet<T>(&self, cluster: ClusterId, work: impl FnOnce(&mut Fleet) -> T) -> T {
        self.world(|world| {
            let fleet = world.fleets.get_mut(&cluster).unwrap();
            world.cloud.iter().for_each(|cloud| cloud.update(fleet));
            fleet.tick();
            work(fleet)
        })
    }

    /// Returns a cluster's servers, in the order of their names.
    pub(crate) fn machines(&self, cluster: ClusterId) -> Vec<ObservedNode> {
        self.fleet(cluster, |fleet| fleet.listed())
    }

    pub(crate) fn most_out(&self, cluster: ClusterId) -> usize {
        self.fleet(cluster, |fleet| fleet.most_out)
    }

    pub(crate) fn gone(&self, cluster: ClusterId) -> Vec<String> {
        self.fleet(cluster, |fleet| fleet.gone.clone())
    }

    /// Makes the cloud report a server as failed, or as recovered.
    pub(crate) fn set_ready(&self, cluster: ClusterId, name: &str, ready: bool) {
        self.fleet(cluster, |fleet| {
            fleet
                .servers
                .iter_mut()
                .filter(|server| server.node.name == name)
                .for_each(|server| server.node.ready = ready)
        });
    }
}
