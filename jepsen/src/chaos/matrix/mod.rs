//! The crash matrix: repeatedly injects every applicable fault at every fault point of real members.
//!
//! The members run the test build `jeroboam-faulty`, which can panic, kill itself, stop itself or drop a
//! reply at a fault point. The checks are black-box: client acknowledgements, API lists, the scripted
//! backend's journal and Docker's listing. A cell that did not reach its point is reported as such, not as
//! passed.
//!
//! [`point`] lists the trigger of each point, and [`cell`] defines cells and outcomes. `runner` runs cells on
//! one Raft group (several run in parallel), `inject` implements the triggers, `lifecycle` and `expiring` are
//! the workloads, `pki` runs the cells that need no members, and `grid` renders the result.

pub mod cell;
mod expiring;
mod grid;
mod inject;
mod lifecycle;
mod pki;
pub mod point;
mod runner;

use std::{
    collections::{BTreeMap, VecDeque},
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    time::Duration,
};

use serde_json::Value;
use tokio::time::Instant;

use super::Options;
use crate::{
    Error, RandomSource, docker, lock,
    process::run as run_program,
    report::{Progress, Summary},
};
use cell::{BackendKind, Cell, Fault, Outcomes};
use point::{POINTS, Point, Trigger};
use runner::CellRunner;

/// The size of the campaign.
#[derive(Clone, Debug, clap::Args)]
pub struct Plan {
    /// The test build [default: jeroboam-faulty next to this one, or in $CARGO_TARGET_DIR/debug]
    #[arg(long, value_name = "FILE")]
    pub faulty: Option<PathBuf>,
    /// Runs of each point with each fault
    #[arg(long, default_value_t = 10)]
    pub runs: u64,
    /// Three-member Raft groups to run in parallel
    #[arg(long, default_value_t = 6)]
    pub parallel: usize,
    /// Only fault points with this prefix; may be repeated
    #[arg(long, value_name = "POINT")]
    pub only: Vec<String>,
    /// Only these faults
    #[arg(long, value_delimiter = ',', default_value = "panic,kill,stop,lost")]
    pub faults: Vec<Fault>,
    /// Run only this many cells, chosen by the seed; excludes cells that wait a minute for a deadline
    #[arg(long, value_name = "CELLS")]
    pub sample: Option<usize>,
    /// Skip the cells that need real containers
    #[arg(long)]
    pub without_docker: bool,
    /// Write the matrix as Markdown [default: matrix.md in the run's directory]
    #[arg(long, value_name = "FILE")]
    pub markdown: Option<PathBuf>,
}

/// Clusters that fail to work at all, before the campaign is given up.
const LOST: u32 = 5;

/// Runs the campaign.
pub async fn run(options: &Options, plan: &Plan) -> Result<Summary, Error> {
    let faulty = super::find_binary(plan.faulty.as_deref(), "jeroboam-faulty")?;
    let started = Instant::now();
    let mut rng = RandomSource::seeded(options.seed).fork("matrix");
    if !(plan.without_docker || docker::is_available().await && docker::has_image(&options.image).await) {
        return Err(Error::Setup(format!(
            "no Docker Engine with the image {} is reachable; pass --without-docker to skip the cells that \
             need it",
            options.image
        )));
    }
    if !plan.without_docker {
        docker::nothing_left().await?;
    }
    no_trace(&options.binary).await?;
    let points = points(plan, &faulty).await?;
    let mut cells = cell::all(&points, &plan.faults, plan.runs, !plan.without_docker, &mut rng);
    if let Some(size) = plan.sample {
        cells = sampled(cells, size, &mut rng);
    }
    let outcomes = Outcomes::new(cells.len());
    let options = Options { binary: faulty, ..options.clone() };
    let mut summary = Summary::default();
    let failures = all_runners(&options, plan, &cells, &outcomes).await;
    failures.iter().for_each(|error| summary.error("matrix", error));
    let all = outcomes.all();
    grid::judge(&cells, &all, &mut summary);
    let seconds = started.elapsed().as_secs();
    summary.note(format!("{} cells of {} points in {seconds} s", cells.len(), points.len()));
    let path = plan.markdown.clone().unwrap_or_else(|| options.directory.join("matrix.md"));
    std::fs::write(&path, grid::markdown(&cells, &all, seconds, options.seed))
        .map_err(Error::file("write", &path))?;
    summary.note(format!("Markdown report: {}", path.display()));
    Ok(summary)
}

