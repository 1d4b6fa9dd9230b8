//! Draining before a node is removed or rebuilt, and waiting for its successor, on the scripted
//! [`fleet`](crate::fleet).

use std::{mem, sync::Mutex, time::Duration};

use model::{
    Command,
    command::{
        ClusterResize, ClusterUpgrade, NodeGroupCreate, NodeGroupDelete, OperationCancel, OperationRetry,
    },
    id::{ClusterId, NodeGroupId, OperationId},
    nodegroup::{DEFAULT_WORKER, NodeGroup},
    operation::{self, Kind, Operation, State},
    template::TemplateSpec,
};
use tokio::time::{Instant, sleep};
use tracing_subscriber::{fmt::MakeWriter as _, util::SubscriberInitExt as _};

use crate::{
    fixture::{Fixture, swarm},
    fleet::{BROKEN, Fleet, KUBERNETES},
};

/// Short limits, so that waits that must fail end soon.
const IMPATIENT: [(&str, &str); 2] = [("node_drain_timeout", "60"), ("node_ready_timeout", "90")];
const HEALING: [(&str, &str); 2] = [("auto_healing_enabled", "true"), ("auto_healing_after", "10")];
const TICK: Duration = Duration::from_millis(200);

/// A cluster with two workers on the image `old`.
struct Cluster {
    rig: Fixture,
    id: ClusterId,
}

fn template(image: &str) -> TemplateSpec {
    TemplateSpec { coe: "kubernetes".to_owned(), image_id: image.to_owned(), ..swarm() }
}

impl Cluster {
    async fn new(masters: u32, labels: &[(&str, &str)]) -> Self {
        let rig = Fixture::new().await;
        let mut create = rig.rng.creation(KUBERNETES.driver, rig.template(template("old")).await);
        create.master_count = masters;
        create.node_count = 2;
        create.spec.labels =
            labels.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        let (id, operation) = rig.begin_with(create).await;
        let cluster = Self { rig, id };
        cluster.succeeds(operation).await;
        cluster.events();
        cluster
    }

    fn fleet<T>(&self, work: impl FnOnce(&mut Fleet) -> T) -> T {
        self.rig.outside.fleet(self.id, work)
    }

    /// Takes the changes since the last call, and checks that none did harm.
    fn events(&self) -> String {
        assert_eq!(self.fleet(|fleet| fleet.harm.clone()), Vec::<String>::new());
        self.fleet(|fleet| mem::take(&mut fleet.events)).join(", ")
    }

    fn objects(&self) -> String {
        self.fleet(|fleet| fleet.objects()).join(" ")
    }

    async fn resize(&self, node_count: u32, remove: &[&str]) -> OperationId {
        let operation = OperationId::new(self.rig.uuid());
        let remove = remove.iter().map(|name| (*name).to_owned()).collect();
        self.rig
            .done(Command::ClusterResize(ClusterResize {
                id: self.id,
                node_count,
                remove,
                operation,
                ..ClusterResize::default()
            }))
            .await;
        operation
    }

    async fn upgrade(&self, image: &str) -> OperationId {
        let template = self.rig.template(template(image)).await;
        let operation = OperationId::new(self.rig.uuid());
        let upgrade = ClusterUpgrade {
            id: self.id,
            template,
            max_batch_size: 1,
            operation,
            ..ClusterUpgrade::default()
        };
        self.rig.done(Command::ClusterUpgrade(upgrade)).await;
        operation
    }

    async fn retry(&self, operation: OperationId) -> OperationId {
        let retry = OperationId::new(self.rig.uuid());
        self.rig.done(Command::OperationRetry(OperationRetry { operation, retry, secrets: None })).await;
        retry
    }

    /// Waits for the healing that the owner starts.
    async fn healing(&self) -> OperationId {
        let open = |view: &dyn model::View| operation::query::open(view, self.id).unwrap();
        self.rig
            .until("a healing", |view| {
                open(view).into_iter().find(|operation| operation.kind() == Kind::ClusterHeal)
            })
            .await
            .id
    }

    async fn operation(&self, id: OperationId) -> Operation {
        self.rig.read(|view| operation::query::by_id(view, id).unwrap().unwrap()).await
    }

