//! One cell of the matrix (fault point, fault and run number) and its outcome.

use std::{
    fmt,
    sync::{Arc, Mutex},
};

use clap::ValueEnum;

use super::point::{Point, Trigger};
use crate::{RandomSource, lock};

/// The fault injected at a point. Its name on the command line is also that in the product's fault point
/// syntax.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Fault {
    /// The task panics.
    Panic,
    /// kill -9.
    Kill,
    /// SIGSTOP for two leases.
    Stop,
    /// The reply is dropped.
    Lost,
}

impl fmt::Display for Fault {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&crate::cli_name(self))
    }
}

/// The backend that a cell runs against.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum BackendKind {
    /// The scripted backend, like Docker: no fence.
    Plain,
    /// The scripted backend, which refuses stale epochs.
    Fence,
    /// The real Docker Engine.
    Docker,
    /// Nothing: no members run.
    Nothing,
}

/// One cell.
#[derive(Clone, Copy, Debug)]
pub struct Cell {
    /// The cell's index in the campaign.
    pub number: usize,
    /// The point.
    pub point: &'static Point,
    /// The fault.
    pub fault: Fault,
    /// At which time the point is reached.
    pub time: u64,
    /// The backend.
    pub behind: BackendKind,
}

impl Cell {
    /// Returns the command that arms the fault point.
    pub fn order(&self) -> String {
        format!("{}={}@{}", self.point.name, self.fault, self.time)
    }
}

impl fmt::Display for Cell {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "cell {}: {} {:?}", self.number, self.order(), self.behind)
    }
}

/// Returns all cells of a campaign: every point with every applicable fault, `runs` times.
pub fn all(
    points: &[(&'static Point, bool)],
    faults: &[Fault],
    runs: u64,
    docker: bool,
    rng: &mut RandomSource,
) -> Vec<Cell> {
    let mut cells = Vec::new();
    for (point, answer) in points {
        for fault in faults.iter().filter(|fault| **fault != Fault::Lost || *answer) {
            for run in 0..runs {
                let behind = match point.trigger {
                    Trigger::Certificate => BackendKind::Nothing,
                    _ if docker && point.docker && run % 3 == 2 => BackendKind::Docker,
                    _ if (run + u64::from(point.docker)) % 2 == 0 => BackendKind::Plain,
                    _ => BackendKind::Fence,
                };
                let time = rng.between(1, point.most + 1);
                cells.push(Cell { number: cells.len(), point, fault: *fault, time, behind });
            }
        }
    }
    cells
}

/// The outcome of a cell.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// Whether the cell was run.
    pub tried: bool,
    /// The point was reached and the fault happened.
    pub reached: bool,
    /// Operations that were accepted.
    pub accepted: u64,
    /// Those that came to a terminal state in time.
    pub ended: u64,
    /// Changes of an owner that had a successor.
    pub stale: u64,
    /// Those that took effect.
    pub stale_effective: u64,
    /// The violations.
    pub findings: Vec<String>,
}

/// The outcomes of all cells; shared.
#[derive(Clone, Debug)]
pub struct Outcomes(Arc<Mutex<Vec<Outcome>>>);

impl Outcomes {
    /// Creates the outcomes of `cells` cells that have not run.
    pub fn new(cells: usize) -> Self {
        Self(Arc::new(Mutex::new(vec![Outcome::default(); cells])))
    }

    /// Notes something about a cell.
    pub fn note(&self, cell: usize, note: impl FnOnce(&mut Outcome)) {
        if let Some(outcome) = lock(&self.0).get_mut(cell) {
            note(outcome);
        }
    }

    /// Records a violation and prints it at once, since the campaign may run much longer.
    pub fn found(&self, cell: usize, words: impl Into<String>) {
        let words = words.into();
        eprintln!("matrix VIOLATION cell {cell}: {words}");
        self.note(cell, |outcome| outcome.findings.push(words));
    }

    /// Returns whether a cell's point was reached.
    pub fn reached(&self, cell: usize) -> bool {
        lock(&self.0).get(cell).is_some_and(|outcome| outcome.reached)
    }

    /// Returns a copy of all outcomes.
    pub fn all(&self) -> Vec<Outcome> {
        lock(&self.0).clone()
    }

    /// Returns the number of cells run and of violations.
    pub fn count(&self) -> (u64, u64) {
        let all = lock(&self.0);
        let count = |of: fn(&&Outcome) -> bool| all.iter().filter(of).count() as u64;
        (count(|one| one.tried), count(|one| !one.findings.is_empty()))
    }
}
