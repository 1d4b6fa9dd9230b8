//! Campaigns on the [testbed](crate::testbed): seeded combinations of faults, and scripted scenarios. See
//! `docs/internals/testing.md`.
//!
//! This file is the supervisor. It starts each run as a [`Job`] in a sandbox of its own, so that runs cannot
//! disturb each other's network, and collects the results.

mod disaster;
mod job;
mod log_time;
mod losses;
mod maintenance;
mod quorum_loss;
mod recovery;
mod run;
mod scenario;
mod seeded;

use std::{collections::BTreeMap, ops::Range, str::FromStr};

use clap::{Args, ValueEnum};
use futures::{StreamExt, stream};
pub use job::Job;
use job::Task;
pub use scenario::Scenario;
pub use seeded::Workload;

use super::Options;
use crate::{
    Error, Verdict,
    check::coverage::Coverage,
    files,
    nemesis::spec::FaultKind,
    report::{
        Progress, Summary, Table,
        html::{self, RunResult},
    },
};

/// From this many seeds on, a campaign must have installed every permitted kind of fault.
const SEEDS_FOR_FULL_COVERAGE: u64 = 100;
const MAX_SEEDS: u64 = 100_000;

/// A non-empty range of seeds, written `A..B` without `B`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seeds(Range<u64>);

impl FromStr for Seeds {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let range = text
            .split_once("..")
            .and_then(|(first, end)| Some(first.parse::<u64>().ok()?..end.parse().ok()?));
        let range = range.filter(|range| !range.is_empty() && range.end - range.start <= MAX_SEEDS);
        range.map(Self).ok_or_else(|| format!("must be A..B with A < B and at most {MAX_SEEDS} seeds"))
    }
}

/// The options of `chaos faults`.
#[derive(Clone, Debug, Args)]
pub struct SeededPlan {
    /// One run for each seed from A to B, without B [default: the one of --seed]
    #[arg(long, value_name = "A..B", conflicts_with = "seed")]
    seeds: Option<Seeds>,
    /// The size of the cluster: 3, 5 or 7
    #[arg(long, default_value_t = 3, value_parser = cluster_size)]
    members: usize,
    /// The clients that run meanwhile
    #[arg(long, value_enum, default_value_t = Workload::Registers)]
    workload: Workload,
    /// Only these kinds of faults [default: all]
    #[arg(long, value_enum, value_delimiter = ',')]
    faults: Vec<FaultKind>,
    /// Runs at the same time
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=32))]
    parallel: u8,
}

/// The options of `chaos scenarios`.
#[derive(Clone, Debug, Args)]
pub struct ScenarioPlan {
    /// Only these scenarios [default: all]
    #[arg(long, value_enum, value_delimiter = ',')]
    only: Vec<Scenario>,
    /// Scenarios at the same time; more than one can distort the measured times
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=32))]
    parallel: u8,
}

fn cluster_size(text: &str) -> Result<usize, &'static str> {
    text.parse().ok().filter(|size| [3, 5, 7].contains(size)).ok_or("must be 3, 5 or 7")
}

/// Runs one schedule of combined faults for each seed.
pub async fn run_seeds(options: &Options, plan: &SeededPlan) -> Result<Summary, Error> {
    let seeds = plan.seeds.clone().map_or(options.seed..options.seed.saturating_add(1), |Seeds(range)| range);
    // Sorted, so that the order on the command line does not change a seed's schedule.
    let permitted = |kind: &FaultKind| plan.faults.is_empty() || plan.faults.contains(kind);
    let kinds: Vec<FaultKind> = FaultKind::value_variants().iter().copied().filter(permitted).collect();
    let task =
        Task::Seeded(seeded::Setup { members: plan.members, workload: plan.workload, kinds: kinds.clone() });
    let jobs =
        seeds.map(|seed| Job { options: Options { seed, ..options.clone() }, task: task.clone() }).collect();
    let (results, mut summary) = supervise("faults", options, jobs, plan.parallel).await?;

    let runs = results.len() as u64;
    let least = u64::from(runs >= SEEDS_FOR_FULL_COVERAGE);
    let count = |kind| results.iter().filter_map(|result| result.installed.get(kind)).sum::<usize>() as u64;
    summary.coverage(
        "installed",
        kinds.iter().fold(Coverage::default(), |all, kind| all.with(kind.name(), count(kind), least)),
    );
    if plan.workload == Workload::Ownership {
        let changes = results.iter().map(|result| result.owner_changes).sum();
        summary.coverage("ownership", Coverage::default().with("owner changes", changes, runs));
    }
    let mut table = Table::new("runs", &["true", "false", "unknown"]);
    let count = |verdict| results.iter().filter(|result| result.verdict == verdict).count().to_string();
    table.row(&[Verdict::True, Verdict::False, Verdict::Unknown].map(count));
    summary.table(table);
    let mut note_losses = |cause: &str, count: fn(&RunResult) -> u64| {
        let runs: Vec<String> = results
            .iter()
            .filter(|run| count(run) > 0)
            .map(|run| format!("{} ({})", run.name, count(run)))
            .collect();
        summary.note(format!(
            "runs that lost creates {cause}: {}",
            if runs.is_empty() { "none".to_owned() } else { runs.join(", ") }
        ));
    };
    note_losses("to a majority's rollback that no survivor could reveal", |run| run.losses.undetectable);
    note_losses("to the operator's recover or restore", |run| run.losses.accepted);
    Ok(summary)
}

