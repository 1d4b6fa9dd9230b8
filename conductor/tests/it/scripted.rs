//! A scripted in-memory engine and provisioner, with unique names, a journal of all calls, and injectable
//! faults.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, Mutex},
    time::Duration,
};

use async_trait::async_trait;
use bytes::Bytes;
use drivers_core::{
    About, Access, Caller, Connector, DesiredCluster, DesiredContainer, DesiredWorkload, Engine, Error,
    Execution, Hint, LogOptions, Mark, ObservedContainer, ObservedEngine, ObservedNode, ObservedWorkload,
    Phase, Progress, Provisioned, Provisioner, Registry, Snapshots, TaggedResource, Trust, Upkeep, Volumes,
    Watch, WorkloadName,
};
use futures::{
    FutureExt, StreamExt,
    stream::{self, BoxStream},
};
use model::{
    cluster::Health,
    container::ContainerStatus,
    id::{ClusterId, ContainerId, WorkloadId},
    snapshot::{Contents, Snapshot},
    workload::WorkloadStatus,
};
use tokio::sync::{Notify, broadcast};

use crate::{
    fleet::{self, Fleet, engine::FleetEngine, provisioner::FleetProvisioner},
    secured::Secured,
};

/// A fault injected into the next call of a name.
#[derive(Clone, Debug)]
pub(crate) enum ScriptedFault {
    /// It fails without an effect.
    Fails(Error),
    /// Takes effect at once, but the response is lost.
    AnswerLost,
    /// The caller hears a time-out at once; the effect comes after this time.
    Late(Duration),
    /// Never responds and has no effect.
    Hangs,
    /// It takes this long, then works.
    Slow(Duration),
    /// Blocks until the test releases it, then succeeds.
    Held(Arc<Notify>),
    /// Never responds, and takes effect after this time even if the caller is gone.
    Silent(Duration),
    /// Takes effect, then panics.
    Panics,
}

/// One received call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RecordedCall {
    pub(crate) what: &'static str,
    /// The epoch in its mark; 0 for a read.
    pub(crate) epoch: u64,
    /// The epoch that its caller shows.
    pub(crate) shown: u64,
}

#[derive(Default)]
pub(crate) struct World {
    /// Whether commands run forever.
    pub(crate) endless_commands: bool,
    /// The snapshots that have objects in the store.
    pub(crate) snapshots: Vec<model::id::SnapshotId>,
    /// The clusters whose etcd never sends its snapshot.
    pub(crate) slow_etcd: Vec<ClusterId>,
    /// The ID that the engine reports, if any.
    pub(crate) engine_id: Option<String>,
    pub(crate) networks: BTreeMap<ClusterId, u64>,
    containers: BTreeMap<ContainerId, ObservedContainer>,
    /// Workloads; whether each is on its way out.
    pub(crate) workloads: BTreeMap<WorkloadId, (ObservedWorkload, bool)>,
    made: u64,
    journal: Vec<RecordedCall>,
    /// The calls that have acted, in that order.
    effects: Vec<RecordedCall>,
    script: BTreeMap<&'static str, VecDeque<ScriptedFault>>,
    sick: bool,
    /// The servers of the clusters that have node groups.
    pub(crate) fleets: BTreeMap<ClusterId, Fleet>,
    /// Enables the driver `openstack`.
    pub(crate) cloud: Option<Arc<fleet::cloud::Cloud>>,
    /// Nodes that the engine reports as down.
    pub(crate) reported_down: Vec<String>,
    /// The client certificate last presented to each cluster's engine.
    pub(crate) shown: BTreeMap<ClusterId, Option<Access>>,
    /// Keystone trustees by name, each with its trustor's token.
    pub(crate) trustees: BTreeMap<String, String>,
    /// The note on the data that a deletion leaves.
    pub(crate) kept: Option<String>,
    /// The number of repairs; `None` if the provisioner makes none.
    pub(crate) repairs: Option<u32>,
    /// Trusts passed to nodes, in order.
    pub(crate) told: Vec<Trust>,
    /// Cinder's volumes of containers, each with its status.
    pub(crate) volumes: BTreeMap<ContainerId, &'static str>,
    /// Polls since the health started flapping; 0 if it does not.
    flapping: usize,
    /// The event stream's sender; `None` if the engine emits no events.
    hints: Option<broadcast::Sender<Hint>>,
    /// Whether each cluster has an event stream of its own, as with Kubernetes.
    pub(crate) separate_streams: bool,
    /// The number of watches of nodes until one sees a failure; `None` if the engine has no such watch.
    pub(crate) watches_until_failure: Option<u32>,
    /// The status that another cluster's poll has just received.
    pub(crate) recent_look: Option<ObservedEngine>,
}

