//! When the followers of a large group learn of a commit, in simulated time.

use std::time::Duration;

use raft::{Consistency, Settings};
use tokio::time::{Instant, sleep};

use crate::{
    cluster::{create, done, fresh_name, get, soon},
    simulated::Simulated,
};

/// Far less than a heartbeat interval.
const AT_ONCE: Duration = Duration::from_millis(5);

/// Counts the members that have applied this record, without asking the leader.
async fn holders(cluster: &Simulated, name: &str) -> usize {
    let mut count = 0;
    for member in cluster.members.values() {
        count += usize::from(get(&member.handle(), name, Consistency::AtLeast(0)).await.is_some());
    }
    count
}

#[tokio::test(start_paused = true)]
async fn every_follower_learns_of_a_commit_at_once() {
    let cluster = Simulated::of(7, Settings::default()).await;
    // A heartbeat may follow one of the writes at once.
    for _ in 0..3 {
        let name = cluster.write(2).await;
        sleep(AT_ONCE).await;
        assert_eq!(holders(&cluster, &name).await, 7);
    }
}

#[tokio::test(start_paused = true)]
async fn writes_and_linearizable_reads_never_wait_for_a_heartbeat() {
    let cluster = Simulated::of(7, Settings::default()).await;
    for writer in 1..=7 {
        for reader in 1..=7 {
            let began = Instant::now();
            let name = cluster.write(writer).await;
            assert_eq!(get(&cluster.handle(reader), &name, Consistency::Linearizable).await, Some(1));
            assert!(began.elapsed() <= AT_ONCE, "from {writer} to {reader}: {:?}", began.elapsed());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_write_survives_its_leader_and_the_member_that_acknowledged_it() {
    let mut cluster = Simulated::of(7, Settings::default()).await;
    let name = fresh_name();
    let index = done(cluster.handle(2).write(create(&name, 1), soon()).await.unwrap());
    cluster.isolate(&[1, 2]);
    cluster.kill(1).await;
    cluster.kill(2).await;
    for survivor in 3..=7 {
        assert_eq!(get(&cluster.handle(survivor), &name, Consistency::AtLeast(index)).await, Some(1));
    }
}
