//! Drains and restarts each member in turn under load. Clients must not be affected.
//!
//! The scripted backend is slow but reliable, so that calls are always in flight. Operations are listed
//! repeatedly, because members keep finished ones only for a while. Backend effects are checked against the
//! journal.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use tokio::time::{Instant, sleep};

use super::{Harness, Options, outside};
use crate::{
    Error, Wait,
    backend::{Backend, Journal, Script},
    check::{coverage::Coverage, undisturbed},
    lock,
    report::{Progress, Summary, Table, quantile},
    rest::{
        Roster, bay, baymodel,
        operation::{self, Operation},
    },
    workload::{Load, containers::Containers, load::Stop},
};

/// The size of the campaign.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct Plan {
    /// Restarts per member
    #[arg(long, default_value_t = 2)]
    pub rounds: u64,
    /// Number of bays
    #[arg(long, default_value_t = 12)]
    pub bays: usize,
    /// Clients per bay, each with one container at a time
    #[arg(long, default_value_t = 2)]
    pub clients: usize,
    /// Restart only the first member.
    #[arg(skip)]
    pub short: bool,
}

/// The target for an operation's wait for its new owner.
const WAIT: Duration = Duration::from_secs(2);
/// Time limit for one action, including retries. Members are down only briefly.
const RETRY_LIMIT: Duration = Duration::from_secs(60);
/// Time limit for one attempt at an action.
const ATTEMPT: Duration = Duration::from_secs(20);
/// Time limit for a member to hand over its bays, or to get some again.
const MOVED: Duration = Duration::from_secs(60);
/// Time limit for a member to stop.
const STOP: Duration = Duration::from_secs(30);
/// Time limit for all operations to finish.
const SETTLE_LIMIT: Duration = Duration::from_secs(60);
/// The time of undisturbed load before and after each restart.
const CALM: Duration = Duration::from_secs(3);
/// The interval for listing operations, well within the minute for which all are kept.
const READ: Duration = Duration::from_secs(5);

/// Runs the campaign.
pub async fn run(options: &Options, plan: Plan) -> Result<Summary, Error> {
    let slow =
        Script { change: (Duration::from_millis(50), Duration::from_millis(450)), ..Script::default() };
    let script = (slow, Journal::of_changes());
    let (mut harness, backend) =
        Harness::with_backend(options, "rolling", 3, &[("api.default_quota", "1000000")], script).await?;
    let mut work = Work::begin(&harness, &backend, &plan).await?;
    let names: Vec<String> =
        harness.cluster.names().into_iter().take(if plan.short { 1 } else { usize::MAX }).collect();
    let progress = Progress::new("rolling", plan.rounds * names.len() as u64);
    let mut table = Table::new(
        "rolling restart",
        &["round", "member", "bays handed over", "drain ms", "stop ms", "start ms", "owns bays again ms"],
    );
    let mut handed = 0;
    for round in 0..plan.rounds {
        for (at, name) in names.iter().enumerate() {
            progress.at(
                round * names.len() as u64 + at as u64,
                &format!("restarting {name}, {} actions done", work.done()),
            );
            let (bays, times) = roll(&mut harness, name).await?;
            handed += bays;
            let [drained, stopped, started, back] = times.map(|time| time.as_millis());
            table.values(&[&round, name, &bays, &drained, &stopped, &started, &back]);
        }
    }
    work.end(&harness).await?;
    let mut summary = Summary::default();
    summary.table(table);
    judge(options, &mut harness, &backend, &work, &mut summary).await?;
    let ended = work.ledger.all().len() as u64;
    let coverage = Coverage::default().with("bays handed over", handed, names.len() as u64).with(
        "operations",
        ended,
        100,
    );
    summary.coverage("rolling", coverage);
    harness.cluster.stop().await?;
    Ok(summary)
}

/// Returns the member's number of bays, and the times to drain it, to stop it, to start it and until it owns
/// bays again.
async fn roll(harness: &mut Harness, name: &str) -> Result<(u64, [Duration; 4]), Error> {
    sleep(CALM).await;
    let bays = owned(harness, name).await?;
    let mut began = Instant::now();
    let mut lap = || std::mem::replace(&mut began, Instant::now()).elapsed();
    harness.cluster.drain(name, true).await?;
    until(harness, name, "to hand over all its bays", |owned| owned == 0).await?;
    let drained = lap();
    harness.cluster.member(name)?.program.stop(STOP).await?;
    let stopped = lap();
    harness.cluster.restart(name).await?;
    harness.cluster.settled(SETTLE_LIMIT).await?;
    let started = lap();
    harness.cluster.drain(name, false).await?;
    until(harness, name, "to own bays again", |owned| owned > 0).await?;
    let back = lap();
    sleep(CALM).await;
    Ok((bays, [drained, stopped, started, back]))
}

/// Returns the number of bays that a member owns.
async fn owned(harness: &mut Harness, name: &str) -> Result<u64, Error> {
    let number = harness.cluster.member(name)?.number;
    Ok(harness.cluster.ownership().await.iter().filter(|row| row.member == number).count() as u64)
}

