//! Work on a healthy group that goes wrong. Each procedure leaves the group with as many voters as it had.

use std::time::Duration;

use futures::future::join_all;
use tokio::time::sleep;

use super::{log_time::KeyProbe, recovery::names_a_problem, run::FaultRun};
use crate::{
    Error, Wait,
    cluster::Joins,
    nemesis::{
        procedure::{Change, Maintenance},
        spec::FaultSpec,
    },
    rest::{Endpoint, admin},
};

/// Delays the followers' acknowledgements, so that the joint configuration lasts long enough to be hit.
const SLOW_FSYNC: Duration = Duration::from_millis(400);
const JOINT_BEGINS_WITHIN: Duration = Duration::from_secs(5);
const JOINT_ENDS_WITHIN: Duration = Duration::from_secs(15);
/// The killed leader stays down this long, so that another is usually elected first.
const DOWNTIME: Duration = Duration::from_millis(700);
/// The limit for a member with a used token to give up.
pub(super) const REFUSED_WITHIN: Duration = Duration::from_secs(20);

/// Carries out a maintenance and records it as a fault.
pub(super) async fn perform(run: &mut FaultRun, maintenance: Maintenance) -> Result<(), Error> {
    let began = run.now();
    let leader = run.leader().await?;
    // The last one, because the first member has no join token.
    let follower = run.harness.cluster.names().into_iter().rfind(|name| *name != leader);
    let follower = follower.ok_or_else(|| Error::Setup("the group has no follower".to_owned()))?;
    let evidence = match maintenance {
        Maintenance::MembershipChange(change) => interrupt_change(run, change, &leader, &follower).await?,
        Maintenance::SkewedJoin(seconds) => Some(join_with_skew(run, seconds, &follower).await?),
        Maintenance::UsedToken => Some(reuse_token(run, &follower).await?),
    };
    run.injector.record_procedure(maintenance.kind(), &[follower], began, evidence);
    Ok(())
}

/// Kills the leader in the joint configuration. Nobody repeats the command until a new leader has left that
/// configuration.
async fn interrupt_change(
    run: &mut FaultRun,
    change: Change,
    leader: &str,
    follower: &str,
) -> Result<Option<String>, Error> {
    let number = run.number(follower)?;
    let mut command = vec!["member".to_owned(), format!("{change:?}").to_lowercase(), number.clone()];
    let mut voter = follower.to_owned();
    match change {
        Change::Demote => {}
        Change::Promote => drop(run.harness.cluster.tell(leader, &["member", "demote", &number]).await?),
        Change::Replace => {
            voter = run.add_member(Joins::AsLearner, 0).await?;
            command.push(run.number(&voter)?);
        }
    }
    let mut others = run.harness.api_client.roster().all();
    others.retain(|member| &*member.name != leader);
    let names: Vec<String> = others.iter().map(|member| member.name.to_string()).collect();
    let slow = run.begin(FaultSpec::SlowDisk(SLOW_FSYNC), &names).await?;
    let console = run.harness.cluster.console();
    let arguments = command.iter().map(String::as_str).collect::<Vec<_>>();
    // The command goes to the leader itself: another member would retry it with the next leader.
    let mut request = Box::pin(console.tell(leader, &arguments));
    tokio::select! {
        _ = &mut request => {}
        _ = await_joint(&others, true, JOINT_BEGINS_WITHIN) => {}
    }
    let kill = run.begin_on(FaultSpec::Kill, leader).await?;
    let interrupted = await_joint(&others, true, Duration::ZERO).await;
    drop(request);
    run.end(slow).await?;
    sleep(DOWNTIME).await;
    run.end(kill).await?;
    run.harness.cluster.serving(leader, JOINT_ENDS_WITHIN).await?;

    // A replaced member may never learn the outcome.
    let mut members = run.harness.api_client.roster().all();
    members.retain(|member| change != Change::Replace || &*member.name != follower);
    let command = command.join(" ");
    if !await_joint(&members, false, JOINT_ENDS_WITHIN).await {
        let limit = JOINT_ENDS_WITHIN.as_secs();
        let status = console.status(leader).await;
        let health = status.health();
        run.summary.finding(format!(
            "the joint configuration of `{command}` stays {limit} s after its leader was killed; status: \
             {health}"
        ));
    }
    run.harness.cluster.promote(&voter).await?;
    if change == Change::Replace {
        run.harness.cluster.remove(follower).await?;
    }
    Ok(interrupted.then(|| format!("{leader} was killed in the joint configuration of `{command}`")))
}

/// Waits until some member is in a joint configuration, or until none is. Returns whether that happened
/// within the limit.
async fn await_joint(members: &[Endpoint], wanted: bool, limit: Duration) -> bool {
    // A member that does not respond proves neither.
    let joint = async || {
        join_all(members.iter().map(admin::status))
            .await
            .iter()
            .any(|one| one.as_ref().map_or(!wanted, |one| one.changing))
    };
    Wait::every_ms(10, limit).holds(async || Ok(joint().await == wanted)).await.unwrap_or(false)
}

/// The new member's clock stays wrong until all faults are healed.
async fn join_with_skew(run: &mut FaultRun, seconds: i64, replaced: &str) -> Result<String, Error> {
    let key = KeyProbe::create(run).await?;
    let joiner = run.add_member(Joins::AsVoter, seconds).await?;
    run.transfer_leadership(&joiner).await?;
    key.check(run, &format!("{joiner}, whose clock is off by {seconds} s, took the leadership")).await?;
    run.harness.cluster.remove(replaced).await?;
    Ok(format!("{joiner} led with its clock off by {seconds} s"))
}

async fn reuse_token(run: &mut FaultRun, follower: &str) -> Result<String, Error> {
    let host = run.injector.testbed.add_host(0).await?;
    let mut clone = run.harness.cluster.duplicate(follower, host)?;
    clone.spawn(&[])?;
    Wait::every_ms(50, REFUSED_WITHIN)
        .holds(async || Ok(!clone.program.is_running() || admin::is_ready(&clone.endpoint).await))
        .await?;
    let code = clone.program.unexpected_exit().and_then(|status| status.code());
    let message = clone.program.last_line();
    if code.is_none_or(|code| code == 0) || !names_a_problem(&message) {
        run.summary.finding(format!(
            "a second host with the used token of {follower} did not exit with a clear error: {message}"
        ));
    }
    clone.program.kill().await?;
    Ok(format!("a second host started with the token of {follower}: {message}"))
}
