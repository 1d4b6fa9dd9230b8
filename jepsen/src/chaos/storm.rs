//! Checks that a storm of health changes does not slow down writes.
//!
//! Poll results are batched into log entries, so ten times as many changes should produce larger entries but
//! hardly more of them, with unchanged commit latency and no late heartbeat. A steady write load through all
//! members measures this.
//!
//! In a calm period one poll in twenty finds a health change, in a storm one in two. Everything else is
//! equal: the poll interval is fixed, and a warm-up storm leaves about half of the bays unhealthy. Timing on
//! a shared machine drifts, so periods run in rounds of four (calm, storm, storm, calm) and the medians of
//! each kind are compared.

use std::{collections::BTreeSet, time::Duration};

use tokio::time::sleep;

use super::{Harness, Options, hang, outside};
use crate::{
    Error,
    backend::{Backend, Journal, Script},
    check::{Operation, Outcome, coverage::Coverage},
    clock::millis,
    report::{Progress, Summary, Table, quantile},
    rest::admin,
};

/// The size of the campaign.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct Plan {
    /// Number of bays
    #[arg(long, default_value_t = 1000)]
    pub bays: usize,
    /// Writes per second through all members
    #[arg(long, default_value_t = 100)]
    pub rate: u64,
    /// Number of rounds; each has two calm periods and two storm periods
    #[arg(long, default_value_t = 3)]
    pub rounds: u64,
    /// Length of one period, in seconds
    #[arg(long, default_value = "20", value_parser = super::seconds)]
    pub spell: Duration,
}

/// The poll interval, before up to 20 % jitter.
const INTERVAL: &str = "5s";
/// The time until every bay has been polled and half of them are unhealthy.
const WARM: Duration = Duration::from_secs(15);
/// The time allowed for the previous period's changes to be written.
const SETTLES: Duration = Duration::from_secs(2);
/// The maximum ratio of p99 commit latency in a storm to that in a calm period.
const GOAL: f64 = 2.0;
/// The minimum number of writes for a meaningful percentile.
const WRITES: u64 = 100;

/// The rate of health changes in a period.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Intensity {
    name: &'static str,
    /// One poll in this many finds a health change.
    flap: u64,
}

const CALM: Intensity = Intensity { name: "calm", flap: 20 };
const STORM: Intensity = Intensity { name: "storm", flap: 2 };

/// A snapshot of the counters.
#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    /// On the history's clock.
    at: u64,
    /// Health changes that the backend has shown.
    changes: u64,
    /// Log entries with the members' observations.
    entries: u64,
    /// Bays in them.
    reported: u64,
    /// The log.
    applied: u64,
    /// The highest term: each election begins another one.
    term: u64,
}

/// One period: its start and end, and the latencies of the writes that started in it.
#[derive(Clone, Debug)]
struct Period {
    intensity: Intensity,
    from: Counts,
    to: Counts,
    /// In nanoseconds.
    took: Vec<u64>,
}

/// Runs the campaign.
pub async fn run(options: &Options, plan: Plan) -> Result<Summary, Error> {
    let tuning = [
        ("api.default_quota", "1000000"),
        ("conductor.look_min", INTERVAL),
        ("conductor.look_max", INTERVAL),
    ];
    let (mut harness, backend) =
        Harness::with_backend(options, "storm", 3, &tuning, (Script::default(), Journal::of_changes()))
            .await?;
    let model = harness.create_template("chaos-storm").await?;
    let bays = hang::create_all(&harness.api_client, &mut harness.rng, &model, "storm-", plan.bays).await?;
    hang::all_complete(&harness, &backend, &bays.iter().collect::<BTreeSet<_>>()).await?;
    let (creates, load) = harness.start_creates(&harness.api_client, "storm", plan.rate);
    let mut periods = all_periods(&harness, &backend, plan).await?;
    let well = load.stop().await;
    // Members that keep writing observations never converge on one index.
    backend.play(Script::default());
    let mut summary = Summary::default();
    harness.final_checks(&mut summary).await?;
    let (operations, _) = harness.check_creates(&mut summary).await?;
    periods.iter_mut().for_each(|period| period.took = took(&operations, period.from.at, period.to.at));
    judge(&periods, options.targets, &mut summary);
    let on_time = u64::from(well && creates.skipped() == 0);
    summary.coverage("harness", Coverage::default().with("load generator kept its schedule", on_time, 1));
    outside::judge(&backend, &harness.directory, &mut summary)?;
    harness.cluster.stop().await?;
    Ok(summary)
}