/// Runs the scripted scenarios.
pub async fn run_scenarios(options: &Options, plan: &ScenarioPlan) -> Result<Summary, Error> {
    let wanted = |scenario: &&Scenario| plan.only.is_empty() || plan.only.contains(scenario);
    let scenarios = Scenario::value_variants().iter().filter(wanted);
    let jobs =
        scenarios.map(|scenario| Job { options: options.clone(), task: Task::Scenario(*scenario) }).collect();
    let (results, mut summary) = supervise("scenarios", options, jobs, plan.parallel).await?;
    let mut table = Table::new("scenarios", &["scenario", "verdict", "seconds"]);
    for result in &results {
        println!("\n== {} ==\n{}", result.name, result.details);
        table.row(&[result.name.clone(), result.verdict.to_string(), format!("{:.0}", result.seconds)]);
    }
    summary.table(table);
    Ok(summary)
}

/// Runs the jobs, and rewrites the index after each, so that an interrupted campaign has one. Results are in
/// the order of the jobs.
async fn supervise(
    title: &str,
    options: &Options,
    jobs: Vec<Job>,
    parallel: u8,
) -> Result<(Vec<RunResult>, Summary), Error> {
    let progress = Progress::new(title, jobs.len() as u64);
    let index = options.directory.join("index.html");
    let mut running = stream::iter(jobs.iter().enumerate())
        .map(|(position, job)| async move { (position, job.run().await) })
        .buffer_unordered(parallel.into());
    let mut by_position = BTreeMap::new();
    let mut results = Vec::new();
    let mut repeated = Vec::new();
    while let Some((position, result)) = running.next().await {
        let (result, attempts) = result?;
        if attempts > 1 {
            repeated.push(format!("{} ({attempts} attempts)", result.name));
        }
        progress.at(by_position.len() as u64 + 1, "");
        progress.say(&format!("{}: {} after {:.0} s", result.name, result.verdict, result.seconds));
        by_position.insert(position, result);
        results = by_position.values().cloned().collect();
        files::write(&index, &html::index_page(title, &results))?;
    }
    let mut summary = Summary::default();
    for result in &results {
        let directory = options.directory.join(&result.name);
        let problem = result.problems.first().map_or("", String::as_str);
        let words = format!(
            "{problem}\n    directory: {}\n    repeat: chaos {}",
            directory.display(),
            result.command
        );
        match result.verdict {
            Verdict::True => {}
            Verdict::False => summary.finding(format!("{}: {words}", result.name)),
            Verdict::Unknown => summary.error(&result.name, &Error::Setup(words)),
        }
    }
    if !repeated.is_empty() {
        summary.note(format!("repeated for lack of coverage: {}", repeated.join(", ")));
    }
    summary.note(format!("reports: {}", index.display()));
    Ok((results, summary))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_of_seeds_is_neither_empty_nor_huge() {
        assert_eq!("3..200".parse(), Ok(Seeds(3..200)));
        for wrong in ["5..5", "6..5", "5", "..5", "a..b", "0..100001"] {
            assert!(wrong.parse::<Seeds>().is_err(), "{wrong}");
        }
    }
}
