//! Auto-healing in outages and with replacements that fail, on the scripted [`fleet`](crate::fleet).

use std::time::Duration;

use model::{
    Command,
    cluster::{Health, brake::HEALTH_KEY},
    command::{ClusterResize, NodeGroupCreate, OperationCancel, OperationRetry},
    id::{ClusterId, NodeGroupId, OperationId},
    nodegroup::NodeGroup,
    operation::{self, Operation, State},
    template::TemplateSpec,
};
use proptest::{
    prelude::Rng as _,
    test_runner::{RngAlgorithm, TestRng},
};
use tokio::time::sleep;

use crate::{
    fixture::{Fixture, swarm},
    fleet::{Fleet, KUBERNETES},
};

const LABELS: [(&str, &str); 3] =
    [("auto_healing_enabled", "true"), ("auto_healing_after", "90"), ("node_ready_timeout", "40")];
const SEEDS: u8 = 16;

async fn minutes(count: u64) {
    sleep(Duration::from_secs(60 * count)).await;
}

struct Cluster {
    rig: Fixture,
    id: ClusterId,
}

impl Cluster {
    async fn new(workers: u32, labels: &[(&str, &str)]) -> Self {
        // These tests span hours. The heartbeats of a lone member would be most of their work.
        let heartbeat = Duration::from_millis(500);
        let election = Duration::from_millis(1500);
        let timers = raft::Settings {
            heartbeat,
            election_min: election,
            election_max: 2 * election,
            ..raft::Settings::default()
        };
        let rig = Fixture::with_raft(timers).await;
        let mut create = rig.rng.creation(
            KUBERNETES.driver,
            rig.template(TemplateSpec { coe: "kubernetes".to_owned(), ..swarm() }).await,
        );
        create.node_count = workers;
        create.spec.labels = LABELS
            .iter()
            .chain(labels)
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect();
        let (id, operation) = rig.begin_with(create).await;
        assert_eq!(rig.ended(operation).await.state(), State::Succeeded);
        Self { rig, id }
    }

    fn fleet<T>(&self, work: impl FnOnce(&mut Fleet) -> T) -> T {
        self.rig.outside.fleet(self.id, work)
    }

    async fn crash(self) -> Self {
        Self { rig: self.rig.crash().await, ..self }
    }

    /// Cuts off these workers, and lets no new one boot.
    fn begin_outage(&self, workers: Vec<String>) {
        self.fleet(|fleet| (fleet.cut_off, fleet.boots_fail) = (workers.into_iter().collect(), true));
    }

    fn end_outage(&self) {
        self.fleet(|fleet| (fleet.cut_off, fleet.boots_fail, fleet.full) = Default::default());
    }

    fn workers(&self) -> Vec<String> {
        self.fleet(|fleet| fleet.running_workers())
    }

    fn removed(&self) -> Vec<String> {
        self.fleet(|fleet| {
            fleet.events.iter().filter_map(|event| event.strip_prefix("remove ")).map(str::to_owned).collect()
        })
    }

    /// Returns the health, and the reason why healing is held back or an empty text.
    async fn health(&self) -> (Health, String) {
        let observed = self.rig.cluster(self.id).await.unwrap().observed.unwrap();
        (observed.health(), observed.health_reason.get(HEALTH_KEY).cloned().unwrap_or_default())
    }

    async fn failure_is_recorded(&self) {
        self.rig
            .until("the failure", |view| {
                model::node::query::of_cluster(view, self.id).unwrap().into_iter().find(|node| node.not_ready)
            })
            .await;
    }

    async fn is_held(&self, cause: &str) {
        let (health, reason) = self.health().await;
        assert!(health == Health::Unhealthy && reason.contains(cause), "{health:?}: {reason}");
    }

    /// Returns the operations that the owner has started by itself.
    async fn healings(&self) -> Vec<Operation> {
        let operations =
            self.rig.read(|view| operation::query::of_cluster(view, self.id, usize::MAX).unwrap()).await;
        operations.into_iter().filter(|operation| operation.user_id.is_empty()).collect()
    }