async fn all_periods(harness: &Harness, backend: &Backend, plan: Plan) -> Result<Vec<Period>, Error> {
    let progress = Progress::new("storm", plan.rounds);
    progress.at(0, "warm-up storm");
    backend.play(Script { flap: STORM.flap, ..Script::default() });
    sleep(WARM).await;
    let mut periods = Vec::new();
    for round in 0..plan.rounds {
        for intensity in [CALM, STORM, STORM, CALM] {
            progress.at(round, &format!("{} writes/s, {} period", plan.rate, intensity.name));
            backend.play(Script { flap: intensity.flap, ..Script::default() });
            sleep(SETTLES).await;
            let from = counts(harness, backend).await?;
            sleep(plan.spell).await;
            let to = counts(harness, backend).await?;
            periods.push(Period { intensity, from, to, took: Vec::new() });
        }
    }
    Ok(periods)
}

async fn counts(harness: &Harness, backend: &Backend) -> Result<Counts, Error> {
    let at = harness.recorder.clock().now();
    let changes = backend.health_changes();
    let mut counts = Counts { at, changes, ..Counts::default() };
    for member in harness.api_client.roster().all() {
        let [entries, reported] =
            admin::counters(&member, ["conductor_reports_total", "conductor_reported_clusters_total"])
                .await?;
        counts.entries += entries;
        counts.reported += reported;
        let status = admin::status(&member).await?;
        counts.applied = counts.applied.max(status.applied);
        counts.term = counts.term.max(status.term);
    }
    Ok(counts)
}

/// Returns the latencies of the acknowledged writes that started in a window.
fn took(operations: &[Operation], from: u64, to: u64) -> Vec<u64> {
    let within =
        operations.iter().filter(|one| one.outcome == Outcome::Ok && (from..to).contains(&one.began));
    within.map(|one| one.ended.saturating_sub(one.began)).collect()
}

impl Period {
    fn difference(&self, of: fn(&Counts) -> u64) -> u64 {
        of(&self.to).saturating_sub(of(&self.from))
    }

    fn row(&self, number: usize) -> Vec<String> {
        let mut cells = vec![(number + 1).to_string(), self.took.len().to_string()];
        cells.extend([50, 99].map(|percent| shown(quantile(&self.took, percent))));
        cells.extend(COUNTED.map(|(_, of)| self.difference(of).to_string()));
        cells
    }
}

