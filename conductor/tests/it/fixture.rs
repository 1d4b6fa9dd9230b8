//! One member with real Raft on a simulated disk, and its conductor. Time is paused and advances whenever all
//! tasks are idle.

use std::{
    collections::BTreeMap,
    io,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use conductor::{Conductor, Metrics, Settings};
use model::{
    Actor, Command, View,
    cluster::{self, Cluster, ClusterSpec},
    command::{ClusterCreate, ClusterDelete, ContainerAct, ContainerCreate, MemberStarted, TemplateCreate},
    container::{self, Container, ContainerSpec},
    id::{ClusterId, ContainerId, NodeGroupId, OperationId, TemplateId},
    member,
    operation::{self, Kind, Operation},
    ownership,
    template::TemplateSpec,
};
use raft::{
    Addresses, Boot, Consistency, Handle, Member, MemberId, Write, Written,
    backup::{Backup, NewGroup},
    platform::{BoxedIo, Executor, Listener, Network, Platform, RandomSource, WallClock},
};
use storage::{Expect, SimDisk, Store, backup::Reader};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use crate::{outbox::Receiver, scripted::ScriptedBackend};

/// A counter as RNG, so that IDs are unique and runs are reproducible.
#[derive(Debug, Default)]
pub(crate) struct Counting(AtomicU64);

impl RandomSource for Counting {
    fn fill(&self, bytes: &mut [u8]) {
        for chunk in bytes.chunks_mut(8) {
            let mixed =
                self.0.fetch_add(1, Ordering::Relaxed).wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            chunk.copy_from_slice(&mixed.to_le_bytes()[..chunk.len()]);
        }
    }
}

impl Counting {
    /// Builds the creation of a bay with one master and one worker, for tests to modify.
    pub(crate) fn creation(&self, driver: &str, template_id: TemplateId) -> ClusterCreate {
        ClusterCreate {
            id: ClusterId::new(self.uuid()),
            operation: OperationId::new(self.uuid()),
            template_id,
            spec: ClusterSpec { name: "bay".to_owned(), ..ClusterSpec::default() },
            node_count: 1,
            master_count: 1,
            worker_group: NodeGroupId::new(self.uuid()),
            master_group: NodeGroupId::new(self.uuid()),
            driver: driver.to_owned(),
            default_quota: 10_000,
            secrets: None,
            template_revision: 0,
            warning: None,
            max_node_count: None,
            resolved: None,
        }
    }
}

/// The template of most bays.
pub(crate) fn swarm() -> TemplateSpec {
    TemplateSpec { name: "t".to_owned(), coe: "swarm".to_owned(), ..TemplateSpec::default() }
}

#[derive(Debug)]
pub(crate) struct FixedClock;

impl WallClock for FixedClock {
    fn now_ms(&self) -> u64 {
        1_700_000_000_000
    }
}

/// A network without peers.
#[derive(Debug)]
struct NoNetwork;

struct IdleListener;

#[async_trait::async_trait]
impl Network for NoNetwork {
    async fn connect(&self, _address: &str) -> io::Result<BoxedIo> {
        Err(io::ErrorKind::ConnectionRefused.into())
    }
    async fn listen(&self, _address: &str) -> io::Result<Box<dyn Listener>> {
        Ok(Box::new(IdleListener))
    }
}

#[async_trait::async_trait]
impl Listener for IdleListener {
    async fn accept(&mut self) -> io::Result<(BoxedIo, String)> {
        std::future::pending().await
    }
    fn local(&self) -> String {
        "alone:1".to_owned()
    }
}

/// The requesting user.
pub(crate) fn actor() -> Actor {
    Actor { project_id: "p".to_owned(), user_id: "u".to_owned(), ..Actor::default() }
}

/// The limit of every wait, on the paused clock.
pub(crate) const LIMIT: Duration = Duration::from_secs(120);

/// The test fixture.
pub(crate) struct Fixture {
    pub(crate) outside: ScriptedBackend,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) handle: Handle,
    pub(crate) disk: SimDisk,
    pub(crate) rng: Arc<Counting>,
    member: Member,
    stop: CancellationToken,
    running: JoinSet<Result<(), conductor::Error>>,
    settings: Settings,
    raft_settings: raft::Settings,
    receiver: Receiver,
}

