//! A scripted provisioner with node groups. Nodes being removed or rebuilt are out of service for a while.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use async_trait::async_trait;
use drivers::{DesiredCluster, Error, Mark, ObservedNode, Progress, Provisioned, Provisioner, TaggedResource};
use model::{
    id::ClusterId,
    nodegroup::{NodeGroup, ROLE_MASTER},
    template::TemplateSpec,
};
use tokio::time::Instant;

use crate::scripted::{ScriptedBackend, World};

/// How long a machine is out of service when it is removed, replaced or rebuilt.
pub(crate) const REBUILT: Duration = Duration::from_secs(3);

/// The pending change of a node.
#[derive(Clone, Debug, PartialEq)]
enum NextState {
    Gone,
    Image(String),
}

#[derive(Clone, Debug)]
struct Slot {
    seen: ObservedNode,
    then: Option<(Instant, NextState)>,
}

/// The machines of all clusters.
#[derive(Clone, Debug, Default)]
pub(crate) struct NodePool {
    clusters: BTreeMap<ClusterId, Vec<Slot>>,
    /// The most nodes of each cluster that were ever out of service at once.
    most: BTreeMap<ClusterId, usize>,
    /// The image of new nodes, after an upgrade.
    images: BTreeMap<ClusterId, String>,
    /// Machines that were ever replaced or removed, by name.
    gone: Vec<String>,
    made: u64,
}

impl NodePool {
    /// Lets time pass.
    fn settle(&mut self) {
        let now = Instant::now();
        for slots in self.clusters.values_mut() {
            for slot in slots.iter_mut() {
                if let Some((_, NextState::Image(image))) = slot.then.clone().filter(|(at, _)| *at <= now) {
                    slot.seen.image = Some(image);
                    slot.seen.ready = true;
                    slot.then = None;
                }
            }
            let done = |slot: &Slot| slot.then.as_ref().is_some_and(|(at, then)| *at <= now && *then == NextState::Gone);
            self.gone.extend(slots.iter().filter(|slot| done(slot)).map(|slot| slot.seen.name.clone()));
            slots.retain(|slot| !done(slot));
        }
    }

    fn seen(&mut self, cluster: ClusterId) -> Vec<ObservedNode> {
        self.settle();
        let slots = self.clusters.get(&cluster).into_iter().flatten();
        let mut seen: Vec<ObservedNode> =
            slots.map(|slot| ObservedNode { ready: slot.seen.ready && slot.then.is_none(), ..slot.seen.clone() }).collect();
        seen.sort_by(|a, b| a.name.cmp(&b.name));
        seen
    }

    fn add(&mut self, cluster: ClusterId, group: &NodeGroup) {
        self.made += 1;
        let name = format!("{}-{:03}", group.name, self.made);
        let seen = ObservedNode {
            external_id: format!("server-{}", self.made),
            name,
            image: self.images.get(&cluster).cloned().or_else(|| group.image_id.clone()),
            group: Some(group.name.clone()),
            master: group.role == ROLE_MASTER,
            ready: true,
            ..ObservedNode::default()
        };
        self.clusters.entry(cluster).or_default().push(Slot { seen, then: None });
    }

    /// Reconciles the groups with their sizes.
    fn size(&mut self, desired: &DesiredCluster) {
        self.settle();
        for group in &desired.groups {
            let wanted = usize::try_from(group.node_count).unwrap();
            loop {
                let slots = self.clusters.entry(desired.id).or_default();
                let of_group = |slot: &Slot| slot.seen.group.as_deref() == Some(group.name.as_str());
                let there = slots.iter().filter(|slot| of_group(slot)).count();
                if there > wanted {
                    let last = slots.iter().rposition(of_group).unwrap();
                    slots.remove(last);
                } else if there < wanted {
                    self.add(desired.id, group);
                } else {
                    break;
                }
            }
        }
    }

    /// Like Heat, replaces the nodes whose removal would take their group below its size.
    fn add_replacements(&mut self, desired: &DesiredCluster, leaving: &[String]) {
        self.settle();
        for group in &desired.groups {
            let slots = self.clusters.entry(desired.id).or_default();
            let staying = slots.iter().filter(|slot| slot.seen.group.as_ref() == Some(&group.name) && slot.then.is_none());
            let (leave, stay): (Vec<_>, Vec<_>) = staying.partition(|slot| leaving.contains(&slot.seen.external_id));
            for _ in 0..usize::try_from(group.node_count).unwrap().saturating_sub(stay.len()).min(leave.len()) {
                self.add(desired.id, group);
            }
        }
    }

    /// Starts changing those of these nodes that need it, and returns whether all are done.
    fn work(&mut self, cluster: ClusterId, names: &[String], then: &NextState) -> bool {
        self.settle();
        let slots = self.clusters.entry(cluster).or_default();
        let right = |slot: &Slot| matches!(then, NextState::Image(image) if slot.seen.image.as_ref() == Some(image) && slot.seen.ready);
        let mut all = true;
        for slot in slots.iter_mut().filter(|slot| names.contains(&slot.seen.external_id)) {
            if right(slot) {
                continue;
            }
            all = false;
            if slot.then.is_none() {
                slot.then = Some((Instant::now() + REBUILT, then.clone()));
            }
        }
        let out = slots.iter().filter(|slot| slot.then.is_some() || !slot.seen.ready).count();
        let most = self.most.entry(cluster).or_default();
        *most = out.max(*most);
        all
    }
}

