//! Changes owners continuously, by kills, pauses, drains and rebalancing, while bays and containers are
//! created and deleted.
//!
//! The scripted backend is slow, sometimes applies a call only after its caller was replaced, sometimes
//! fails, and sometimes drops the response. The campaign runs once without fencing, like Docker, and once
//! with it. The final state must match the acknowledgements, and the journal must show no duplicate, no
//! resurrected resource and, with fencing, no effect of a stale call. A run with too few stale calls is
//! inconclusive.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use tokio::time::{Instant, sleep};

use super::{Harness, Options, outside};
use crate::{
    Error, Wait,
    backend::{Backend, Journal, Script},
    check::{Finding, Outcome, coverage::Coverage, effects, operation, statuses::Statuses},
    lock,
    nemesis::{Fault, Target},
    report::{Progress, Summary, Table},
    rest::{self, Roster, bay, baymodel},
    workload::{Load, bays::Bays, containers::Containers, load::Stop},
};

/// The size of the campaign.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct Plan {
    /// Total number of owner changes; half of them run against a fencing backend
    #[arg(long, default_value_t = 2000)]
    pub changes: u64,
    /// Long-lived bays, each with a client that works on its containers
    #[arg(long, default_value_t = 60)]
    pub bays: usize,
    /// Clients that create and delete further bays
    #[arg(long, default_value_t = 6)]
    pub clients: usize,
    /// Stale calls that must at least have been tried.
    #[arg(skip = 100_u64)]
    pub stale: u64,
    /// Only without a fence.
    #[arg(skip)]
    pub short: bool,
}

/// Time limit for one action, including retries. Faults keep coming, and each costs a lease, a margin and the
/// wait for calls in flight.
const RETRY_LIMIT: Duration = Duration::from_secs(240);
/// Time limit for one attempt at an action.
const ATTEMPT: Duration = Duration::from_secs(20);
/// Time limit for all operations to finish.
const SETTLE_LIMIT: Duration = Duration::from_secs(120);
/// Time limit for a drained member to hand over its bays.
const DRAINED: Duration = Duration::from_secs(60);
/// One fault in this many is a rebalance, which moves bays between healthy members.
const EVEN: u64 = 4;
/// At least one rebalance is required per this many owner changes. Each other fault causes about twenty
/// changes.
const MOST_CHANGES: u64 = 200;
/// Stale calls occur by chance, so a run may be extended to this multiple of its planned owner changes.
const LONGEST: u64 = 5;
/// Time limit for the next owner change.
const STUCK: Duration = Duration::from_secs(180);

/// Runs the campaign.
pub async fn run(options: &Options, plan: Plan) -> Result<Summary, Error> {
    let mut summary = Summary::default();
    let parts: &[bool] = if plan.short { &[false] } else { &[false, true] };
    for fence in parts {
        let changes = plan.changes.div_ceil(parts.len() as u64);
        let stale = plan.stale.div_ceil(parts.len() as u64);
        let name = if *fence { "churn-fence" } else { "churn" };
        summary.add(name, part(options, name, Plan { changes, stale, ..plan }, *fence).await);
    }
    Ok(summary)
}

async fn part(options: &Options, name: &str, plan: Plan, fence: bool) -> Result<Summary, Error> {
    let script = (Script { fence, ..Script::default() }, Journal::default());
    let (mut harness, backend) =
        Harness::with_backend(options, name, 3, &[("api.default_quota", "1000000")], script).await?;
    let mut work = Work::begin(&harness, &backend, &plan).await?;
    backend.play(Script::troubled(fence));
    let mut counts = Counts::default();
    let trouble = work.disturb(options, &mut harness, &backend, &plan, &mut counts).await;
    work.stop_clients().await;
    backend.play(Script { fence, ..Script::default() });
    trouble?;
    let mut summary = Summary::default();
    let report = work.judge(&mut harness, &backend, &mut summary).await?;
    if report.stale_attempted < plan.stale {
        summary.note(format!(
            "{name}: only {} stale calls were attempted, too few to test fencing",
            report.stale_attempted
        ));
    }
    summary.table(counts.table(name));
    if options.targets && counts.late > 0 {
        summary.missed(format!(
            "{name}: {} drains did not finish within {} s",
            counts.late,
            DRAINED.as_secs()
        ));
    }
    let owners = backend.look(|_, journal| journal.changes_of_owner());
    summary.coverage(
        name,
        Coverage::default()
            .with("owner changes", owners, plan.changes)
            .with("stale calls attempted", report.stale_attempted, plan.stale)
            .with("rebalances", counts.rebalances, plan.changes.div_ceil(MOST_CHANGES))
            .with("status samples", lock(&work.seen.statuses).seen(), counts.all() * 5)
            .with("bays and containers exercised", work.objects(), plan.changes / 10),
    );
    harness.cluster.stop().await?;
    Ok(summary)
}

/// The number of injected faults, by kind.
#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    kills: u64,
    pauses: u64,
    drains: u64,
    rebalances: u64,
    /// Drains that were not done within their limit.
    late: u64,
    /// The longest drain.
    longest: Duration,
}

