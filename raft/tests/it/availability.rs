//! Failover over slow links and disks, readiness, and the space alarm, with the default settings and in
//! simulated time.

use std::time::Duration;

use model::command::{Command, TemplateCreate, TemplateDelete};
use raft::{Consistency, Error, Settings, Unready, Write};
use storage::{Faults, Space};
use tokio::time::{Instant, sleep};

use crate::{
    cluster::{create, fresh_name, soon},
    simulated::Simulated,
};

const fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// The times from a leader's death to the next acknowledged write, sorted. The cluster must also keep an idle
/// leader.
async fn failovers(size: u64, one_way_delay: Duration, fsync: Duration, count: usize) -> Vec<Duration> {
    let mut cluster = Simulated::of(size, Settings::default()).await;
    cluster.links.lock().unwrap().one_way_delay = one_way_delay;
    cluster
        .disks
        .values()
        .for_each(|disk| disk.set_faults(Faults { delay: fsync..fsync + ms(1), ..Faults::default() }));
    let mut times = Vec::new();
    for _ in 0..count {
        let leader = cluster.settle().await;
        let term = cluster.handle(leader).status().term;
        sleep(ms(2_000)).await;
        let survivor = leader % size + 1;
        cluster.write(survivor).await;
        assert_eq!(cluster.handle(survivor).status().term, term, "a healthy leader was replaced");
        let died = Instant::now();
        cluster.isolate(&[leader]);
        cluster.write(survivor).await;
        times.push(died.elapsed());
        cluster.kill(leader).await;
        cluster.isolate(&[]);
        cluster.restart(leader).await;
    }
    times.sort();
    times
}

#[tokio::test(start_paused = true)]
async fn failover_is_fast_on_a_fast_network() {
    let times = failovers(3, ms(0), ms(0), 31).await;
    assert!(times[15] <= ms(550), "{times:?}");
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_refuses_connections_is_replaced_before_its_lease_ends() {
    for size in [3, 5] {
        let mut cluster = Simulated::of(size, Settings::default()).await;
        for _ in 0..size {
            let leader = cluster.settle().await;
            let survivor = leader % size + 1;
            let term = cluster.handle(leader).status().term;
            cluster.kill(leader).await;
            let died = Instant::now();
            cluster.write(survivor).await;
            assert!(died.elapsed() < Settings::default().election_max, "{:?}", died.elapsed());
            assert_eq!(cluster.handle(survivor).status().term, term + 1, "the followers took no turns");
            cluster.restart(leader).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn failover_completes_over_long_distances_and_on_slow_disks() {
    for (size, delay, fsync) in [(3, 40, 0), (3, 100, 0), (3, 0, 200), (5, 100, 200)] {
        let times = failovers(size, ms(delay), ms(fsync), 2).await;
        assert!(times[1] < ms(8_000), "{size} members, {delay} ms, {fsync} ms: {times:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_without_a_quorum_says_so_and_refuses_at_once() {
    // A follower, a leader, and the survivor of a lost quorum.
    for (isolated, asked) in [(&[3][..], 3), (&[1], 1), (&[1, 2], 3)] {
        let cluster = Simulated::of(3, Settings::default()).await;
        let handle = cluster.handle(asked).fail_fast();
        cluster.isolate(isolated);
        let cut = Instant::now();
        assert!(handle.write(create(&fresh_name(), 1), soon()).await.is_err());
        assert!(cut.elapsed() < ms(2_000));
        assert_eq!((handle.unready(), handle.status().leader), (Some(Unready::NoQuorum), None));

        let refused = Instant::now();
        assert!(matches!(handle.write(create(&fresh_name(), 1), soon()).await, Err(Error::NotNow(_))));
        assert!(matches!(handle.read(Consistency::Linearizable, soon()).await, Err(Error::NotNow(_))));
        assert!(handle.read(Consistency::Stale, soon()).await.is_ok());
        assert_eq!(refused.elapsed(), Duration::ZERO);
        cluster.isolate(&[]);
        cluster.settle().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_follower_of_a_leader_without_a_quorum_is_not_ready() {
    let cluster = Simulated::of(5, Settings::default()).await;
    cluster.isolate(&[3, 4, 5]);
    sleep(ms(1_600)).await;
    for _ in 0..20 {
        assert_eq!(cluster.handle(2).unready(), Some(Unready::NoQuorum));
        sleep(ms(200)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_only_voter_is_ready_straight_after_a_pause() {
    let cluster = Simulated::of(1, Settings::default()).await;
    let pause = std::pin::pin!(tokio::time::advance(ms(5_000)));
    // One poll moves the clock without letting the member's tasks run.
    assert!(futures::FutureExt::now_or_never(pause).is_none());
    assert_eq!(cluster.handle(1).unready(), None);
}

#[tokio::test(start_paused = true)]
async fn a_client_waits_out_an_ordinary_failover() {
    let mut cluster = Simulated::of(3, Settings::default()).await;
    cluster.kill(1).await;
    assert!(cluster.handle(2).fail_fast().write(create(&fresh_name(), 1), soon()).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_leader_with_a_hung_disk_is_not_ready_and_is_replaced() {
    let cluster = Simulated::of(3, Settings::default()).await;
    cluster.disks[&1].set_faults(Faults { delay: ms(60_000)..ms(60_001), ..Faults::default() });
    cluster.write(2).await;
    sleep(ms(1_900)).await;
    assert_eq!(cluster.handle(1).unready(), Some(Unready::DiskStalled));
    cluster.write(2).await;
    assert!(cluster.handle(2).status().leader.is_some_and(|leader| leader.0 != 1));
}

#[tokio::test(start_paused = true)]
async fn one_full_disk_refuses_creates_on_all_members_until_it_has_room_again() {
    let cluster = Simulated::of(3, Settings::default()).await;
    let handle = cluster.handle(2);
    let free = |available| {
        cluster.disks[&3]
            .set_faults(Faults { space: Some(Space { available, total: 100 << 30 }), ..Faults::default() })
    };
    let create = async || {
        handle.write(Write::system(Command::TemplateCreate(TemplateCreate::default())), soon()).await
    };
    free(1 << 20);
    sleep(ms(500)).await;
    assert!(matches!(create().await, Err(Error::NotNow(reason)) if reason.contains("nearly full")));
    assert!(handle.status().space_alarm && handle.unready().is_none());
    assert!(
        handle.write(Write::system(Command::TemplateDelete(TemplateDelete::default())), soon()).await.is_ok()
    );
    assert!(handle.read(Consistency::Linearizable, soon()).await.is_ok());
    free(2 << 30);
    sleep(ms(6_500)).await;
    assert!(create().await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_transfer_to_a_member_that_has_just_crashed_ends_despite_reads() {
    for size in [3, 5, 7] {
        let mut cluster = Simulated::of(size, Settings::default()).await;
        let leader = cluster.settle().await;
        let handle = cluster.handle(leader);
        let target = leader % size + 1;
        cluster.kill(target).await;
        let began = Instant::now();
        // The caller gives up, and so cannot end the transfer.
        assert!(handle.transfer_leader(Some(model::MemberId(target)), began + ms(20)).await.is_err());
        let reads = async {
            loop {
                drop(handle.read(Consistency::Linearizable, Instant::now() + ms(50)).await);
                sleep(ms(10)).await;
            }
        };
        tokio::select! { () = reads => {}, _ = cluster.write(leader) => {} }
        assert!((ms(100)..ms(2_500)).contains(&began.elapsed()), "{size} members: {:?}", began.elapsed());
    }
}
