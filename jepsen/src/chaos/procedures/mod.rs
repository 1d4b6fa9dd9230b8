//! Interrupts each procedure of the operator's manual during and after each of its steps, on a new group for
//! every case.
//!
//! `catalog` lists the procedures in the terms of `step`, and `case` enumerates their interruptions. `run`
//! executes one case: `operator` performs its actions while `clients` write, `interrupt` kills, and `rule`
//! checks the result.

mod case;
mod catalog;
mod clients;
mod interrupt;
#[cfg(test)]
mod manual;
mod operator;
mod rule;
mod run;
mod step;

use std::{collections::BTreeMap, fs, num::NonZeroUsize, path::PathBuf, time::Duration};

use futures::{StreamExt, stream};
use regex::Regex;

use self::{
    case::Case,
    interrupt::Timing,
    run::Run,
    step::{Action, Procedure, Release},
};
use super::Options;
use crate::{
    Error, RandomSource, Verdict,
    check::coverage::Coverage,
    report::{Progress, Summary, Table},
    testbed::shim,
};

/// The limit of every action and check. It is generous, because none of them measures speed.
const LIMIT: Duration = Duration::from_secs(90);
/// A case whose step ends before the kill is run again with an earlier kill, up to this many times in all.
const TRIES: u32 = 5;

/// The cases to run.
#[derive(Clone, Debug, clap::Args)]
pub struct Plan {
    /// Only the cases whose names match, such as '^replace/' or 'after-all$'
    #[arg(long, value_name = "REGEX")]
    only: Option<Regex>,
    /// Only this many of them, chosen by the seed
    #[arg(long, value_name = "CASES")]
    sample: Option<usize>,
    /// Print the names of the cases and their sections of the manual, and run nothing
    #[arg(long)]
    list: bool,
    /// Cases at a time
    #[arg(long, default_value = "4")]
    parallel: NonZeroUsize,
    /// A release with a lower cluster version; without it, `upgrade` and `roll-back` are left out
    #[arg(long, value_name = "FILE")]
    previous: Option<PathBuf>,
}

/// What all cases share.
struct Campaign {
    options: Options,
    previous: Option<PathBuf>,
    shim: PathBuf,
}

/// The result of a case.
#[derive(Default)]
struct Outcome {
    summary: Summary,
    /// One for each step that has ended.
    timings: Vec<Timing>,
    interrupted: bool,
}

/// Runs the campaign.
pub async fn run(options: &Options, plan: &Plan) -> Result<Summary, Error> {
    let mut summary = Summary::default();
    let mut procedures = catalog::all();
    if plan.previous.is_none() {
        procedures.retain(|procedure| {
            !procedure.before.iter().any(|step| step.actions.contains(&Action::Install(Release::Previous)))
        });
        summary.note("left out without --previous: upgrade, roll-back");
    }
    let [controls, cases] = select(&procedures, plan, options.seed);
    if plan.list {
        cases
            .iter()
            .for_each(|case| println!("{:50} {}", case.to_string(), case.procedure.sections.join(", ")));
        return Ok(summary);
    }
    // Commands run in the directory of their case.
    let resolve = |path: &PathBuf| fs::canonicalize(path).map_err(Error::file("find", path));
    let campaign = Campaign {
        options: Options { binary: resolve(&options.binary)?, ..options.clone() },
        previous: plan.previous.as_ref().map(resolve).transpose()?,
        shim: shim::compile(&options.directory).await?,
    };
    let mut outcomes = campaign.run_all(&controls, plan, &BTreeMap::new()).await;
    let timings =
        outcomes.iter().map(|(case, outcome)| (case.procedure.name, outcome.timings.clone())).collect();
    outcomes.extend(campaign.run_all(&cases, plan, &timings).await);

    let mut table = Table::new("procedures", &["procedure", "steps", "cases", "passed"]);
    for Case { procedure, .. } in &controls {
        let own = outcomes.iter().filter(|(case, _)| case.procedure.name == procedure.name);
        let passed = own.clone().filter(|(_, outcome)| outcome.summary.verdict() == Verdict::True).count();
        table.values(&[&procedure.name, &procedure.steps.len(), &own.count(), &passed]);
    }
    summary.table(table);
    for (case, outcome) in &outcomes {
        match outcome.summary.verdict() {
            Verdict::True => {}
            Verdict::False => summary.finding(format!("{case}: {}", outcome.summary.problems().join("; "))),
            Verdict::Unknown => {
                summary.error(&case.to_string(), &Error::Setup(outcome.summary.problems().join("; ")))
            }
        }
    }
    let kills = outcomes.iter().filter(|(_, outcome)| outcome.interrupted).count() as u64;
    summary.coverage(
        "procedures",
        Coverage::default().with("cases", outcomes.len() as u64, 1).with("kills", kills, cases.len() as u64),
    );
    Ok(summary)
}

/// Returns the uninterrupted runs, which time the steps, and the interrupted ones.
fn select<'a>(procedures: &'a [Procedure], plan: &Plan, seed: u64) -> [Vec<Case<'a>>; 2] {
    let matches = |case: &Case<'_>| plan.only.as_ref().is_none_or(|only| only.is_match(&case.to_string()));
    let mut cases: Vec<_> = procedures.iter().flat_map(case::interrupted).filter(matches).collect();
    if let Some(sample) = plan.sample {
        RandomSource::seeded(seed).shuffle(&mut cases);
        cases.truncate(sample);
    }
    let needed = |control: &Case<'_>| {
        matches(control) || cases.iter().any(|case| case.procedure.name == control.procedure.name)
    };
    [
        procedures.iter().map(|procedure| Case { procedure, interruption: None }).filter(needed).collect(),
        cases,
    ]
}

impl Campaign {
    async fn run_all<'a>(
        &self,
        cases: &[Case<'a>],
        plan: &Plan,
        timings: &BTreeMap<&str, Vec<Timing>>,
    ) -> Vec<(Case<'a>, Outcome)> {
        let progress = Progress::new("procedures", cases.len() as u64);
        let runs = stream::iter(cases).map(async |case| {
            let expected =
                case.interruption.and_then(|(step, ..)| timings.get(case.procedure.name)?.get(step).copied());
            (*case, self.run_case(*case, expected.unwrap_or_default()).await)
        });
        let reported =
            runs.buffer_unordered(plan.parallel.get()).enumerate().map(|(done, (case, outcome))| {
                progress.at(done as u64 + 1, &case.to_string());
                outcome
                    .summary
                    .problems()
                    .first()
                    .inspect(|problem| progress.say(&format!("{case}: {problem}")));
                (case, outcome)
            });
        reported.collect().await
    }

    async fn run_case(&self, case: Case<'_>, expected: Timing) -> Outcome {
        let name = case.to_string().replace('/', ".");
        let mut outcome = Outcome::default();
        let directory = self.options.directory.join(&name);
        let remove = || fs::remove_dir_all(&directory).map_err(Error::file("remove", &directory));
        let tries = async {
            for attempt in 0..TRIES {
                let run = Run::start(self, &name).await?;
                Box::pin(run.execute(case, expected.divided_by(3_u32.pow(attempt)), &mut outcome)).await?;
                if outcome.summary.verdict() != Verdict::True {
                    return Ok(());
                }
                if outcome.interrupted || case.interruption.is_none() {
                    return if self.options.keep { Ok(()) } else { remove() };
                }
                remove()?;
            }
            Err(Error::Setup("the step always ended before the kill".to_owned()))
        };
        if let Err(error) = Box::pin(tries).await {
            outcome.summary.error("the case", &error);
        }
        outcome
    }
}
