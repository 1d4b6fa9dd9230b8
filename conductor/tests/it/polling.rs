//! Polling: its rate, which member polls, the handling of timeouts, and its cost in log entries.

use std::time::Duration;

use bytes::Bytes;
use conductor::Settings;
use drivers_core::{Engine, Error};
use model::{
    Command, View,
    cluster::{self, Health},
    command::{ClusterUpdate, ContainerObservation, HealthReport, Observation, Observe},
    container::ContainerStatus,
    id::{ClusterId, ContainerId},
    operation::State,
    peer::{OrphanReport, method},
};
use prost::Message;
use tokio::time::{Instant, sleep};

use crate::{
    fixture::{Fixture, swarm},
    group::{Group, called},
    outbox::Receiver,
    scripted::ScriptedFault,
};

/// The recorded health and its reason.
fn health(view: &dyn View, id: ClusterId) -> (Health, String) {
    let observed = cluster::query::by_id(view, id).unwrap().unwrap().observed.unwrap();
    (observed.health(), observed.health_reason.get("api").cloned().unwrap_or_default())
}

#[tokio::test(start_paused = true)]
async fn only_the_owner_polls_a_bay_and_rarely_when_idle() {
    let group = Group::listened(Receiver::default()).await;
    for number in 0..6 {
        group.bay(&format!("bay{number}")).await;
    }
    sleep(Duration::from_secs(300)).await;
    let before = group.outside.count("look");
    sleep(Duration::from_secs(720)).await;
    let looks = group.outside.count("look") - before;
    // Every 60 to 72 s, so ten to thirteen polls per cluster; three times as many if every member polled.
    assert!((60..=78).contains(&looks), "{looks}");
}

#[tokio::test(start_paused = true)]
async fn the_owner_keeps_an_ended_container_stopped_and_repeats_a_failed_attempt() {
    let rig = Fixture::new().await;
    let id = rig.created_container(rig.bay().await).await;
    sleep(Duration::from_secs(300)).await;
    assert_eq!(rig.outside.count("keep_stopped"), 0);
    for _ in 0..2 {
        rig.outside.script("keep_stopped", ScriptedFault::Fails(Error::Broken("no leader".to_owned())));
    }
    rig.outside.schedule_restart(id);
    sleep(Duration::from_secs(120)).await;
    assert!(!rig.outside.containers()[0].may_restart);
    assert_eq!(rig.outside.count("keep_stopped"), 3);
}

#[tokio::test(start_paused = true)]
async fn one_in_ten_unchanged_polls_scans_the_records() {
    let second = Duration::from_secs(1);
    let rig = Fixture::with(Settings { looks: (second, second), ..Settings::default() }).await;
    // As in a large state, where most clusters are not cached.
    rig.disk.set_cached_table_bytes(0);
    let rig = rig.crash().await;
    for _ in 0..30 {
        rig.created_container(rig.bay().await).await;
    }
    sleep(10 * second).await;
    let scans = rig.disk.scans();
    let polls = rig.metrics.counts().looks;
    sleep(60 * second).await;
    let scans = rig.disk.scans() - scans;
    let polls = rig.metrics.counts().looks - polls;
    // A comparison takes about seven scans.
    assert!(polls > 1_500 && (polls / 2..polls * 3 / 2).contains(&scans), "{scans} scans for {polls} polls");
}

