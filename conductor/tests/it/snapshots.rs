//! A project's share of the slots and of the store for snapshots. Each scripted snapshot has 4 MiB.

use std::time::Duration;

use conductor::Settings;
use model::{
    Actor, Command,
    command::{RaiseVersion, SnapshotCreate, SnapshotDelete, TemplateCreate},
    id::{ClusterId, SnapshotId},
    snapshot::{self, Snapshot, State, Trigger},
    version::Coverage,
};
use raft::Write;
use tokio::time::{Instant, sleep};

use crate::fixture::{Fixture, actor, swarm};

async fn write(fixture: &Fixture, project: &str, command: Command) {
    let write =
        Write { actor: Some(Actor { project_id: project.to_owned(), ..actor() }), ..Write::system(command) };
    fixture
        .handle
        .write(write, Instant::now() + Duration::from_secs(5))
        .await
        .unwrap()
        .outcome
        .into_result()
        .unwrap();
}

async fn start() -> Fixture {
    let fixture =
        Fixture::with(Settings { snapshot_quota: (10 << 20, Coverage::New), ..Settings::default() }).await;
    fixture.done(Command::RaiseVersion(RaiseVersion { version: model::VERSION })).await;
    fixture
}

async fn cluster<'a>(fixture: &Fixture, project: &'a str) -> (&'a str, ClusterId) {
    let create = fixture.rng.creation("local", fixture.uuid().into());
    write(
        fixture,
        project,
        Command::TemplateCreate(TemplateCreate { id: create.template_id, spec: swarm() }),
    )
    .await;
    write(fixture, project, Command::ClusterCreate(create.clone())).await;
    fixture.ended(create.operation).await;
    (project, create.id)
}

/// Returns a snapshot a few seconds after its request.
async fn take(fixture: &Fixture, (project, cluster): (&str, ClusterId), trigger: Trigger) -> Snapshot {
    let id: SnapshotId = fixture.uuid().into();
    write(
        fixture,
        project,
        Command::SnapshotCreate(SnapshotCreate { cluster, snapshot: id, trigger: trigger.into() }),
    )
    .await;
    sleep(Duration::from_secs(10)).await;
    fixture.read(|view| snapshot::by_id(view, cluster, id).unwrap().unwrap()).await
}

#[tokio::test(start_paused = true)]
async fn slow_clusters_of_one_project_delay_no_other() {
    let fixture = start().await;
    for trigger in [Trigger::Manual, Trigger::MasterChange] {
        for attempts in [1, 1, 0, 0] {
            let slow = cluster(&fixture, "a").await;
            fixture.outside.world(|world| world.slow_etcd.push(slow.1));
            assert_eq!(take(&fixture, slow, trigger).await.attempts, attempts);
        }
        assert_eq!(take(&fixture, cluster(&fixture, "b").await, trigger).await.state(), State::Ready);
    }
}

#[tokio::test(start_paused = true)]
async fn a_full_quota_refuses_only_the_routine_snapshots_of_its_project() {
    let fixture = start().await;
    let one = cluster(&fixture, "a").await;
    let two = cluster(&fixture, "a").await;
    let foreign = cluster(&fixture, "b").await;
    let stored =
        [take(&fixture, one, Trigger::Manual).await.id, take(&fixture, two, Trigger::Schedule).await.id];
    let refused = take(&fixture, one, Trigger::Manual).await;
    assert!(
        refused.state() == State::Failed && refused.error().contains("quota of 10 MiB, of which 8 MiB"),
        "{refused:?}"
    );
    assert_eq!(fixture.outside.world(|world| world.snapshots.clone()), stored);

    write(&fixture, "a", Command::SnapshotDelete(SnapshotDelete { cluster: one.1, snapshot: stored[0] }))
        .await;
    for (cluster, trigger) in
        [(one, Trigger::Manual), (one, Trigger::MasterChange), (foreign, Trigger::Manual)]
    {
        assert_eq!(take(&fixture, cluster, trigger).await.state(), State::Ready);
    }
}
