//! Pods, services and replication controllers: applied under the owner's epoch, adopted by the next owner,
//! polled, deleted, and removed as orphans.

use std::time::Duration;

use drivers_core::{Error, Mark, WorkloadName};
use model::{
    command::{Command, WorkloadCreate, WorkloadDelete, WorkloadUpdate},
    id::{ClusterId, OperationId, WorkloadId},
    operation::{Operation, State},
    workload::{Workload, WorkloadKind, WorkloadSpec, WorkloadStatus, query},
};
use tokio::time::sleep;

use crate::{fixture::Fixture, scripted::ScriptedFault};

fn spec() -> WorkloadSpec {
    let namespace = "default".to_owned();
    let manifest = "metadata: {name: web}".to_owned();
    WorkloadSpec {
        kind: WorkloadKind::Pod.into(),
        namespace,
        name: "web".to_owned(),
        manifest,
        ..WorkloadSpec::default()
    }
}

async fn stored(rig: &Fixture, id: WorkloadId) -> Option<Workload> {
    rig.read(|view| query::by_id(view, id).unwrap()).await
}

async fn begin(rig: &Fixture, cluster: ClusterId) -> (WorkloadId, OperationId) {
    let id = WorkloadId::new(rig.uuid());
    let operation = OperationId::new(rig.uuid());
    rig.done(Command::WorkloadCreate(WorkloadCreate {
        id,
        cluster,
        spec: spec(),
        operation,
        timeout_ms: 60_000,
        ..Default::default()
    }))
    .await;
    (id, operation)
}

async fn made(rig: &Fixture, cluster: ClusterId) -> WorkloadId {
    let (id, operation) = begin(rig, cluster).await;
    assert_eq!(rig.ended(operation).await.state(), State::Succeeded);
    id
}

async fn delete(rig: &Fixture, id: WorkloadId) -> Operation {
    let operation = OperationId::new(rig.uuid());
    rig.done(Command::WorkloadDelete(WorkloadDelete {
        id,
        expected_revision: 0,
        operation,
        timeout_ms: 60_000,
    }))
    .await;
    rig.ended(operation).await
}

async fn update(rig: &Fixture, id: WorkloadId) -> Operation {
    let operation = OperationId::new(rig.uuid());
    let expected_revision = stored(rig, id).await.unwrap().revision;
    let spec = WorkloadSpec { manifest: "{\"metadata\": {\"name\": \"web\"}}".to_owned(), ..spec() };
    rig.done(Command::WorkloadUpdate(WorkloadUpdate {
        id,
        expected_revision,
        spec,
        operation,
        timeout_ms: 60_000,
        ..Default::default()
    }))
    .await;
    rig.ended(operation).await
}

#[tokio::test(start_paused = true)]
async fn workload_is_applied_updated_and_deleted_under_the_owners_epoch() {
    let rig = Fixture::new().await;
    let bay = rig.kubernetes().await;
    let id = made(&rig, bay).await;
    let record = stored(&rig, id).await.unwrap();
    assert_eq!((record.status(), record.engine_id.is_some()), (WorkloadStatus::Pending, true));
    assert_eq!(update(&rig, id).await.state(), State::Succeeded);
    assert_eq!(delete(&rig, id).await.state(), State::Succeeded);
    assert_eq!(stored(&rig, id).await, None);
    assert_eq!(
        (rig.outside.count("apply"), rig.outside.count("withdraw")),
        (2, 2),
        "what goes is asked for until it is gone"
    );
    let epoch = rig.epoch(bay).await;
    let acted =
        rig.outside.effects().into_iter().filter(|called| matches!(called.what, "apply" | "withdraw"));
    assert!(acted.into_iter().all(|called| called.epoch == epoch && called.shown == epoch));
}

#[tokio::test(start_paused = true)]
async fn dead_owners_workload_is_adopted_not_recreated() {
    let rig = Fixture::new().await;
    let bay = rig.kubernetes().await;
    rig.outside.script("apply", ScriptedFault::Silent(Duration::from_secs(2)));
    let before = rig.outside.made();
    let (id, operation) = begin(&rig, bay).await;
    rig.until("the call is made", |_| (rig.outside.count("apply") == 1).then_some(())).await;
    let rig = rig.crash().await;
    assert_eq!(rig.ended(operation).await.state(), State::Succeeded);
    sleep(Duration::from_secs(10)).await;
    assert_eq!(rig.outside.made(), before + 1, "the late call met what was there");
    assert!(stored(&rig, id).await.unwrap().engine_id.is_some());
}

#[tokio::test(start_paused = true)]
async fn refused_manifest_fails_with_the_engine_message_and_frees_its_name() {
    let rig = Fixture::new().await;
    let bay = rig.kubernetes().await;
    rig.outside.script("apply", ScriptedFault::Fails(Error::Refused("spec.ports: invalid".to_owned())));
    let (id, operation) = begin(&rig, bay).await;
    let ended = rig.ended(operation).await;
    assert_eq!((ended.state(), ended.reason.as_deref()), (State::Failed, Some("spec.ports: invalid")));
    assert_eq!(stored(&rig, id).await, None);
    let id = made(&rig, bay).await;
    assert_eq!(stored(&rig, id).await.unwrap().status(), WorkloadStatus::Pending);
}

#[tokio::test(start_paused = true)]
async fn external_changes_and_deletions_are_observed_promptly() {
    let rig = Fixture::new().await;
    rig.outside.talk();
    let bay = rig.kubernetes().await;
    let id = made(&rig, bay).await;
    sleep(Duration::from_secs(300)).await;
    rig.outside.world(|world| world.place(id, WorkloadStatus::Running));
    sleep(Duration::from_secs(3)).await;
    assert_eq!(stored(&rig, id).await.unwrap().status(), WorkloadStatus::Running);
    rig.outside.world(|world| world.workloads.clear());
    rig.until("it is missed", |view| {
        let seen = query::by_id(view, id).unwrap().unwrap();
        (seen.status() == WorkloadStatus::Failed).then_some(())
    })
    .await;
    assert!(stored(&rig, id).await.unwrap().status_reason.unwrap().contains("pod"));
}

#[tokio::test(start_paused = true)]
async fn workloads_without_a_record_are_swept() {
    let rig = Fixture::new().await;
    let bay = rig.kubernetes().await;
    let id = made(&rig, bay).await;
    let orphan = WorkloadId::new(rig.uuid());
    let mark = Mark { cluster: bay, epoch: 1, operation: OperationId::default() };
    let name = WorkloadName {
        kind: WorkloadKind::Service,
        namespace: "default".to_owned(),
        name: "stray".to_owned(),
    };
    rig.outside.world(|world| world.apply(&mark, orphan, name));
    let gone = |_: &dyn model::View| {
        rig.outside.world(|world| (!world.workloads.contains_key(&orphan)).then_some(()))
    };
    rig.until("the orphan goes", gone).await;
    assert!(rig.outside.world(|world| world.workloads.contains_key(&id)), "what has a record stays");
}

#[tokio::test(start_paused = true)]
async fn workloads_are_deleted_with_their_bay() {
    let rig = Fixture::new().await;
    let bay = rig.kubernetes().await;
    let id = made(&rig, bay).await;
    let operation = rig.begin_delete(bay).await;
    assert_eq!(rig.ended(operation).await.state(), State::Succeeded);
    assert_eq!((stored(&rig, id).await, rig.outside.world(|world| world.workloads.len())), (None, 0));
}
