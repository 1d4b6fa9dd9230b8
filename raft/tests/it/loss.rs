//! Rollbacks and damage on a quorum: acknowledged writes survive, or every member says that they are lost.

use std::time::Duration;

use futures::FutureExt;
use model::MemberId;
use raft::{Consistency, Loss, Settings, Unready};
use storage::{Repair, SimDisk, Store};
use tokio::time::{Instant, sleep};
use uuid::Uuid;

use crate::{
    cluster::{create, fresh_name, get, soon},
    simulated::{CLUSTER, Simulated},
};

const A_WHILE: Duration = Duration::from_secs(6);

/// Members 1 and 2 are stopped, and lack the returned writes without any trace of that. The others have them.
async fn roll_back(cluster: &mut Simulated) -> Vec<String> {
    let before = cluster.disks[&1].image();
    cluster.kill(2).await;
    let mut acknowledged = Vec::new();
    for _ in 0..30 {
        acknowledged.push(cluster.write(1).await);
    }
    sleep(Duration::from_millis(200)).await;
    cluster.kill(1).await;
    cluster.disks[&1].restore(&before);
    acknowledged
}

async fn assert_has(cluster: &Simulated, id: u64, names: &[String], consistency: Consistency) {
    for name in names {
        assert_eq!(get(&cluster.handle(id), name, consistency).await, Some(1), "member {id} lacks {name}");
    }
}

async fn assert_no_writes(cluster: &Simulated) {
    for member in cluster.members.values() {
        assert!(member.handle().write(create(&fresh_name(), 1), Instant::now() + A_WHILE).await.is_err());
    }
}

async fn all_show(cluster: &Simulated, loss: Loss) {
    cluster
        .until(|cluster| {
            cluster.members.values().all(|member| member.handle().status().losses == [loss].into())
        })
        .await;
}

/// Stops all members, and restarts this one as the only voter.
async fn recover(cluster: &mut Simulated, id: u64) {
    for member in cluster.members.keys().copied().collect::<Vec<_>>() {
        cluster.kill(member).await;
    }
    let store = cluster.open(id).unwrap();
    let addresses = raft::recorded_addresses(&store).unwrap().unwrap();
    raft::recover(store, addresses, Uuid::from_u128(99)).await.unwrap();
    cluster.restart(id).await;
    cluster.write(id).await;
    assert!(cluster.handle(id).status().losses.is_empty());
}

