//! Searches for sequences of operations, faults and users' edits that harm a cluster of the driver
//! `openstack`.
//!
//! A whole `member` runs in one thread on a simulated clock. A `run` drives it through REST (`requests`),
//! against a `site` with the test kit's cloud and a model of nodes and etcd. The site judges each call as it
//! arrives, `invariants` the state after each step, and `remedies` the way back to a healthy cluster. Some
//! sequences start with the `adoption` of a cluster of Magnum. `docs/internals/testing.md` has the rules and
//! the notation.

mod adoption;
mod declared;
mod invariants;
mod member;
mod remedies;
mod requests;
mod run;
mod sequence;
mod site;

use std::{
    collections::BTreeSet,
    process::ExitCode,
    sync::atomic::{AtomicUsize, Ordering},
    time::{Duration, Instant},
};

use anyhow::{Result, anyhow};
use clap::Parser;

use crate::sequence::{Action, Sequence};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// One in this many seeds also gives a sequence that starts with an adoption.
const SEEDS_PER_ADOPTION: usize = 50;
/// The same for one that starts with a disturbed wake-up.
const SEEDS_PER_WAKE_UP: usize = 10;

#[derive(Parser)]
#[command(about)]
enum Command {
    /// Runs the sequences of consecutive seeds
    Draw {
        /// The first seed
        #[arg(long, default_value_t = 0)]
        from: usize,
        /// The number of seeds. The default has every ordered pair of actions.
        #[arg(long, default_value_t = Sequence::seeds_for_all_pairs())]
        count: usize,
        /// The steps of each sequence
        #[arg(long, default_value_t = 12)]
        steps: usize,
        /// Start no further sequence after this many seconds
        #[arg(long)]
        seconds: Option<u64>,
        /// Shrink at most this many failures
        #[arg(long, default_value_t = 5)]
        shrink: usize,
        /// Only print the sequences, for a replay by another build
        #[arg(long)]
        print: bool,
        /// Start every seed with an adoption, and draw no other sequence
        #[arg(long)]
        adopted: bool,
    },
    /// Runs the sequences that have once failed
    Regressions,
    /// Runs one sequence, such as "three: octavia-down; grow", and prints its course
    Replay { sequence: Sequence },
    /// Prints a shorter sequence that violates the same invariant
    Shrink { sequence: Sequence },
}

fn main() -> Result<ExitCode> {
    if std::env::var_os("RUST_LOG").is_some() {
        tracing_subscriber::fmt().with_env_filter(tracing_subscriber::EnvFilter::from_default_env()).init();
    }
    match Command::parse() {
        Command::Draw { from, count, steps, seconds, shrink, print, adopted } => {
            let drawn = (from..).take(count).flat_map(|seed| {
                let own = (!adopted).then(|| Sequence::draw(seed, steps));
                let adopts = adopted || seed.is_multiple_of(SEEDS_PER_ADOPTION);
                let of_adoption = adopts.then(|| Sequence::draw_adopted(seed, steps));
                let wakes = !adopted && seed.is_multiple_of(SEEDS_PER_WAKE_UP);
                let of_wake_up = wakes.then(|| Sequence::draw_waking(seed, steps));
                [own, of_adoption, of_wake_up]
                    .into_iter()
                    .flatten()
                    .map(move |sequence| (format!("seed {seed}"), sequence))
            });
            if print {
                drawn.for_each(|(_, sequence)| println!("{sequence}"));
                return Ok(ExitCode::SUCCESS);
            }
            campaign(&Vec::from_iter(drawn), seconds.map_or(Duration::MAX, Duration::from_secs), shrink)
        }
        Command::Regressions => {
            let lines = include_str!("../regressions.txt")
                .lines()
                .zip(1..)
                .filter(|(line, _)| !line.is_empty() && !line.starts_with('#'));
            campaign(
                &lines
                    .map(|(line, number)| Ok((format!("line {number}"), line.parse()?)))
                    .collect::<Result<Vec<_>>>()?,
                Duration::MAX,
                0,
            )
        }
        Command::Shrink { sequence } => campaign(&[("sequence".to_owned(), sequence)], Duration::MAX, 1),
        Command::Replay { sequence } => {
            let result = run::execute(&sequence, true);
            match &result {
                Ok(_) => println!("PASSED"),
                Err(failure) => println!("FAILED: {}", failure.message),
            }
            Ok(ExitCode::from(u8::from(result.is_err())))
        }
    }
}

/// Runs named sequences on all cores.
fn campaign(all: &[(String, Sequence)], limit: Duration, shrink: usize) -> Result<ExitCode> {
    let began = Instant::now();
    let [next, failed, operations] = [0; 3].map(AtomicUsize::new);
    let work = || {
        while let Some((name, sequence)) =
            (began.elapsed() < limit).then(|| all.get(next.fetch_add(1, Ordering::Relaxed))).flatten()
        {
            match run::execute(sequence, false) {
                Ok(accepted) => drop(operations.fetch_add(accepted, Ordering::Relaxed)),
                Err(failure) => {
                    report(name, sequence.clone(), &failure, failed.fetch_add(1, Ordering::Relaxed) < shrink)
                }
            }
        }
    };
    std::thread::scope(|scope| {
        // Unoptimized futures are large.
        let spawn = |_| std::thread::Builder::new().stack_size(32 << 20).spawn_scoped(scope, work);
        let threads =
            (0..std::thread::available_parallelism()?.get()).map(spawn).collect::<Result<Vec<_>, _>>()?;
        threads.into_iter().try_for_each(|thread| thread.join().map_err(|_| anyhow!("a sequence panicked")))
    })?;
    let ran = &all[..next.into_inner().min(all.len())];
    let failed = failed.into_inner();
    let pairs = ran
        .iter()
        .flat_map(|(_, sequence)| sequence.steps.windows(2))
        .map(|pair| [pair[0].action, pair[1].action]);
    let pairs = BTreeSet::from_iter(pairs.filter(|pair| pair.iter().all(|action| !action.is_of_adoption())));
    let possible = Action::ordinary().len().pow(2);
    let operations = operations.into_inner();
    println!(
        "{} of {possible} ordered pairs, {operations} accepted operations, {} s",
        pairs.len(),
        began.elapsed().as_secs()
    );
    println!("sequences: {} passed, {failed} failed", ran.len() - failed);
    Ok(ExitCode::from(u8::from(failed > 0 || ran.is_empty())))
}

fn report(name: &str, mut sequence: Sequence, failure: &run::Failure, shrinks: bool) {
    sequence.steps.truncate(failure.steps);
    if shrinks {
        sequence = sequence.shrink(|simpler| {
            run::execute(simpler, false).is_err_and(|other| other.rule() == failure.rule())
        });
    }
    println!("{name} FAILED: {}\n  sequences replay '{sequence}'", failure.message);
}