    /// Waits for an operation's end, which its deadline guarantees.
    async fn ended(&self, id: OperationId) -> Operation {
        while self.operation(id).await.open() {
            sleep(TICK).await;
        }
        self.operation(id).await
    }

    async fn succeeds(&self, id: OperationId) {
        let ended = self.ended(id).await;
        assert_eq!((ended.state(), ended.reason), (State::Succeeded, None));
    }

    async fn fails(&self, id: OperationId, parts: &[&str]) {
        let ended = self.ended(id).await;
        let reason = ended.reason.clone().unwrap_or_default();
        assert!(
            ended.state() == State::Failed && parts.iter().all(|part| reason.contains(part)),
            "{:?}: {reason}",
            ended.state()
        );
    }

    /// Kills the owner after every change to the fleet, until the operation has ended.
    async fn kill_owners(mut self, id: OperationId) -> Self {
        let mut seen = 0;
        while self.operation(id).await.open() {
            let count = self.fleet(|fleet| fleet.events.len());
            if count > seen {
                seen = count;
                self.rig = self.rig.crash().await;
            }
            sleep(TICK).await;
        }
        self
    }
}

fn removed(name: &str) -> String {
    format!("cordon {name}, empty {name}, remove {name}, delete {name}")
}

fn rebuilt(name: &str) -> String {
    format!("cordon {name}, empty {name}, rebuild {name}, uncordon {name}")
}