/// The scripted backend.
#[derive(Clone, Default)]
pub(crate) struct ScriptedBackend {
    world: Arc<Mutex<World>>,
    /// Tells the event streams apart.
    stream: Option<ClusterId>,
}

impl ScriptedBackend {
    pub(crate) fn registry(&self) -> Registry {
        let registry = self.world(|world| {
            world.cloud.as_ref().map_or_else(|| Registry::new(drivers::CATALOG), |cloud| cloud.registry())
        });
        let mut registry = registry.with_provisioner("local", Arc::new(self.clone()));
        for profile in [fleet::INSTANT, fleet::RACKS, fleet::KUBERNETES] {
            registry = registry.with_provisioner(
                profile.driver,
                Arc::new(FleetProvisioner { backend: self.clone(), profile }),
            );
        }
        let registry = registry.with_provisioner("secured", Arc::new(Secured(self.clone())));
        let registry = registry.with_trusts(Arc::new(self.clone()));
        registry
            .with_connector("swarm", Arc::new(self.clone()))
            .with_connector("kubernetes", Arc::new(self.clone()))
    }

    pub(crate) fn world<T>(&self, work: impl FnOnce(&mut World) -> T) -> T {
        work(&mut self.world.lock().unwrap())
    }

    /// Queues a fault for the next call of this name.
    pub(crate) fn script(&self, what: &'static str, trouble: ScriptedFault) {
        self.world(|world| world.script.entry(what).or_default().push_back(trouble));
    }

    /// Makes every call hang.
    pub(crate) fn hang(&self) {
        self.world(|world| world.sick = true);
    }

    /// Everything works again.
    pub(crate) fn heal(&self) {
        self.world(|world| {
            world.sick = false;
            world.script.clear();
        });
    }

    /// Sets whether the health changes at every poll.
    pub(crate) fn flap(&self, on: bool) {
        self.world(|world| world.flapping = usize::from(on));
    }

    /// Starts emitting container events. Earlier subscribers get no more, as after a reconnect.
    pub(crate) fn talk(&self) {
        self.world(|world| world.hints = Some(broadcast::Sender::new(16)));
    }

    /// Returns the number of subscribers.
    pub(crate) fn listeners(&self) -> usize {
        self.world(|world| world.hints.as_ref().map_or(0, broadcast::Sender::receiver_count))
    }

    /// How often a call of this name came in.
    pub(crate) fn count(&self, what: &str) -> usize {
        self.world(|world| world.journal.iter().filter(|called| called.what == what).count())
    }

    pub(crate) fn journal(&self) -> Vec<RecordedCall> {
        self.world(|world| world.journal.clone())
    }

    /// Returns the calls that took effect, in order.
    pub(crate) fn effects(&self) -> Vec<RecordedCall> {
        self.world(|world| world.effects.clone())
    }

    pub(crate) fn containers(&self) -> Vec<ObservedContainer> {
        self.world(|world| world.containers.values().cloned().collect())
    }

    pub(crate) fn networks(&self) -> usize {
        self.world(|world| world.networks.len())
    }

    /// How many objects were ever made.
    pub(crate) fn made(&self) -> u64 {
        self.world(|world| world.made)
    }

    /// Puts a container there as an old owner's late call would.
    pub(crate) fn plant(&self, cluster: ClusterId, id: ContainerId) {
        let mark = Mark { cluster, epoch: 1, operation: model::id::OperationId::default() };
        self.world(|world| world.create(&mark, id, "planted"));
    }

    /// Changes a container out of band.
    pub(crate) fn set_status(&self, id: ContainerId, status: ContainerStatus) {
        self.world(|world| world.lead(id, status).unwrap());
    }

    pub(crate) fn schedule_restart(&self, id: ContainerId) {
        self.world(|world| world.containers.get_mut(&id).unwrap().may_restart = true);
    }