/// A column name and the accessor of its counter.
type Counted = (&'static str, fn(&Counts) -> u64);

/// The counters reported per period.
const COUNTED: [Counted; 5] = [
    ("health changes", |counts| counts.changes),
    ("observation entries", |counts| counts.entries),
    ("bays reported", |counts| counts.reported),
    ("log entries", |counts| counts.applied),
    ("elections", |counts| counts.term),
];

fn shown(took: u64) -> String {
    format!("{:.1}", millis(took))
}

/// Returns the median of a percentile across periods.
fn median(periods: &[&Period], percent: usize) -> u64 {
    quantile(&periods.iter().map(|spell| quantile(&spell.took, percent)).collect::<Vec<_>>(), 50)
}

fn table(intensity: Intensity, periods: &[&Period]) -> Table {
    let title = format!(
        "{}: one poll in {} finds a health change; commit latency in ms",
        intensity.name, intensity.flap
    );
    let columns: Vec<&str> =
        ["period", "writes", "p50", "p99"].into_iter().chain(COUNTED.map(|(name, _)| name)).collect();
    let mut table = Table::new(&title, &columns);
    periods.iter().enumerate().for_each(|(number, spell)| table.row(&spell.row(number)));
    let sum = |of: &dyn Fn(&Period) -> u64| periods.iter().map(|spell| of(spell)).sum::<u64>().to_string();
    let mut last = vec!["median or total".to_owned(), sum(&|spell| spell.took.len() as u64)];
    last.extend([50, 99].map(|percent| shown(median(periods, percent))));
    last.extend(COUNTED.map(|(_, of)| sum(&|spell| spell.difference(of))));
    table.row(&last);
    table
}

/// Adds both tables and checks the targets.
fn judge(periods: &[Period], targets: bool, summary: &mut Summary) {
    let of = |intensity: Intensity| {
        periods.iter().filter(|spell| spell.intensity == intensity).collect::<Vec<_>>()
    };
    let calm = of(CALM);
    let storm = of(STORM);
    summary.table(table(CALM, &calm));
    summary.table(table(STORM, &storm));
    let before = median(&calm, 99);
    let then = median(&storm, 99);
    let ratio = millis(then) / millis(before.max(1));
    let words = format!(
        "commit p99: storm {} ms, calm {} ms, ratio {ratio:.2}, target {GOAL:.0}",
        shown(then),
        shown(before)
    );
    summary.note(&words);
    // Includes elections between periods.
    let elections = periods
        .first()
        .zip(periods.last())
        .map_or(0, |(first, last)| last.to.term.saturating_sub(first.from.term));
    summary.note(format!("elections: {elections}, target 0"));
    if targets && ratio > GOAL {
        summary.missed(words);
    }
    if targets && elections > 0 {
        summary.missed(format!("{elections} elections, target 0"));
    }
    let sum = |periods: &[&Period], of: fn(&Counts) -> u64| {
        periods.iter().map(|spell| spell.difference(of)).sum::<u64>()
    };
    let changes = |counts: &Counts| counts.changes;
    let least = periods.iter().map(|spell| spell.took.len() as u64).min().unwrap_or(0);
    let coverage = Coverage::default()
        .with("fewest writes in a period", least, WRITES)
        // Ten times as many, less those lost at period boundaries.
        .with("health changes in storms", sum(&storm, changes), (sum(&calm, changes) * 8).max(1))
        .with("bays reported in storms", sum(&storm, |counts| counts.reported), sum(&storm, changes) / 2);
    summary.coverage("storm", coverage);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Verdict;

    /// A spell whose writes all take so many milliseconds.
    fn spell(intensity: Intensity, ms: u64, changes: u64, term: u64) -> Period {
        let to = Counts { changes, reported: changes, term, ..Counts::default() };
        let from = Counts { term: 1, ..Counts::default() };
        Period { intensity, from, to, took: vec![ms * 1_000_000; 200] }
    }

    fn verdict(periods: &[Period]) -> Verdict {
        let mut summary = Summary::default();
        judge(periods, true, &mut summary);
        summary.verdict()
    }

    #[test]
    fn disruptive_or_ineffective_storm_fails() {
        let calm = |ms| spell(CALM, ms, 10, 1);
        let storm = |ms| spell(STORM, ms, 100, 1);
        assert_eq!(verdict(&[calm(5), storm(9), storm(9), calm(5)]), Verdict::True);
        assert_eq!(verdict(&[calm(5), storm(11), storm(11), calm(5)]), Verdict::False);
        assert_eq!(
            verdict(&[calm(5), storm(50), storm(9), storm(9), calm(5), calm(5)]),
            Verdict::True,
            "one slow spell of three is noise"
        );
        assert_eq!(verdict(&[calm(5), storm(9), storm(9), spell(CALM, 5, 10, 2)]), Verdict::False);
        assert_eq!(verdict(&[calm(5), spell(STORM, 9, 20, 1)]), Verdict::Unknown, "no storm");
        let silent = Period { took: Vec::new(), ..storm(9) };
        assert_eq!(verdict(&[calm(5), storm(9), silent, calm(5)]), Verdict::Unknown, "nobody wrote");
    }
}
