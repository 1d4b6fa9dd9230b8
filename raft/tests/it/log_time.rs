//! Log time passes at the rate of real time while any member runs, whatever the wall clocks say.

use std::time::Duration;

use model::MemberId;
use raft::Settings;
use tokio::time::{Instant, sleep};

use crate::{cluster::soon, simulated::Simulated};

const DAY_MS: u64 = 86_400_000;
const IDLE: Duration = Duration::from_secs(40);

/// Measures log time against simulated time.
struct Stopwatch {
    log_ms: u64,
    began: Instant,
}

impl Stopwatch {
    fn start(cluster: &Simulated) -> Self {
        Self { log_ms: cluster.handle(1).now_ms(), began: Instant::now() }
    }

    /// Asserts that every member's clock, and the timestamp of a new entry, have missed only `paused`.
    async fn assert_paused(&self, cluster: &Simulated, paused: Duration, within: Duration) {
        let leader = cluster.handle(cluster.settle().await);
        cluster.write(leader.member().0).await;
        sleep(Duration::from_millis(200)).await;
        let stamped =
            model::meta::log_time(&*leader.read(raft::Consistency::Stale, soon()).await.unwrap().view)
                .unwrap()
                + 200;
        let expected = self.log_ms + u64::try_from((self.began.elapsed() - paused).as_millis()).unwrap();
        for actual in cluster.members.values().map(|member| member.handle().now_ms()).chain([stamped]) {
            assert!(
                u128::from(actual.abs_diff(expected)) <= within.as_millis(),
                "{actual} instead of {expected}"
            );
        }
    }

    async fn assert_exact(&self, cluster: &Simulated) {
        self.assert_paused(cluster, Duration::ZERO, Duration::from_millis(100)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_joiner_takes_the_groups_time_whatever_its_wall_clock_says() {
    let mut cluster = Simulated::of(1, Settings::default()).await;
    let stopwatch = Stopwatch::start(&cluster);
    let wall_ms = cluster.wall_ms;
    for wrong in [wall_ms + 2 * DAY_MS, wall_ms - 2 * DAY_MS] {
        cluster.wall_ms = wrong;
        let joiner = MemberId(cluster.join(&cluster.invite(1).await).await.unwrap());
        cluster.handle(1).promote(joiner, soon()).await.unwrap();
        cluster.handle(1).transfer_leader(Some(joiner), soon()).await.unwrap();
        stopwatch.assert_exact(&cluster).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_restarted_member_makes_up_its_downtime_before_it_leads() {
    let mut cluster = Simulated::of(3, Settings::default()).await;
    let stopwatch = Stopwatch::start(&cluster);
    cluster.kill(1).await;
    cluster.kill(2).await;
    sleep(IDLE).await;
    cluster.wall_ms += DAY_MS;
    cluster.restart(1).await;
    cluster.settle().await;
    cluster.handle(1).transfer_leader(Some(MemberId(1)), soon()).await.unwrap();
    stopwatch.assert_exact(&cluster).await;
}

#[tokio::test(start_paused = true)]
async fn time_stands_still_only_while_no_member_runs() {
    let mut cluster = Simulated::of(1, Settings::default()).await;
    let stopwatch = Stopwatch::start(&cluster);
    sleep(IDLE).await;
    cluster.kill(1).await;
    sleep(IDLE).await;
    cluster.wall_ms += DAY_MS;
    cluster.restart(1).await;
    stopwatch.assert_paused(&cluster, IDLE, Duration::from_millis(100)).await;
}

#[tokio::test(start_paused = true)]
async fn a_member_that_ran_through_the_others_downtime_causes_no_jump() {
    let mut cluster = Simulated::of(3, Settings::default()).await;
    let stopwatch = Stopwatch::start(&cluster);
    cluster.isolate(&[3]);
    cluster.kill(1).await;
    cluster.kill(2).await;
    sleep(IDLE).await;
    cluster.restart(1).await;
    cluster.restart(2).await;
    cluster.write(1).await;
    cluster.isolate(&[]);
    cluster.settle().await;
    cluster.handle(1).transfer_leader(Some(MemberId(3)), soon()).await.unwrap();
    stopwatch.assert_paused(&cluster, IDLE, Duration::from_millis(100)).await;
}
