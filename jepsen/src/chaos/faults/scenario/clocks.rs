//! Scenarios in which the wall clock and log time differ.
//!
//! Time passes by setting the clocks of all hosts forward, which members that are down cannot tell from a
//! wait.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::requests::REQUEST;
use crate::{
    Error, Wait,
    backend::Script,
    chaos::faults::{
        disaster,
        log_time::KeyProbe,
        run::{FaultRun, UNRECORDED},
    },
    nemesis::{procedure::TWO_DAYS, spec::FaultSpec},
    rest::{Request, admin, bay, baymodel, cluster::text},
};

/// The leader looks for overdue operations every second.
const EXPIRY_CHECKS: Duration = Duration::from_secs(3);
const DOWNTIME_SECONDS: i64 = 30;
/// The largest difference between two times that one request has set.
const TOLERANCE_SECONDS: i64 = 5;
const DAY_SECONDS: i64 = 86_400;
const WRONG_CLOCK: Duration = Duration::from_secs(3);
const JOINED_WITHIN: Duration = Duration::from_secs(25);

/// All clocks are right. A new operation and a new idempotency key must survive the change of leader.
pub(super) async fn old_backup(run: &mut FaultRun) -> Result<(), Error> {
    run.create_through(&run.harness.cluster.names(), "before", 10).await?;
    let joiner = disaster::restore(run, &[TWO_DAYS; 3]).await?;
    // Keeps the operation open.
    run.backend.play(Script { hang: (100, Duration::from_secs(60)), ..Script::default() });
    let cluster = create_cluster(run).await?;
    let key = KeyProbe::create(run).await?;
    run.transfer_leadership(&joiner).await?;
    sleep(EXPIRY_CHECKS).await;
    key.check(run, "a restore and a change of leader").await?;
    let shown = run
        .endpoint(&joiner)?
        .ask(&Request::get(format!("/v1/clusters/{cluster}")).newest(), REQUEST)
        .await?
        .body;
    if text(&shown, "status") != "CREATE_IN_PROGRESS" {
        run.summary.finding(format!(
            "a create that is seconds old is {}: {}",
            text(&shown, "status"),
            text(&shown, "status_reason")
        ));
    }
    Ok(())
}

/// An operation's `accepted_at` and its cluster's `created_at` must agree after a downtime.
pub(super) async fn downtime(run: &mut FaultRun) -> Result<(), Error> {
    let members = run.harness.cluster.names();
    run.create_through(&members, "before", 10).await?;
    let kill = run.begin(FaultSpec::Kill, &members).await?;
    run.begin(FaultSpec::ClockJump(DOWNTIME_SECONDS), &members).await?;
    run.end(kill).await?;
    let cluster = create_cluster(run).await?;
    let leader = run.leader().await?;
    let leader = run.endpoint(&leader)?;
    let shown = leader.ask(&Request::get(format!("/v1/clusters/{cluster}")).newest(), REQUEST).await?.body;
    let operations =
        leader.ask(&Request::get(format!("/v1/jeroboam/operations?cluster={cluster}")), REQUEST).await?.body;
    let created = text(&shown, "created_at");
    let accepted = text(&operations["operations"][0], "accepted_at");
    let apart = second_of_day(created).zip(second_of_day(accepted)).map(|(one, other)| (one - other).abs());
    if apart.is_none_or(|apart| apart.min(DAY_SECONDS - apart) > TOLERANCE_SECONDS) {
        run.summary.finding(format!(
            "a cluster has created_at {created:?}, but its operation has accepted_at {accepted:?}"
        ));
    }
    Ok(())
}

/// The time of day in an ISO 8601 timestamp.
fn second_of_day(timestamp: &str) -> Option<i64> {
    timestamp
        .get(11..19)?
        .split(':')
        .try_fold(0, |seconds, part| Some(seconds * 60 + part.parse::<i64>().ok()?))
}

async fn create_cluster(run: &FaultRun) -> Result<String, Error> {
    let template = run
        .harness
        .api_client
        .create(&baymodel::create(&format!("{UNRECORDED}template"), 0, "template".to_owned()))
        .await?;
    run.harness.api_client.create(&bay::create_within("timed", &template, 60, "cluster".to_owned())).await
}

/// A member that signs its own certificate starts a day ahead, after `stop`. It must get in without another
/// restart.
pub(super) async fn discovery(run: &mut FaultRun, stop: FaultSpec) -> Result<(), Error> {
    let members = run.harness.cluster.names();
    let kill = run.begin(FaultSpec::Kill, &members).await?;
    run.harness.cluster.use_discovery()?;
    run.end(kill).await?;
    run.create_through(&members, "before", 10).await?;
    if !run.recover().await? {
        return Ok(());
    }
    let [_, victim, _] = run.roles().await?;
    let stop = run.begin_on(stop, &victim).await?;
    let clock = run.begin_on(FaultSpec::ClockJump(DAY_SECONDS), &victim).await?;
    run.end(stop).await?;
    sleep(WRONG_CLOCK).await;
    run.end(clock).await?;
    let endpoint = run.endpoint(&victim)?;
    let corrected = Instant::now();
    if !Wait::every_ms(100, JOINED_WITHIN).holds(async || Ok(admin::is_ready(&endpoint).await)).await? {
        run.summary.finding(format!(
            "{victim} is not ready {} s after its clock was corrected",
            JOINED_WITHIN.as_secs()
        ));
        return Ok(());
    }
    run.summary.note(format!(
        "{victim} was ready {:.1} s after its clock was corrected",
        corrected.elapsed().as_secs_f64()
    ));
    Ok(())
}