impl Fixture {
    pub(crate) async fn new() -> Self {
        Self::with(Settings::default()).await
    }

    pub(crate) async fn with(settings: Settings) -> Self {
        Self::listened(Receiver::default(), settings).await
    }

    /// Starts the member with event sinks.
    pub(crate) async fn listened(receiver: Receiver, settings: Settings) -> Self {
        Self::bootstrap(receiver, settings, raft::Settings::default()).await
    }

    pub(crate) async fn with_raft(raft_settings: raft::Settings) -> Self {
        Self::bootstrap(Receiver::default(), Settings::default(), raft_settings).await
    }

    async fn bootstrap(receiver: Receiver, settings: Settings, raft_settings: raft::Settings) -> Self {
        #[cfg(feature = "faults")]
        model::planted::arm().unwrap();
        let disk = SimDisk::new(1);
        let rng = Arc::new(Counting::default());
        let store = Store::create(disk.attach(), Uuid::from_u128(77), 1).await.unwrap();
        let member = raft::bootstrap(
            Boot { settings: raft_settings.clone(), ..boot(store, &rng) },
            Instant::now() + LIMIT,
        )
        .await
        .unwrap();
        Self::start(disk, rng, member, ScriptedBackend::default(), (settings, raft_settings, receiver)).await
    }

    async fn start(
        disk: SimDisk,
        rng: Arc<Counting>,
        member: Member,
        outside: ScriptedBackend,
        (settings, raft_settings, receiver): (Settings, raft::Settings, Receiver),
    ) -> Self {
        let handle = member.handle();
        let conductor = Conductor::new(handle.clone(), outside.registry(), settings.clone(), rng.clone());
        let conductor = conductor.with_sinks(receiver.sinks(1));
        let metrics = conductor.metrics();
        handle.serve(conductor.answers());
        let stop = CancellationToken::new();
        let mut running = JoinSet::new();
        running.spawn(conductor.run(stop.clone()));
        let rig = Self {
            outside,
            metrics,
            handle,
            disk,
            rng,
            member,
            stop,
            running,
            settings,
            raft_settings,
            receiver,
        };
        rig.announce().await;
        rig
    }

    /// Announces the member's drivers, as the process does at startup.
    async fn announce(&self) {
        let record = timeout(LIMIT, async {
            loop {
                if let Some(record) =
                    self.read(|view| member::query::by_number(view, self.handle.member()).unwrap()).await
                {
                    return record;
                }
                sleep(Duration::from_millis(50)).await;
            }
        });
        let record = record.await.unwrap();
        let member = member::Member {
            drivers: ["fleet", "local", "racks", "secured"].map(str::to_owned).into(),
            incarnation: self.handle.incarnation(),
            version_max: model::VERSION,
            ..record
        };
        self.done(Command::MemberStarted(MemberStarted { member })).await;
    }

    /// Crashes the member and restarts it on the same disk with other settings.
    pub(crate) async fn crash_with(self, settings: Settings) -> Self {
        Self { settings, ..self }.crash().await
    }

    /// Crashes the member and restarts it on the same disk.
    pub(crate) async fn crash(mut self) -> Self {
        self.running.abort_all();
        while self.running.join_next().await.is_some() {}
        self.member.abort().await;
        let store = Store::open(self.disk.attach(), Expect::default()).unwrap();
        let member = raft::restart(Boot { settings: self.raft_settings.clone(), ..boot(store, &self.rng) })
            .await
            .unwrap();
        Self::start(
            self.disk,
            self.rng,
            member,
            self.outside,
            (self.settings, self.raft_settings, self.receiver),
        )
        .await
    }