async fn until(
    harness: &mut Harness,
    name: &str,
    what: &str,
    done: impl Fn(u64) -> bool,
) -> Result<(), Error> {
    Wait::every_ms(50, MOVED)
        .until(&format!("{name} {what}"), async || Ok(done(owned(harness, name).await?)))
        .await
}

/// Every operation that was seen, as it was seen last.
#[derive(Clone, Debug, Default)]
struct Ledger {
    operations: Arc<Mutex<BTreeMap<String, Operation>>>,
}

impl Ledger {
    /// Reads the operations of these bays, each from the first member that responds.
    async fn read(&self, roster: &Roster, bays: &[String]) {
        for bay in bays {
            let operations =
                roster.ask_any(|member| async move { operation::of_bay(&member, bay).await }).await;
            lock(&self.operations)
                .extend(operations.into_iter().flatten().map(|operation| (operation.id.clone(), operation)));
        }
    }

    async fn keep(self, roster: Roster, bays: Vec<String>, stop: Stop) {
        while !stop.is_cancelled() {
            self.read(&roster, &bays).await;
            stop.run_until_cancelled(sleep(READ)).await;
        }
    }

    fn all(&self) -> Vec<Operation> {
        lock(&self.operations).values().cloned().collect()
    }
}

/// The workloads that run during the faults.
struct Work {
    load: Load,
    watch: Load,
    ledger: Ledger,
    bays: Vec<String>,
    containers: Vec<(String, Containers)>,
}

impl Work {
    async fn begin(harness: &Harness, backend: &Backend, plan: &Plan) -> Result<Self, Error> {
        let mut rng = harness.rng.fork("work");
        let model = harness.api_client.create(&baymodel::create("rolling", 0, rng.key())).await?;
        let mut bays = Vec::new();
        for number in 0..plan.bays {
            bays.push(
                harness
                    .api_client
                    .create(&bay::create(&format!("rolling-{number}"), &model, rng.key()))
                    .await?,
            );
        }
        outside::networks_exist(backend, plan.bays, SETTLE_LIMIT).await?;
        let api_client = harness.api_client.with_attempt(ATTEMPT).with_retry_limit(RETRY_LIMIT);
        let mut load = Load::default();
        let mut watch = Load::default();
        let ledger = Ledger::default();
        let mut containers = Vec::new();
        for bay in &bays {
            let clients =
                Containers::new(api_client.clone(), Arc::clone(&harness.recorder), bay, "scripted:1");
            clients.run(&mut load, plan.clients, &rng.fork(bay));
            containers.push((bay.clone(), clients));
        }
        watch.add(ledger.clone().keep(
            harness.api_client.roster().clone(),
            bays.clone(),
            watch.stop_signal(),
        ));
        Ok(Self { load, watch, ledger, bays, containers })
    }

    fn done(&self) -> u64 {
        self.containers.iter().map(|(_, clients)| clients.done()).sum()
    }

    /// Waits for the actions in flight, then reads the operations once more.
    async fn end(&mut self, harness: &Harness) -> Result<(), Error> {
        std::mem::take(&mut self.load).stop().await;
        std::mem::take(&mut self.watch).stop().await;
        harness.cluster.settled(SETTLE_LIMIT).await?;
        self.ledger.read(harness.api_client.roster(), &self.bays).await;
        Ok(())
    }
}

async fn judge(
    options: &Options,
    harness: &mut Harness,
    backend: &Backend,
    work: &Work,
    summary: &mut Summary,
) -> Result<(), Error> {
    let report = undisturbed::check(&work.ledger.all());
    summary.findings(&report.findings, &[]);
    let worst = report.waits_ms.last().copied().unwrap_or(0);
    let columns = ["operations finished", "failed", "steps repeated", "wait p50 ms", "p99 ms", "longest ms"];
    let mut table = Table::new("operations during the restarts", &columns);
    let waits = &report.waits_ms;
    let counts =
        [report.ended, report.failed, report.repeated, quantile(waits, 50), quantile(waits, 99), worst];
    table.row(&counts.map(|count| count.to_string()));
    summary.table(table);
    if let Some(longest) = &report.longest {
        summary.note(format!(
            "longest wait, {worst} ms: {} {} of bay {}",
            longest.kind, longest.id, longest.bay
        ));
    }
    if options.targets && u128::from(worst) > WAIT.as_millis() {
        summary
            .missed(format!("an operation waited {worst} ms for its owner, target {} ms", WAIT.as_millis()));
    }
    for (bay, clients) in &work.containers {
        summary.findings(&clients.refusals(), &[]);
        summary.findings(
            &outside::check_containers(harness.api_client.roster(), backend, bay, clients).await?,
            &[],
        );
    }
    harness.final_checks(summary).await?;
    let outside = outside::judge(backend, &harness.directory, summary)?;
    if outside.stale_attempted > 0 {
        summary.finding(format!(
            "{} calls came from a former owner after its handover",
            outside.stale_attempted
        ));
    }
    Ok(())
}
