//! Repeatedly injects a fault into one member under a constant write load through all members.
//!
//! Each of the five kinds of fault gets its own Raft group, and the load continues across its runs. Reported per kind: the longest time
//! without an acknowledgement, the time until bays have a new owner, and the writes that were lost, duplicated or failed despite retries.

use std::{collections::BTreeMap, time::Duration};

use reqwest::Method;
use tokio::time::{Instant, sleep};

use super::{Harness, Options, outage};
use crate::{
    Error,
    check::{Operation, coverage, coverage::Coverage, operation, sets},
    clock::millis,
    docker,
    history::Event,
    nemesis::{Fault, Target},
    report::{Progress, Summary, Table, quantile},
    rest::{Answer, Request, bay, baymodel},
    workload::{Load, creates::Creates},
};

/// The size of the campaign.
#[derive(Clone, Debug)]
pub struct Plan {
    /// Runs per kind.
    pub runs: u64,
    /// Writes per second.
    pub rate: u64,
    /// Only these kinds, by name; all when empty.
    pub only: Vec<String>,
    /// The time of undisturbed load before each fault.
    pub calm: Duration,
}

/// A fault, the member that it hits, and the targets for the gap.
#[derive(Clone, Copy, Debug)]
struct Kind {
    name: &'static str,
    fault: Fault,
    target: Target,
    /// Median and worst gap in milliseconds.
    goal: Option<(u64, u64)>,
}

/// One fault and its measurements.
#[derive(Clone, Copy, Debug)]
struct Trial {
    at: u64,
    healing: u64,
    healed: u64,
    new_term: bool,
    /// Nanoseconds until every bay of the victim had a new epoch.
    owned_again: Option<u64>,
}

/// Bays of the owner kind: enough that each member is likely to own one.
const BAYS: usize = 3;
/// Time limit for a bay to get an owner.
const OWNERLESS: Duration = Duration::from_secs(20);

fn kinds(lease: Duration) -> [Kind; 5] {
    let kind = |name, fault, target, goal| Kind { name, fault, target, goal };
    [
        kind("kill-leader", Fault::Kill, Target::Leader, Some((700, 1500))),
        kind("kill-follower", Fault::Kill, Target::Follower, None),
        kind("kill-owner", Fault::Kill, Target::Owner, None),
        kind("term-leader", Fault::Terminate, Target::Leader, Some((200, 200))),
        kind("pause-leader", Fault::Pause(lease * 2), Target::Leader, None),
    ]
}

/// Names of the kinds, for the command line.
#[must_use]
pub fn names() -> Vec<&'static str> {
    kinds(Duration::ZERO).iter().map(|kind| kind.name).collect()
}

/// Runs the campaign.
pub async fn run(options: &Options, plan: &Plan) -> Result<Summary, Error> {
    let mut summary = Summary::default();
    let mut table = Table::new(
        &format!("{} runs of each fault at {} writes/s through all members", plan.runs, plan.rate),
        &[
            "fault",
            "runs",
            "new terms",
            "gap median",
            "gap worst",
            "gap at restart",
            "new owner worst",
            "acknowledged",
            "lost",
            "duplicated",
            "failed",
        ],
    );
    let mut kinds = kinds(options.lease()).to_vec();
    kinds.retain(|kind| plan.only.is_empty() || plan.only.iter().any(|one| one == kind.name));
    if kinds.iter().any(|kind| kind.target == Target::Owner) && docker::is_available().await {
        docker::nothing_left().await?;
    }
    for kind in &kinds {
        let result = one_kind(options, plan, *kind, &mut table).await;
        summary.add(kind.name, result);
    }
    summary.note("gap: the longest time without an acknowledged write, counted from the fault; in ms");
    summary.table(table);
    Ok(summary)
}

async fn one_kind(options: &Options, plan: &Plan, kind: Kind, table: &mut Table) -> Result<Summary, Error> {
    Campaign::start(options, plan, kind).await?.run(table).await
}

struct Campaign<'a> {
    options: &'a Options,
    plan: &'a Plan,
    kind: Kind,
    harness: Harness,
    bays: Vec<String>,
}

impl<'a> Campaign<'a> {
    async fn start(options: &'a Options, plan: &'a Plan, kind: Kind) -> Result<Self, Error> {
        let harness = Harness::set(options, kind.name, 3, &[]).await?;
        Ok(Self { options, plan, kind, harness, bays: Vec::new() })
    }

    async fn run(mut self, table: &mut Table) -> Result<Summary, Error> {
        if self.kind.target == Target::Owner {
            self.make_bays().await?;
        }
        let outcome = self.shoot_all(table).await;
        for bay in &self.bays {
            if docker::is_available().await {
                docker::sweep(bay).await?;
            }
        }
        let summary = outcome?;
        self.harness.cluster.stop().await?;
        Ok(summary)
    }

