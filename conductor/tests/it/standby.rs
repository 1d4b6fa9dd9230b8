//! Standby polls: the successors of a silent member poll its clusters before they own them.

use std::time::Duration;

use conductor::Settings;
use drivers_core::Error;
use model::{
    container::{self, ContainerStatus},
    id::{ClusterId, ContainerId},
    operation::State,
};
use tokio::time::sleep;
use uuid::Uuid;

use crate::{group::Group, scripted::ScriptedFault};

const SECOND: Duration = Duration::from_secs(1);
/// The clusters of each member.
const EACH: usize = 6;

/// A group in which one member is about to fail.
struct Failover {
    group: Group,
    victim: u64,
    /// The victim's clusters, each with a container.
    clusters: Vec<(ClusterId, ContainerId)>,
}

impl Failover {
    async fn new(of_leader: bool, standby_min: usize) -> Self {
        // No regular poll falls into a test.
        let settings = Settings { standby_min: standby_min as u64, looks: (600 * SECOND, 600 * SECOND), ..Settings::default() };
        let group = Group::with_settings(settings).await;
        group.outside.talk();
        let leader = group.leader().unwrap().0;
        let (victim, mut clusters) = (if of_leader { leader } else { leader % 3 + 1 }, Vec::new());
        sleep(2 * SECOND).await;
        for number in 0..3 * EACH {
            let cluster = group.bay(&format!("bay{number}")).await;
            if group.owner(cluster).await.unwrap().member == victim {
                clusters.push((cluster, group.created_container(cluster).await));
            }
        }
        assert_eq!(clusters.len(), EACH);
        sleep(12 * SECOND).await;
        Self { group, victim, clusters }
    }

    fn polls(&self, epoch: u64) -> usize {
        self.group.outside.journal().iter().filter(|call| call.what == "look" && call.shown == epoch).count()
    }

    /// Waits until the new owners have had a second, and returns their epoch.
    async fn taken_over(&self) -> u64 {
        let row = self.group.owner_when(self.clusters[0].0, |row| row.member != self.victim).await;
        sleep(SECOND).await;
        row.epoch
    }

    async fn status(&self, id: ContainerId) -> ContainerStatus {
        self.group.view(|view| container::query::by_id(view, id).unwrap().unwrap().status()).await
    }
}

#[tokio::test(start_paused = true)]
async fn successors_poll_during_the_lease_and_get_the_clusters_that_they_polled() {
    for of_leader in [false, true] {
        let mut failover = Failover::new(of_leader, EACH).await;
        failover.group.kill(failover.victim).await;
        sleep(3 * SECOND).await;
        assert_eq!((failover.polls(0), failover.group.owner(failover.clusters[0].0).await.unwrap().member), (EACH, failover.victim));
        // This changes the turns in which the planner deals the clusters out.
        failover.group.bay("new").await;
        let epoch = failover.taken_over().await;
        assert_eq!(failover.polls(epoch), 0);
        sleep(10 * SECOND).await;
        assert_eq!((failover.polls(0), failover.polls(epoch)), (EACH, EACH));
    }
}

#[tokio::test(start_paused = true)]
async fn a_standby_poll_changes_nothing_and_the_owner_follows_up_at_once() {
    let mut failover = Failover::new(false, EACH).await;
    failover.group.kill(failover.victim).await;
    let (backend, paused) = (&failover.group.outside, failover.clusters[0].1);
    backend.set_status(paused, ContainerStatus::Paused);
    backend.plant(failover.clusters[1].0, ContainerId::new(Uuid::from_u128(1 << 100)));
    sleep(3 * SECOND).await;
    assert_eq!((failover.polls(0), backend.count("remove"), failover.status(paused).await), (EACH, 0, ContainerStatus::Stopped));
    failover.taken_over().await;
    assert_eq!((backend.count("remove"), failover.status(paused).await), (1, ContainerStatus::Paused));
}

#[tokio::test(start_paused = true)]
async fn a_standby_poll_that_fails_or_hangs_counts_for_nothing() {
    let mut failover = Failover::new(false, EACH).await;
    failover.group.kill(failover.victim).await;
    let fails = || ScriptedFault::Fails(Error::Broken("connection refused".to_owned()));
    for (call, fault) in [("look", ScriptedFault::Hangs), ("look", fails()), ("containers", fails())] {
        failover.group.outside.script(call, fault);
    }
    let epoch = failover.taken_over().await;
    assert_eq!((failover.polls(0), failover.polls(epoch)), (EACH, 3));
}

#[tokio::test(start_paused = true)]
async fn an_operation_or_an_event_ends_the_wait_for_the_first_poll() {
    let mut failover = Failover::new(false, EACH).await;
    failover.group.kill(failover.victim).await;
    let (epoch, group) = (failover.taken_over().await, &failover.group);
    let operation = group.begin_container(failover.clusters[0].0).await;
    sleep(SECOND / 2).await;
    assert_eq!(group.operation(operation).await.state(), State::Succeeded);
    assert_eq!(group.outside.journal().iter().find(|call| call.shown == epoch).unwrap().what, "look");
    group.outside.set_status(failover.clusters[1].1, ContainerStatus::Paused);
    sleep(SECOND / 2).await;
    assert_eq!(failover.status(failover.clusters[1].1).await, ContainerStatus::Paused);
}

#[tokio::test(start_paused = true)]
async fn a_member_that_returns_in_time_keeps_its_clusters_and_their_watches() {
    let failover = Failover::new(false, EACH).await;
    let (group, listeners) = (&failover.group, failover.group.outside.listeners());
    group.outside.world(|world| world.separate_streams = true);
    group.ways.asks(failover.victim).await;
    group.sever(failover.victim);
    sleep(3 * SECOND).await;
    assert_eq!((failover.polls(0), group.outside.listeners()), (EACH, listeners + EACH));
    group.heal();
    sleep(20 * SECOND).await;
    assert_eq!((failover.polls(0), group.outside.listeners()), (EACH, listeners));
    for (cluster, _) in &failover.clusters {
        assert_eq!(group.owner(*cluster).await.unwrap().member, failover.victim);
    }
}

#[tokio::test(start_paused = true)]
async fn few_clusters_get_no_standby_polls() {
    let mut failover = Failover::new(false, EACH + 1).await;
    failover.group.kill(failover.victim).await;
    let epoch = failover.taken_over().await;
    assert_eq!((failover.polls(0), failover.polls(epoch)), (0, EACH));
}
