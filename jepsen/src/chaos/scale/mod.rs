//! Measures the cost of many bays on few members, and the takeover time after a member is lost.
//!
//! Each group size runs the same steps: many concurrent creates, polls counted in the backend's journal, a
//! long list, kill -9 of an idle member, and kill -9 of a busy one. Unless stated otherwise the scripted
//! backend responds immediately, so only the product is measured. Rates and latencies depend on this machine,
//! which runs members, backend and clients; counts are exact.

mod create;
mod figures;
mod list;
mod loss;
mod polls;

use std::{fmt, str::FromStr};

use super::{Harness, Options};
use crate::{
    Error,
    backend::{Backend, Journal, Script},
    check::coverage::Coverage,
    cluster::Joins,
    report::{Progress, Summary},
};
use figures::{Figure, Figures};

/// The size of the campaign.
#[derive(Clone, Debug, clap::Args)]
pub struct Plan {
    /// Number of bays
    #[arg(long, default_value_t = 10_000)]
    pub bays: usize,
    /// Only this group size: voters, or voters+learners such as 3+2; may be repeated
    #[arg(long, value_name = "MEMBERS")]
    pub only: Vec<Shape>,
}

/// The size of a Raft group: voters and learners.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shape {
    /// Members that vote.
    pub voters: usize,
    /// Members that conduct without a vote.
    pub learners: usize,
}

/// The shapes that are tried unless others are asked for.
const SHAPES: [Shape; 4] = [
    Shape { voters: 1, learners: 0 },
    Shape { voters: 3, learners: 0 },
    Shape { voters: 5, learners: 0 },
    Shape { voters: 3, learners: 2 },
];

/// The poll interval, before up to 20 % jitter.
const INTERVAL: &str = "30s";

impl Shape {
    fn members(self) -> usize {
        self.voters + self.learners
    }
}

impl fmt::Display for Shape {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.learners {
            0 => write!(formatter, "{}", self.voters),
            learners => write!(formatter, "{} + {learners}", self.voters),
        }
    }
}

impl FromStr for Shape {
    type Err = String;

    /// Parses `3`, or `3+2` with learners.
    fn from_str(text: &str) -> Result<Self, String> {
        let (voters, learners) = text.split_once('+').unwrap_or((text, "0"));
        let number = |text: &str| text.trim().parse().ok();
        match (number(voters), number(learners)) {
            (Some(voters @ 1..=7), Some(learners @ 0..=7)) => Ok(Self { voters, learners }),
            _ => Err(format!(
                "invalid group size {text:?}; expected VOTERS or VOTERS+LEARNERS, such as 3 or 3+2"
            )),
        }
    }
}

/// Runs the campaign.
pub async fn run(options: &Options, plan: &Plan) -> Result<Summary, Error> {
    let mut summary = Summary::default();
    let mut columns = Vec::new();
    for shape in if plan.only.is_empty() { &SHAPES[..] } else { &plan.only } {
        let mut figures = Figures::default();
        // If one group size fails, report the error and keep its figures so far.
        summary.add(&format!("scale {shape}"), one(options, *shape, plan.bays, &mut figures).await);
        columns.push((*shape, figures));
    }
    summary.table(figures::table(plan.bays, &columns));
    if options.targets {
        figures::missed(&columns).into_iter().for_each(|words| summary.missed(words));
    }
    Ok(summary)
}

/// One run's cluster and backend.
struct Run<'a> {
    options: &'a Options,
    shape: Shape,
    bays: usize,
    harness: Harness,
    backend: Backend,
    model: String,
}

async fn one(options: &Options, shape: Shape, bays: usize, figures: &mut Figures) -> Result<Summary, Error> {
    let tuning = [
        ("api.default_quota", "1000000"),
        ("conductor.look_min", INTERVAL),
        ("conductor.look_max", INTERVAL),
    ];
    let name = format!("scale-{}-{}", shape.voters, shape.learners);
    let script = (Script::default(), Journal::of_changes());
    let (mut harness, backend) = Harness::with_backend(options, &name, shape.voters, &tuning, script).await?;
    for _ in 0..shape.learners {
        harness.cluster.add(Joins::AsLearner).await?;
    }
    let model = harness.create_template("scale").await?;
    let mut run = Run { options, shape, bays, harness, backend, model };
    let progress = Progress::new(&format!("scale {shape}"), 6);
    progress.at(0, &format!("creating {bays} bays"));
    create::measure(&mut run, figures).await?;
    progress.at(1, "counting polls");
    let looked = polls::measure(&run, figures).await;
    create::memory(&mut run, figures)?;
    progress.at(2, "listing pages");
    list::measure(&mut run, figures).await?;
    let mut coverage = Coverage::default().with("polls counted", looked, bays as u64);
    if shape.members() > 1 {
        progress.at(3, "kill -9 of an idle member");
        let lost = loss::at_rest(&mut run, figures).await?;
        progress.at(4, "kill -9 of a member during creates");
        let open = loss::at_work(&mut run, figures).await?;
        coverage = coverage.with("bays of the killed member", lost, 1).with(
            "open operations of the killed member",
            open,
            1,
        );
    }
    progress.at(5, "final checks");
    let mut summary = Summary::default();
    summary.coverage(&format!("scale {shape}"), coverage);
    let Run { harness, backend, .. } = run;
    harness.finish(Some(&backend), summary).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shape_round_trips_through_text() {
        for shape in SHAPES {
            assert_eq!(shape.to_string().parse(), Ok(shape));
        }
        assert_eq!("3+2".parse(), Ok(Shape { voters: 3, learners: 2 }));
        for wrong in ["", "0", "3+", "x", "3+2+1", "100"] {
            assert!(wrong.parse::<Shape>().is_err(), "{wrong}");
        }
    }
}
