//! Members with different Docker Engines: a bay is only created, used and deleted on the engine that holds
//! it.

use std::time::Duration;

use conductor::Settings;
use drivers_core::engine_id;
use model::{
    Command,
    cluster::{self, Cluster, Health},
    command::{ClusterDelete, MemberDrain, OperationRetry, Pin},
    id::{ClusterId, OperationId},
    operation::{Kind, State},
};
use raft::platform::RandomSource;
use tokio::time::sleep;

use crate::{
    fixture::Fixture,
    group::Group,
    scripted::{ScriptedBackend, ScriptedFault},
};

/// Longer than a lease, the balancing interval and the longest polling interval.
const SETTLE: Duration = Duration::from_secs(90);

fn set_id(outside: &ScriptedBackend, id: &str) {
    outside.world(|world| world.engine_id = Some(id.to_owned()));
}

/// Puts an empty engine with another ID behind the same endpoint.
fn replace_engine(outside: &ScriptedBackend) {
    set_id(outside, "other");
    outside.world(|world| world.networks.clear());
}

fn recorded(cluster: &Cluster) -> Option<&str> {
    engine_id::recorded(cluster).1
}

async fn rig() -> Fixture {
    let rig = Fixture::with(Settings { attempts: 2, ..Settings::default() }).await;
    set_id(&rig.outside, "first");
    rig
}

async fn read(group: &Group, id: ClusterId) -> Cluster {
    group.view(|view| cluster::query::by_id(view, id).unwrap().unwrap()).await
}

async fn begin_delete(group: &Group, id: ClusterId) -> OperationId {
    let operation = OperationId::new(group.rng.uuid());
    group
        .write(Command::ClusterDelete(ClusterDelete {
            id,
            expected_revision: 0,
            operation,
            force: false,
            deletes_volumes: false,
        }))
        .await;
    operation
}

async fn pin(group: &Group, cluster: ClusterId, member: u64) {
    group.write(Command::Pin(Pin { cluster, member })).await;
    group.owner_when(cluster, |row| row.member == member).await;
}