    /// Records the call, applies any injected fault, and makes the change.
    pub(crate) async fn call<T: Send + 'static>(
        &self,
        what: &'static str,
        epoch: u64,
        change: impl FnOnce(&mut World) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let called = RecordedCall { what, epoch, shown: Caller::current().map_or(0, |caller| caller.epoch) };
        let trouble = self.world(|world| {
            world.journal.push(called.clone());
            let scripted = world.script.get_mut(what).and_then(VecDeque::pop_front);
            if world.sick { Some(ScriptedFault::Hangs) } else { scripted }
        });
        let change = move |world: &mut World| {
            world.effects.push(called);
            change(world)
        };
        match trouble {
            None => self.world(change),
            Some(ScriptedFault::Fails(error)) => Err(error),
            Some(ScriptedFault::AnswerLost) => {
                self.world(change)?;
                Err(Error::Timeout("the answer was lost".to_owned()))
            }
            Some(ScriptedFault::Late(time)) => {
                let world = Arc::clone(&self.world);
                tokio::spawn(async move {
                    tokio::time::sleep(time).await;
                    change(&mut world.lock().unwrap()).map(drop)
                });
                Err(Error::Timeout("no answer".to_owned()))
            }
            Some(ScriptedFault::Hangs) => std::future::pending().await,
            Some(ScriptedFault::Slow(time)) => {
                tokio::time::sleep(time).await;
                self.world(change)
            }
            Some(ScriptedFault::Held(word)) => {
                word.notified().await;
                self.world(change)
            }
            Some(ScriptedFault::Silent(time)) => {
                let world = Arc::clone(&self.world);
                tokio::spawn(async move {
                    tokio::time::sleep(time).await;
                    change(&mut world.lock().unwrap()).map(drop)
                });
                std::future::pending().await
            }
            Some(ScriptedFault::Panics) => {
                self.world(change)?;
                panic!("a driver that breaks");
            }
        }
    }
}

impl World {
    /// Whether something was made for this cluster.
    pub(crate) fn created_for(&self, cluster: ClusterId) -> bool {
        self.networks.contains_key(&cluster)
    }

    pub(crate) fn create(&mut self, mark: &Mark, id: ContainerId, name: &str) -> ObservedContainer {
        let made = &mut self.made;
        let seen = self.containers.entry(id).or_insert_with(|| {
            *made += 1;
            ObservedContainer {
                serving: None,
                replicas: None,
                may_restart: false,
                id,
                cluster: mark.cluster,
                external_id: format!("outside-{made}"),
                name: name.to_owned(),
                epoch: mark.epoch,
                operation: Some(mark.operation),
                status: ContainerStatus::Stopped,
                reason: None,
                exit_code: None,
                image: "busybox".to_owned(),
                address: None,
            }
        });
        let seen = seen.clone();
        self.tell(&seen);
        seen
    }

    fn tell(&self, seen: &ObservedContainer) {
        if let Some(hints) = &self.hints {
            hints.send(Hint { cluster: seen.cluster, about: About::Container(seen.id) }).ok();
        }
    }

    /// Creates or updates a workload.
    pub(crate) fn apply(&mut self, mark: &Mark, id: WorkloadId, name: WorkloadName) -> ObservedWorkload {
        let made = &mut self.made;
        let (seen, _) = self.workloads.entry(id).or_insert_with(|| {
            *made += 1;
            let seen = ObservedWorkload {
                id,
                cluster: mark.cluster,
                name,
                external_id: format!("outside-{made}"),
                epoch: mark.epoch,
                operation: None,
                status: WorkloadStatus::Pending,
                reason: None,
                host: None,
                address: None,
                replicas: None,
                ready: None,
            };
            (seen, false)
        });
        seen.epoch = mark.epoch;
        seen.operation = Some(mark.operation);
        seen.clone()
    }

    /// Changes a workload out of band and emits an event.
    pub(crate) fn place(&mut self, id: WorkloadId, status: WorkloadStatus) {
        let (seen, _) = self.workloads.get_mut(&id).unwrap();
        seen.status = status;
        if let Some(hints) = &self.hints {
            hints.send(Hint { cluster: seen.cluster, about: About::Workload(id) }).ok();
        }
    }