    /// Waits until the cluster is healthy with this many workers, for longer than the longest backoff.
    async fn recovers(&self, workers: usize) {
        for _ in 0..70 {
            minutes(1).await;
            let idle = self.rig.cluster(self.id).await.unwrap().operation.is_none();
            let whole = self.workers().len() == workers && self.fleet(|fleet| fleet.all_run());
            if idle && whole && self.health().await == (Health::Healthy, String::new()) {
                return;
            }
        }
        panic!("no recovery: {:?} after {:?}", self.health().await, self.fleet(|fleet| fleet.events.clone()));
    }
}

#[tokio::test(start_paused = true)]
async fn an_outage_of_all_workers_costs_none_under_any_owner() {
    let cluster = Cluster::new(4, &[]).await;
    cluster.begin_outage(cluster.workers());
    minutes(10).await;
    cluster.is_held("4 workers are not ready, and the limit is 1").await;
    let cluster = cluster.crash().await;
    minutes(10).await;
    cluster.end_outage();
    cluster.recovers(4).await;
    assert_eq!(cluster.removed(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn the_last_node_to_return_from_an_outage_gets_the_whole_delay() {
    for owner_dies in [false, true] {
        let mut cluster = Cluster::new(4, &[]).await;
        cluster.begin_outage(cluster.workers());
        minutes(10).await;
        cluster.fleet(|fleet| fleet.cut_off.retain(|name| name == "worker-3"));
        sleep(Duration::from_secs(40)).await;
        if owner_dies {
            cluster = cluster.crash().await;
        }
        sleep(Duration::from_secs(10)).await;
        cluster.end_outage();
        cluster.recovers(4).await;
        assert_eq!(cluster.removed(), [""; 0]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_does_not_return_from_an_outage_is_replaced() {
    let cluster = Cluster::new(4, &[]).await;
    cluster.begin_outage(cluster.workers());
    cluster.fleet(|fleet| fleet.kill("worker-2"));
    minutes(5).await;
    cluster.end_outage();
    cluster.recovers(4).await;
    assert_eq!(cluster.removed(), ["worker-2"]);
}

#[tokio::test(start_paused = true)]
async fn lost_workers_beyond_the_limit_are_replaced_by_the_resize_that_the_reason_names() {
    let cluster = Cluster::new(4, &[]).await;
    cluster.fleet(|fleet| ["worker-0", "worker-1"].map(|name| fleet.kill(name)));
    minutes(5).await;
    cluster.is_held("nodes_to_remove").await;
    let operation = OperationId::new(cluster.rig.uuid());
    let remove = vec!["worker-0".to_owned()];
    let resize =
        ClusterResize { id: cluster.id, node_count: 4, remove, operation, ..ClusterResize::default() };
    cluster.rig.done(Command::ClusterResize(resize)).await;
    cluster.recovers(4).await;
    assert_eq!(cluster.removed(), ["worker-0", "worker-1"]);
}

#[tokio::test(start_paused = true)]
async fn a_failed_replacement_is_repeated_with_backoff_and_no_other_node_is_removed() {
    let cluster = Cluster::new(4, &[("auto_healing_max_unhealthy", "100%")]).await;
    cluster.begin_outage(cluster.workers());
    minutes(6).await;
    cluster.is_held("node group default-worker").await;
    let cluster = cluster.crash().await;
    minutes(12).await;
    assert_eq!(cluster.removed()[1..], ["worker-4", "worker-5"]);
    let healings = cluster.healings().await;
    let pauses: Vec<u64> =
        healings.windows(2).map(|pair| (pair[1].accepted_ms - pair[0].ended_ms.unwrap()) / 60_000).collect();
    assert_eq!(pauses, [3, 6]);
    cluster.end_outage();
    cluster.recovers(4).await;
    assert_eq!(cluster.removed()[1..], ["worker-4", "worker-5", "worker-6"]);
}

#[tokio::test(start_paused = true)]
async fn a_replacement_that_gets_no_server_is_retried_and_no_other_node_is_removed() {
    let cluster = Cluster::new(5, &[]).await;
    cluster.fleet(|fleet| fleet.full = true);
    cluster.fleet(|fleet| ["worker-0", "worker-1"].map(|name| fleet.kill(name)));
    minutes(10).await;
    cluster.is_held("node group default-worker").await;
    assert_eq!(
        (cluster.removed().len(), cluster.healings().await.len()),
        (1, 2),
        "one repetition after three minutes"
    );
    cluster.end_outage();
    cluster.recovers(5).await;
    assert_eq!(cluster.removed().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_users_retry_creates_the_worker_that_a_failed_healing_has_removed() {
    let cluster = Cluster::new(2, &[]).await;
    cluster.fleet(|fleet| fleet.full = true);
    cluster.fleet(|fleet| fleet.kill("worker-0"));
    minutes(4).await;
    cluster.end_outage();
    let operation = cluster.healings().await[0].id;
    let retry = OperationId::new(cluster.rig.uuid());
    cluster.rig.done(Command::OperationRetry(OperationRetry { operation, retry, secrets: None })).await;
    assert_eq!(cluster.rig.ended(retry).await.state(), State::Succeeded);
    assert_eq!(cluster.workers(), ["worker-1", "worker-2"]);
}

#[tokio::test(start_paused = true)]
async fn a_healing_that_fails_before_the_removal_is_retried() {
    let cluster = Cluster::new(2, &[("node_drain_timeout", "20")]).await;
    cluster.fleet(|fleet| fleet.kill("worker-0"));
    cluster.failure_is_recorded().await;
    sleep(Duration::from_secs(85)).await;
    cluster.fleet(|fleet| fleet.silent = true);
    minutes(1).await;
    let states: Vec<State> = cluster.healings().await.iter().map(Operation::state).collect();
    assert_eq!((states, cluster.removed()), (vec![State::Failed], Vec::new()));
    cluster.fleet(|fleet| fleet.silent = false);
    cluster.recovers(2).await;
    assert_eq!(cluster.removed(), ["worker-0"]);
}

#[tokio::test(start_paused = true)]
async fn a_failed_replacement_does_not_hold_another_group() {
    let cluster = Cluster::new(2, &[]).await;
    let id = NodeGroupId::new(cluster.rig.uuid());
    let operation = OperationId::new(cluster.rig.uuid());
    let group = NodeGroup {
        id,
        cluster: cluster.id,
        name: "gpu".to_owned(),
        role: "gpu".to_owned(),
        node_count: 1,
        ..NodeGroup::default()
    };
    cluster.rig.done(Command::NodeGroupCreate(NodeGroupCreate { group, operation, warning: None })).await;
    cluster.recovers(3).await;
    cluster.begin_outage(vec!["gpu-0".to_owned()]);
    // Three attempts have failed by then, and the next is due in twelve minutes.
    minutes(18).await;
    cluster.end_outage();
    cluster.fleet(|fleet| fleet.kill("worker-0"));
    minutes(6).await;
    assert_eq!(cluster.removed(), ["gpu-0", "gpu-1", "gpu-2", "worker-0"]);
    cluster.is_held("node group gpu").await;
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_healing_is_not_retried() {
    let cluster = Cluster::new(2, &[]).await;
    cluster.fleet(|fleet| fleet.kill("worker-0"));
    cluster.failure_is_recorded().await;
    let healing =
        cluster.rig.until("a healing", |view| operation::query::open(view, cluster.id).unwrap().pop()).await;
    cluster.fleet(|fleet| fleet.full = true);
    cluster.rig.done(Command::OperationCancel(OperationCancel { operation: healing.id })).await;
    minutes(10).await;
    assert_eq!(cluster.healings().await.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_worker_whose_server_and_node_are_gone_is_unhealthy_and_then_replaced() {
    for (healing, removed) in [("false", &[][..]), ("true", &["worker-1"])] {
        let cluster = Cluster::new(2, &[("auto_healing_enabled", healing)]).await;
        minutes(3).await;
        cluster.fleet(|fleet| fleet.lose("worker-1"));
        sleep(Duration::from_secs(80)).await;
        let observed = cluster.rig.cluster(cluster.id).await.unwrap().observed.unwrap();
        assert_eq!(
            (observed.health(), observed.health_reason["worker-1.Ready"].as_str()),
            (Health::Unhealthy, "False")
        );
        minutes(5).await;
        assert_eq!(cluster.removed(), removed);
        assert_eq!(cluster.health().await.0 == Health::Healthy, healing == "true");
    }
}

/// Runs single failures, outages and owner crashes. Returns how many nodes were replaced, and how many
/// outages engaged the brake.
async fn random_failures(seed: u8) -> (usize, usize) {
    let mut rng = TestRng::from_seed(RngAlgorithm::ChaCha, &[seed; 32]);
    let mut below = |bound: usize| usize::try_from(rng.next_u32()).unwrap() % bound;
    let size = 1 + below(8);
    let limit = (size * 2 / 5).max(1);
    let mut cluster = Cluster::new(u32::try_from(size).unwrap(), &[]).await;
    let mut braked = 0;
    for _ in 0..3 {
        let before = cluster.workers();
        let removed_before = cluster.removed().len();
        let dead: Vec<String> =
            before.iter().cycle().skip(below(size)).take(below(limit + 1)).cloned().collect();
        cluster.fleet(|fleet| dead.iter().for_each(|name| fleet.kill(name)));
        // The outage may begin at any stage of their healing, and spreads.
        sleep(Duration::from_secs(u64::try_from(below(240)).unwrap())).await;
        let hit: Vec<String> = before.iter().filter(|_| below(3) > 0).cloned().collect();
        let serving = cluster.workers();
        let already = cluster.removed().len();
        cluster.begin_outage(Vec::new());
        cluster.fleet(|fleet| fleet.full = below(4) == 0);
        for name in &hit {
            cluster.fleet(|fleet| fleet.cut_off.insert(name.clone()));
            sleep(Duration::from_secs([0, 0, 10, 120][below(4)])).await;
        }
        if below(2) == 0 {
            cluster = cluster.crash().await;
        }
        minutes(u64::try_from(1 + below(8)).unwrap()).await;
        braked += usize::from(!cluster.health().await.1.is_empty());
        let context =
            format!("seed {seed}: {dead:?} dead and {hit:?} cut off of {before:?}: {:?}", cluster.removed());
        let lost = cluster.removed()[already..].iter().filter(|name| serving.contains(name)).count();
        assert!(lost <= 1, "{context}");
        cluster.end_outage();
        cluster.recovers(size).await;
        let removed = cluster.removed().split_off(removed_before);
        assert!(
            removed.iter().all(|name| !before.contains(name) || dead.contains(name) || hit.contains(name)),
            "{context}"
        );
        assert!(
            removed.iter().filter(|name| before.contains(name) && !dead.contains(name)).count() <= 1,
            "{context}"
        );
    }
    (cluster.removed().len(), braked)
}

#[test]
fn random_failures_cost_at_most_one_working_node_each_and_the_cluster_always_recovers() {
    let mut replaced = 0;
    let mut braked = 0;
    for seed in 0..SEEDS {
        // A runtime of its own, or the members of earlier seeds would keep running.
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
        let counts = runtime.block_on(random_failures(seed));
        replaced += counts.0;
        braked += counts.1;
    }
    assert!(replaced >= 16 && braked >= 16, "the histories are too tame: {replaced} {braked}");
}
