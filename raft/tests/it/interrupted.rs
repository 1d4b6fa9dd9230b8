//! Membership changes and joins whose members fail or change on the way.

use std::time::Duration;

use model::{MemberId, member::query::by_number};
use raft::{Consistency, Error, Settings, Status};
use tokio::time::{Instant, sleep};

use crate::{cluster::soon, simulated::Simulated};

fn ids(status: &Status) -> (Vec<u64>, Vec<u64>) {
    (status.voters.keys().map(|id| id.0).collect(), status.learners.keys().map(|id| id.0).collect())
}

/// Kills the leader `after` member 2 has seen the first entry of a change that the leader was asked for, and
/// starts it again. Returns the voters and the learners once nothing changes any more.
async fn interrupt(
    cluster: &mut Simulated,
    after: Duration,
    change: impl Future<Output = Result<(), Error>> + Send + 'static,
) -> (Vec<u64>, Vec<u64>) {
    cluster.links.lock().unwrap().one_way_delay = Duration::from_millis(10);
    let request = tokio::spawn(change);
    cluster.until(|cluster| cluster.handle(2).status().changing).await;
    sleep(after).await;
    request.abort();
    cluster.kill(1).await;
    sleep(Duration::from_secs(2)).await;
    cluster.restart(1).await;
    cluster
        .until(|cluster| {
            [1, 2]
                .iter()
                .all(|id| cluster.handle(*id).unready().is_none() && !cluster.handle(*id).status().changing)
        })
        .await;
    cluster.write(2).await;
    ids(&cluster.handle(2).status())
}

/// Moments in each step of a change.
fn moments() -> impl Iterator<Item = Duration> {
    (0..5).map(|step| Duration::from_millis(step * 15))
}

async fn has_record(cluster: &Simulated, id: u64) -> bool {
    by_number(&*cluster.handle(2).read(Consistency::Linearizable, soon()).await.unwrap().view, MemberId(id))
        .unwrap()
        .is_some()
}

#[tokio::test(start_paused = true)]
async fn the_next_leader_finishes_a_demotion() {
    for after in moments() {
        let mut cluster = Simulated::of(3, Settings::default()).await;
        let leader = cluster.handle(1);
        let result =
            interrupt(&mut cluster, after, async move { leader.demote(MemberId(3), soon()).await }).await;
        assert_eq!(result, (vec![1, 2], vec![3]), "{after:?}");
        assert!(has_record(&cluster, 3).await);
        assert_ne!(cluster.settle().await, 3);
    }
}

#[tokio::test(start_paused = true)]
async fn the_next_leader_finishes_a_removal() {
    for after in moments() {
        let mut cluster = Simulated::of(5, Settings::default()).await;
        let leader = cluster.handle(1);
        let result =
            interrupt(&mut cluster, after, async move { leader.remove(MemberId(5), soon()).await }).await;
        assert_eq!(result, (vec![1, 2, 3, 4], vec![]), "{after:?}");
        assert!(!has_record(&cluster, 5).await);
    }
}

#[tokio::test(start_paused = true)]
async fn the_next_leader_finishes_a_replacement() {
    for after in moments() {
        let mut cluster = Simulated::of(3, Settings::default()).await;
        let new = cluster.join(&cluster.invite(1).await).await.unwrap();
        cluster.settle().await;
        let leader = cluster.handle(1);
        let result = interrupt(&mut cluster, after, async move {
            leader.replace(MemberId(3), MemberId(new), soon()).await
        })
        .await;
        assert_eq!(result, (vec![1, 2, 4], vec![]), "{after:?}");
        assert!(!has_record(&cluster, 3).await);
    }
}

#[tokio::test(start_paused = true)]
async fn a_wiped_voter_is_refused_by_the_members_that_call_it_when_its_contact_is_down() {
    let mut cluster = Simulated::of(5, Settings::default()).await;
    for id in [1, 2] {
        cluster.kill(id).await;
    }
    let token = cluster.tokens[&2].clone();
    let began = Instant::now();
    assert_eq!(token.contacts.len(), 1);
    assert!(
        matches!(cluster.join(&token).await, Err(Error::Refused(reason)) if reason.contains("has lost its data"))
    );
    assert!(began.elapsed() < Duration::from_secs(3));
}

#[tokio::test(start_paused = true)]
async fn a_join_follows_a_contact_that_cannot_serve_to_the_current_members() {
    let mut cluster = Simulated::of(3, Settings::default()).await;
    let mut token = cluster.invite(1).await;
    cluster.settle().await;
    token.contacts.retain(|(member, _)| member.0 == 3);
    cluster.handle(1).remove(MemberId(3), soon()).await.unwrap();
    assert_eq!(cluster.join(&token).await.unwrap(), 4);
}

#[tokio::test(start_paused = true)]
async fn a_join_asks_the_member_that_has_taken_over_an_address() {
    let mut cluster = Simulated::of(3, Settings::default()).await;
    let mut token = cluster.invite(1).await;
    token.contacts = vec![(MemberId(1), "member-3:1".to_owned())];
    assert_eq!(cluster.join(&token).await.unwrap(), 4);
}
