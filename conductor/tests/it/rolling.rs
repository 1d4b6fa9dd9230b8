//! Rollouts: batches across crashes and owner changes, pauses, and node replacement.

use std::{collections::BTreeMap, time::Duration};

use drivers_core::Error;
use model::{
    Command,
    cluster::Status,
    command::{
        ClusterResize, ClusterRotate, ClusterUpdate, ClusterUpgrade, NodeGroupCreate, NodeGroupDelete,
        OperationPause, OperationRetry,
    },
    id::{ClusterId, NodeGroupId, OperationId},
    nodegroup::{self, NodeGroup},
    operation::{self, Kind, Operation, State},
    template::TemplateSpec,
};
use tokio::time::sleep;

use crate::{
    fixture::{Fixture, swarm},
    fleet::RACKS,
    scripted::{RecordedCall, ScriptedFault},
};

const NAMES: [&str; 5] = [
    "default-worker-002",
    "default-worker-003",
    "default-worker-004",
    "default-worker-005",
    "default-worker-006",
];

/// A bay of one master and five workers.
async fn racks(rig: &Fixture, labels: &[(&str, &str)]) -> ClusterId {
    let labels: BTreeMap<_, _> =
        labels.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
    let (bay, operation) = rig.begin_racks(5, labels).await;
    assert_eq!(rig.ended(operation).await.state(), State::Succeeded);
    assert_eq!(names(rig, bay), [&["default-master-001"], &NAMES[..]].concat());
    bay
}

fn names(rig: &Fixture, bay: ClusterId) -> Vec<String> {
    rig.outside.machines(bay).into_iter().map(|machine| machine.name).collect()
}

async fn resize(
    rig: &Fixture,
    id: ClusterId,
    node_count: u32,
    remove: &[&str],
    max_batch_size: u32,
) -> OperationId {
    let operation = OperationId::new(rig.uuid());
    let remove = remove.iter().map(|name| (*name).to_owned()).collect();
    let command =
        ClusterResize { id, node_count, remove, max_batch_size, operation, ..ClusterResize::default() };
    rig.done(Command::ClusterResize(command)).await;
    operation
}

async fn upgrade(rig: &Fixture, id: ClusterId, max_batch_size: u32) -> OperationId {
    let template = rig.template(TemplateSpec { image_id: "next".to_owned(), ..swarm() }).await;
    let operation = OperationId::new(rig.uuid());
    rig.done(Command::ClusterUpgrade(ClusterUpgrade {
        id,
        template,
        max_batch_size,
        operation,
        ..ClusterUpgrade::default()
    }))
    .await;
    operation
}

async fn operation(rig: &Fixture, id: OperationId) -> Operation {
    rig.read(|view| operation::query::by_id(view, id).unwrap().unwrap()).await
}