    /// Returns a backup of the state.
    pub(crate) async fn backup(&self) -> Vec<u8> {
        let mut file = Vec::new();
        Backup::begin(&self.handle, Instant::now() + LIMIT).await.unwrap().write(&mut file).unwrap();
        file
    }

    /// Loses the member with its disk, and starts one that is restored from `backup` on the same backend.
    pub(crate) async fn restore(self, backup: &[u8]) -> Self {
        let disk = SimDisk::new(2);
        let group = NewGroup {
            id: self.uuid(),
            member: None,
            addresses: Addresses::default(),
            now_ms: FixedClock.now_ms(),
        };
        raft::backup::restore(disk.attach(), Reader::open(backup).unwrap(), group).await.unwrap();
        Self { disk, ..self }.crash().await
    }

    /// Stops the conductor gracefully; Raft keeps running.
    pub(crate) async fn stop(&mut self) {
        self.stop.cancel();
        timeout(LIMIT, self.running.join_next()).await.unwrap().unwrap().unwrap().unwrap();
    }

    pub(crate) async fn read<T>(&self, work: impl FnOnce(&dyn View) -> T) -> T {
        let reading = self.handle.read(Consistency::Stale, Instant::now() + LIMIT).await.unwrap();
        work(&*reading.view)
    }

    pub(crate) async fn write(&self, command: Command) -> Written {
        self.handle
            .write(Write { command, actor: Some(actor()), key: None }, Instant::now() + LIMIT)
            .await
            .unwrap()
    }

    pub(crate) async fn done(&self, command: Command) -> Written {
        let written = self.write(command).await;
        written.outcome.clone().into_result().unwrap();
        written
    }

    pub(crate) fn uuid(&self) -> Uuid {
        self.rng.uuid()
    }

    /// Waits until the state satisfies a condition.
    pub(crate) async fn until<T>(&self, what: &str, mut look: impl FnMut(&dyn View) -> Option<T>) -> T {
        let waits = async {
            loop {
                if let Some(found) = self.read(&mut look).await {
                    return found;
                }
                sleep(Duration::from_millis(10)).await;
            }
        };
        match timeout(LIMIT, waits).await {
            Ok(found) => found,
            Err(_) => panic!("never: {what}; calls: {:?}", self.outside.journal()),
        }
    }

    pub(crate) async fn ended(&self, id: OperationId) -> Operation {
        self.until("the operation ends", |view| {
            operation::query::by_id(view, id).unwrap().filter(|operation| !operation.open())
        })
        .await
    }

    /// Starts creating a bay.
    pub(crate) async fn begin_bay(&self) -> (ClusterId, OperationId) {
        self.begin_bay_within(None).await
    }

    /// Starts creating a bay with this timeout in minutes.
    pub(crate) async fn begin_bay_within(&self, minutes: Option<u32>) -> (ClusterId, OperationId) {
        let mut create = self.rng.creation("local", self.template(swarm()).await);
        create.spec.create_timeout = minutes;
        self.begin_with(create).await
    }

    /// Creates a Kubernetes bay and waits for it.
    pub(crate) async fn kubernetes(&self) -> ClusterId {
        let template = self.template(TemplateSpec { coe: "kubernetes".to_owned(), ..swarm() }).await;
        let (id, operation) = self.begin_with(self.rng.creation("local", template)).await;
        assert_eq!(self.ended(operation).await.state(), operation::State::Succeeded);
        id
    }

    /// Starts creating a bay with node groups.
    pub(crate) async fn begin_racks(
        &self,
        node_count: u32,
        labels: BTreeMap<String, String>,
    ) -> (ClusterId, OperationId) {
        let mut create = self.rng.creation("racks", self.template(swarm()).await);
        create.node_count = node_count;
        create.spec.labels = labels;
        self.begin_with(create).await
    }

