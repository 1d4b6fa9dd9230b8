//! Operations that are cancelled, retried, superseded and forced while a worker runs them.

use std::{sync::Arc, time::Duration};

use conductor::Settings;
use drivers_core::{Error, KeyStore};
use model::{
    Command,
    cluster::Status,
    command::{ClusterDelete, ClusterUpdate, OperationCancel, OperationRetry},
    id::{ClusterId, OperationId},
    operation::{Kind, State, StepOutcome},
};
use openstack_client::{Credentials, HttpTransport, Limits, Secret, Session};
use tokio::time::{Instant, sleep};

use crate::{fixture::Fixture, scripted::ScriptedFault};

async fn called(rig: &Fixture, what: &str, times: usize) {
    while rig.outside.count(what) < times {
        sleep(Duration::from_millis(10)).await;
    }
}

async fn resize(rig: &Fixture, id: ClusterId, node_count: u32) -> OperationId {
    let operation = OperationId::new(rig.uuid());
    rig.done(Command::ClusterUpdate(ClusterUpdate {
        id,
        node_count: Some(node_count),
        operation,
        ..ClusterUpdate::default()
    }))
    .await;
    operation
}

async fn delete(rig: &Fixture, id: ClusterId, force: bool) -> OperationId {
    let operation = OperationId::new(rig.uuid());
    rig.done(Command::ClusterDelete(ClusterDelete {
        id,
        expected_revision: 0,
        operation,
        force,
        deletes_volumes: false,
    }))
    .await;
    operation
}

async fn retry(rig: &Fixture, operation: OperationId) -> OperationId {
    let retry = OperationId::new(rig.uuid());
    rig.done(Command::OperationRetry(OperationRetry { operation, retry, secrets: None })).await;
    retry
}

#[tokio::test(start_paused = true)]
async fn a_call_whose_operation_is_cancelled_is_dropped_and_the_next_one_runs() {
    let rig = Fixture::new().await;
    let bay = rig.bay().await;
    let id = rig.created_container(bay).await;
    rig.outside.script("start", ScriptedFault::Hangs);
    let (start, _) = rig.begin_act(id, Kind::ContainerStart).await;
    called(&rig, "start", 1).await;
    rig.done(Command::OperationCancel(OperationCancel { operation: start })).await;
    let cancelled = Instant::now();
    assert_eq!(rig.act(id, Kind::ContainerStop).await.state(), State::Succeeded);
    assert!(
        cancelled.elapsed() > Duration::from_secs(14),
        "the dropped call could still act for {:?} only",
        cancelled.elapsed()
    );
    let ended = rig.ended(start).await;
    assert_eq!((ended.state(), ended.steps[0].outcome()), (State::Cancelled, StepOutcome::Unknown));
}

#[tokio::test(start_paused = true)]
async fn refused_operation_succeeds_on_retry() {
    let rig = Fixture::new().await;
    rig.outside.script("provision.create", ScriptedFault::Fails(Error::Refused("no valid host".to_owned())));
    let (bay, create) = rig.begin_bay().await;
    assert_eq!(rig.ended(create).await.state(), State::Failed);
    assert_eq!(rig.cluster(bay).await.unwrap().status_reason.as_deref(), Some("no valid host"));
    let again = retry(&rig, create).await;
    let ended = rig.ended(again).await;
    assert_eq!((ended.state(), ended.retry_of), (State::Succeeded, Some(create)));
    assert_eq!(rig.cluster(bay).await.unwrap().status(), Status::CreateComplete);
    assert_eq!(rig.outside.networks(), 1);
}

#[tokio::test(start_paused = true)]
async fn last_of_several_resizes_wins() {
    let rig = Fixture::new().await;
    let bay = rig.bay().await;
    rig.outside.script("provision.update", ScriptedFault::Hangs);
    let first = resize(&rig, bay, 5).await;
    called(&rig, "provision.update", 1).await;
    let second = resize(&rig, bay, 3).await;
    let third = resize(&rig, bay, 4).await;
    assert_eq!(rig.ended(third).await.state(), State::Succeeded);
    for overtaken in [first, second] {
        assert_eq!(rig.ended(overtaken).await.state(), State::Superseded);
    }
    assert_eq!(rig.outside.count("provision.update"), 2, "the second was never begun");
    assert_eq!(rig.cluster(bay).await.unwrap().status(), Status::UpdateComplete);
    let groups = rig.read(|view| model::nodegroup::query::of_cluster(view, bay).unwrap()).await;
    assert_eq!(model::nodegroup::query::counts(&groups).nodes, 4);
}

