//! Failover with the default timeouts, on a slow network or on slow disks.
//!
//! The failover time runs from the SIGKILL of the leader to the first acknowledgement of a create that was
//! sent after it.

use std::time::Duration;

use tokio::time::sleep;

use crate::{
    Error, Wait,
    chaos::faults::run::FaultRun,
    check::{Outcome, operation},
    clock::millis,
    history::Recorder,
    nemesis::spec::FaultSpec,
    report::{Table, quantile},
};

const LOCAL_MEDIAN_TARGET_MS: f64 = 550.0;
/// The number of kills without a fault, for a meaningful median, and with one.
const LOCAL_KILLS: usize = 9;
const IMPAIRED_KILLS: usize = 3;
/// A failover that takes longer counts as never completing.
const FAILOVER_LIMIT: Duration = Duration::from_secs(15);
/// The time for the members to adapt their timeouts to the fault, or for a restarted member to catch up.
const ADAPTATION: Duration = Duration::from_secs(3);
const LOCAL_CALM: Duration = Duration::from_secs(1);
/// Also sets the resolution of the measurement.
const CREATES_PER_SECOND: u64 = 30;
/// One attempt has to outlast several slow round trips.
const ATTEMPT: Duration = Duration::from_secs(12);
const POLL_MS: u64 = 50;

/// Kills the leader repeatedly while `condition` applies to all members.
pub(super) async fn measure(run: &mut FaultRun, condition: Option<FaultSpec>) -> Result<(), Error> {
    let (_, load) = run.harness.start_creates(
        &run.harness.api_client.with_attempt(ATTEMPT),
        "create",
        CREATES_PER_SECOND,
    );
    sleep(LOCAL_CALM).await;
    let (kills, calm) =
        if condition.is_some() { (IMPAIRED_KILLS, ADAPTATION) } else { (LOCAL_KILLS, LOCAL_CALM) };
    if let Some(condition) = condition {
        run.begin(condition, &run.harness.cluster.names()).await?;
    }
    let mut times = Vec::new();
    for _ in 0..kills {
        sleep(calm).await;
        let Some(time) = fail_over(run).await? else { break };
        times.push(time);
    }
    if run.recover().await? {
        FaultRun::stop_clients(load).await?;
    }

    let each: Vec<String> = times.iter().map(|time| format!("{:.0}", millis(*time))).collect();
    let median = millis(quantile(&times, 50));
    let mut table = Table::new("failover times, in ms", &["condition", "completed", "median", "each"]);
    let name = condition.map_or_else(|| "none".to_owned(), |condition| condition.to_string());
    let shown = if times.is_empty() { "-".to_owned() } else { format!("{median:.0}") };
    table.row(&[name, format!("{} of {kills}", times.len()), shown, each.join(" ")]);
    run.summary.table(table);
    if run.targets && condition.is_none() && median > LOCAL_MEDIAN_TARGET_MS {
        run.summary.missed(format!(
            "the median failover takes {median:.0} ms; the target is {LOCAL_MEDIAN_TARGET_MS} ms"
        ));
    }
    Ok(())
}

/// Kills the leader and restarts it after the failover. Returns the failover time in nanoseconds, or `None`
/// after a finding.
async fn fail_over(run: &mut FaultRun) -> Result<Option<u64>, Error> {
    let limit = FAILOVER_LIMIT.as_secs();
    if next_acknowledgement(&run.harness.recorder).await.is_none() {
        run.summary.finding(format!(
            "liveness: with all members running, no create was acknowledged within {limit} s"
        ));
        return Ok(None);
    }
    let [leader, ..] = run.roles().await?;
    let killed = run.harness.recorder.clock().now();
    let kill = run.begin_on(FaultSpec::Kill, &leader).await?;
    let Some(acknowledged) = next_acknowledgement(&run.harness.recorder).await else {
        run.summary.finding(format!(
            "liveness: no create was acknowledged within {limit} s after the leader {leader} was killed"
        ));
        return Ok(None);
    };
    run.end(kill).await?;
    run.harness.cluster.serving(&leader, 2 * FAILOVER_LIMIT).await?;
    Ok(Some(acknowledged - killed))
}

/// The time of the first acknowledgement of a create that is sent from now on.
async fn next_acknowledgement(recorder: &Recorder) -> Option<u64> {
    let from = recorder.len();
    let first = async || {
        Ok(operation::pair(&recorder.since(from))
            .iter()
            .filter(|one| one.outcome == Outcome::Ok)
            .map(|one| one.ended)
            .min())
    };
    Wait::every_ms(POLL_MS, FAILOVER_LIMIT).find("an acknowledgement", first).await.ok()
}