#[tokio::test(start_paused = true)]
async fn the_next_poll_of_an_idle_cluster_finds_a_change_on_either_side() {
    let rig = Fixture::new().await;
    let cluster = rig.bay().await;
    let id = rig.created_container(cluster).await;
    let epoch = rig.epoch(cluster).await;
    let polls = async |count: usize| {
        let until = rig.outside.count("look") + count;
        while rig.outside.count("look") < until {
            sleep(Duration::from_secs(1)).await;
        }
        sleep(Duration::from_secs(1)).await;
    };
    let status = async || rig.container(id).await.unwrap().status();

    polls(4).await;
    rig.outside.set_status(id, ContainerStatus::Paused);
    polls(1).await;
    assert_eq!(status().await, ContainerStatus::Paused, "the engine changed");

    polls(4).await;
    rig.outside.plant(cluster, ContainerId::new(rig.uuid()));
    rig.outside.script("remove", ScriptedFault::Fails(Error::Broken("connection refused".to_owned())));
    rig.outside.script("remove", ScriptedFault::Fails(Error::Broken("connection refused".to_owned())));
    polls(3).await;
    assert_eq!(
        (rig.outside.count("remove"), rig.outside.containers().len()),
        (3, 1),
        "each poll tries to remove an orphan"
    );

    polls(4).await;
    let containers = vec![ContainerObservation {
        id,
        status: ContainerStatus::Running.into(),
        reason: None,
        engine_id: None,
        ..Default::default()
    }];
    rig.done(Command::Observe(Observe {
        observations: vec![Observation { cluster, epoch, containers, ..Observation::default() }],
    }))
    .await;
    assert_eq!(status().await, ContainerStatus::Running);
    polls(1).await;
    assert_eq!(status().await, ContainerStatus::Paused, "a container's record changed");

    polls(4).await;
    let report = HealthReport { health: Some(Health::Unhealthy.into()), ..HealthReport::default() };
    rig.done(Command::ClusterUpdate(ClusterUpdate {
        id: cluster,
        health: Some(report),
        ..ClusterUpdate::default()
    }))
    .await;
    assert_eq!(rig.read(|view| health(view, cluster)).await.0, Health::Unhealthy);
    polls(1).await;
    assert_eq!(
        rig.read(|view| health(view, cluster)).await.0,
        Health::Healthy,
        "the cluster's record changed"
    );
}

#[tokio::test(start_paused = true)]
async fn one_lost_response_is_tolerated_and_silence_makes_health_unknown() {
    let rig = Fixture::new().await;
    let bay = rig.bay().await;
    sleep(Duration::from_secs(200)).await;
    let before = rig.handle.status().applied;
    rig.outside.script("look", ScriptedFault::Fails(Error::Timeout("nothing for 10 s".to_owned())));
    let looks = rig.outside.count("look");
    while rig.outside.count("look") == looks {
        sleep(Duration::from_secs(1)).await;
    }
    sleep(Duration::from_secs(2)).await;
    assert_eq!(rig.read(|view| health(view, bay)).await, (Health::Healthy, "ok".to_owned()));
    sleep(Duration::from_secs(100)).await;
    assert_eq!(rig.handle.status().applied, before, "nothing was written for it");

    (0..4).for_each(|_| {
        rig.outside.script("look", ScriptedFault::Fails(Error::Timeout("nothing for 10 s".to_owned())))
    });
    rig.until("unknown", |view| (health(view, bay).0 == Health::Unknown).then_some(())).await;
    assert_eq!(rig.read(|view| health(view, bay)).await.1, "no response: nothing for 10 s");
    rig.until("healthy", |view| (health(view, bay).0 == Health::Healthy).then_some(())).await;
}

#[tokio::test(start_paused = true)]
async fn a_recent_status_saves_a_call_but_hides_no_failure() {
    let rig = Fixture::new().await;
    let bay = rig.bay().await;
    let id = rig.created_container(bay).await;
    let healthy = rig.outside.look().await.unwrap();
    rig.outside.world(|world| world.recent_look = Some(healthy));
    let looks = rig.outside.count("look");
    rig.outside.set_status(id, ContainerStatus::Paused);
    sleep(Duration::from_secs(200)).await;
    assert_eq!(
        (rig.container(id).await.unwrap().status(), rig.outside.count("look")),
        (ContainerStatus::Paused, looks)
    );

    rig.outside.hang();
    rig.until("unknown", |view| (health(view, bay).0 == Health::Unknown).then_some(())).await;
    rig.outside.heal();
    rig.until("healthy", |view| (health(view, bay).0 == Health::Healthy).then_some(())).await;
}

#[tokio::test(start_paused = true)]
async fn a_container_is_not_shown_as_running_while_its_engine_is_silent() {
    let rig = Fixture::new().await;
    let id = rig.created_container(rig.bay().await).await;
    rig.act(id, model::operation::Kind::ContainerStart).await;
    let has = |view: &dyn View, status| {
        model::container::query::by_id(view, id).unwrap().filter(|record| record.status() == status)
    };
    rig.outside.hang();
    assert!(rig.until("unknown", |view| has(view, ContainerStatus::Unknown)).await.status_reason.is_some());
    rig.outside.heal();
    assert_eq!(rig.until("running", |view| has(view, ContainerStatus::Running)).await.status_reason, None);
}