/// Waits until the backend has started this batch.
async fn batch(rig: &Fixture, id: OperationId, number: u32, what: &str) {
    rig.until("the batch", |view| {
        let roll = operation::query::by_id(view, id).unwrap().unwrap().roll.unwrap();
        (roll.batches == number && !roll.batch.is_empty()).then_some(())
    })
    .await;
    let before = rig.outside.count(what);
    while rig.outside.count(what) == before {
        sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn named_nodes_are_removed_in_batches_across_owner_crashes() {
    let mut rig = Fixture::new().await;
    let bay = racks(&rig, &[]).await;
    let operation = resize(&rig, bay, 1, &[NAMES[0], NAMES[2], NAMES[1]], 2).await;
    for number in 1..=2 {
        batch(&rig, operation, number, "nodes.remove").await;
        rig = rig.crash().await;
    }
    let ended = rig.ended(operation).await;
    assert_eq!((ended.state(), ended.reason.as_deref()), (State::Succeeded, None));
    assert_eq!(
        names(&rig, bay),
        ["default-master-001", NAMES[3]],
        "those that were named, and then the youngest"
    );
    assert_eq!(
        rig.outside.gone(bay),
        [NAMES[0], NAMES[1], NAMES[2], NAMES[4]],
        "batches in the order of the records"
    );
    assert_eq!(rig.outside.most_out(bay), 2);
    assert_eq!(ended.roll.unwrap().batches, 2);
}

#[tokio::test(start_paused = true)]
async fn upgrade_pauses_between_batches_and_resumes() {
    let mut rig = Fixture::new().await;
    let bay = racks(&rig, &[]).await;
    let id = upgrade(&rig, bay, 2).await;
    batch(&rig, id, 2, "nodes.upgrade").await;
    rig.done(Command::OperationPause(OperationPause { operation: id, paused: true })).await;
    sleep(RACKS.outage * 2).await;
    rig = rig.crash().await;
    sleep(Duration::from_secs(60)).await;
    let upgraded = |rig: &Fixture| {
        rig.outside.machines(bay).iter().filter(|machine| machine.image.as_deref() == Some("next")).count()
    };
    let paused = operation(&rig, id).await;
    assert_eq!(
        (upgraded(&rig), paused.roll.clone().unwrap().done, paused.open_step()),
        (3, 3, None),
        "the batch that was begun, no more"
    );
    rig.done(Command::OperationPause(OperationPause { operation: id, paused: false })).await;
    assert_eq!(rig.ended(id).await.state(), State::Succeeded);
    assert_eq!(
        (upgraded(&rig), rig.outside.most_out(bay), rig.outside.count("fleet.upgrade") > 0),
        (6, 2, true)
    );
    assert_eq!(rig.cluster(bay).await.unwrap().status(), Status::UpdateComplete);
}

#[tokio::test(start_paused = true)]
async fn while_an_upgrade_is_paused_containers_are_served() {
    let rig = Fixture::new().await;
    let bay = racks(&rig, &[]).await;
    let id = upgrade(&rig, bay, 2).await;
    batch(&rig, id, 1, "nodes.upgrade").await;
    rig.done(Command::OperationPause(OperationPause { operation: id, paused: true })).await;
    let container = rig.created_container(bay).await;
    assert_eq!(rig.act(container, Kind::ContainerStart).await.state(), State::Succeeded);
    assert!(operation(&rig, id).await.open());
    rig.done(Command::OperationPause(OperationPause { operation: id, paused: false })).await;
    assert_eq!(rig.ended(id).await.state(), State::Succeeded);
}

#[tokio::test(start_paused = true)]
async fn upgrade_stops_when_it_breaks_nodes() {
    let rig = Fixture::new().await;
    let bay = racks(&rig, &[]).await;
    for name in [NAMES[3], NAMES[4]] {
        rig.outside.set_ready(bay, name, false);
    }
    // Observed only because a rollout is open.
    let id = upgrade(&rig, bay, 2).await;
    batch(&rig, id, 1, "nodes.upgrade").await;
    sleep(Duration::from_secs(100)).await;
    assert!(rig.outside.most_out(bay) <= 3, "one master, and what was down already");
    let ended = rig.ended(id).await;
    assert_eq!(
        ended.state(),
        State::Succeeded,
        "machines that are down come first, and are well again when they are rebuilt"
    );
    assert_eq!(rig.outside.most_out(bay), 3);
}

#[tokio::test(start_paused = true)]
async fn an_engine_that_does_not_drain_still_stops_an_upgrade_at_a_node_that_is_down() {
    let rig = Fixture::new().await;
    let bay = racks(&rig, &[("node_ready_timeout", "30")]).await;
    let id = upgrade(&rig, bay, 1).await;
    batch(&rig, id, 2, "nodes.upgrade").await;
    rig.outside.world(|world| world.reported_down.push(NAMES[0].to_owned()));
    let ended = rig.ended(id).await;
    assert_eq!((ended.state(), ended.roll.unwrap().done), (State::Failed, 1));
    assert!(ended.reason.unwrap().ends_with(&format!("node {} is not ready", NAMES[0])));
}

#[tokio::test(start_paused = true)]
async fn a_batch_is_not_done_until_its_nodes_were_observed() {
    let rig = Fixture::new().await;
    let bay = racks(&rig, &[]).await;
    let id = resize(&rig, bay, 3, &[NAMES[0], NAMES[1]], 1).await;
    batch(&rig, id, 1, "nodes.remove").await;
    for _ in 0..100 {
        rig.outside.script("look", ScriptedFault::Fails(Error::Broken("connection refused".to_owned())));
    }
    sleep(Duration::from_secs(30)).await;
    assert_eq!(
        (operation(&rig, id).await.roll.unwrap().done, rig.outside.gone(bay)),
        (0, vec![NAMES[0].to_owned()])
    );
    rig.outside.heal();
    assert_eq!(rig.ended(id).await.state(), State::Succeeded);
}

#[tokio::test(start_paused = true)]
async fn a_late_call_of_a_batch_is_waited_out_before_the_next_batch() {
    let rig = Fixture::new().await;
    let bay = racks(&rig, &[]).await;
    rig.outside.script("nodes.remove", ScriptedFault::Late(Duration::from_secs(8)));
    let id = resize(&rig, bay, 3, &[NAMES[0], NAMES[1]], 1).await;
    let ended = rig.ended(id).await;
    assert_eq!(ended.state(), State::Succeeded);
    assert_eq!(
        (rig.outside.most_out(bay), rig.outside.gone(bay)),
        (1, vec![NAMES[0].to_owned(), NAMES[1].to_owned()])
    );
}

#[tokio::test(start_paused = true)]
async fn failed_batch_ends_the_operation_and_is_retried_first() {
    let rig = Fixture::new().await;
    let bay = racks(&rig, &[]).await;
    rig.outside
        .script("nodes.remove", ScriptedFault::Fails(Error::Refused("the server is locked".to_owned())));
    let id = resize(&rig, bay, 4, &[NAMES[1]], 1).await;
    let failed = rig.ended(id).await;
    assert_eq!((failed.state(), failed.reason.as_deref()), (State::Failed, Some("the server is locked")));
    assert_eq!(rig.cluster(bay).await.unwrap().status(), Status::UpdateFailed);
    let retry = OperationId::new(rig.uuid());
    rig.done(Command::OperationRetry(OperationRetry { operation: id, retry, secrets: None })).await;
    assert_eq!(rig.ended(retry).await.state(), State::Succeeded);
    assert_eq!(rig.outside.gone(bay), [NAMES[1]]);
}

#[tokio::test(start_paused = true)]
async fn credentials_are_replaced() {
    let rig = Fixture::new().await;
    let bay = racks(&rig, &[]).await;
    let operation = OperationId::new(rig.uuid());
    rig.done(Command::ClusterRotate(ClusterRotate { id: bay, operation, ..ClusterRotate::default() })).await;
    assert_eq!(rig.ended(operation).await.state(), State::Succeeded);
    assert_eq!((rig.outside.count("rotate"), rig.cluster(bay).await.unwrap().credentials), (1, 1));
}

#[tokio::test(start_paused = true)]
async fn missing_node_is_replaced_once_across_owner_crashes() {
    let mut rig = Fixture::new().await;
    let bay = racks(&rig, &[("auto_healing_enabled", "true"), ("auto_healing_after", "120")]).await;
    rig.outside.set_ready(bay, NAMES[1], false);
    sleep(Duration::from_secs(60)).await;
    rig.outside.set_ready(bay, NAMES[1], true);
    sleep(Duration::from_secs(180)).await;
    assert_eq!(rig.outside.count("nodes.replace"), 0, "it came back in time");
    rig.outside.set_ready(bay, NAMES[1], false);
    rig.until("it is seen", |view| {
        model::node::query::of_cluster(view, bay).unwrap().into_iter().find(|node| node.not_ready).map(drop)
    })
    .await;
    rig = rig.crash().await;
    let heal = rig
        .until("it is being replaced", |view| {
            operation::query::open(view, bay)
                .unwrap()
                .into_iter()
                .find(|operation| operation.kind() == Kind::ClusterHeal)
        })
        .await;
    batch(&rig, heal.id, 1, "nodes.replace").await;
    rig = rig.crash().await;
    assert_eq!(rig.ended(heal.id).await.state(), State::Succeeded);
    sleep(Duration::from_secs(600)).await;
    assert_eq!(rig.outside.gone(bay), [NAMES[1]], "one machine was replaced, once");
    assert_eq!(names(&rig, bay).len(), 6);
    let operations = rig.read(|view| operation::query::of_cluster(view, bay, 100).unwrap()).await;
    assert_eq!(operations.iter().filter(|operation| operation.kind() == Kind::ClusterHeal).count(), 1);
    let made = |called: &RecordedCall| called.what == "nodes.replace";
    assert!(
        rig.outside
            .journal()
            .iter()
            .filter(|called| made(called))
            .map(|called| called.epoch)
            .collect::<std::collections::BTreeSet<_>>()
            .len()
            == 2
    );
}

#[tokio::test(start_paused = true)]
async fn failed_node_of_an_undeletable_bay_causes_no_log_writes() {
    let rig = Fixture::new().await;
    let bay = racks(&rig, &[("auto_healing_enabled", "true"), ("auto_healing_after", "60")]).await;
    rig.outside.script("provision.delete", ScriptedFault::Fails(Error::Refused("it is locked".to_owned())));
    let deletion = rig.begin_delete(bay).await;
    assert_eq!(rig.ended(deletion).await.state(), State::Failed);
    rig.outside.set_ready(bay, NAMES[1], false);
    rig.until("it is seen", |view| {
        model::node::query::of_cluster(view, bay).unwrap().into_iter().find(|node| node.not_ready).map(drop)
    })
    .await;
    sleep(Duration::from_secs(300)).await;
    let before = rig.handle.status().applied;
    sleep(Duration::from_secs(100)).await;
    let entries = rig.handle.status().applied - before;
    assert!(entries < 10, "it is not to be replaced, and nobody asks for that again and again: {entries}");
}

#[tokio::test]
async fn grouped_nodes_pass_the_contract() {
    let outside = crate::scripted::ScriptedBackend::default();
    let registry = outside.registry();
    let desired = drivers_core::DesiredCluster {
        id: uuid::Uuid::from_u128(77).into(),
        coe: "swarm".to_owned(),
        driver: "racks".to_owned(),
        template: TemplateSpec { image_id: "first".to_owned(), ..TemplateSpec::default() },
        ..drivers_core::DesiredCluster::default()
    };
    tokio::time::pause();
    drivers_contract::nodes(&registry, &desired, 1).await.unwrap();
    drivers_contract::without_nodes(
        &registry,
        &drivers_core::DesiredCluster { driver: "local".to_owned(), ..desired },
        1,
    )
    .await
    .unwrap();
}

#[tokio::test(start_paused = true)]
async fn node_groups_are_created_and_deleted_across_owner_crashes() {
    let mut rig = Fixture::new().await;
    let bay = racks(&rig, &[]).await;
    let group = NodeGroupId::new(rig.uuid());
    let made = OperationId::new(rig.uuid());
    let gone = OperationId::new(rig.uuid());
    let spec = NodeGroup {
        id: group,
        cluster: bay,
        name: "gpu".to_owned(),
        role: "gpu".to_owned(),
        node_count: 2,
        ..NodeGroup::default()
    };
    rig.done(Command::NodeGroupCreate(NodeGroupCreate { group: spec, operation: made, warning: None })).await;
    assert_eq!(rig.ended(made).await.state(), State::Succeeded);
    assert_eq!(names(&rig, bay)[6..], ["gpu-007", "gpu-008"]);
    rig.until("its machines are seen", |view| {
        let seen = model::node::query::of_cluster(view, bay).unwrap();
        (seen.iter().filter(|node| node.group.as_deref() == Some("gpu")).count() == 2).then_some(())
    })
    .await;
    rig.done(Command::NodeGroupDelete(NodeGroupDelete { id: group, expected_revision: 0, operation: gone }))
        .await;
    batch(&rig, gone, 1, "nodes.remove").await;
    rig = rig.crash().await;
    assert_eq!(rig.ended(gone).await.state(), State::Succeeded);
    assert_eq!(names(&rig, bay), [&["default-master-001"], &NAMES[..]].concat());
    assert_eq!(rig.read(move |view| nodegroup::query::by_id(view, group).unwrap()).await, None);
}

#[tokio::test(start_paused = true)]
async fn failed_node_in_a_deleting_group_is_skipped_and_hides_no_other() {
    let rig = Fixture::new().await;
    let bay = racks(&rig, &[("auto_healing_enabled", "true"), ("auto_healing_after", "60")]).await;
    let group = NodeGroupId::new(rig.uuid());
    let made = OperationId::new(rig.uuid());
    let gone = OperationId::new(rig.uuid());
    let spec = NodeGroup {
        id: group,
        cluster: bay,
        name: "gpu".to_owned(),
        role: "gpu".to_owned(),
        node_count: 1,
        ..NodeGroup::default()
    };
    rig.done(Command::NodeGroupCreate(NodeGroupCreate { group: spec, operation: made, warning: None })).await;
    assert_eq!(rig.ended(made).await.state(), State::Succeeded);
    rig.until("its machine is seen", |view| {
        model::node::query::of_cluster(view, bay)
            .unwrap()
            .into_iter()
            .find(|node| node.group.as_deref() == Some("gpu"))
            .map(drop)
    })
    .await;
    rig.outside
        .script("nodes.remove", ScriptedFault::Fails(Error::Refused("the server is locked".to_owned())));
    rig.done(Command::NodeGroupDelete(NodeGroupDelete { id: group, expected_revision: 0, operation: gone }))
        .await;
    assert_eq!(rig.ended(gone).await.state(), State::Failed);
    rig.outside.set_ready(bay, "gpu-007", false);
    sleep(Duration::from_secs(100)).await;
    rig.outside.set_ready(bay, NAMES[1], false);
    sleep(Duration::from_secs(300)).await;
    assert_eq!(rig.outside.gone(bay), [NAMES[1]]);
}

#[tokio::test(start_paused = true)]
async fn rollback_removes_nodes_of_a_failed_scale_up() {
    let rig = Fixture::new().await;
    let bay = racks(&rig, &[]).await;
    // The machines are made before this call fails.
    rig.outside.script("provision.update", ScriptedFault::Fails(Error::Refused("no room".to_owned())));
    let grow = OperationId::new(rig.uuid());
    let back = OperationId::new(rig.uuid());
    let update = ClusterUpdate {
        id: bay,
        node_count: Some(7),
        operation: grow,
        rollback: Some(back),
        ..ClusterUpdate::default()
    };
    rig.done(Command::ClusterUpdate(update)).await;
    assert_eq!(rig.ended(grow).await.state(), State::Failed);
    let ended = rig.ended(back).await;
    assert_eq!((ended.state(), ended.rollback_of), (State::Succeeded, Some(grow)));
    let cluster = rig.cluster(bay).await.unwrap();
    assert_eq!(
        (cluster.status(), cluster.status_reason.as_deref()),
        (Status::RollbackComplete, Some("no room"))
    );
    assert_eq!(names(&rig, bay)[1..], NAMES);
}