impl Counts {
    fn all(self) -> u64 {
        self.kills + self.pauses + self.drains + self.rebalances
    }

    fn table(self, name: &str) -> Table {
        let mut table = Table::new(
            &format!("{name}: injected faults"),
            &[
                "kill -9",
                "SIGSTOP beyond the lease",
                "drain and undrain",
                "rebalance",
                "unfinished drains",
                "longest drain, s",
            ],
        );
        table.values(&[
            &self.kills,
            &self.pauses,
            &self.drains,
            &self.rebalances,
            &self.late,
            &format!("{:.1}", self.longest.as_secs_f64()),
        ]);
        table
    }
}

/// Lists of bays, sampled from all members in turn.
#[derive(Debug)]
pub(super) struct Sampler {
    statuses: Arc<Mutex<Statuses>>,
    load: Load,
}

impl Sampler {
    pub(super) fn start(harness: &Harness) -> Self {
        let statuses = Arc::default();
        let mut load = Load::default();
        load.add(sample(Arc::clone(&statuses), harness.api_client.roster().clone(), load.stop_signal()));
        Self { statuses, load }
    }

    /// Stops sampling, and returns what was seen.
    pub(super) async fn stop(&mut self) -> Statuses {
        std::mem::take(&mut self.load).stop().await;
        lock(&self.statuses).clone()
    }
}

async fn sample(statuses: Arc<Mutex<Statuses>>, roster: Roster, stop: Stop) {
    for turn in (0..).take_while(|_| !stop.is_cancelled()) {
        if let Some(member) = roster.at(turn)
            && let Ok(bays) = bay::list(&member).await
        {
            lock(&statuses)
                .see(bays.served, bays.all.iter().map(|bay| (bay.uuid.as_str(), bay.status.as_str())));
            let updating = lock(&statuses).updating();
            for bay in updating {
                if let Ok(operations) = rest::operation::of_bay(&member, &bay).await {
                    lock(&statuses).see_updates(
                        &bay,
                        operations.into_iter().filter(|one| one.updates()).map(|one| one.id),
                    );
                }
            }
        }
        sleep(Duration::from_millis(150)).await;
    }
}

/// The workloads that run during the faults.
pub(super) struct Work {
    load: Load,
    seen: Sampler,
    bays: Bays,
    containers: Vec<(String, Containers)>,
}

impl Work {
    pub(super) async fn begin(harness: &Harness, backend: &Backend, plan: &Plan) -> Result<Self, Error> {
        let mut rng = harness.rng.fork("work");
        let model = harness.api_client.create(&baymodel::create("churn", 0, rng.key())).await?;
        let mut kept = Vec::new();
        for number in 0..plan.bays {
            kept.push(
                harness.api_client.create(&bay::create(&format!("kept-{number}"), &model, rng.key())).await?,
            );
        }
        outside::networks_exist(backend, plan.bays, SETTLE_LIMIT).await?;
        let api_client = harness.api_client.with_attempt(ATTEMPT).with_retry_limit(RETRY_LIMIT);
        let mut load = Load::default();
        let bays = Bays::new(api_client.clone(), &model);
        bays.run(&mut load, plan.clients, &rng);
        let mut containers = Vec::new();
        for bay in kept {
            let clients =
                Containers::new(api_client.clone(), Arc::clone(&harness.recorder), &bay, "scripted:1");
            clients.run(&mut load, 1, &rng.fork(&bay));
            containers.push((bay, clients));
        }
        Ok(Self { load, seen: Sampler::start(harness), bays, containers })
    }

    /// Lets each client finish its request in flight.
    pub(super) async fn stop_clients(&mut self) {
        std::mem::take(&mut self.load).stop().await;
    }

    /// Waits for open operations to end, then checks the API's lists and the backend's journal against the
    /// responses to the clients.
    pub(super) async fn judge(
        &mut self,
        harness: &mut Harness,
        backend: &Backend,
        summary: &mut Summary,
    ) -> Result<effects::Report, Error> {
        harness.cluster.settled(SETTLE_LIMIT).await?;
        let wrong = Wait::every_ms(500, SETTLE_LIMIT)
            .last(async || self.wrong(harness, backend).await, Vec::is_empty)
            .await?;
        let statuses = self.seen.stop().await;
        harness.final_checks(summary).await?;
        summary.findings(&wrong, &[]);
        let operations = operation::pair(&harness.recorder.finish()?);
        let count = |outcome| operations.iter().filter(|one| one.outcome == outcome).count() as u64;
        let accepted = count(Outcome::Ok) + self.bays.expected_states().len() as u64;
        let unknown = count(Outcome::Unknown) + self.bays.unknown();
        let refusals: Vec<Finding> = self
            .bays
            .refusals()
            .into_iter()
            .chain(self.containers.iter().flat_map(|(_, one)| one.refusals()))
            .collect();
        let report = outside::judge(backend, &harness.directory, summary)?;
        if unknown > 0 {
            summary.finding(format!("{unknown} requests had no outcome within {} s", RETRY_LIMIT.as_secs()));
        }
        summary.findings(&refusals, &[]);
        summary.findings(statuses.findings(), &[]);

        let title = format!("invariants, fence {}", if backend.script().fence { "on" } else { "off" });
        let mut table = Table::new(&title, &["invariant", "checked", "violations"]);
        let mut row = |words: &str, looked: u64, broken: u64| table.values(&[&words, &looked, &broken]);
        let orphans = wrong.iter().filter(|one| one.invariant.contains("orphan")).count() as u64;
        row(
            "I4 accepted requests end as acknowledged",
            accepted,
            (wrong.len() + refusals.len()) as u64 - orphans + unknown,
        );
        row("I5 no resource is created twice", report.effective, report.doubled);
        row(
            "I6 stale epochs have no effect (only counted without fencing)",
            report.stale_attempted,
            report.stale_effective,
        );
        row("I7 no orphans", report.effective, orphans);
        row("I8 no status goes backwards", statuses.seen(), statuses.findings().len() as u64);
        row("I9 deleted resources stay deleted", report.effective, report.resurrected);
        summary.table(table);
        Ok(report)
    }