#[tokio::test(start_paused = true)]
async fn change_storm_gives_larger_entries_not_more() {
    let rig = Fixture::new().await;
    let template = rig.template(swarm()).await;
    let mut last = None;
    for _ in 0..300 {
        last = Some(rig.begin_with(rig.rng.creation("local", template)).await.1);
    }
    assert_eq!(rig.ended(last.unwrap()).await.state(), State::Succeeded);
    sleep(Duration::from_secs(300)).await;
    let quiet = rig.handle.status().applied;
    let looks = rig.outside.count("look");
    sleep(Duration::from_secs(300)).await;
    assert_eq!(rig.handle.status().applied, quiet, "looks that show nothing new write nothing");
    assert!(rig.outside.count("look") - looks >= 300 * 3);

    rig.outside.flap(true);
    sleep(Duration::from_secs(80)).await;
    let before = rig.handle.status().applied;
    let counts = rig.metrics.counts();
    sleep(Duration::from_secs(60)).await;
    let after = rig.metrics.counts();
    let entries = rig.handle.status().applied - before;
    let seen = after.observations - counts.observations;
    let reports = after.reports - counts.reports;
    assert!(seen > 1_000, "this is a storm: {seen} changes in a minute");
    assert!(entries <= 600 + 10 && entries >= reports, "{entries} entries for {seen} changes");
    assert!(seen > 2 * reports, "{seen} in {reports}");
}

#[tokio::test(start_paused = true)]
async fn bay_with_an_open_operation_resumes_before_idle_bays_are_polled() {
    let rig = Fixture::new().await;
    let template = rig.template(swarm()).await;
    let mut bays = Vec::new();
    for _ in 0..60 {
        bays.push(rig.begin_with(rig.rng.creation("local", template)).await);
    }
    for (_, operation) in &bays {
        rig.ended(*operation).await;
    }
    rig.outside.script("create", ScriptedFault::Hangs);
    let (_, operation) = rig.begin_container(bays[30].0).await;
    called(&rig.outside, "create", 1).await;
    let before = rig.outside.journal().len();
    (0..60).for_each(|_| rig.outside.script("look", ScriptedFault::Slow(Duration::from_secs(1))));
    let rig = rig.crash().await;
    called(&rig.outside, "create", 2).await;
    let calls = rig.outside.journal().split_off(before);
    let looks = calls
        .iter()
        .take_while(|called| called.what != "create")
        .filter(|called| called.what == "look")
        .count();
    assert!((1..40).contains(&looks), "its own look comes first, but not everybody's: {looks}");
    assert_eq!(rig.ended(operation).await.state(), State::Succeeded);
    sleep(Duration::from_secs(3)).await;
    let looks = rig.outside.journal().split_off(before).iter().filter(|called| called.what == "look").count();
    assert!(looks >= 60, "nobody waits for long: {looks}");
}

#[tokio::test(start_paused = true)]
async fn a_new_owner_watches_all_nodes_first_and_polls_a_failed_one_out_of_turn() {
    let rig = Fixture::new().await;
    let template = rig.template(swarm()).await;
    let mut creations = Vec::new();
    for _ in 0..80 {
        creations.push(rig.begin_with(rig.rng.creation("local", template)).await.1);
    }
    for operation in creations {
        rig.ended(operation).await;
    }
    // The first 16 need not queue, so this is the last in the queue.
    rig.outside.world(|world| world.watches_until_failure = Some(64));
    (0..80).for_each(|_| rig.outside.script("look", ScriptedFault::Slow(Duration::from_secs(1))));
    let before = rig.outside.journal().len();
    let rig = rig.crash().await;
    called(&rig.outside, "watch_nodes", 64).await;
    sleep(Duration::from_millis(300)).await;
    let looks =
        || rig.outside.journal().split_off(before).iter().filter(|called| called.what == "look").count();
    assert_eq!(looks(), 16 + 16 + 1, "two turns, and the cluster with the failed node");
    sleep(Duration::from_secs(5)).await;
    assert!(looks() >= 80, "{}", looks());
}