#[tokio::test(start_paused = true)]
async fn refused_deletion_can_be_forced_and_lists_leftovers() {
    let rig = Fixture::new().await;
    let bay = rig.bay().await;
    rig.created_container(bay).await;
    let refused = || ScriptedFault::Fails(Error::Refused("it is locked".to_owned()));
    rig.outside.script("provision.delete", refused());
    let operation = delete(&rig, bay, false).await;
    assert_eq!(rig.ended(operation).await.state(), State::Failed);
    assert_eq!(rig.cluster(bay).await.unwrap().status(), Status::DeleteFailed);
    rig.outside.script("provision.delete", refused());
    let operation = delete(&rig, bay, true).await;
    let ended = rig.ended(operation).await;
    assert_eq!(
        (ended.state(), ended.reason.as_deref()),
        (State::Succeeded, Some("forced deletion left 2 resources behind"))
    );
    let left: Vec<_> = ended.left.iter().map(|left| (left.what.as_str(), left.id.as_str())).collect();
    assert_eq!(left, [("local", "network-1"), ("container", "outside-2")]);
    assert_eq!(ended.steps[0].reason.as_deref(), Some("it is locked"));
    assert!(rig.cluster(bay).await.is_none());
}

#[tokio::test(start_paused = true)]
async fn a_forced_deletion_names_the_keys_that_it_leaves_in_barbican() {
    // Nothing listens there: the bay has no CA keys, and the deletion never reaches that stage.
    let credentials = Credentials::Application { id: "i".to_owned(), secret: Secret::new("s") };
    let session = Session::new(
        "http://127.0.0.1:1",
        credentials,
        Arc::new(HttpTransport::new(Limits::default(), None).unwrap()),
    );
    let rig =
        Fixture::with(Settings { key_store: Some(Arc::new(KeyStore::new(session))), ..Settings::default() })
            .await;
    let bay = rig.bay().await;
    rig.outside.script("provision.delete", ScriptedFault::Fails(Error::Refused("it is locked".to_owned())));
    let ended = rig.ended(delete(&rig, bay, true).await).await;
    let left: Vec<_> = ended.left.iter().map(|left| format!("{} {}", left.what, left.name)).collect();
    assert_eq!(left, [format!("local jeroboam-{bay}"), format!("secrets jeroboam-{bay}")]);
}

#[tokio::test(start_paused = true)]
async fn a_forced_deletion_that_works_leaves_nothing() {
    let rig = Fixture::new().await;
    let bay = rig.bay().await;
    rig.created_container(bay).await;
    let operation = delete(&rig, bay, true).await;
    let ended = rig.ended(operation).await;
    assert_eq!((ended.state(), ended.left.len()), (State::Succeeded, 0));
    assert_eq!((rig.outside.networks(), rig.outside.containers().len()), (0, 0));
}

/// A driver panic costs one attempt; it must not stop the cluster's worker until the next resync.
#[tokio::test(start_paused = true)]
async fn panicking_step_is_retried_and_blocks_nothing_else() {
    let rig = Fixture::new().await;
    let bay = rig.bay().await;
    let first = rig.created_container(bay).await;
    let second = rig.created_container(bay).await;
    let made = rig.outside.made();
    let began = Instant::now();
    rig.outside.script("start", ScriptedFault::Panics);
    let (start, _) = rig.begin_act(first, Kind::ContainerStart).await;
    called(&rig, "start", 1).await;
    assert_eq!(rig.act(second, Kind::ContainerStart).await.state(), State::Succeeded);
    assert!(began.elapsed() < Duration::from_secs(2), "another container waited {:?}", began.elapsed());
    let ended = rig.ended(start).await;
    assert_eq!((ended.state(), ended.attempts()), (State::Succeeded, 2));
    assert!(began.elapsed() < Duration::from_secs(20), "it was tried again only after {:?}", began.elapsed());
    assert_eq!(rig.outside.made(), made);
}

/// A leader paused for longer than a lease finds all members silent, including itself. It must grant leases
/// again even though no member can take over their clusters.
#[tokio::test(start_paused = true)]
async fn paused_leader_resumes_granting_leases() {
    let rig = Fixture::new().await;
    let bay = rig.bay().await;
    let id = rig.created_container(bay).await;
    for _ in 0..5 {
        tokio::time::advance(Duration::from_secs(7)).await;
        sleep(Duration::from_millis(700)).await;
    }
    let began = Instant::now();
    assert_eq!(rig.act(id, Kind::ContainerStart).await.state(), State::Succeeded);
    assert!(began.elapsed() < Duration::from_secs(30), "it took {:?}", began.elapsed());
}
