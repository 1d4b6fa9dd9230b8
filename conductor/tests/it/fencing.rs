//! Fencing of slow, partitioned, killed and removed owners, and deduplication of repeated writes.

use std::{sync::Arc, time::Duration};

use model::{
    Command, MemberId,
    command::QuotaSet,
    operation::{Kind, Operation, State, StepOutcome},
    ownership::Reason,
    quota,
};
use raft::Write;
use tokio::{
    sync::Notify,
    task::yield_now,
    time::{Instant, sleep, sleep_until},
};

use crate::{
    fixture::{Fixture, LIMIT, actor},
    group::{Group, called},
    scripted::ScriptedFault,
};

#[tokio::test(start_paused = true)]
async fn lease_runs_from_the_request_despite_a_late_response() {
    let group = Group::new().await;
    let (bay, before) = group.bay_of_a_follower().await;
    let id = group.created_container(bay).await;
    sleep(Duration::from_secs(10)).await;
    let word = Arc::new(Notify::new());
    group.outside.script("start", ScriptedFault::Held(Arc::clone(&word)));
    let operation = group.begin_act(id, Kind::ContainerStart).await;
    called(&group.outside, "start", 1).await;
    // The last grant before the link breaks is delayed; no other message is.
    group.ways.back_to(before.member, Duration::from_millis(2_300));
    let asked = group.ways.asks(before.member).await;
    sleep_until(asked + Duration::from_millis(2_350)).await;
    group.sever(before.member);
    let after = group.owner_when(bay, |row| row.owner().is_some() && row.epoch != before.epoch).await;
    called(&group.outside, "start", 2).await;
    assert!(
        asked.elapsed() < Duration::from_millis(7_200),
        "{:?}: too late to show anything",
        asked.elapsed()
    );
    // If the old owner's call is still alive, it acts now, after its successor.
    word.notify_waiters();
    sleep(Duration::from_secs(1)).await;
    group.effects_never_fall();
    let ended = group.ended(operation).await;
    assert_eq!((ended.state(), ended.steps[0].epoch), (State::Succeeded, after.epoch));
}

#[tokio::test(start_paused = true)]
async fn late_report_of_a_partitioned_owner_is_ignored() {
    let group = Group::new().await;
    let (bay, before) = group.bay_of_a_follower().await;
    let id = group.created_container(bay).await;
    sleep(Duration::from_secs(10)).await;
    let first = Arc::new(Notify::new());
    let second = Arc::new(Notify::new());
    group.outside.script("start", ScriptedFault::Held(Arc::clone(&first)));
    group.outside.script("start", ScriptedFault::Held(Arc::clone(&second)));
    let operation = group.begin_act(id, Kind::ContainerStart).await;
    called(&group.outside, "start", 1).await;
    group.sever(before.member);
    // Its call ends under a valid lease, but the outcome cannot be reported.
    first.notify_waiters();
    let after = group.owner_when(bay, |row| row.owner().is_some() && row.epoch != before.epoch).await;
    called(&group.outside, "start", 2).await;
    group.heal();
    sleep(Duration::from_secs(8)).await;
    let seen = group.operation(operation).await;
    assert!(seen.open(), "epoch {} has ended what epoch {} is at: {seen:?}", before.epoch, after.epoch);
    second.notify_waiters();
    assert_eq!(group.ended(operation).await.state(), State::Succeeded);
}

/// An operation's steps as the surviving members see them.
fn steps(operation: &Operation) -> Vec<(StepOutcome, u64)> {
    operation.steps.iter().map(|step| (step.outcome(), step.epoch)).collect()
}

#[tokio::test(start_paused = true)]
async fn in_flight_call_is_in_the_log_when_its_owner_dies() {
    let mut group = Group::new().await;
    let (_, before, operation) = group.bay_with_fault(ScriptedFault::Hangs).await;
    group.kill(before.member).await;
    assert_eq!(
        steps(&group.operation(operation).await),
        [(StepOutcome::Begun, before.epoch)],
        "nobody knows of the call that is out"
    );
    assert_eq!(group.ended(operation).await.state(), State::Succeeded);
}

#[tokio::test(start_paused = true)]
async fn deletion_waits_for_a_dead_owners_call() {
    let rig = Fixture::new().await;
    let bay = rig.bay().await;
    // The call stays in flight after its sender has died.
    rig.outside.script("create", ScriptedFault::Silent(Duration::from_secs(8)));
    rig.begin_container(bay).await;
    called(&rig.outside, "create", 1).await;
    let rig = rig.crash().await;
    let delete = rig.begin_delete(bay).await;
    assert_eq!(rig.ended(delete).await.state(), State::Succeeded);
    sleep(Duration::from_secs(20)).await;
    assert!(rig.outside.containers().is_empty(), "an orphan of a bay that is gone");
    assert_eq!(rig.outside.networks(), 0);
}

#[tokio::test(start_paused = true)]
async fn record_is_removed_only_after_backend_resources() {
    let rig = Fixture::new().await;
    let bay = rig.bay().await;
    rig.outside.script("provision.delete", ScriptedFault::Hangs);
    let delete = rig.begin_delete(bay).await;
    sleep(Duration::from_secs(5)).await;
    assert!(
        rig.cluster(bay).await.is_some(),
        "the record has gone, and {} network is there",
        rig.outside.networks()
    );
    assert_eq!(rig.outside.count("provision.delete"), 1);
    let rig = rig.crash().await;
    assert_eq!(rig.ended(delete).await.state(), State::Succeeded);
    assert_eq!(rig.outside.networks(), 0);
    assert!(rig.cluster(bay).await.is_none());
}