impl ScriptedBackend {
    /// The machines of a cluster as they stand.
    pub(crate) fn machines(&self, cluster: ClusterId) -> Vec<ObservedNode> {
        self.world(|world| world.racks.seen(cluster))
    }

    /// The most machines of a cluster that were out of service at a time.
    pub(crate) fn most_out(&self, cluster: ClusterId) -> usize {
        self.world(|world| world.racks.most.get(&cluster).copied().unwrap_or_default())
    }

    /// Names of all removed nodes.
    pub(crate) fn gone(&self) -> Vec<String> {
        self.world(|world| world.racks.gone.clone())
    }

    /// A machine fails, or comes back by itself.
    pub(crate) fn set_ready(&self, cluster: ClusterId, name: &str, ready: bool) {
        self.world(|world| {
            for slot in world.racks.clusters.get_mut(&cluster).into_iter().flatten().filter(|slot| slot.seen.name == name) {
                slot.seen.ready = ready;
            }
        });
    }
}

fn progress(done: bool) -> Progress<()> {
    if done { Progress::Done(()) } else { Progress::Working { poll_after: Duration::from_millis(500) } }
}

/// The provisioner.
pub(crate) struct GroupProvisioner(pub(crate) ScriptedBackend);

impl GroupProvisioner {
    pub(crate) fn shared(outside: &ScriptedBackend) -> Arc<Self> {
        Arc::new(Self(outside.clone()))
    }

    async fn on<T: Send + 'static>(
        &self,
        (what, epoch): (&'static str, u64),
        cluster: &DesiredCluster,
        work: impl FnOnce(&mut World, DesiredCluster) -> T + Send + 'static,
    ) -> Result<T, Error> {
        let desired = cluster.clone();
        self.0
            .call(what, epoch, move |world| {
                if !world.created_for(desired.id) {
                    return Err(Error::Gone("no such racks".to_owned()));
                }
                Ok(work(world, desired))
            })
            .await
    }
}

#[async_trait]
impl Provisioner for GroupProvisioner {
    fn coes(&self) -> &[&'static str] {
        &["swarm"]
    }
    async fn look(&self, cluster: &DesiredCluster) -> Result<Option<Provisioned>, Error> {
        self.0.look(cluster).await
    }
    async fn create(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<Provisioned>, Error> {
        let made = Provisioner::create(&self.0, mark, cluster).await?;
        self.on(("racks.create", mark.epoch), cluster, |world, desired| world.racks.size(&desired)).await?;
        Ok(made)
    }
    async fn update(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<Provisioned>, Error> {
        self.on(("racks.update", mark.epoch), cluster, |world, desired| world.racks.size(&desired)).await?;
        Provisioner::update(&self.0, mark, cluster).await
    }
    async fn delete(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<()>, Error> {
        let id = cluster.id;
        let gone = Provisioner::delete(&self.0, mark, cluster).await?;
        self.0.call("racks.delete", mark.epoch, move |world| Ok(world.racks.clusters.remove(&id).map(drop))).await?;
        Ok(gone)
    }
    /// Tagged resources are listed by the wrapped provisioner.
    async fn tagged(&self) -> Result<Vec<TaggedResource>, Error> {
        Ok(Vec::new())
    }
    async fn nodes(&self, cluster: &DesiredCluster) -> Result<Option<Vec<ObservedNode>>, Error> {
        let id = cluster.id;
        self.0.call("nodes", 0, move |world| Ok(Some(world.racks.seen(id)))).await
    }
    async fn remove_nodes(&self, mark: &Mark, cluster: &DesiredCluster, nodes: &[String]) -> Result<Progress<()>, Error> {
        let nodes = nodes.to_vec();
        let work = move |world: &mut World, desired: DesiredCluster| {
            world.racks.add_replacements(&desired, &nodes);
            progress(world.racks.work(desired.id, &nodes, &NextState::Gone))
        };
        self.on(("nodes.remove", mark.epoch), cluster, work).await
    }
    async fn replace_node(&self, mark: &Mark, cluster: &DesiredCluster, node: &str) -> Result<Progress<()>, Error> {
        let nodes = [node.to_owned()];
        let work = move |world: &mut World, desired: DesiredCluster| {
            let done = world.racks.work(desired.id, &nodes, &NextState::Gone);
            if done {
                world.racks.size(&desired);
            }
            progress(done)
        };
        self.on(("nodes.replace", mark.epoch), cluster, work).await
    }
    async fn upgrade(&self, mark: &Mark, cluster: &DesiredCluster, to: &TemplateSpec, nodes: &[String]) -> Result<Progress<()>, Error> {
        let (nodes, image) = (nodes.to_vec(), to.image_id.clone());
        let what = if nodes.is_empty() { "racks.upgrade" } else { "nodes.upgrade" };
        let work = move |world: &mut World, desired: DesiredCluster| {
            if nodes.is_empty() {
                world.racks.images.insert(desired.id, image.clone());
            }
            progress(world.racks.work(desired.id, &nodes, &NextState::Image(image)))
        };
        self.on((what, mark.epoch), cluster, work).await
    }
    async fn rotate(&self, mark: &Mark, cluster: &DesiredCluster, _credentials: u64) -> Result<Progress<()>, Error> {
        self.on(("rotate", mark.epoch), cluster, |_, _| Progress::Done(())).await
    }
    async fn install_trust(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<()>, Error> {
        let work = |world: &mut World, desired: DesiredCluster| {
            world.told.extend(desired.trust);
            Progress::Done(())
        };
        self.on(("entrust", mark.epoch), cluster, work).await
    }
}
