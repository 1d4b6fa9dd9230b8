//! Repeatedly injects a fault into one member under a constant write load through all members.
//!
//! Each of the five kinds of fault gets its own Raft group, and the load continues across its runs. Reported
//! per kind: the longest time without an acknowledgement, the time until bays have a new owner, and the
//! writes that were lost, duplicated or failed despite retries.

use std::{collections::BTreeMap, time::Duration};

use tokio::time::sleep;

use super::{Harness, Options, outage};
use crate::{
    Error, Wait,
    check::{
        Operation,
        coverage::{self, Coverage},
        sets,
    },
    clock::millis,
    docker,
    nemesis::{Fault, Target},
    report::{Progress, Summary, Table, quantile},
    workload::creates::Creates,
};

/// The size of the campaign.
#[derive(Clone, Debug, clap::Args)]
pub struct Plan {
    /// Runs of each fault
    #[arg(long, default_value_t = 20)]
    pub runs: u64,
    /// Writes per second through all members
    #[arg(long, default_value_t = 200)]
    pub rate: u64,
    /// Only this fault; may be repeated
    #[arg(long, value_parser = names())]
    pub only: Vec<String>,
    /// The time of undisturbed load before each fault.
    #[arg(skip = Duration::from_millis(1500))]
    pub calm: Duration,
}

const WRITES_AFTER_HEAL: u64 = 100;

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
        let campaign = Harness::set(options, kind.name, 3, &[]).await.map(|harness| Campaign {
            options,
            plan,
            kind: *kind,
            harness,
            bays: Vec::new(),
        });
        summary.add(kind.name, async { campaign?.run(&mut table).await }.await);
    }
    summary.note("gap: the longest time without an acknowledged write, counted from the fault; in ms");
    summary.table(table);
    Ok(summary)
}

struct Campaign<'a> {
    options: &'a Options,
    plan: &'a Plan,
    kind: Kind,
    harness: Harness,
    bays: Vec<String>,
}

impl Campaign<'_> {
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
        let (creates, load) =
            self.harness.start_creates(&self.harness.api_client, self.kind.name, self.plan.rate);
        let mut trials = Vec::new();
        for number in 0..self.plan.runs {
            progress.at(number, &format!("{} on the {}", self.kind.fault, self.kind.target));
            trials.push(self.shoot(&creates).await?);
        }
        let wanted = creates.acknowledged() + WRITES_AFTER_HEAL;
        sleep(self.plan.calm).await;
        // If they do not come, the coverage says so.
        Wait::every_ms(50, Duration::from_secs(30))
            .holds(async || Ok(creates.acknowledged() >= wanted))
            .await?;
        let well = load.stop().await;
        let mut summary = self.judge(&trials, table).await?;
        if !well || creates.skipped() > 0 {
            summary.coverage(
                "harness",
                Coverage::default().with("load generator kept its schedule", 0, creates.skipped().max(1)),
            );
        }
        Ok(summary)
    }

    async fn shoot(&mut self, creates: &Creates) -> Result<Trial, Error> {
        sleep(self.plan.calm).await;
        let harness = &mut self.harness;
        let victim = self.kind.target.find(&harness.cluster, &mut harness.rng).await?;
        let term = highest_term(harness).await;
        let number = harness.cluster.member(&victim)?.number;
        let owned = harness.cluster.owned_by(number).await;
        creates.until_busy().await;
        let at = self.kind.fault.install(&mut harness.cluster, &victim, &harness.recorder)?;
        let (owned_again, ()) = tokio::join!(
            owned_again(harness, owned, at),
            sleep(self.kind.fault.lasts().max(Duration::from_millis(2500)))
        );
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
        let (operations, report) = self.harness.check_creates(&mut summary).await?;
        let moments = outage::acknowledged(&operations);
        let gaps: Vec<u64> =
            trials.iter().map(|one| outage::longest(&moments, one.at, one.healing)).collect();
        let at_restart =
            trials.iter().map(|one| outage::longest(&moments, one.healing, one.healed)).max().unwrap_or(0);
        self.goals(&gaps, &mut summary);
        summary.coverage(self.kind.name, self.coverage(trials, &operations));
        let cell = |value: u64| format!("{:.0}", millis(value));
        let median = cell(quantile(&gaps, 50));
        let worst = cell(quantile(&gaps, 100));
        let restart = cell(at_restart);
        let terms = trials.iter().filter(|one| one.new_term).count();
        let owner = trials.iter().filter_map(|one| one.owned_again).max().map_or("-".to_owned(), cell);
        let name = self.kind.name;
        let sets::Report { acknowledged, lost, twice, .. } = &report;
        table.values(&[
            &name,
            &trials.len(),
            &terms,
            &median,
            &worst,
            &restart,
            &owner,
            acknowledged,
            lost,
            twice,
            &report.failed(),
        ]);
        Ok(summary)
    }

    fn goals(&self, gaps: &[u64], summary: &mut Summary) {
        let Some((median, worst)) = self.kind.goal.filter(|_| self.options.targets) else { return };
        for (what, percent, goal) in [("median", 50, median), ("worst", 100, worst)] {
            let gap = millis(quantile(gaps, percent));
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
            .with(
                "writes acknowledged after the last heal",
                outage::count(&moments, last, u64::MAX),
                WRITES_AFTER_HEAL,
            );
        if self.kind.target == Target::Owner {
            let moved = count(&|one| one.owned_again.is_some());
            coverage = coverage.with("bays with a new owner", moved, self.plan.runs);
        }
        coverage
    }

    async fn make_bays(&mut self) -> Result<(), Error> {
        let harness = &mut self.harness;
        let model = harness.create_template("chaos-bays").await?;
        for number in 0..BAYS {
            self.bays.push(harness.create_bay(&format!("bay-{number}"), &model).await?);
        }
        Wait::every_ms(100, OWNERLESS)
            .until("every bay to have an owner", async || Ok(harness.cluster.ownership().await.len() >= BAYS))
            .await
    }
}

async fn highest_term(harness: &Harness) -> u64 {
    harness.cluster.statuses().await.iter().map(|one| one.term).max().unwrap_or(0)
}

/// Waits until everything the victim owned has a later epoch. `None` when it owned nothing or it took too
/// long.
async fn owned_again(harness: &Harness, owned: BTreeMap<String, u64>, at: u64) -> Option<u64> {
    let all_moved = async || {
        let now = harness.cluster.ownership().await;
        Ok(owned
            .iter()
            .all(|(cluster, epoch)| now.iter().any(|one| one.cluster == *cluster && one.epoch > *epoch)))
    };
    let moved = !owned.is_empty() && Wait::every_ms(50, OWNERLESS).holds(all_moved).await.ok()?;
    moved.then(|| harness.recorder.clock().now().saturating_sub(at))
}