    async fn shoot_all(&mut self, table: &mut Table) -> Result<Summary, Error> {
        let progress = Progress::new(self.kind.name, self.plan.runs);
        let creates = Creates::new(self.harness.api_client.clone(), self.harness.recorder.clone());
        let mut load = Load::default();
        creates.run(&mut load, self.kind.name, self.plan.rate, self.harness.rng.fork("creates"));
        let mut trials = Vec::new();
        for number in 0..self.plan.runs {
            progress.at(number, &format!("{} on the {}", self.kind.fault, self.kind.target));
            trials.push(self.shoot(&creates).await?);
        }
        sleep(self.plan.calm).await;
        let well = load.stop().await;
        let mut summary = self.judge(&trials, table).await?;
        if !well || creates.skipped() > 0 {
            summary.coverage("harness", Coverage::default().with("load generator kept its schedule", 0, creates.skipped().max(1)));
        }
        Ok(summary)
    }

    async fn shoot(&mut self, creates: &Creates) -> Result<Trial, Error> {
        sleep(self.plan.calm).await;
        let harness = &mut self.harness;
        let victim = self.kind.target.find(&harness.cluster, &mut harness.rng).await?;
        let term = highest_term(harness).await;
        let owned = owned_by(harness, &victim).await;
        creates.until_busy().await;
        let at = self.kind.fault.install(&mut harness.cluster, &victim, &harness.recorder)?;
        let (owned_again, ()) =
            tokio::join!(owned_again(harness, owned, at), sleep(self.kind.fault.lasts().max(Duration::from_millis(2500))));
        let healing = harness.recorder.clock().now();
        self.kind.fault.heal(&mut harness.cluster, &victim, &harness.recorder).await?;
        sleep(Duration::from_millis(500)).await;
        let healed = harness.recorder.clock().now();
        let new_term = highest_term(harness).await > term;
        harness.cluster.settled(Duration::from_secs(60)).await?;
        Ok(Trial { at, healing, healed, new_term, owned_again })
    }

    async fn judge(&mut self, trials: &[Trial], table: &mut Table) -> Result<Summary, Error> {
        let mut summary = Summary::default();
        self.harness.final_checks(&mut summary).await?;
        let events = self.harness.recorder.finish()?;
        let operations = operation::pair(&events);
        let mut lists = self.harness.lists().await?;
        self.without_ours(&mut lists);
        let report = sets::check(&operations, &lists);
        summary.findings(&report.findings, &events);
        let failed = report.unknown + report.refused;
        if failed > 0 {
            summary.finding(format!("{}: {failed} requests failed: {}", self.kind.name, first_failure(&events)));
        }
        let gaps = Gaps::of(trials, &operations);
        self.goals(&gaps, &mut summary);
        summary.coverage(self.kind.name, self.coverage(trials, &operations));
        let cell = |value: u64| format!("{:.0}", millis(value));
        table.row(&[
            self.kind.name.to_owned(),
            trials.len().to_string(),
            trials.iter().filter(|one| one.new_term).count().to_string(),
            cell(quantile(&gaps.fault, 50)),
            cell(quantile(&gaps.fault, 100)),
            cell(quantile(&gaps.back, 100)),
            gaps.owner.last().map_or("-".to_owned(), |worst| cell(*worst)),
            report.acknowledged.to_string(),
            report.lost.to_string(),
            report.twice.to_string(),
            failed.to_string(),
        ]);
        Ok(summary)
    }

    fn goals(&self, gaps: &Gaps, summary: &mut Summary) {
        let Some((median, worst)) = self.kind.goal.filter(|_| self.options.targets) else { return };
        for (what, percent, goal) in [("median", 50, median), ("worst", 100, worst)] {
            let gap = millis(quantile(&gaps.fault, percent));
            if gap > Duration::from_millis(goal).as_secs_f64() * 1e3 {
                summary.missed(format!("{}: {what} gap {gap:.0} ms, target {goal} ms", self.kind.name));
            }
        }
    }

    fn coverage(&self, trials: &[Trial], operations: &[Operation]) -> Coverage {
        let moments = outage::acknowledged(operations);
        let count = |test: &dyn Fn(&Trial) -> bool| trials.iter().filter(|one| test(one)).count() as u64;
        let busy = count(&|one| coverage::in_flight(operations, one.at) > 0);
        let alive = count(&|one| outage::count(&moments, one.at, one.healing) > 0);
        let last = trials.last().map_or(u64::MAX, |one| one.healed);
        let terms = if self.kind.target == Target::Leader { self.plan.runs } else { 0 };
        let mut coverage = Coverage::default()
            .with("faults installed", trials.len() as u64, self.plan.runs)
            .with("new terms", count(&|one| one.new_term), terms)
            .with("faults that hit requests in flight", busy, self.plan.runs.div_ceil(2))
            .with("faults with writes acknowledged meanwhile", alive, self.plan.runs)
            .with("writes acknowledged after the last heal", outage::count(&moments, last, u64::MAX), 100);
        if self.kind.target == Target::Owner {
            let moved = count(&|one| one.owned_again.is_some());
            coverage = coverage.with("bays with a new owner", moved, self.plan.runs);
        }
        coverage
    }