#[tokio::test(start_paused = true)]
async fn health_is_unknown_until_polling_resumes() {
    let mut group = Group::listened(Receiver::default()).await;
    let (bay, owner) = group.bay_of_a_follower().await;
    for number in [1, 2, 3] {
        if number != owner.member {
            group.without_drivers(number).await;
        }
    }
    let disk = group.kill(owner.member).await;
    sleep(Duration::from_secs(50)).await;
    assert_eq!(
        group.view(|view| health(view, bay)).await.0,
        Health::Healthy,
        "not at once: a restart is no matter for anybody"
    );
    sleep(Duration::from_secs(30)).await;
    let (now, why) = group.view(|view| health(view, bay)).await;
    assert!(now == Health::Unknown && why.starts_with("the cluster is not being polled: "), "{now:?} {why}");
    group.start(owner.member, disk).await;
    sleep(Duration::from_secs(20)).await;
    assert_eq!(group.view(|view| health(view, bay)).await, (Health::Healthy, "ok".to_owned()));
}

/// A member's orphan report: kinds and clusters, and the drivers that could not be listed.
async fn strays(rig: &Fixture) -> (Vec<(String, ClusterId)>, Vec<String>) {
    let answer = rig
        .handle
        .call(rig.member(), method::STRAYS, Bytes::new(), Instant::now() + Duration::from_secs(30))
        .await
        .unwrap();
    let OrphanReport { things, unseen } = OrphanReport::decode(answer).unwrap();
    (things.into_iter().map(|thing| (thing.what, thing.cluster)).collect(), unseen)
}

#[tokio::test(start_paused = true)]
async fn orphans_of_unknown_bays_are_reported_and_kept() {
    let rig = Fixture::new().await;
    let bay = rig.bay().await;
    rig.created_container(bay).await;
    assert_eq!(strays(&rig).await, (vec![], vec![]), "what a bay has is its owner's");
    let gone = ClusterId::new(rig.uuid());
    rig.outside.leave(gone);
    rig.outside.plant(gone, ContainerId::new(rig.uuid()));
    let left = vec![("container".to_owned(), gone), ("network".to_owned(), gone)];
    assert_eq!(strays(&rig).await, (left.clone(), vec![]));
    sleep(Duration::from_secs(120)).await;
    assert_eq!(strays(&rig).await.0, left, "nobody owns it, so nobody removes it");
    rig.outside
        .script("provision.tagged", ScriptedFault::Fails(Error::Broken("connection refused".to_owned())));
    assert_eq!(strays(&rig).await, (vec![], vec!["local: connection refused".to_owned()]));
}

#[tokio::test(start_paused = true)]
async fn container_from_after_the_backup_is_reported_and_kept() {
    let rig = Fixture::new().await;
    let bay = rig.bay().await;
    rig.created_container(bay).await;
    let backup = rig.backup().await;
    rig.created_container(bay).await;
    let epoch = |view: &dyn View| model::ownership::query::of(view, bay).unwrap().unwrap().epoch;
    let last_index = rig.handle.status().applied;

    let rig = rig.restore(&backup).await;
    sleep(Duration::from_secs(120)).await;
    let new_epoch = rig.read(epoch).await;
    assert!(new_epoch > last_index, "the old group may have used any epoch up to its last index");
    assert_eq!(
        (rig.outside.containers().len(), strays(&rig).await.0),
        (2, vec![("container".to_owned(), bay)])
    );

    let own =
        drivers_core::Mark { cluster: bay, epoch: new_epoch, operation: model::id::OperationId::default() };
    let id = ContainerId::new(rig.uuid());
    rig.outside.world(|world| world.create(&own, id, "late"));
    sleep(Duration::from_secs(120)).await;
    assert_eq!(
        (rig.outside.containers().len(), rig.metrics.counts().orphans),
        (2, 1),
        "the new owner's own orphan is still removed"
    );
}

#[tokio::test(start_paused = true)]
async fn drift_is_repaired_hourly_and_soon_after_a_cluster_stops_responding() {
    let rig = Fixture::new().await;
    rig.outside.world(|world| world.repairs = Some(0));
    rig.bay().await;
    let repairs = || rig.outside.world(|world| world.repairs.unwrap());
    sleep(Duration::from_secs(3700)).await;
    let routine = repairs();
    assert!((1..=2).contains(&routine), "{routine}");
    for _ in 0..100 {
        rig.outside.script("look", ScriptedFault::Fails(Error::Timeout("nothing for 10 s".to_owned())));
    }
    sleep(Duration::from_secs(300)).await;
    assert!((2..=5).contains(&(repairs() - routine)), "{}", repairs() - routine);
}
