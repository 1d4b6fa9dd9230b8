//! Scenarios in which a quorum lacks writes that it has acknowledged.

use std::time::Duration;

use futures::future::join_all;
use tokio::time::{Instant, sleep};

use super::{
    data_loss::wal_length,
    requests::{REQUEST, WATCH, create_once, describe, status},
};
use crate::{
    Error,
    chaos::faults::{losses, quorum_loss::MajorityFault, run::FaultRun},
    check::coverage::Coverage,
    nemesis::{
        damage::{Damage, FileKind, Method},
        injector::FaultId,
        spec::FaultSpec,
    },
    rest::{admin, baymodel},
};

/// A product that does not ask the witness still lets it win some of the elections.
const ROUNDS: u32 = 4;
const WRITES_AT_RISK: u64 = 30;
/// Enough for a short log to be purged beyond the witness's last entry.
const WRITES_FOR_A_SNAPSHOT: u64 = 300;
/// After a partition, a connection can take seconds to retransmit.
const ALARM_WITHIN: Duration = Duration::from_secs(15);
const POLL: Duration = Duration::from_millis(100);

/// Leaves the writes on the leader and the witness only, and returns the stopped follower's fault.
async fn write_past_copy(
    run: &mut FaultRun,
    [leader, follower, witness]: &[String; 3],
    prefix: &str,
) -> Result<FaultId, Error> {
    run.injector.back_up(run.harness.cluster.member(leader)?).await?;
    let kill = run.begin_on(FaultSpec::Kill, follower).await?;
    run.create_through(&[leader], prefix, WRITES_AT_RISK).await?;
    // A linearizable read makes the witness learn that they are committed.
    baymodel::list(&run.endpoint(witness)?).await?;
    Ok(kill)
}

/// The reverted leader and the lagging follower can reach the member that has the writes, so nothing may be
/// lost.
pub(super) async fn revert_with_witness(run: &mut FaultRun) -> Result<(), Error> {
    let _sampling = run.watch_health();
    for round in 0..ROUNDS {
        let roles = run.roles().await?;
        let kill = write_past_copy(run, &roles, &format!("round{round}")).await?;
        let revert = run.begin_on(FaultSpec::Revert, &roles[0]).await?;
        run.end(revert).await?;
        run.end(kill).await?;
        if !run.recover().await? || losses::is_hidden(run).await {
            break;
        }
    }
    Ok(())
}

/// The two elect a leader while the witness is cut off. The final checks recover its copy, and require all
/// its writes.
pub(super) async fn revert_without_witness(run: &mut FaultRun, by_snapshot: bool) -> Result<(), Error> {
    let _sampling = run.watch_health();
    let roles = run.roles().await?;
    let kill = write_past_copy(run, &roles, "at-risk").await?;
    let [leader, follower, witness] = &roles;
    let partition = run.begin_on(FaultSpec::Partition, witness).await?;
    let revert = run.begin_on(FaultSpec::Revert, leader).await?;
    let now = run.now();
    run.majority_fault = Some(MajorityFault {
        victims: vec![leader.clone()],
        unreplicated: now..now,
        diverges_from: Some(now),
    });
    run.end(revert).await?;
    run.end(kill).await?;
    run.create_through(&[leader, follower], "diverged", if by_snapshot { WRITES_FOR_A_SNAPSHOT } else { 5 })
        .await?;
    if by_snapshot {
        await_purge(run, [leader, follower], witness).await?;
    }
    run.end(partition).await?;

    let named = format!("member {}", run.number(witness)?);
    if await_alarm(run, &named).await && admin::is_ready(&run.endpoint(witness)?).await {
        run.summary.finding(format!("{witness} is ready, although its log conflicts with the leader's"));
    }
    Ok(())
}

async fn await_purge(run: &mut FaultRun, members: [&String; 2], witness: &str) -> Result<(), Error> {
    let applied = admin::status(&run.endpoint(witness)?).await?.applied;
    let started = Instant::now();
    let mut purged = 0;
    while purged <= applied && started.elapsed() < ALARM_WITHIN {
        sleep(POLL).await;
        purged = u64::MAX;
        for member in members {
            let endpoint = run.endpoint(member)?;
            admin::compact(&endpoint).await?;
            purged = purged.min(admin::status(&endpoint).await?.purged);
        }
    }
    run.summary.coverage("snapshot", Coverage::default().with("entries purged", purged, applied + 1));
    Ok(())
}

/// One member lags, and the other two lose half of the newest writes. Writes must stop until the operator has
/// run `recover`.
pub(super) async fn truncate(run: &mut FaultRun) -> Result<(), Error> {
    let _sampling = run.watch_health();
    let [leader, follower, lagging] = run.roles().await?;
    run.create_through(&[&lagging], "before", 10).await?;
    let cut = run.now();
    let victims = [leader, follower];
    let partition = run.begin_on(FaultSpec::Partition, &lagging).await?;
    run.create_through(&victims, "kept", 40).await?;
    let mut truncations = Vec::new();
    for victim in &victims {
        let length = usize::try_from(wal_length(&run.harness.cluster.member(victim)?.data)?).unwrap_or(0);
        truncations.push(FaultSpec::Damage(Damage {
            file: FileKind::LogWal,
            method: Method::Truncate,
            position: 8 * length,
        }));
    }
    run.create_through(&victims, "at-risk", 40).await?;
    run.begin(FaultSpec::Kill, &victims).await?;
    for (victim, truncation) in victims.iter().zip(truncations) {
        run.begin_on(truncation, victim).await?;
    }
    run.majority_fault =
        Some(MajorityFault { victims: victims.to_vec(), unreplicated: cut..run.now(), diverges_from: None });
    run.end(partition).await?;
    run.injector.end_all(&mut run.harness.cluster).await?;

    if !await_alarm(run, "").await {
        return Ok(());
    }
    // The alarm must not clear by itself.
    sleep(WATCH / 2).await;
    for member in run.harness.api_client.roster().all() {
        let (attempt, _) =
            create_once(&run.creates, &member, &format!("halted-{}", member.name), 2 * REQUEST).await;
        if status(&attempt) != Some(503) || admin::is_ready(&member).await {
            run.summary.finding(format!(
                "{} is ready or does not refuse a write during the alarm: {}",
                member.name,
                describe(&attempt)
            ));
        }
    }
    Ok(())
}

/// Waits until every member shows an alarm that asks for `recover` and contains `words`. None may report
/// "healthy" meanwhile.
async fn await_alarm(run: &mut FaultRun, words: &str) -> bool {
    let console = run.harness.cluster.console();
    let names = run.harness.cluster.names();
    let started = Instant::now();
    loop {
        let statuses = join_all(names.iter().map(|name| console.status(name))).await;
        if statuses.iter().all(|status| status.recovery_alarm().is_some_and(|alarm| alarm.contains(words))) {
            return true;
        }
        let health: Vec<&str> = statuses.iter().map(|status| status.health()).collect();
        if health.contains(&"healthy") || started.elapsed() > ALARM_WITHIN {
            let elapsed = started.elapsed().as_secs_f64();
            run.summary.finding(format!(
                "a quorum has lost writes, but after {elapsed:.1} s {names:?} report {health:?}, not all \
                 the alarm"
            ));
            return false;
        }
        sleep(POLL).await;
    }
}