    /// Removes the bays' own baymodel, which the workload did not create.
    fn without_ours(&self, lists: &mut BTreeMap<String, Vec<sets::Listed>>) {
        for list in lists.values_mut() {
            list.retain(|one| one.name != OURS);
        }
    }

    async fn make_bays(&mut self) -> Result<(), Error> {
        let harness = &mut self.harness;
        let key = harness.rng.key();
        let model = made(harness, baymodel::create(OURS, 0, key)).await?;
        for number in 0..BAYS {
            let key = harness.rng.key();
            let request = bay::create(&format!("bay-{number}"), &model, key);
            self.bays.push(made(harness, request).await?);
        }
        let started = Instant::now();
        while harness.cluster.ownership().await.len() < BAYS {
            if started.elapsed() > OWNERLESS {
                return Err(Error::late("every bay to have an owner", OWNERLESS));
            }
            sleep(Duration::from_millis(100)).await;
        }
        Ok(())
    }
}

/// The name of the bays' baymodel.
const OURS: &str = "chaos-bays";

/// Creates something the campaign needs, and gives its uuid.
pub(super) async fn made(harness: &Harness, request: Request) -> Result<String, Error> {
    let what = format!("{} {}", Method::POST, request.path);
    match harness.api_client.send(&request).await {
        Answer::Done(reply) => baymodel::uuid(&reply).map(str::to_owned).ok_or_else(|| Error::Answer {
            member: reply.member.to_string(),
            request: what,
            reason: "no uuid".to_owned(),
        }),
        other => Err(Error::Setup(format!("{what}: {other:?}"))),
    }
}

/// Gaps in nanoseconds, sorted.
struct Gaps {
    /// The times from each fault to its healing.
    fault: Vec<u64>,
    /// While the member comes back.
    back: Vec<u64>,
    /// Until bays had a new owner.
    owner: Vec<u64>,
}

impl Gaps {
    fn of(trials: &[Trial], operations: &[Operation]) -> Self {
        let moments = outage::acknowledged(operations);
        let sorted = |values: &mut dyn Iterator<Item = u64>| {
            let mut values: Vec<u64> = values.collect();
            values.sort_unstable();
            values
        };
        Self {
            fault: sorted(&mut trials.iter().map(|one| outage::longest(&moments, one.at, one.healing))),
            back: sorted(&mut trials.iter().map(|one| outage::longest(&moments, one.healing, one.healed))),
            owner: sorted(&mut trials.iter().filter_map(|one| one.owned_again)),
        }
    }
}

async fn highest_term(harness: &Harness) -> u64 {
    harness.cluster.statuses().await.iter().map(|one| one.term).max().unwrap_or(0)
}

/// Returns the epochs of the member's clusters, by cluster.
async fn owned_by(harness: &Harness, name: &str) -> BTreeMap<String, u64> {
    let statuses = harness.cluster.statuses().await;
    let number = statuses.iter().find(|one| one.name == name).map(|one| one.member);
    let owned = harness.cluster.ownership().await.into_iter();
    owned.filter(|one| Some(one.member) == number).map(|one| (one.cluster, one.epoch)).collect()
}

/// Waits until everything the victim owned has a later epoch. `None` when it owned nothing or it took too long.
async fn owned_again(harness: &Harness, owned: BTreeMap<String, u64>, at: u64) -> Option<u64> {
    let started = Instant::now();
    while !owned.is_empty() && started.elapsed() < OWNERLESS {
        let now = harness.cluster.ownership().await;
        let moved = |cluster: &String, epoch: &u64| now.iter().any(|one| one.cluster == *cluster && one.epoch > *epoch);
        if owned.iter().all(|(cluster, epoch)| moved(cluster, epoch)) {
            return Some(harness.recorder.clock().now().saturating_sub(at));
        }
        sleep(Duration::from_millis(50)).await;
    }
    None
}

/// Returns the error of the first failed create.
pub(super) fn first_failure(events: &[Event]) -> String {
    let failed = events.iter().find_map(|event| event.line.error.as_deref().map(|error| (event.index, error)));
    failed.map_or_else(String::new, |(line, error)| format!("line {line}: {error}"))
}
