//! Members whose data has gone backwards, was lost, or has diverged.

use std::time::Duration;

use model::{MemberId, Tables};
use raft::{Consistency, Error, Settings, Unready};
use storage::{Repair, SimDisk, Store};
use tokio::time::{Instant, sleep, timeout};
use uuid::Uuid;

use crate::{
    cluster::{create, fresh_name, get, soon},
    simulated::{CLUSTER, Simulated},
};

const A_WHILE: Duration = Duration::from_secs(4);

/// Leaves the marker that real storage writes when it finds a damaged log or a copied directory.
fn mark(cluster: &Simulated, id: u64, certain: bool) {
    cluster
        .open(id)
        .unwrap()
        .directory
        .mark_for_repair(&Repair { reason: "the test says so".into(), certain })
        .unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_member_that_lost_acknowledged_entries_elects_no_leader_without_them() {
    let mut cluster = Simulated::of(3, Settings::default()).await;
    let before = cluster.disks[&2].image();
    cluster.kill(3).await;
    let acknowledged = cluster.write(1).await;
    cluster.kill(1).await;
    cluster.kill(2).await;
    cluster.disks[&2].restore(&before);
    mark(&cluster, 2, true);
    cluster.restart(2).await;
    cluster.restart(3).await;
    assert!(matches!(
        cluster.handle(3).write(create(&fresh_name(), 1), Instant::now() + A_WHILE).await,
        Err(Error::NoLeader { .. })
    ));
    assert_eq!(cluster.handle(2).unready(), Some(Unready::Repairing));

    cluster.restart(1).await;
    cluster.settle().await;
    assert_eq!(get(&cluster.handle(3), &acknowledged, Consistency::Linearizable).await, Some(1));
    // It is a voter like any other again.
    cluster.kill(1).await;
    cluster.write(3).await;
}

#[tokio::test(start_paused = true)]
async fn a_member_that_forgot_its_vote_gives_no_quorum_to_a_deposed_leader() {
    let mut cluster = Simulated::of(3, Settings::default()).await;
    let before = [2, 3].map(|id| cluster.disks[&id].image());
    cluster.isolate(&[1]);
    let acknowledged = cluster.write(2).await;
    let leader = cluster.handle(2).status().leader.unwrap().0;
    let voter = 5 - leader;
    cluster.kill(voter).await;
    cluster.disks[&voter].restore(&before[usize::from(voter == 3)]);
    mark(&cluster, voter, true);
    cluster.isolate(&[leader]);
    cluster.restart(voter).await;
    assert!(cluster.handle(1).read(Consistency::Linearizable, Instant::now() + A_WHILE).await.is_err());
    assert!(cluster.handle(1).write(create(&fresh_name(), 1), Instant::now() + A_WHILE).await.is_err());

    cluster.isolate(&[]);
    cluster.settle().await;
    assert_eq!(get(&cluster.handle(1), &acknowledged, Consistency::Linearizable).await, Some(1));
}

#[tokio::test(start_paused = true)]
async fn a_whole_cluster_starts_from_copies_with_the_longest_log() {
    let mut cluster = Simulated::of(3, Settings::default()).await;
    cluster.kill(3).await;
    let acknowledged = cluster.write(1).await;
    cluster.kill(1).await;
    cluster.kill(2).await;
    for id in [3, 2, 1] {
        mark(&cluster, id, false);
        cluster.restart(id).await;
    }
    cluster.settle().await;
    assert_eq!(get(&cluster.handle(3), &acknowledged, Consistency::Linearizable).await, Some(1));
}

#[tokio::test(start_paused = true)]
async fn the_only_voter_goes_on_from_a_copy_but_not_after_a_known_loss() {
    let mut cluster = Simulated::of(1, Settings::default()).await;
    cluster.kill(1).await;
    mark(&cluster, 1, false);
    cluster.restart(1).await;
    cluster.write(1).await;
    cluster.kill(1).await;
    mark(&cluster, 1, true);
    let boot = cluster.boot(1, cluster.open(1).unwrap());
    assert!(
        matches!(raft::restart(boot).await, Err(Error::Storage(reason)) if reason.contains("jeroboam recover"))
    );
}

/// Member 2 is stopped, and its disk is back at an image from before its second start, without any trace of
/// that.
async fn rolled_back() -> Simulated {
    let mut cluster = Simulated::of(3, Settings::default()).await;
    cluster.kill(2).await;
    let before = cluster.disks[&2].image();
    cluster.restart(2).await;
    cluster.write(2).await;
    cluster.settle().await;
    cluster.kill(2).await;
    cluster.disks[&2].restore(&before);
    cluster
}

async fn assert_own_outcome(cluster: &Simulated) {
    let name = cluster.write(2).await;
    assert_eq!(get(&cluster.handle(1), &name, Consistency::Linearizable).await, Some(1));
    assert!(cluster.handle(2).incarnation() > 2);
    assert_eq!(cluster.settle().await, 1);
}

#[tokio::test(start_paused = true)]
async fn a_follower_from_an_older_image_skips_its_used_incarnations_and_catches_up() {
    let mut cluster = rolled_back().await;
    cluster.restart(2).await;
    assert_own_outcome(&cluster).await;
}

#[tokio::test(start_paused = true)]
async fn a_reused_incarnation_that_no_peer_reported_stops_the_member_before_it_responds() {
    let mut cluster = rolled_back().await;
    cluster.isolate(&[2]);
    cluster.restart(2).await;
    cluster.isolate(&[]);
    let failed = cluster.handle(2).write(create(&fresh_name(), 1), soon()).await.unwrap_err();
    assert!(failed.to_string().contains("has gone back to an older state"), "{failed}");
    cluster.kill(2).await;
    cluster.restart(2).await;
    assert_own_outcome(&cluster).await;
}

#[tokio::test(start_paused = true)]
async fn a_wiped_first_member_does_not_bootstrap_again() {
    // With certificates the cluster id stays; without, a new one is drawn.
    for id in [CLUSTER, Uuid::from_u128(99)] {
        let mut cluster = Simulated::of(
            3,
            Settings { bootstrap_wait: Duration::from_millis(1_500), ..Settings::default() },
        )
        .await;
        cluster.kill(1).await;
        let boot = cluster.boot(1, Store::create(SimDisk::new(1).attach(), id, 1).await.unwrap());
        assert!(
            matches!(raft::bootstrap(boot, soon()).await, Err(Error::Storage(reason)) if reason.contains("existing Raft group"))
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_wiped_voter_with_its_used_token_elects_no_leader_and_is_refused() {
    let mut cluster = Simulated::of(3, Settings::default()).await;
    cluster.kill(3).await;
    let acknowledged = cluster.write(1).await;
    cluster.kill(1).await;
    cluster.kill(2).await;
    cluster.restart(3).await;
    let boot = cluster.boot(2, Store::create(SimDisk::new(2).attach(), CLUSTER, 2).await.unwrap());
    let token = cluster.tokens[&2].clone();
    let joining = tokio::spawn(async move { raft::join(boot, &token, Instant::now() + 10 * A_WHILE).await });
    assert!(matches!(
        cluster.handle(3).write(create(&fresh_name(), 1), Instant::now() + A_WHILE).await,
        Err(Error::NoLeader { .. })
    ));

    cluster.restart(1).await;
    assert!(
        matches!(joining.await.unwrap(), Err(Error::Refused(reason)) if reason.contains("has lost its data"))
    );
    cluster.settle().await;
    assert_eq!(get(&cluster.handle(3), &acknowledged, Consistency::Linearizable).await, Some(1));
}

#[tokio::test(start_paused = true)]
async fn a_second_bootstrap_behind_a_partition_stops_at_first_contact() {
    let mut cluster = Simulated::of(3, Settings::default()).await;
    cluster.kill(1).await;
    cluster.isolate(&[1]);
    cluster.disks.insert(1, SimDisk::new(1));
    let boot = cluster.boot(1, Store::create(cluster.disks[&1].attach(), CLUSTER, 1).await.unwrap());
    cluster.members.insert(1, raft::bootstrap(boot, soon()).await.unwrap());
    cluster.isolate(&[]);
    assert!(timeout(A_WHILE, cluster.handle(1).fatal()).await.unwrap().contains("existing Raft group"));
    cluster.kill(1).await;
    let boot = cluster.boot(1, cluster.open(1).unwrap());
    assert!(
        matches!(raft::restart(boot).await, Err(Error::Storage(reason)) if reason.contains("existing Raft group"))
    );
    cluster.write(2).await;
}

#[tokio::test(start_paused = true)]
async fn a_member_whose_state_differs_from_the_quorums_raises_the_alarm_and_stops_for_good() {
    let mut cluster =
        Simulated::of(3, Settings { digest_interval: Duration::from_secs(2), ..Settings::default() }).await;
    let next_checkpoint = async |cluster: &Simulated| {
        sleep(Duration::from_secs(2)).await;
        cluster.write(1).await;
        sleep(Duration::from_secs(1)).await;
        cluster.handle(1).status()
    };
    let status = next_checkpoint(&cluster).await;
    assert!(status.compared == status.applied && status.diverged.is_empty(), "{status:?}");

    let state = &cluster.states[&3];
    let mut transaction = state.begin();
    transaction.put(b"\xffstray".to_vec(), Vec::new());
    state.commit(transaction, state.applied().unwrap(), None).unwrap();
    assert_eq!(next_checkpoint(&cluster).await.diverged, [MemberId(3)].into());
    assert!(timeout(A_WHILE, cluster.handle(3).fatal()).await.unwrap().contains("differs"));
    cluster.kill(3).await;
    assert!(matches!(cluster.open(3), Err(storage::Error::Fenced { .. })));
    cluster.write(2).await;
}

#[tokio::test(start_paused = true)]
async fn a_member_that_moved_is_reached_once_its_address_is_recorded() {
    let mut cluster = Simulated::of(3, Settings::default()).await;
    cluster.kill(3).await;
    let mut boot = cluster.boot(3, cluster.open(3).unwrap());
    assert_eq!(raft::recorded_addresses(&boot.store).unwrap().unwrap().peer, "member-3:1");
    boot.listen = "elsewhere:1".into();
    boot.addresses.peer = "elsewhere:1".into();
    cluster.members.insert(3, raft::restart(boot).await.unwrap());
    assert!(matches!(
        cluster.handle(2).set_address(MemberId(3), "member-1:1".into(), soon()).await,
        Err(Error::Refused(_))
    ));
    cluster.handle(2).set_address(MemberId(3), "elsewhere:1".into(), soon()).await.unwrap();
    cluster.write(3).await;
    assert_eq!(cluster.settle().await, 1);
}
