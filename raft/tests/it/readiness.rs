//! A member is ready exactly if it serves requests, also where connections can be opened in one direction
//! only.

use std::time::Duration;

use model::MemberId;
use raft::{Consistency, Settings, Unready};
use tokio::time::{Instant, sleep};

use crate::{
    cluster::{create, fresh_name},
    simulated::Simulated,
};

const A_WHILE: Duration = Duration::from_secs(5);

/// Returns the members that are ready, after checking that exactly those serve a read and a write.
async fn serving(cluster: &Simulated) -> Vec<u64> {
    let mut ready = Vec::new();
    for (id, member) in &cluster.members {
        let handle = member.handle();
        let unready = handle.unready();
        let read = handle.read(Consistency::Linearizable, Instant::now() + A_WHILE).await.is_ok();
        let written = handle.write(create(&fresh_name(), 1), Instant::now() + A_WHILE).await.is_ok();
        assert_eq!(read && written, unready.is_none(), "member {id}: {unready:?}");
        ready.extend(unready.is_none().then_some(*id));
    }
    ready
}

#[tokio::test(start_paused = true)]
async fn followers_replace_a_leader_that_they_cannot_call() {
    let cluster = Simulated::of(3, Settings::default()).await;
    cluster.links.lock().unwrap().blocked = [1].into();
    sleep(A_WHILE).await;
    assert_eq!(serving(&cluster).await, [2, 3]);
    cluster.links.lock().unwrap().blocked.clear();
    cluster.settle().await;
    assert_eq!(serving(&cluster).await, [1, 2, 3]);
}

#[tokio::test(start_paused = true)]
async fn a_follower_that_cannot_replace_the_leader_is_not_ready_and_disturbs_nothing() {
    let cluster = Simulated::of(2, Settings::default()).await;
    let term = cluster.handle(1).status().term;
    cluster.links.lock().unwrap().blocked = [1].into();
    sleep(A_WHILE).await;
    assert_eq!(cluster.handle(2).unready(), Some(Unready::OneWayLink));
    assert_eq!(serving(&cluster).await, [1]);
    cluster.links.lock().unwrap().blocked.clear();
    assert_eq!((cluster.settle().await, cluster.handle(1).status().term), (1, term));
}

#[tokio::test(start_paused = true)]
async fn a_transfer_to_a_member_that_has_just_failed_ends_with_a_leader_that_serves() {
    for wait in [Duration::ZERO, A_WHILE] {
        let cluster = Simulated::of(3, Settings::default()).await;
        cluster.isolate(&[3]);
        sleep(wait).await;
        assert!(
            cluster.handle(1).transfer_leader(Some(MemberId(3)), Instant::now() + A_WHILE).await.is_err()
        );
        assert_eq!(serving(&cluster).await, [1, 2]);
    }
}