#[tokio::test(start_paused = true)]
async fn a_node_is_drained_then_removed_then_deleted_though_owners_die() {
    let cluster = Cluster::new(1, &[]).await;
    cluster.succeeds(cluster.resize(1, &["worker-0"]).await).await;
    assert_eq!(cluster.events(), removed("worker-0"));
    let resize = cluster.resize(0, &[]).await;
    let cluster = cluster.kill_owners(resize).await;
    cluster.succeeds(resize).await;
    assert_eq!((cluster.events(), cluster.objects()), (removed("worker-1"), "master-0".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn deleting_a_group_drains_it_and_deleting_the_cluster_does_not() {
    let cluster = Cluster::new(1, &[]).await;
    let rig = &cluster.rig;
    let id = NodeGroupId::new(rig.uuid());
    let create = OperationId::new(rig.uuid());
    let delete = OperationId::new(rig.uuid());
    let group = NodeGroup {
        id,
        cluster: cluster.id,
        name: "gpu".to_owned(),
        role: "gpu".to_owned(),
        node_count: 1,
        ..NodeGroup::default()
    };
    rig.done(Command::NodeGroupCreate(NodeGroupCreate { group, operation: create, warning: None })).await;
    cluster.succeeds(create).await;
    sleep(Duration::from_secs(30)).await;
    rig.done(Command::NodeGroupDelete(NodeGroupDelete { id, expected_revision: 0, operation: delete })).await;
    cluster.succeeds(delete).await;
    assert_eq!(cluster.events(), format!("add gpu-0, {}", removed("gpu-0")));
    cluster.succeeds(rig.begin_delete(cluster.id).await).await;
    assert_eq!(cluster.events(), "");
}

#[tokio::test(start_paused = true)]
async fn a_budget_that_blocks_too_long_fails_the_resize_and_the_node_stays_in_service() {
    let cluster = Cluster::new(1, &IMPATIENT).await;
    cluster.fleet(|fleet| fleet.blocked = Some("worker-1".to_owned()));
    let resize = cluster.resize(1, &[]).await;
    cluster.fails(resize, &["after 60 s (node_drain_timeout)", "pod web on node worker-1", "web-pdb"]).await;
    assert_eq!(cluster.events(), "cordon worker-1, uncordon worker-1");
    cluster.fleet(|fleet| fleet.blocked = None);
    cluster.succeeds(cluster.retry(resize).await).await;
    assert_eq!(cluster.events(), removed("worker-1"));
}

#[tokio::test(start_paused = true)]
async fn a_removal_waits_for_volumes_to_detach_but_does_not_fail_for_them() {
    static LOG: Mutex<Vec<u8>> = Mutex::new(Vec::new());
    let _subscriber = tracing_subscriber::fmt()
        .with_max_level(tracing::Level::WARN)
        .with_writer(|| LOG.make_writer())
        .set_default();
    for (labels, detach_s, waited_s) in [(&[][..], 50, 50), (&[], 9999, 120), (&IMPATIENT, 9999, 60)] {
        let cluster = Cluster::new(1, labels).await;
        let began = Instant::now();
        cluster.fleet(|fleet| fleet.detach_at = Some(began + Duration::from_secs(detach_s)));
        cluster.succeeds(cluster.resize(1, &[]).await).await;
        assert!((waited_s..waited_s + 30).contains(&began.elapsed().as_secs()), "{:?}", began.elapsed());
        assert_eq!(cluster.events(), removed("worker-1"));
        let warnings = String::from_utf8(mem::take(&mut LOG.lock().unwrap())).unwrap();
        assert_eq!(warnings.contains("volume data is still attached"), waited_s < detach_s, "{warnings}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_removal_gives_load_balancers_their_time_within_the_drain_limit() {
    for (labels, delay_s, waited_s) in [(&[][..], 40, 40), (&IMPATIENT, 120, 60)] {
        let cluster = Cluster::new(1, labels).await;
        let began = Instant::now();
        cluster.fleet(|fleet| fleet.balancers = Some(Duration::from_secs(delay_s)));
        cluster.succeeds(cluster.resize(1, &[]).await).await;
        assert!((waited_s..waited_s + 30).contains(&began.elapsed().as_secs()), "{:?}", began.elapsed());
        assert_eq!(cluster.events(), removed("worker-1"));
    }
}

#[tokio::test(start_paused = true)]
async fn without_a_drain_limit_the_deadline_ends_the_wait_with_the_same_explanation() {
    let cluster = Cluster::new(1, &[("node_drain_timeout", "0")]).await;
    cluster.fleet(|fleet| (fleet.blocked, fleet.listings) = (Some("worker-1".to_owned()), 0));
    cluster.fails(cluster.resize(1, &[]).await, &["the operation's deadline", "web-pdb"]).await;
    assert_eq!(cluster.events(), "cordon worker-1, uncordon worker-1");
    let listings = cluster.fleet(|fleet| fleet.listings);
    assert!(listings < 100, "an hour of polling the drain listed the nodes {listings} times");
}

#[tokio::test(start_paused = true)]
async fn cancelling_a_drain_uncordons() {
    let cluster = Cluster::new(1, &[]).await;
    cluster.fleet(|fleet| fleet.blocked = Some("worker-1".to_owned()));
    let operation = cluster.resize(1, &[]).await;
    sleep(Duration::from_secs(30)).await;
    cluster.rig.done(Command::OperationCancel(OperationCancel { operation })).await;
    sleep(Duration::from_secs(5)).await;
    assert_eq!(cluster.events(), "cordon worker-1, uncordon worker-1");
}

#[tokio::test(start_paused = true)]
async fn a_silent_api_holds_back_removals_and_upgrades() {
    let cluster = Cluster::new(1, &IMPATIENT).await;
    cluster.fleet(|fleet| fleet.silent = true);
    cluster.fails(cluster.upgrade("new").await, &["master-0", "API is unavailable"]).await;
    cluster.fails(cluster.resize(1, &[]).await, &["worker-1", "API is unavailable"]).await;
    let resize = cluster.resize(1, &[]).await;
    sleep(Duration::from_secs(45)).await;
    assert_eq!(cluster.events(), "");
    cluster.fleet(|fleet| fleet.silent = false);
    cluster.succeeds(resize).await;
    assert_eq!(cluster.events(), removed("worker-1"));
}

#[tokio::test(start_paused = true)]
async fn a_surplus_that_no_batch_covers_is_drained_and_stale_nodes_are_deleted() {
    let cluster = Cluster::new(1, &[]).await;
    cluster.fleet(|fleet| {
        fleet.add(DEFAULT_WORKER, "old", None);
        fleet.add_object("leftover", Instant::now());
        fleet.add_object("joined-by-the-tenant", Instant::now() + Duration::from_secs(3600));
    });
    sleep(Duration::from_secs(60)).await;
    cluster.succeeds(cluster.resize(2, &[]).await).await;
    assert_eq!(
        cluster.events(),
        "add worker-2, cordon worker-2, empty worker-2, remove worker-2, delete leftover, delete worker-2"
    );
    assert_eq!(cluster.objects(), "joined-by-the-tenant master-0 worker-0 worker-1");
}

#[tokio::test(start_paused = true)]
async fn an_upgrade_makes_the_same_changes_if_the_owner_dies_after_each() {
    for (in_place, kills) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut cluster = Cluster::new(3, &[]).await;
        cluster.fleet(|fleet| fleet.profile.in_place = in_place);
        let upgrade = cluster.upgrade("new").await;
        if kills {
            cluster = cluster.kill_owners(upgrade).await;
        }
        cluster.succeeds(upgrade).await;
        let masters = ["master-0", "master-1", "master-2"].map(rebuilt).join(", ");
        let workers = match in_place {
            true => ["worker-0", "worker-1"].map(rebuilt).join(", "),
            false => format!("add worker-2, {}, add worker-3, {}", removed("worker-0"), removed("worker-1")),
        };
        assert_eq!(cluster.events(), format!("{masters}, {workers}"), "in place: {in_place}, kills: {kills}");
        assert!(
            cluster.fleet(
                |fleet| fleet.all_run() && fleet.servers().iter().all(|server| server.ends_with(":new"))
            )
        );
    }
}

#[tokio::test(start_paused = true)]
async fn an_upgrade_to_the_same_image_touches_no_node() {
    let cluster = Cluster::new(3, &IMPATIENT).await;
    cluster.succeeds(cluster.upgrade("old").await).await;
    assert_eq!(cluster.events(), "");
}

#[tokio::test(start_paused = true)]
async fn a_broken_image_stops_at_the_first_master_whose_node_still_looks_ready() {
    let cluster = Cluster::new(3, &IMPATIENT).await;
    let upgrade = cluster.upgrade(BROKEN).await;
    let cluster = cluster.kill_owners(upgrade).await;
    cluster.fails(upgrade, &["node_ready_timeout", "node master-0 has not reported since its rebuild"]).await;
    cluster.fails(cluster.retry(upgrade).await, &["master-0"]).await;
    assert_eq!(cluster.events(), "cordon master-0, empty master-0, rebuild master-0");
    cluster.succeeds(cluster.upgrade("old").await).await;
    assert_eq!(cluster.events(), "rebuild master-0, uncordon master-0");
}

#[tokio::test(start_paused = true)]
async fn a_broken_image_stops_at_the_only_master_and_another_upgrade_repairs_it() {
    let cluster = Cluster::new(1, &IMPATIENT).await;
    cluster.fails(cluster.upgrade(BROKEN).await, &["master-0", "API is unavailable"]).await;
    assert_eq!(cluster.events(), "cordon master-0, empty master-0, rebuild master-0");
    cluster.succeeds(cluster.upgrade("old").await).await;
    assert_eq!(cluster.events(), "rebuild master-0, uncordon master-0");
}

/// Creates a cluster and starts its upgrade to an image that boots only as a master.
async fn upgrade_broken_for_workers(in_place: bool) -> (Cluster, OperationId) {
    let cluster = Cluster::new(1, &IMPATIENT).await;
    cluster.fleet(|fleet| {
        (fleet.profile.in_place, fleet.broken_for_workers) = (in_place, Some("new".to_owned()))
    });
    let upgrade = cluster.upgrade("new").await;
    (cluster, upgrade)
}

#[tokio::test(start_paused = true)]
async fn a_broken_image_stops_at_the_first_rebuilt_worker() {
    let (cluster, upgrade) = upgrade_broken_for_workers(true).await;
    cluster.fails(upgrade, &["node worker-0 has not reported since its rebuild"]).await;
    assert_eq!(
        cluster.events(),
        format!("{}, cordon worker-0, empty worker-0, rebuild worker-0", rebuilt("master-0"))
    );
}

#[tokio::test(start_paused = true)]
async fn a_new_worker_that_does_not_join_costs_no_old_one() {
    let (cluster, upgrade) = upgrade_broken_for_workers(false).await;
    cluster.fails(upgrade, &["node worker-2 has not joined"]).await;
    assert_eq!(cluster.events(), format!("{}, add worker-2", rebuilt("master-0")));
    cluster.succeeds(cluster.resize(2, &[]).await).await;
    assert_eq!(cluster.events(), "remove worker-2");
}

#[tokio::test(start_paused = true)]
async fn a_new_worker_that_is_not_initialized_costs_no_old_one() {
    let cluster = Cluster::new(1, &IMPATIENT).await;
    cluster
        .fleet(|fleet| (fleet.profile.in_place, fleet.uninitialized) = (false, Some("worker-2".to_owned())));
    let upgrade = cluster.upgrade("new").await;
    let reason = ["the cloud controller has not initialized node worker-2"];
    cluster.fails(upgrade, &reason).await;
    cluster.fails(cluster.retry(upgrade).await, &reason).await;
    assert_eq!(cluster.events(), format!("{}, add worker-2", rebuilt("master-0")));
}

#[tokio::test(start_paused = true)]
async fn no_worker_is_upgraded_while_a_master_is_down() {
    let cluster = Cluster::new(3, &IMPATIENT).await;
    let upgrade = cluster.upgrade("new").await;
    while !cluster.fleet(|fleet| fleet.events.iter().any(|event| event == "rebuild master-2")) {
        sleep(TICK).await;
    }
    // The new master boots, but the API is back only after the failed master's grace period.
    cluster.fleet(|fleet| {
        fleet.kill("master-0");
        fleet.silent = true;
    });
    sleep(Duration::from_secs(45)).await;
    cluster.fleet(|fleet| fleet.silent = false);
    cluster.fails(upgrade, &["node master-0 is not ready"]).await;
    assert!(!cluster.events().contains("worker"));
}

#[tokio::test(start_paused = true)]
async fn a_node_that_no_batch_covers_is_upgraded_like_the_others() {
    let cluster = Cluster::new(1, &[]).await;
    let upgrade = cluster.upgrade("new").await;
    cluster.fleet(|fleet| {
        fleet.profile.in_place = true;
        fleet.add(DEFAULT_WORKER, "old", None);
    });
    let ended = cluster.ended(upgrade).await;
    assert!(
        ended.state() == State::Succeeded
            && ended.reason.unwrap().starts_with("2 nodes were requested, but there are 3")
    );
    assert!(cluster.events().ends_with(&format!("{}, {}", rebuilt("worker-1"), rebuilt("worker-2"))));
}

#[tokio::test(start_paused = true)]
async fn a_budget_does_not_block_healing_which_ends_when_the_new_node_is_ready() {
    let cluster = Cluster::new(1, &HEALING).await;
    cluster.fleet(|fleet| {
        fleet.blocked = Some("worker-0".to_owned());
        fleet.kill("worker-0");
    });
    sleep(Duration::from_secs(40)).await;
    let healing = cluster.healing().await;
    cluster.succeeds(healing).await;
    assert_eq!(cluster.events(), "cordon worker-0, remove worker-0, add worker-2, delete worker-0");
    assert_eq!(cluster.objects(), "master-0 worker-1 worker-2");
}

#[tokio::test(start_paused = true)]
async fn a_healing_whose_node_does_not_join_fails_under_any_owner() {
    let cluster = Cluster::new(1, &[HEALING, IMPATIENT].concat()).await;
    cluster.fleet(|fleet| {
        fleet.broken_for_workers = Some("old".to_owned());
        fleet.kill("worker-0");
    });
    sleep(Duration::from_secs(40)).await;
    let healing = cluster.healing().await;
    let cluster = cluster.kill_owners(healing).await;
    cluster.fails(healing, &["node worker-2 has not joined"]).await;
}

#[tokio::test(start_paused = true)]
async fn a_replaced_master_keeps_its_node_and_is_waited_for() {
    let cluster = Cluster::new(3, &HEALING).await;
    cluster.fleet(|fleet| fleet.kill("master-1"));
    sleep(Duration::from_secs(40)).await;
    let healing = cluster.healing().await;
    cluster.succeeds(healing).await;
    assert_eq!(cluster.events(), "cordon master-1, replace master-1, uncordon master-1");
    assert!(cluster.fleet(|fleet| fleet.all_run()));
}
