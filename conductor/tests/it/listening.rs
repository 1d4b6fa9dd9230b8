//! Engine events bring polls forward, stay cheap in bursts, and share one stream.

use std::time::Duration;

use conductor::Settings;
use model::{container::ContainerStatus, id::ContainerId, operation::Kind};
use tokio::time::sleep;

use crate::fixture::Fixture;

async fn s(seconds: u64) {
    sleep(Duration::from_secs(seconds)).await;
}

/// One long-idle bay with a container, on an engine that emits events.
async fn quiet() -> (Fixture, ContainerId) {
    let rig = Fixture::new().await;
    rig.outside.talk();
    let bay = rig.bay().await;
    let container = rig.created_container(bay).await;
    s(300).await;
    (rig, container)
}

/// A poll has just run, so none is due for ten seconds.
async fn looked(rig: &Fixture, container: ContainerId) -> usize {
    rig.outside.set_status(container, ContainerStatus::Paused);
    s(2).await;
    let before = rig.outside.count("look");
    rig.outside.set_status(container, ContainerStatus::Running);
    s(2).await;
    assert_eq!(rig.outside.count("look"), before + 1);
    before + 1
}

#[tokio::test(start_paused = true)]
async fn backend_events_are_seen_within_a_second() {
    let (rig, container) = quiet().await;
    looked(&rig, container).await;
    rig.outside.set_status(container, ContainerStatus::Stopped);
    s(1).await;
    assert_eq!(rig.container(container).await.unwrap().status(), ContainerStatus::Stopped);
}

#[tokio::test(start_paused = true)]
async fn event_storm_costs_one_poll_per_second() {
    let (rig, container) = quiet().await;
    let before = looked(&rig, container).await;
    for number in 0..2_000 {
        let status = if number % 2 == 0 { ContainerStatus::Stopped } else { ContainerStatus::Running };
        rig.outside.set_status(container, status);
        sleep(Duration::from_millis(5)).await;
    }
    let looks = rig.outside.count("look") - before;
    assert!((5..=11).contains(&looks), "{looks} in ten seconds");
    s(4).await;
    assert!(rig.outside.count("look") - before <= looks + 2, "what came during the last look, and no more");
}

#[tokio::test(start_paused = true)]
async fn own_changes_cause_no_poll() {
    let (rig, container) = quiet().await;
    let before = looked(&rig, container).await;
    rig.act(container, Kind::ContainerStop).await;
    rig.act(container, Kind::ContainerStart).await;
    s(4).await;
    assert_eq!(rig.outside.count("look"), before);
}

#[tokio::test(start_paused = true)]
async fn one_event_stream_per_engine_while_it_has_bays() {
    let mut rig = Fixture::new().await;
    rig.outside.talk();
    let mut bays = Vec::new();
    for _ in 0..5 {
        bays.push(rig.bay().await);
    }
    s(30).await;
    assert_eq!(rig.outside.listeners(), 1);
    let last = bays.pop().unwrap();
    for bay in bays {
        let deletion = rig.begin_delete(bay).await;
        rig.ended(deletion).await;
    }
    s(30).await;
    assert_eq!(rig.outside.listeners(), 1);
    let deletion = rig.begin_delete(last).await;
    rig.ended(deletion).await;
    s(1).await;
    assert_eq!(rig.outside.listeners(), 0, "nobody is left to listen for");
    rig.bay().await;
    s(30).await;
    assert_eq!(rig.outside.listeners(), 1);
    rig.stop().await;
    assert_eq!(rig.outside.listeners(), 0, "nothing outlives the conductor");
}

#[tokio::test(start_paused = true)]
async fn streams_are_limited_by_the_setting_and_a_free_place_is_taken() {
    let rig = Fixture::with(Settings { watches: 2, ..Settings::default() }).await;
    rig.outside.talk();
    rig.outside.world(|world| world.separate_streams = true);
    let bays = [rig.bay().await, rig.bay().await, rig.bay().await];
    for (bay, streams) in bays.into_iter().zip([2, 2, 1]) {
        s(80).await;
        assert_eq!(rig.outside.listeners(), streams);
        let deletion = rig.begin_delete(bay).await;
        rig.ended(deletion).await;
    }
}

#[tokio::test(start_paused = true)]
async fn broken_stream_reopens_without_a_poll_storm() {
    let (rig, container) = quiet().await;
    let before = looked(&rig, container).await;
    rig.outside.talk();
    s(2).await;
    assert_eq!((rig.outside.listeners(), rig.outside.count("look")), (1, before));
    rig.outside.set_status(container, ContainerStatus::Stopped);
    s(1).await;
    assert_eq!(rig.container(container).await.unwrap().status(), ContainerStatus::Stopped);
}

#[tokio::test(start_paused = true)]
async fn watch_on_idle_bays_changes_nothing() {
    let (rig, _) = quiet().await;
    let before = rig.outside.count("look");
    s(720).await;
    // Every 60 to 72 s.
    let looks = rig.outside.count("look") - before;
    assert!((10..=12).contains(&looks), "{looks}");
}