    /// Faults, one after the other, until owners have changed often enough and stale calls were tried.
    async fn disturb(
        &self,
        options: &Options,
        harness: &mut Harness,
        backend: &Backend,
        plan: &Plan,
        counts: &mut Counts,
    ) -> Result<(), Error> {
        let progress = Progress::new("churn", plan.changes);
        let mut last = 0;
        let mut since = Instant::now();
        loop {
            let (owners, stale) =
                backend.look(|_, journal| (journal.changes_of_owner(), journal.stale_changes()));
            if owners >= plan.changes && (stale >= plan.stale || owners >= plan.changes * LONGEST) {
                return Ok(());
            }
            if owners > last {
                last = owners;
                since = Instant::now();
            } else if since.elapsed() > STUCK {
                return Err(Error::late("the next owner change", STUCK));
            }
            let words = format!("owner changes, {} container actions", self.done());
            progress.at(owners, &words);
            one_fault(options, harness, counts).await?;
            sleep(Duration::from_millis(harness.rng.between(500, 2000))).await;
        }
    }

    fn done(&self) -> u64 {
        self.containers.iter().map(|(_, clients)| clients.done()).sum()
    }

    /// Returns the number of bays and containers that clients used.
    pub(super) fn objects(&self) -> u64 {
        (self.bays.expected_states().len()
            + self.containers.iter().map(|(_, clients)| clients.expected_states().len()).sum::<usize>())
            as u64
    }

    async fn wrong(&self, harness: &Harness, backend: &Backend) -> Result<Vec<Finding>, Error> {
        let roster = harness.api_client.roster();
        let bays = outside::must_list(roster).await?;
        let mut findings = self.bays.wrong(&bays.all);
        findings.extend(outside::left_of(&bays, backend));
        for (bay, clients) in &self.containers {
            findings.extend(outside::check_containers(roster, backend, bay, clients).await?);
        }
        Ok(findings)
    }
}

/// Injects a rebalance if one is due, otherwise a kill, a pause longer than the lease, or a drain and
/// undrain.
async fn one_fault(options: &Options, harness: &mut Harness, counts: &mut Counts) -> Result<(), Error> {
    // The second fault is a rebalance, so that a short run has one and the first fault's imbalance gets
    // corrected.
    if counts.all() % EVEN == 1 {
        counts.rebalances += 1;
        return harness.cluster.rebalance().await;
    }
    let target = if harness.rng.percent(30) { Target::Leader } else { Target::Follower };
    let victim = target.find(&harness.cluster, &mut harness.rng).await?;
    match harness.rng.between(0, 100) {
        0..45 => {
            counts.kills += 1;
            let takeover = u64::try_from(options.lease().as_millis()).unwrap_or(0) + 1500;
            let down = harness.downtime(0..1500, takeover..takeover + 1500);
            harness.kill_for(&victim, down).await?;
        }
        45..75 => {
            counts.pauses += 1;
            let asleep = options.lease() + Duration::from_millis(harness.rng.between(1000, 5000));
            Fault::Pause(asleep)
                .run(&mut harness.cluster, &victim, &harness.recorder, Duration::ZERO)
                .await?;
        }
        _ => {
            counts.drains += 1;
            let (done, took) = drain(harness, &victim).await?;
            counts.late += u64::from(!done);
            counts.longest = counts.longest.max(took);
        }
    }
    Ok(())
}

/// Drains and undrains a member. Returns whether it handed over all its bays, and how long that took.
async fn drain(harness: &mut Harness, victim: &str) -> Result<(bool, Duration), Error> {
    harness.cluster.drain(victim, true).await?;
    let number = harness.cluster.member(victim)?.number;
    let started = Instant::now();
    let mut left = usize::MAX;
    while started.elapsed() < DRAINED && left > 0 {
        left = harness.cluster.ownership().await.iter().filter(|row| row.member == number).count();
        sleep(Duration::from_millis(100)).await;
    }
    let took = started.elapsed();
    harness.cluster.drain(victim, false).await?;
    Ok((left == 0, took))
}