/// Fails if the production binary contains fault points.
async fn no_trace(binary: &Path) -> Result<(), Error> {
    // A search in this unoptimised crate would take minutes on a binary with debug information.
    let mut grep = tokio::process::Command::new("grep");
    grep.env("LC_ALL", "C")
        .arg("-aoF")
        .args(POINTS.iter().flat_map(|point| ["-e", point.name]))
        .arg("--")
        .arg(binary);
    let output = grep.output().await.map_err(Error::file("search", binary))?;
    match (String::from_utf8_lossy(&output.stdout).lines().next(), output.status.code()) {
        (Some(point), _) => Err(Error::Setup(format!(
            "{} contains the fault point {point}, so it is not a production build",
            binary.display()
        ))),
        (None, Some(1)) => Ok(()),
        (None, _) => Err(Error::Setup(format!(
            "cannot search {}: {}",
            binary.display(),
            String::from_utf8_lossy(&output.stderr).trim()
        ))),
    }
}

/// Returns the binary's fault points, with their triggers and whether a reply can be lost there.
async fn points(plan: &Plan, faulty: &Path) -> Result<Vec<(&'static Point, bool)>, Error> {
    let out = run_program(faulty, &["fault", "points", "--json"], Duration::from_secs(30)).await?;
    let rows: Vec<Value> = serde_json::from_str(&out)
        .map_err(|error| Error::Setup(format!("failed to list the fault points: {error}")))?;
    let text = |row: &Value| row.get("name").and_then(Value::as_str).unwrap_or_default().to_owned();
    let known: BTreeMap<String, bool> = rows
        .iter()
        .map(|row| (text(row), row.get("answer").and_then(Value::as_bool).unwrap_or(false)))
        .collect();
    let strange: Vec<&str> =
        POINTS.iter().map(|point| point.name).filter(|name| !known.contains_key(*name)).collect();
    let untried: Vec<&String> =
        known.keys().filter(|name| !POINTS.iter().any(|point| point.name == **name)).collect();
    if !strange.is_empty() || !untried.is_empty() {
        return Err(Error::Setup(format!(
            "the fault point lists differ: unknown to the binary {strange:?}, unknown to the harness \
             {untried:?}"
        )));
    }
    let wanted = |point: &&Point| {
        plan.only.is_empty() || plan.only.iter().any(|only| point.name.starts_with(only.as_str()))
    };
    Ok(POINTS
        .iter()
        .filter(wanted)
        .map(|point| (point, known.get(point.name).copied().unwrap_or(false)))
        .collect())
}

/// Samples and renumbers `size` cells. Cells that wait for a deadline are excluded, to keep the sample quick.
fn sampled(mut cells: Vec<Cell>, size: usize, rng: &mut RandomSource) -> Vec<Cell> {
    cells.retain(|cell| cell.point.trigger != Trigger::Expiry);
    let mut chosen = Vec::new();
    while chosen.len() < size && !cells.is_empty() {
        let place = usize::try_from(rng.between(0, cells.len() as u64)).unwrap_or(0);
        let number = chosen.len();
        chosen.push(Cell { number, ..cells.swap_remove(place) });
    }
    chosen
}

/// Cells of one kind that wait for a cluster; those that must wait for a deadline come last.
type Queue = Arc<Mutex<VecDeque<Cell>>>;

fn next(queue: &Queue) -> Option<Cell> {
    lock(queue).pop_front()
}

/// Returns the number of remaining cells, and of those that wait for a deadline.
fn left(queue: &Queue) -> (usize, usize) {
    let queue = lock(queue);
    (queue.len(), queue.iter().filter(|cell| cell.point.trigger == Trigger::Expiry).count())
}

async fn all_runners(options: &Options, plan: &Plan, cells: &[Cell], outcomes: &Outcomes) -> Vec<Error> {
    let progress = Arc::new(Progress::new("matrix", cells.len() as u64));
    let mut rng = RandomSource::seeded(options.seed).fork("order");
    let mut workers = Vec::new();
    for (behind, share) in shares(cells, plan.parallel.max(1)) {
        let queue: Queue = Arc::new(Mutex::new(ordered(cells, behind, &mut rng)));
        for number in 0..share {
            let options = options.clone();
            let queue = Arc::clone(&queue);
            let outcomes = outcomes.clone();
            workers.push(Work { options, behind, number, queue, outcomes, progress: Arc::clone(&progress) });
        }
    }
    // One task is enough: the slow work happens in the members and in the lifecycles, which have their own
    // tasks.
    let run = async |work: Work| {
        work.run().await.inspect_err(|error| progress.say(&format!("HARNESS  a worker has failed: {error}")))
    };
    let ended = futures::future::join_all(workers.into_iter().map(run)).await;
    ended.into_iter().filter_map(Result::err).collect()
}

