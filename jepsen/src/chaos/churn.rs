//! Changes owners continuously, by kills, pauses, drains and rebalancing, while bays and containers are created and deleted.
//!
//! The scripted backend is slow, sometimes applies a call only after its caller was replaced, sometimes fails, and sometimes drops the
//! response. The campaign runs once without fencing, like Docker, and once with it. The final state must match the acknowledgements, and
//! the journal must show no duplicate, no resurrected resource and, with fencing, no effect of a stale call. A run with too few stale calls
//! is inconclusive.

use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use tokio::time::{Instant, sleep};

use super::{
    Harness, Options,
    outside::{self, Ended},
};
use crate::{
    Error, RandomSource, Wait,
    backend::{Backend, Journal, Script},
    check::{Finding, Outcome, coverage::Coverage, effects, operation, statuses::Statuses},
    lock,
    nemesis::{Fault, Target},
    report::{Progress, Summary, Table},
    rest::{self, Endpoint, Roster, bay, baymodel},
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

/// Time limit for one action, including retries. Faults keep coming, and each costs a lease, a margin and the wait for calls in flight.
const RETRY_LIMIT: Duration = Duration::from_secs(240);
/// Time limit for one attempt at an action.
const ATTEMPT: Duration = Duration::from_secs(20);
/// Time limit for all operations to finish.
const SETTLE_LIMIT: Duration = Duration::from_secs(120);
/// Time limit for a drained member to hand over its bays.
const DRAINED: Duration = Duration::from_secs(60);
/// One fault in this many is a rebalance, which moves bays between healthy members.
const EVEN: u64 = 4;
/// At least one rebalance is required per this many owner changes. Each other fault causes about twenty changes.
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
    let (mut harness, backend) = Harness::with_backend(options, name, 3, &[("api.default_quota", "1000000")], script).await?;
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
        summary.note(format!("{name}: only {} stale calls were attempted, too few to test fencing", report.stale_attempted));
    }
    summary.table(counts.table(name));
    if options.targets && counts.late > 0 {
        summary.missed(format!("{name}: {} drains did not finish within {} s", counts.late, DRAINED.as_secs()));
    }
    let owners = backend.look(|_, journal| journal.changes_of_owner());
    summary.coverage(
        name,
        Coverage::default()
            .with("owner changes", owners, plan.changes)
            .with("stale calls attempted", report.stale_attempted, plan.stale)
            .with("rebalances", counts.rebalances, plan.changes.div_ceil(MOST_CHANGES))
            .with("status samples", work.seen.statuses().seen(), counts.all() * 5)
            .with("bays and containers exercised", work.objects, plan.changes / 10),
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
            &["kill -9", "SIGSTOP beyond the lease", "drain and undrain", "rebalance", "unfinished drains", "longest drain, s"],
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
#[derive(Clone, Debug, Default)]
pub(super) struct Sampler {
    statuses: Arc<Mutex<Statuses>>,
    turn: Arc<AtomicU64>,
}

impl Sampler {
    pub(super) async fn run(self, roster: Roster, stop: Stop) {
        while !stop.is_cancelled() {
            let turn = usize::try_from(self.turn.fetch_add(1, Ordering::Relaxed)).unwrap_or(0);
            if let Some(member) = roster.at(turn)
                && let Ok(bays) = bay::list(&member).await
            {
                let list = bays.all.iter().map(|bay| (bay.uuid.as_str(), bay.status.as_str()));
                lock(&self.statuses).see(bays.served, list);
                self.ask_for_updates(&member).await;
            }
            sleep(Duration::from_millis(150)).await;
        }
    }

    /// Fetches the update operations of the bays that are updating.
    async fn ask_for_updates(&self, member: &Endpoint) {
        let updating = lock(&self.statuses).updating();
        for bay in updating {
            if let Ok(operations) = rest::operation::of_bay(member, &bay).await {
                let updates = operations.into_iter().filter(rest::operation::Operation::updates).map(|one| one.id);
                lock(&self.statuses).see_updates(&bay, updates);
            }
        }
    }

    pub(super) fn statuses(&self) -> Statuses {
        lock(&self.statuses).clone()
    }
}

/// The workloads that run during the faults.
pub(super) struct Work {
    load: Load,
    watch: Load,
    seen: Sampler,
    bays: Bays,
    containers: Vec<(String, Containers)>,
    refusals: Vec<Finding>,
    /// The number of bays and containers that clients used; set by [`Work::judge`].
    pub(super) objects: u64,
}

impl Work {
    pub(super) async fn begin(harness: &Harness, backend: &Backend, plan: &Plan) -> Result<Self, Error> {
        let mut rng = harness.rng.fork("work");
        let model = harness.api_client.create(&baymodel::create("churn", 0, rng.key())).await?;
        let mut kept = Vec::new();
        for number in 0..plan.bays {
            kept.push(harness.api_client.create(&bay::create(&format!("kept-{number}"), &model, rng.key())).await?);
        }
        outside::networks_exist(backend, plan.bays, SETTLE_LIMIT).await?;
        let api_client = harness.api_client.with_attempt(ATTEMPT).with_retry_limit(RETRY_LIMIT);
        let (mut load, mut watch, seen) = (Load::default(), Load::default(), Sampler::default());
        let bays = Bays::new(api_client.clone(), &model);
        bays.run(&mut load, plan.clients, &rng);
        let mut containers = Vec::new();
        for bay in kept {
            let clients = Containers::new(api_client.clone(), Arc::clone(&harness.recorder), &bay, "scripted:1");
            clients.run(&mut load, 1, &rng.fork(&bay));
            containers.push((bay, clients));
        }
        watch.add(seen.clone().run(harness.api_client.roster().clone(), watch.stop_signal()));
        Ok(Self { load, watch, seen, bays, containers, refusals: Vec::new(), objects: 0 })
    }

    /// Lets each client finish its request in flight.
    pub(super) async fn stop_clients(&mut self) {
        std::mem::take(&mut self.load).stop().await;
    }

    /// Waits for open operations to end, then checks the API's lists and the backend's journal against the responses to the clients.
    pub(super) async fn judge(
        &mut self,
        harness: &mut Harness,
        backend: &Backend,
        summary: &mut Summary,
    ) -> Result<effects::Report, Error> {
        let wrong = self.rest(harness, backend).await?;
        std::mem::take(&mut self.watch).stop().await;
        harness.final_checks(summary).await?;
        summary.findings(&wrong, &[]);
        let operations = operation::pair(&harness.recorder.finish()?);
        let count = |outcome| operations.iter().filter(|one| one.outcome == outcome).count() as u64;
        let ended = Ended {
            statuses: self.seen.statuses(),
            accepted: count(Outcome::Ok) + self.bays.expected_states().len() as u64,
            unknown: count(Outcome::Unknown) + self.bays.unknown(),
            refusals: std::mem::take(&mut self.refusals),
            wrong,
        };
        let report = outside::judge(backend, &harness.directory, summary)?;
        if ended.unknown > 0 {
            summary.finding(format!("{} requests had no outcome within {} s", ended.unknown, RETRY_LIMIT.as_secs()));
        }
        summary.findings(&ended.refusals, &[]);
        summary.findings(ended.statuses.findings(), &[]);
        summary.table(outside::invariants(&report, &ended, backend.script().fence));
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
        let (mut last, mut since) = (0, Instant::now());
        loop {
            let (owners, stale) = backend.look(|_, journal| (journal.changes_of_owner(), journal.stale_changes()));
            if owners >= plan.changes && (stale >= plan.stale || owners >= plan.changes * LONGEST) {
                return Ok(());
            }
            if owners > last {
                (last, since) = (owners, Instant::now());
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

    /// Waits for the state to converge, and returns the findings that remain at the time limit.
    async fn rest(&mut self, harness: &Harness, backend: &Backend) -> Result<Vec<Finding>, Error> {
        harness.cluster.settled(SETTLE_LIMIT).await?;
        let wrong = Wait::every_ms(500, SETTLE_LIMIT).last(async || self.wrong(harness, backend).await, Vec::is_empty).await?;
        self.refusals = self.bays.refusals();
        self.objects = self.bays.expected_states().len() as u64;
        for (_, clients) in &self.containers {
            self.refusals.extend(clients.refusals());
            self.objects += clients.expected_states().len() as u64;
        }
        Ok(wrong)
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

/// Injects a rebalance if one is due, otherwise a kill, a pause longer than the lease, or a drain and undrain.
async fn one_fault(options: &Options, harness: &mut Harness, counts: &mut Counts) -> Result<(), Error> {
    // The second fault is a rebalance, so that a short run has one and the first fault's imbalance gets corrected.
    if counts.all() % EVEN == 1 {
        counts.rebalances += 1;
        return harness.cluster.rebalance().await;
    }
    let target = if harness.rng.percent(30) { Target::Leader } else { Target::Follower };
    let victim = target.find(&harness.cluster, &mut harness.rng).await?;
    match harness.rng.between(0, 100) {
        0..45 => {
            counts.kills += 1;
            let down = away(&mut harness.rng, options.lease());
            harness.kill_for(&victim, down).await?;
        }
        45..75 => {
            counts.pauses += 1;
            let asleep = options.lease() + Duration::from_millis(harness.rng.between(1000, 5000));
            Fault::Pause(asleep).run(&mut harness.cluster, &victim, &harness.recorder, Duration::ZERO).await?;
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

/// Chooses a downtime that ends either within the lease or after the takeover.
fn away(rng: &mut RandomSource, lease: Duration) -> Duration {
    let back_soon = rng.percent(50);
    let millis = rng.between(0, 1500);
    Duration::from_millis(millis) + if back_soon { Duration::ZERO } else { lease + Duration::from_millis(1500) }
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