    pub(crate) async fn template(&self, spec: TemplateSpec) -> TemplateId {
        let id = TemplateId::new(self.uuid());
        self.done(Command::TemplateCreate(TemplateCreate { id, spec })).await;
        id
    }

    /// Submits a modified [`Counting::creation`].
    pub(crate) async fn begin_with(&self, create: ClusterCreate) -> (ClusterId, OperationId) {
        let begun = (create.id, create.operation);
        self.done(Command::ClusterCreate(create)).await;
        begun
    }

    /// Creates a bay and waits for it.
    pub(crate) async fn bay(&self) -> ClusterId {
        let (id, operation) = self.begin_bay().await;
        assert_eq!(self.ended(operation).await.state(), operation::State::Succeeded);
        id
    }

    pub(crate) async fn cluster(&self, id: ClusterId) -> Option<Cluster> {
        self.read(|view| cluster::query::by_id(view, id).unwrap()).await
    }

    /// The epoch of a bay's owner.
    pub(crate) async fn epoch(&self, id: ClusterId) -> u64 {
        self.read(|view| ownership::query::of(view, id).unwrap().unwrap().epoch).await
    }

    pub(crate) async fn container(&self, id: ContainerId) -> Option<Container> {
        self.read(|view| container::query::by_id(view, id).unwrap()).await
    }

    pub(crate) async fn begin_container(&self, cluster: ClusterId) -> (ContainerId, OperationId) {
        let id = ContainerId::new(self.uuid());
        let operation = OperationId::new(self.uuid());
        let spec =
            ContainerSpec { name: "c".to_owned(), image: "busybox".to_owned(), ..ContainerSpec::default() };
        self.done(Command::ContainerCreate(ContainerCreate {
            id,
            cluster,
            spec,
            operation,
            timeout_ms: 60_000,
            ..Default::default()
        }))
        .await;
        (id, operation)
    }

    /// Creates a container and waits for it; also returns the bay's ID.
    pub(crate) async fn created_container(&self, cluster: ClusterId) -> ContainerId {
        let (id, operation) = self.begin_container(cluster).await;
        assert_eq!(self.ended(operation).await.state(), operation::State::Succeeded);
        id
    }

    /// Starts a container action; returns its operation and the log index that accepted it.
    pub(crate) async fn begin_act(&self, id: ContainerId, kind: Kind) -> (OperationId, u64) {
        let operation = OperationId::new(self.uuid());
        let command = (kind == Kind::ContainerExecute).then(|| "echo hello".to_owned());
        let act = ContainerAct { id, kind: kind.into(), operation, timeout_ms: 60_000, command };
        (operation, self.done(Command::ContainerAct(act)).await.index)
    }

    pub(crate) async fn act(&self, id: ContainerId, kind: Kind) -> Operation {
        let (operation, _) = self.begin_act(id, kind).await;
        self.ended(operation).await
    }

    pub(crate) async fn begin_delete(&self, id: ClusterId) -> OperationId {
        let operation = OperationId::new(self.uuid());
        self.done(Command::ClusterDelete(ClusterDelete {
            id,
            expected_revision: 0,
            operation,
            force: false,
            deletes_volumes: false,
        }))
        .await;
        operation
    }

    pub(crate) fn member(&self) -> MemberId {
        self.handle.member()
    }
}

pub(crate) fn boot(store: Store, rng: &Arc<Counting>) -> Boot {
    let executor = Executor::current().unwrap();
    let platform = Platform {
        rng: rng.clone(),
        wall: Arc::new(FixedClock),
        network: Arc::new(NoNetwork),
        raft: executor.clone(),
        rest: executor,
    };
    let addresses =
        Addresses { peer: "alone:1".to_owned(), api: "alone:2".to_owned(), ..Addresses::default() };
    Boot {
        store,
        platform,
        settings: raft::Settings::default(),
        tls: None,
        listen: "alone:1".to_owned(),
        addresses,
    }
}