/// Shuffles the cells, putting those that wait for a deadline last.
fn ordered(cells: &[Cell], behind: BackendKind, rng: &mut RandomSource) -> VecDeque<Cell> {
    let mut of: Vec<(u64, Cell)> = cells
        .iter()
        .filter(|cell| cell.behind == behind)
        .map(|cell| (rng.between(0, u64::MAX), *cell))
        .collect();
    of.sort_by_key(|(order, cell)| (cell.point.trigger == Trigger::Expiry, *order));
    of.into_iter().map(|(_, cell)| cell).collect()
}

/// Returns the number of Raft groups for each backend.
fn shares(cells: &[Cell], parallel: usize) -> Vec<(BackendKind, usize)> {
    let count = |behind| cells.iter().filter(|cell| cell.behind == behind).count();
    let members: usize =
        [BackendKind::Plain, BackendKind::Fence, BackendKind::Docker].map(count).iter().sum();
    [BackendKind::Nothing, BackendKind::Plain, BackendKind::Fence, BackendKind::Docker]
        .into_iter()
        .filter(|behind| count(*behind) > 0)
        .map(|behind| {
            let fair = (count(behind) * parallel).div_ceil(members.max(1));
            // The engine has room for some thirty networks only.
            let most =
                if matches!(behind, BackendKind::Docker | BackendKind::Nothing) { 2 } else { parallel };
            (behind, fair.clamp(1, most.min(count(behind))))
        })
        .collect()
}

/// One worker: a cluster of its own and cell after cell.
struct Work {
    options: Options,
    behind: BackendKind,
    number: usize,
    queue: Queue,
    outcomes: Outcomes,
    progress: Arc<Progress>,
}

impl Work {
    async fn run(self) -> Result<(), Error> {
        if self.behind == BackendKind::Nothing {
            while let Some(cell) = next(&self.queue) {
                pki::inject(&self.options.binary, &self.options.directory, &cell, &self.outcomes).await?;
                self.tell(&cell);
            }
            return Ok(());
        }
        for attempt in 0..LOST {
            if left(&self.queue).0 == 0 {
                return Ok(());
            }
            let name = format!("{:?}{}-{attempt}", self.behind, self.number).to_lowercase();
            let runner = CellRunner::start(&self.options, &name, self.behind, self.outcomes.clone()).await?;
            self.cells(runner).await?;
        }
        Err(Error::Setup(format!("{LOST} Raft groups failed in a row")))
    }

    /// Runs cells for as long as the Raft group is usable.
    async fn cells(&self, mut runner: CellRunner) -> Result<(), Error> {
        let mut last = 0;
        while let Some(cell) = next(&self.queue) {
            last = cell.number;
            let (waiting, deadline_cells) = left(&self.queue);
            if let Some(expiring) =
                runner.expiring.as_mut().filter(|_| deadline_cells > 0 && waiting - deadline_cells < SOON)
            {
                expiring.begin();
            }
            let struck = runner.inject(&cell).await;
            if !self.outcomes.reached(cell.number) {
                self.progress.say(&format!("not reached: {cell}"));
            }
            self.tell(&cell);
            if let Err(error) = struck {
                self.outcomes.found(cell.number, format!("the Raft group failed: {error}"));
                return runner.end(last).await.or_else(|error| {
                    self.outcomes.found(last, format!("failed to check the failed Raft group: {error}"));
                    Ok(())
                });
            }
        }
        runner.end(last).await
    }

    fn tell(&self, cell: &Cell) {
        let (done, wrong) = self.outcomes.count();
        self.progress.at(done, &format!("{} {}, {wrong} wrong", cell.point.name, cell.fault));
    }
}

/// With so few other cells left, bays that run out of time are begun.
const SOON: usize = 30;

#[cfg(test)]
mod tests {
    use clap::ValueEnum;

    use super::*;

    #[test]
    fn every_cell_is_assigned_and_samples_are_renumbered() {
        let points: Vec<_> = POINTS.iter().map(|point| (point, true)).collect();
        let mut rng = RandomSource::seeded(1);
        let cells = cell::all(&points, Fault::value_variants(), 3, true, &mut rng);
        assert_eq!(cells.len(), POINTS.len() * 4 * 3);
        let of_all: usize =
            shares(&cells, 6).iter().map(|(behind, _)| ordered(&cells, *behind, &mut rng).len()).sum();
        assert_eq!(of_all, cells.len());
        assert!(
            ordered(&cells, BackendKind::Plain, &mut rng)
                .back()
                .is_some_and(|cell| cell.point.trigger == Trigger::Expiry)
        );
        let some = sampled(cells, 10, &mut rng);
        assert_eq!(some.iter().map(|cell| cell.number).collect::<Vec<_>>(), (0..10).collect::<Vec<_>>());
    }

    #[test]
    fn names_of_points_are_unique() {
        let names: std::collections::BTreeSet<_> = POINTS.iter().map(|point| point.name).collect();
        assert_eq!(names.len(), POINTS.len());
    }
}