async fn restart_all(group: &mut Group) {
    for number in 1..=3 {
        let disk = group.kill(number).await;
        group.start(number, disk).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_bay_fails_over_only_to_a_member_with_its_engine() {
    let shared = ScriptedBackend::default();
    let own = ScriptedBackend::default();
    set_id(&shared, "shared");
    set_id(&own, "own");
    let mut group = Group::with_backends([&shared, &own, &shared]).await;
    sleep(SETTLE).await;
    let mut bays = Vec::new();
    for number in 0..6 {
        bays.push(group.bay(&format!("bay{number}")).await);
    }
    let (on_own, on_shared): (Vec<_>, Vec<_>) =
        bays.into_iter().partition(|bay| own.world(|world| world.networks.contains_key(bay)));
    assert_eq!((on_own.len(), on_shared.len()), (2, 4));

    let disk = group.kill(1).await;
    sleep(SETTLE).await;
    for bay in on_shared {
        assert_eq!(group.owner(bay).await.unwrap().member, 3);
    }
    group.start(1, disk).await;

    let disk = group.kill(2).await;
    let delete = begin_delete(&group, on_own[0]).await;
    sleep(SETTLE).await;
    assert!(group.operation(delete).await.open(), "no running member can delete it");
    group.start(2, disk).await;
    assert_eq!(group.ended(delete).await.state(), State::Succeeded);
    assert_eq!((own.networks(), shared.networks(), shared.count("provision.delete")), (1, 4, 0));
}

#[tokio::test(start_paused = true)]
async fn an_owner_with_another_engine_deletes_nothing() {
    let rig = rig().await;
    let bay = rig.bay().await;
    let container = rig.created_container(bay).await;
    replace_engine(&rig.outside);

    let delete = rig.ended(rig.begin_delete(bay).await).await;
    assert_eq!((delete.state(), rig.outside.count("provision.delete")), (State::Failed, 0));
    assert!(delete.reason.unwrap().contains("on the Docker Engine first"));
    assert!(rig.container(container).await.is_some());

    let operation = OperationId::new(rig.uuid());
    rig.done(Command::ClusterDelete(ClusterDelete {
        id: bay,
        expected_revision: 0,
        operation,
        force: true,
        deletes_volumes: false,
    }))
    .await;
    let forced = rig.ended(operation).await;
    assert_eq!(forced.state(), State::Succeeded);
    assert!(forced.left.iter().any(|left| left.id.ends_with("@first")), "{:?}", forced.left);
}

#[tokio::test(start_paused = true)]
async fn an_owner_with_another_engine_reports_it_and_leaves_containers_alone() {
    let rig = rig().await;
    let bay = rig.bay().await;
    let container = rig.created_container(bay).await;
    replace_engine(&rig.outside);
    let rig = rig.crash().await;
    sleep(SETTLE).await;
    let observed = rig.cluster(bay).await.unwrap().observed.unwrap();
    assert_eq!(observed.health(), Health::Unknown);
    assert!(observed.health_reason["api"].contains("on the Docker Engine first"), "{observed:?}");
    assert_eq!(rig.act(container, Kind::ContainerDelete).await.state(), State::Failed);
    assert_eq!(rig.outside.count("remove"), 0);
}

#[tokio::test(start_paused = true)]
async fn an_interrupted_create_is_not_repeated_on_another_engine() {
    let rig = rig().await;
    (0..2).for_each(|_| rig.outside.script("provision.create", ScriptedFault::AnswerLost));
    let (bay, operation) = rig.begin_bay().await;
    assert_eq!((rig.ended(operation).await.state(), rig.outside.networks()), (State::Failed, 1));
    assert_eq!(recorded(&rig.cluster(bay).await.unwrap()), Some("first"));
    replace_engine(&rig.outside);
    let retry = OperationId::new(rig.uuid());
    rig.done(Command::OperationRetry(OperationRetry { operation, retry, secrets: None })).await;
    assert_eq!((rig.ended(retry).await.state(), rig.outside.networks()), (State::Failed, 0));
}

#[tokio::test(start_paused = true)]
async fn a_bay_follows_an_engine_that_only_changed_its_id() {
    let rig = rig().await;
    let bay = rig.bay().await;
    set_id(&rig.outside, "renamed");
    let rig = rig.crash().await;
    sleep(SETTLE).await;
    let cluster = rig.cluster(bay).await.unwrap();
    assert_eq!(
        (recorded(&cluster), cluster.observed.as_ref().unwrap().health()),
        (Some("renamed"), Health::Healthy)
    );
    assert_eq!(rig.ended(rig.begin_delete(bay).await).await.state(), State::Succeeded);
}

#[tokio::test(start_paused = true)]
async fn bays_without_a_recorded_engine_keep_working_on_a_shared_engine() {
    let mut group = Group::new().await;
    let kept = group.bay("kept").await;
    let removed_by_hand = group.bay("removed").await;
    assert_eq!(recorded(&read(&group, kept).await), None);
    group.outside.world(|world| world.networks.remove(&removed_by_hand));
    set_id(&group.outside, "shared");
    restart_all(&mut group).await;
    sleep(SETTLE).await;
    assert_eq!(recorded(&read(&group, kept).await), Some("shared"));
    group.created_container(kept).await;
    for bay in [kept, removed_by_hand] {
        assert_eq!(group.ended(begin_delete(&group, bay).await).await.state(), State::Succeeded);
    }
    assert_eq!(group.outside.networks(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_bay_without_a_recorded_engine_is_deleted_only_where_it_is_found() {
    let engines = [(); 3].map(|()| ScriptedBackend::default());
    let mut group = Group::with_backends(engines.each_ref()).await;
    let bay = group.bay("old").await;
    let home = group.owner(bay).await.unwrap().member;
    pin(&group, bay, home % 3 + 1).await;
    engines.iter().zip(["a", "b", "c"]).for_each(|(engine, id)| set_id(engine, id));
    // Keeps the bay away from its engine, where a restart could otherwise put it.
    group.write(Command::MemberDrain(MemberDrain { member: home, draining: true })).await;
    restart_all(&mut group).await;
    sleep(SETTLE).await;

    let delete = begin_delete(&group, bay).await;
    sleep(Duration::from_secs(30)).await;
    let waiting = group.operation(delete).await;
    assert!(
        waiting.open() && format!("{:?}", waiting.steps).contains("its engine is not recorded"),
        "{waiting:?}"
    );
    group.write(Command::MemberDrain(MemberDrain { member: home, draining: false })).await;
    group.write(Command::Pin(Pin { cluster: bay, member: home })).await;
    assert_eq!(group.ended(delete).await.state(), State::Succeeded);
    assert_eq!(engines.each_ref().map(ScriptedBackend::networks), [0; 3]);
}