#[tokio::test(start_paused = true)]
async fn two_stale_members_leave_the_election_to_the_one_that_has_the_writes() {
    for (order, delay) in [([1, 2], 0), ([2, 1], 0), ([1, 2], 30), ([2, 1], 150)] {
        let mut cluster = Simulated::of(3, Settings::default()).await;
        let acknowledged = roll_back(&mut cluster).await;
        cluster.links.lock().unwrap().one_way_delay = Duration::from_millis(delay);
        for id in order {
            cluster.restart(id).await;
        }
        cluster.until(|cluster| cluster.handle(2).unready().is_none()).await;
        assert_eq!(cluster.settle().await, 3);
        assert_has(&cluster, 1, &acknowledged, Consistency::Linearizable).await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_holder_of_lost_writes_keeps_them_and_alarms_every_member() {
    // The new leader's log is shorter than the holder's, or longer, or replaced by a snapshot.
    for (later_writes, compact) in [(1, false), (60, false), (1, true), (60, true)] {
        let mut cluster = Simulated::of(3, Settings { keep_entries: 0, ..Settings::default() }).await;
        let acknowledged = roll_back(&mut cluster).await;
        cluster.isolate(&[3]);
        cluster.restart(1).await;
        cluster.restart(2).await;
        cluster.until(|cluster| cluster.handle(1).unready().is_none()).await;
        for _ in 0..later_writes {
            cluster.write(1).await;
        }
        for id in [1, 2].into_iter().filter(|_| compact) {
            cluster.handle(id).compact().await.unwrap();
            cluster.until(|cluster| cluster.handle(id).status().purged > 0).await;
        }
        cluster.isolate(&[]);
        let alarm = Loss::Conflict(MemberId(3));
        all_show(&cluster, alarm).await;
        assert_eq!(cluster.handle(3).unready(), Some(Unready::Conflict));
        assert!(cluster.handle(3).read(Consistency::Linearizable, Instant::now() + A_WHILE).await.is_err());

        for id in [3, 2] {
            cluster.kill(id).await;
            cluster.restart(id).await;
        }
        all_show(&cluster, alarm).await;
        recover(&mut cluster, 3).await;
        assert_has(&cluster, 3, &acknowledged, Consistency::Linearizable).await;
    }
}

/// The holder ends the first stream that reaches it without a response. Some of the pauses make that a stream
/// with only a commit index.
#[tokio::test(start_paused = true)]
async fn a_leader_that_has_purged_its_log_survives_the_holders_refusal() {
    for pause_ms in (0..600).step_by(37) {
        let mut cluster = Simulated::of(3, Settings { keep_entries: 0, ..Settings::default() }).await;
        roll_back(&mut cluster).await;
        cluster.isolate(&[3]);
        cluster.restart(1).await;
        cluster.restart(2).await;
        cluster.until(|cluster| cluster.handle(1).unready().is_none()).await;
        cluster.write(1).await;
        for id in [1, 2] {
            cluster.handle(id).compact().await.unwrap();
            cluster.until(|cluster| cluster.handle(id).status().purged > 0).await;
        }
        cluster.write(1).await;
        sleep(Duration::from_millis(pause_ms)).await;
        cluster.isolate(&[]);
        sleep(A_WHILE / 2).await;
        for (id, member) in &cluster.members {
            assert_eq!(member.fatal().now_or_never(), None, "member {id} after a pause of {pause_ms} ms");
        }
        all_show(&cluster, Loss::Conflict(MemberId(3))).await;
        for id in 1..=3 {
            cluster.kill(id).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn removing_the_holder_accepts_the_loss() {
    let mut cluster = Simulated::of(3, Settings::default()).await;
    let acknowledged = roll_back(&mut cluster).await;
    cluster.kill(3).await;
    cluster.restart(1).await;
    cluster.restart(2).await;
    cluster.write(1).await;
    cluster.restart(3).await;
    all_show(&cluster, Loss::Conflict(MemberId(3))).await;
    cluster.handle(1).remove(MemberId(3), soon()).await.unwrap();
    cluster.until(|cluster| [1, 2].iter().all(|id| cluster.handle(*id).status().losses.is_empty())).await;
    assert_has(&cluster, 3, &acknowledged, Consistency::Stale).await;
}

#[tokio::test(start_paused = true)]
async fn a_member_that_forgot_its_term_does_not_win_it_again() {
    let mut cluster = Simulated::of(3, Settings::default()).await;
    cluster.kill(2).await;
    let before = cluster.disks[&1].image();
    for to in [3, 1] {
        cluster.handle(1).transfer_leader(Some(MemberId(to)), soon()).await.unwrap();
        cluster.write(1).await;
    }
    let forgotten = cluster.handle(1).status().term;
    cluster.kill(3).await;
    cluster.kill(1).await;
    cluster.disks[&1].restore(&before);
    cluster.restart(1).await;
    cluster.restart(2).await;
    cluster.write(1).await;
    assert!(cluster.handle(1).status().term > forgotten);
    cluster.restart(3).await;
    all_show(&cluster, Loss::Conflict(MemberId(3))).await;
}

#[tokio::test(start_paused = true)]
async fn a_rolled_back_member_gives_no_quorum_to_a_deposed_leader() {
    let mut cluster = Simulated::of(3, Settings::default()).await;
    let before = [2, 3].map(|id| cluster.disks[&id].image());
    cluster.isolate(&[1]);
    let acknowledged = [cluster.write(2).await];
    let voter = 5 - cluster.handle(2).status().leader.unwrap().0;
    cluster.kill(voter).await;
    sleep(A_WHILE).await;
    cluster.disks[&voter].restore(&before[usize::from(voter == 3)]);
    cluster.restart(voter).await;
    cluster.isolate(&[5 - voter]);
    assert!(cluster.handle(1).write(create(&fresh_name(), 1), Instant::now() + A_WHILE).await.is_err());
    cluster.isolate(&[]);
    cluster.settle().await;
    assert_has(&cluster, 1, &acknowledged, Consistency::Linearizable).await;
}

#[tokio::test(start_paused = true)]
async fn writes_that_only_a_learner_holds_stop_the_voters() {
    let mut cluster = Simulated::of(3, Settings::default()).await;
    let learner = cluster.join(&cluster.invite(1).await).await.unwrap();
    cluster.settle().await;
    let before = cluster.disks[&3].image();
    let acknowledged = roll_back(&mut cluster).await;
    cluster.kill(3).await;
    cluster.disks[&3].restore(&before);
    for id in 1..=3 {
        cluster.restart(id).await;
    }
    assert_no_writes(&cluster).await;
    all_show(&cluster, Loss::Quorum).await;
    recover(&mut cluster, learner).await;
    assert_has(&cluster, learner, &acknowledged, Consistency::Linearizable).await;
}

#[tokio::test(start_paused = true)]
async fn a_damaged_quorum_stops_writes_until_an_operator_recovers() {
    let mut cluster = Simulated::of(3, Settings::default()).await;
    let kept = [cluster.write(1).await];
    cluster.settle().await;
    let before = cluster.disks[&3].image();
    roll_back(&mut cluster).await;
    cluster.kill(3).await;
    cluster.disks[&3].restore(&before);
    for id in [1, 3] {
        cluster
            .open(id)
            .unwrap()
            .directory
            .mark_for_repair(&Repair { reason: "the log is shorter".into(), certain: true })
            .unwrap();
    }
    for id in 1..=3 {
        cluster.restart(id).await;
    }
    assert_no_writes(&cluster).await;
    all_show(&cluster, Loss::Quorum).await;
    assert_eq!([1, 2, 3].map(|id| cluster.handle(id).unready()), [Some(Unready::DataLost); 3]);
    recover(&mut cluster, 1).await;
    assert_has(&cluster, 1, &kept, Consistency::Linearizable).await;
}

#[tokio::test(start_paused = true)]
async fn two_groups_with_one_id_do_not_merge() {
    let mut cluster = Simulated::of(3, Settings::default()).await;
    let acknowledged = [cluster.write(1).await];
    cluster.settle().await;
    cluster.isolate(&[3]);
    for id in [1, 2] {
        cluster.kill(id).await;
    }
    let boot = cluster.boot(1, Store::create(SimDisk::new(1).attach(), CLUSTER, 1).await.unwrap());
    cluster.members.insert(1, raft::bootstrap(boot, soon()).await.unwrap());
    cluster.join(&cluster.invite(1).await).await.unwrap();
    let old = cluster.handle(3).status();
    // The new group gives its third member the address at which the old one still runs.
    let addresses = old.voters[&MemberId(3)].clone();
    cluster.handle(1).add_learner(cluster.invite(1).await.member, addresses, soon()).await.unwrap();
    cluster.isolate(&[]);
    for _ in 0..30 {
        cluster.write(1).await;
        sleep(A_WHILE / 30).await;
    }
    assert_eq!(
        (cluster.handle(3).status().last_log, cluster.handle(3).unready()),
        (old.last_log, Some(Unready::NoQuorum))
    );
    assert_has(&cluster, 3, &acknowledged, Consistency::Stale).await;
}