    fn lead(&mut self, id: ContainerId, status: ContainerStatus) -> Result<ObservedContainer, Error> {
        let seen = self.containers.get_mut(&id).ok_or_else(|| Error::Gone(format!("no container {id}")))?;
        seen.status = status;
        let seen = seen.clone();
        self.tell(&seen);
        Ok(seen)
    }

    fn provisioned(&mut self, cluster: ClusterId) -> Provisioned {
        let made = &mut self.made;
        let number = *self.networks.entry(cluster).or_insert_with(|| {
            *made += 1;
            *made
        });
        found(number)
    }
}

fn node(name: &str, ready: bool) -> ObservedNode {
    ObservedNode { external_id: name.to_owned(), name: name.to_owned(), ready, ..ObservedNode::default() }
}

fn found(number: u64) -> Provisioned {
    Provisioned {
        backend_id: format!("network-{number}"),
        group_backend_ids: BTreeMap::new(),
        phase: Phase::Ready,
        api_address: Some("memory://".to_owned()),
        network: Some(format!("network-{number}")),
        master_addresses: Vec::new(),
        node_addresses: vec!["10.0.0.1".to_owned()],
        epoch: None,
    }
}

#[async_trait]
impl Provisioner for ScriptedBackend {
    fn coes(&self) -> &[&'static str] {
        &["swarm", "kubernetes"]
    }
    async fn engine_id(&self) -> Result<Option<String>, Error> {
        Ok(self.world(|world| world.engine_id.clone()))
    }
    async fn look(&self, cluster: &DesiredCluster) -> Result<Option<Provisioned>, Error> {
        let id = cluster.id;
        self.call("provision.look", 0, move |world| Ok(world.networks.get(&id).copied().map(found))).await
    }
    async fn create(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<Provisioned>, Error> {
        let id = cluster.id;
        let trust = cluster.trust.clone();
        self.call("provision.create", mark.epoch, move |world| {
            world.told.extend(trust);
            Ok(Progress::Done(world.provisioned(id)))
        })
        .await
    }
    async fn update(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<Provisioned>, Error> {
        let id = cluster.id;
        self.call("provision.update", mark.epoch, move |world| Ok(Progress::Done(world.provisioned(id))))
            .await
    }
    async fn delete(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<()>, Error> {
        let id = cluster.id;
        self.call("provision.delete", mark.epoch, move |world| {
            world.containers.retain(|_, container| container.cluster != id);
            world.workloads.retain(|_, (workload, _)| workload.cluster != id);
            world.networks.remove(&id);
            Ok(Progress::Done(()))
        })
        .await
    }
    async fn tagged(&self) -> Result<Vec<TaggedResource>, Error> {
        self.call("provision.tagged", 0, |world| {
            let networks = world
                .networks
                .iter()
                .map(|(cluster, number)| (*cluster, "network", format!("network-{number}")));
            let containers =
                world.containers.values().map(|seen| (seen.cluster, "container", seen.external_id.clone()));
            Ok(networks
                .chain(containers)
                .map(|(cluster, what, id)| TaggedResource { cluster, what, name: String::new(), id })
                .collect())
        })
        .await
    }

    fn snapshots(&self) -> Option<&dyn Snapshots> {
        Some(self)
    }

    fn volumes(&self) -> Option<&dyn Volumes> {
        Some(self)
    }

    fn upkeep(&self) -> Option<&dyn Upkeep> {
        self.world(|world| world.repairs.is_some()).then_some(self)
    }
}

#[async_trait]
impl Snapshots for ScriptedBackend {
    fn has_store(&self) -> bool {
        true
    }

    async fn take_snapshot(&self, cluster: &DesiredCluster, snapshot: &Snapshot) -> Result<Contents, Error> {
        self.world(|world| world.snapshots.push(snapshot.id));
        if self.world(|world| world.slow_etcd.contains(&cluster.id)) {
            std::future::pending::<()>().await;
        }
        Ok(Contents { bytes: 4 << 20, ..Contents::default() })
    }

    async fn delete_snapshot(&self, _: &DesiredCluster, snapshot: &Snapshot) -> Result<(), Error> {
        self.world(|world| world.snapshots.retain(|id| *id != snapshot.id));
        Ok(())
    }

    async fn restore(
        &self,
        _: &Mark,
        cluster: &DesiredCluster,
        _: model::operation::RestoreTarget<'_>,
    ) -> Result<Progress<()>, Error> {
        Err(cluster.unsupported("restore"))
    }

    async fn finish_restore(&self, _: &Mark, cluster: &DesiredCluster) -> Result<Progress<()>, Error> {
        Err(cluster.unsupported("restore"))
    }
}

#[async_trait]
impl Volumes for ScriptedBackend {
    async fn attach_volumes(
        &self,
        mark: &Mark,
        _cluster: &DesiredCluster,
        container: &DesiredContainer,
    ) -> Result<Progress<DesiredContainer>, Error> {
        self.attach(mark, container).await
    }

    async fn remove_volumes(
        &self,
        mark: &Mark,
        _cluster: &DesiredCluster,
        container: &DesiredContainer,
    ) -> Result<Progress<()>, Error> {
        self.release(mark, container.id).await
    }
}

#[async_trait]
impl Upkeep for ScriptedBackend {
    async fn repair(&self, _: u64, _: &DesiredCluster) -> Result<Vec<String>, Error> {
        self.world(|world| world.repairs = world.repairs.map(|count| count + 1));
        Ok(Vec::new())
    }

    async fn condition(
        &self,
        _: Option<u64>,
        _: &DesiredCluster,
    ) -> Result<Option<drivers_core::provision::Condition>, Error> {
        Ok(None)
    }

    async fn survey(
        &self,
        _: u64,
        cluster: &DesiredCluster,
    ) -> Result<model::cluster::resync::Findings, Error> {
        Err(cluster.unsupported("resync"))
    }
}

impl ScriptedBackend {
    /// Leaves an orphaned network of an unknown cluster.
    pub(crate) fn leave(&self, cluster: ClusterId) {
        self.world(|world| world.provisioned(cluster));
    }
}

impl Connector for ScriptedBackend {
    fn connect(
        &self,
        cluster: &DesiredCluster,
        _provisioned: &Provisioned,
    ) -> Result<Arc<dyn Engine>, Error> {
        self.world(|world| world.shown.insert(cluster.id, cluster.access.clone()));
        if [fleet::KUBERNETES.driver, drivers_openstack::NAME].contains(&cluster.driver.as_str()) {
            return Ok(Arc::new(FleetEngine { backend: self.clone(), cluster: cluster.id }));
        }
        Ok(Arc::new(Self {
            stream: self.world(|world| world.separate_streams).then_some(cluster.id),
            ..self.clone()
        }))
    }
}

#[async_trait]
impl Engine for ScriptedBackend {
    fn watch(&self) -> Option<Watch> {
        let hints = self.world(|world| world.hints.clone())?;
        let opened = stream::once(async move { hints.subscribe() });
        let told = opened.flat_map(|told| {
            stream::unfold(told, |mut told| async move { Some((Ok(told.recv().await.ok()?), told)) })
        });
        Some(Watch { endpoint: format!("memory://{:?}", self.stream), hints: told.boxed() })
    }
    async fn watch_nodes(&self) -> Result<Option<BoxStream<'static, Result<Hint, Error>>>, Error> {
        if self.world(|world| world.watches_until_failure.is_none()) {
            return Ok(None);
        }
        self.call("watch_nodes", 0, |world| {
            let left = world.watches_until_failure.map(|left| left.wrapping_sub(1));
            world.watches_until_failure = left;
            let hint = Hint { cluster: ClusterId::default(), about: About::Machines };
            Ok(Some(stream::iter((left == Some(0)).then_some(Ok(hint))).chain(stream::pending()).boxed()))
        })
        .await
    }
    async fn look(&self) -> Result<ObservedEngine, Error> {
        self.call("look", 0, |world| {
            let words =
                if world.flapping == 0 { "ok".to_owned() } else { format!("trouble {}", world.flapping) };
            world.flapping += usize::from(world.flapping != 0);
            Ok(ObservedEngine {
                coe_version: Some("27.0".to_owned()),
                health: Some(if words == "ok" { Health::Healthy } else { Health::Unhealthy }),
                health_reason: BTreeMap::from([("api".to_owned(), words)]),
                nodes: [node("host", true)]
                    .into_iter()
                    .chain(world.reported_down.iter().map(|name| node(name, false)))
                    .collect(),
                ..ObservedEngine::default()
            })
        })
        .await
    }
    fn recent_look(&self) -> Option<ObservedEngine> {
        self.world(|world| world.recent_look.clone())
    }
    async fn containers(&self, cluster: ClusterId) -> Result<Vec<ObservedContainer>, Error> {
        self.call("containers", 0, move |world| {
            Ok(world.containers.values().filter(|seen| seen.cluster == cluster).cloned().collect())
        })
        .await
    }
    async fn container(&self, id: ContainerId) -> Result<Option<ObservedContainer>, Error> {
        self.call("container", 0, move |world| Ok(world.containers.get(&id).cloned())).await
    }
    async fn create(&self, mark: &Mark, container: &DesiredContainer) -> Result<ObservedContainer, Error> {
        let mark = *mark;
        let id = container.id;
        let name = container.spec.name.clone();
        self.call("create", mark.epoch, move |world| Ok(world.create(&mark, id, &name))).await
    }
    async fn start(&self, mark: &Mark, id: ContainerId) -> Result<ObservedContainer, Error> {
        self.call("start", mark.epoch, move |world| world.lead(id, ContainerStatus::Running)).await
    }
    async fn stop(&self, mark: &Mark, id: ContainerId) -> Result<ObservedContainer, Error> {
        self.call("stop", mark.epoch, move |world| world.lead(id, ContainerStatus::Stopped)).await
    }
    async fn keep_stopped(&self, mark: &Mark, id: ContainerId) -> Result<(), Error> {
        self.call("keep_stopped", mark.epoch, move |world| {
            world.containers.entry(id).and_modify(|seen| seen.may_restart = false);
            Ok(())
        })
        .await
    }
    async fn reboot(&self, mark: &Mark, id: ContainerId) -> Result<ObservedContainer, Error> {
        self.call("reboot", mark.epoch, move |world| world.lead(id, ContainerStatus::Running)).await
    }
    async fn remove(&self, mark: &Mark, id: ContainerId) -> Result<(), Error> {
        self.call("remove", mark.epoch, move |world| {
            world.containers.remove(&id);
            Ok(())
        })
        .await
    }
    async fn logs(
        &self,
        _id: ContainerId,
        _options: &LogOptions,
    ) -> Result<BoxStream<'static, Result<Bytes, Error>>, Error> {
        Ok(stream::iter([Ok(Bytes::from_static(b"one\n")), Ok(Bytes::from_static(b"two\n"))]).boxed())
    }
    async fn workloads(&self, cluster: ClusterId) -> Result<Vec<ObservedWorkload>, Error> {
        Ok(self.world(|world| {
            world
                .workloads
                .values()
                .map(|(seen, _)| seen.clone())
                .filter(|seen| seen.cluster == cluster)
                .collect()
        }))
    }
    async fn apply(
        &self,
        mark: &Mark,
        workload: &DesiredWorkload,
    ) -> Result<Progress<ObservedWorkload>, Error> {
        let mark = *mark;
        let id = workload.id;
        let name = workload.name.clone();
        self.call("apply", mark.epoch, move |world| Ok(Progress::Done(world.apply(&mark, id, name)))).await
    }
    /// As with real engines, the deletion completes one poll later.
    async fn withdraw(
        &self,
        mark: &Mark,
        id: WorkloadId,
        _name: &WorkloadName,
    ) -> Result<Progress<()>, Error> {
        self.call("withdraw", mark.epoch, move |world| {
            let working = Progress::Working { poll_after: Duration::from_secs(1) };
            Ok(match world.workloads.get_mut(&id) {
                Some((_, leaving)) if !*leaving => {
                    *leaving = true;
                    working
                }
                _ => {
                    world.workloads.remove(&id);
                    Progress::Done(())
                }
            })
        })
        .await
    }
    async fn execute(&self, mark: &Mark, _id: ContainerId, command: &str) -> Result<Execution, Error> {
        let output = Bytes::from(format!("ran {command}\n"));
        self.call("execute", mark.epoch, move |_| Ok(())).await?;
        let rest = stream::pending().take(self.world(|world| world.endless_commands).into());
        Ok(Execution {
            output: stream::iter([Ok(output)]).chain(rest).boxed(),
            exit: async { Ok(Some(3)) }.boxed(),
        })
    }
}
