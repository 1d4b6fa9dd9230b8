//! A member that cannot keep up: its application runtime is busy, its tasks miss change notifications, or too
//! many polls are due.

use std::{sync::Arc, time::Duration};

use conductor::{Bays, Conductor, Settings};
use futures::future::join_all;
use model::{cluster::Status, operation::State};
use raft::platform::Executor;
use storage::{Expect, SimDisk, Store};
use tokio::time::{Instant, sleep};
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};
use uuid::Uuid;

use crate::{
    fixture::{Counting, Fixture, LIMIT, boot, swarm},
    scripted::{ScriptedBackend, ScriptedFault},
};

#[tokio::test(start_paused = true)]
async fn lease_survives_a_busy_runtime_but_not_a_stopped_one() {
    let disk = SimDisk::new(1);
    let rng = Arc::new(Counting::default());
    let store = Store::create(disk.attach(), Uuid::from_u128(77), 1).await.unwrap();
    raft::bootstrap(boot(store, &rng), Instant::now() + LIMIT).await.unwrap().abort().await;
    // Nothing drives this runtime, so none of its tasks ever runs.
    let application = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let mut stalled = boot(Store::open(disk.attach(), Expect::default()).unwrap(), &rng);
    stalled.platform.rest = Executor::new(application.handle().clone());
    let member = raft::restart(stalled).await.unwrap();
    let conductor =
        Conductor::new(member.handle(), ScriptedBackend::default().registry(), Settings::default(), rng);
    let metrics = conductor.metrics();
    member.handle().serve(conductor.answers());
    let _running = AbortOnDropHandle::new(tokio::spawn(conductor.run(CancellationToken::new())));

    sleep(Duration::from_secs(25)).await;
    let busy = metrics.counts();
    sleep(Duration::from_secs(15)).await;
    let stopped = metrics.counts();
    sleep(Duration::from_secs(15)).await;
    application.shutdown_background();
    assert!(busy.grants >= 15 && busy.lapses == 0, "{} grants, {} expirations", busy.grants, busy.lapses);
    assert_eq!((stopped.lapses, metrics.counts().grants), (1, stopped.grants));
}

#[tokio::test(start_paused = true)]
async fn missed_notifications_delay_no_operation_and_miscount_no_cluster() {
    // A burst of writes is one batch with several notifications, of which only the last is kept.
    let rig = Fixture::with_raft(raft::Settings { changes_capacity: 1, ..raft::Settings::default() }).await;
    let template = rig.template(swarm()).await;
    let begun = join_all((0..200).map(|_| rig.begin_with(rig.rng.creation("local", template)))).await;
    join_all(begun.iter().map(|(_, operation)| rig.ended(*operation))).await;
    sleep(Duration::from_secs(2)).await;
    assert_eq!(rig.metrics.counts().bays, Bays::from([((Status::CreateComplete, "swarm"), 200)]));

    let began = Instant::now();
    for (_, operation) in join_all(begun.iter().map(|(cluster, _)| rig.begin_container(*cluster))).await {
        assert_eq!(rig.ended(operation).await.state(), State::Succeeded);
    }
    assert!(
        began.elapsed() < Duration::from_secs(1),
        "workers waited for their next poll: {:?}",
        began.elapsed()
    );
}

#[tokio::test(start_paused = true)]
async fn overdue_polls_take_turns_and_delay_no_operation() {
    let second = Duration::from_secs(1);
    let rig = Fixture::with(Settings { looks: (second, second), ..Settings::default() }).await;
    let template = rig.template(swarm()).await;
    let begun = join_all((0..500).map(|_| rig.begin_with(rig.rng.creation("local", template)))).await;
    join_all(begun.iter().map(|(_, operation)| rig.ended(*operation))).await;

    // All are due within 1.2 s and respond after 8 s. Each poll gives up its slot after one.
    let before = rig.outside.count("look");
    (0..500).for_each(|_| rig.outside.script("look", ScriptedFault::Slow(8 * second)));
    sleep(second * 3 / 2).await;
    let started = rig.outside.count("look") - before;
    let waiting = rig.metrics.counts().polls_waiting;
    assert!(
        (128..=256).contains(&started) && started as u64 + waiting == 500,
        "{started} started, {waiting} waiting"
    );
    let began = Instant::now();
    join_all(begun.iter().map(|(cluster, _)| rig.begin_container(*cluster))).await;
    sleep(second / 10).await;
    assert_eq!(
        (rig.outside.count("look") - before, rig.metrics.counts().polls_waiting),
        (500, 0),
        "after {:?}",
        began.elapsed()
    );
}