/// The calls from `from` on, with the epochs that they show.
fn shown(rig: &Fixture, from: usize) -> Vec<(&'static str, u64)> {
    rig.outside.journal()[from..].iter().map(|called| (called.what, called.shown)).collect()
}

#[tokio::test(start_paused = true)]
async fn new_owner_of_a_bay_without_endpoint_sends_its_epoch_first() {
    let rig = Fixture::new().await;
    rig.outside.script("provision.create", ScriptedFault::Hangs);
    let (bay, create) = rig.begin_bay().await;
    called(&rig.outside, "provision.create", 1).await;
    let epoch = rig.epoch(bay).await;
    assert_eq!(shown(&rig, 0), [("provision.create", epoch)], "nobody has acted before the first owner");
    let rig = rig.crash().await;
    assert_eq!(rig.ended(create).await.state(), State::Succeeded);
    let next = rig.epoch(bay).await;
    assert!(next > epoch);
    assert_eq!(shown(&rig, 1)[..2], [("provision.look", next), ("provision.create", next)]);
}

#[tokio::test(start_paused = true)]
async fn new_owner_of_a_deleting_bay_sends_its_epoch_first() {
    let rig = Fixture::new().await;
    let bay = rig.bay().await;
    rig.outside.script("provision.delete", ScriptedFault::Hangs);
    let delete = rig.begin_delete(bay).await;
    called(&rig.outside, "provision.delete", 1).await;
    let before = rig.outside.journal().len();
    let epoch = rig.epoch(bay).await;
    let rig = rig.crash().await;
    assert_eq!(rig.ended(delete).await.state(), State::Succeeded);
    let calls = shown(&rig, before);
    assert_eq!((calls[0].0, calls[1].0), ("provision.look", "provision.delete"), "{calls:?}");
    assert!(calls.iter().all(|(_, shown)| *shown > epoch), "{calls:?}");
}

#[tokio::test(start_paused = true)]
async fn the_bay_of_a_removed_member_finds_a_new_owner() {
    let mut group = Group::new().await;
    let (bay, before) = group.bay_of_a_follower().await;
    sleep(Duration::from_secs(10)).await;
    group.kill(before.member).await;
    let removed = Instant::now();
    group.handle().remove(MemberId(before.member), Instant::now() + LIMIT).await.unwrap();
    let after = group.owner_when(bay, |row| row.owner().is_some() && row.epoch != before.epoch).await;
    assert_eq!(after.reason(), Reason::Removed);
    // Its lease may still be valid: wait a lease, a margin and the leader's next check.
    let waited = removed.elapsed();
    assert!(waited > Duration::from_secs(5) && waited < Duration::from_secs(8), "{waited:?}");
    let operation = group.begin_container(bay).await;
    assert_eq!(group.ended(operation).await.state(), State::Succeeded);
}

/// Sets a project's quota.
fn set(project: &str, hard_limit: u32) -> Command {
    let project_id = project.to_owned();
    let resource = quota::CLUSTER.to_owned();
    Command::QuotaSet(QuotaSet { project_id, resource, hard_limit, create: None })
}

#[tokio::test(start_paused = true)]
async fn a_write_that_is_forwarded_again_is_applied_once() {
    // In about one group in four, no step falls between the commit and the answer.
    for _ in 0..20 {
        if break_the_link_at_each_step_of_a_write().await > 0 {
            return;
        }
    }
    panic!("no link broke between the log and the answer: this has shown nothing");
}

/// Returns the number of writes that were committed and then forwarded again.
async fn break_the_link_at_each_step_of_a_write() -> u64 {
    let group = Group::new().await;
    let leader = group.leader().unwrap().0;
    let follower = (1..=3).find(|member| *member != leader).unwrap();
    let mut shown = 0;
    // The link breaks a little later each time, until the response arrives first.
    for steps in 0.. {
        let project = format!("after {steps}");
        let handle = group.members[&follower].member.handle();
        let write = Write { command: set(&project, 1), actor: Some(actor()), key: None };
        let first = tokio::spawn(async move { handle.write(write, Instant::now() + LIMIT).await });
        for _ in 0..steps {
            yield_now().await;
        }
        if first.is_finished() {
            break;
        }
        group.sever(follower);
        sleep(Duration::from_secs(2)).await;
        let limit = || group.view(|view| quota::query::limit(view, &project, quota::CLUSTER).unwrap());
        let arrived = limit().await == Some(1);
        if arrived {
            group.write(set(&project, 2)).await;
        }
        shown += u64::from(arrived && !first.is_finished());
        // A follower that caught up first would learn the outcome from the log, and would not forward again.
        group.heal_outbound();
        sleep(Duration::from_secs(2)).await;
        group.heal();
        first.await.unwrap().unwrap().outcome.into_result().unwrap();
        sleep(Duration::from_secs(1)).await;
        if arrived {
            assert_eq!(limit().await, Some(2), "an older write has come again after a newer one");
        }
    }
    let resent = group.members[&follower].member.handle().status().counters.resent;
    assert!(resent >= shown, "{resent} of {shown} were forwarded again");
    shown
}

#[tokio::test(start_paused = true)]
async fn every_effect_is_marked_with_its_epoch() {
    let group = Group::new().await;
    let (bay, owner) = group.bay_of_a_follower().await;
    let id = group.created_container(bay).await;
    group.begin_act(id, Kind::ContainerStart).await;
    called(&group.outside, "start", 1).await;
    let of = |what: &str| {
        group
            .outside
            .journal()
            .iter()
            .filter(|called| called.what == what)
            .map(|called| called.epoch)
            .collect::<Vec<_>>()
    };
    assert_eq!((of("create"), of("start")), (vec![owner.epoch], vec![owner.epoch]));
    assert!(!of("provision.create").contains(&0));
    assert_eq!(group.outside.containers()[0].epoch, owner.epoch);
}
