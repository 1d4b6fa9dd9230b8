//! Checks that backend calls that hang for some bays do not slow down the others.
//!
//! The same wave of creates runs repeatedly, either with a healthy backend or with calls hanging for one bay
//! in twenty. The measure is the completion rate of the other nineteen, so the same share of every wave is
//! counted.
//!
//! Timing on a shared machine drifts, so waves run in rounds of four (baseline, hanging, hanging, baseline)
//! and each hanging wave is compared with the adjacent baseline. Rounds continue until the mean ratio is
//! clearly above or below the target. If the round limit comes first, the result is inconclusive.

use std::{collections::BTreeSet, time::Duration};

use futures::{StreamExt, stream};
use tokio::time::Instant;

use super::{Harness, Options, outside};
use crate::{
    Error, RandomSource, Wait,
    backend::{Backend, Journal, Script},
    check::coverage::Coverage,
    report::{Progress, Summary, Table, number},
    rest::{Answer, ApiClient, bay, baymodel},
};

/// The size of the campaign.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct Plan {
    /// Bays per wave
    #[arg(long, default_value_t = 1000)]
    pub bays: usize,
    /// Maximum number of rounds; each has two waves with hanging calls and two without
    #[arg(long, default_value_t = 8)]
    pub rounds: u64,
}

/// The percentage of bays whose calls hang.
const HANGING: u64 = 5;
/// For so long.
const SILENCE: Duration = Duration::from_secs(60);
/// The share of the undisturbed rate that the others must reach.
const SHARE: f64 = 0.9;
/// The minimum number of rounds. Two ratios are too few to estimate the spread.
const ROUNDS: u64 = 2;
/// The mean is conclusive if its relative error is at most this, or if it is two errors away from the target.
const ERROR: f64 = 0.03;
/// Clients.
const CLIENTS: usize = 16;
/// Time limit for one create, including retries.
const RETRY_LIMIT: Duration = Duration::from_secs(60);
/// Time limit for a wave, and for its deletion.
const WAVE: Duration = Duration::from_secs(300);

/// Runs the campaign.
pub async fn run(options: &Options, plan: Plan) -> Result<Summary, Error> {
    let script = (script(0), Journal::of_changes());
    let (mut harness, backend) =
        Harness::with_backend(options, "hang", 3, &[("api.default_quota", "1000000")], script).await?;
    let model = harness.create_template("hang").await?;
    let title =
        format!("{} bays; backend calls for {HANGING} % of them hang for {} s", plan.bays, SILENCE.as_secs());
    let columns = [
        "round",
        "baseline bays/s",
        "hanging bays",
        "unaffected bays/s",
        "ratio",
        "CPU ms per bay: baseline",
        "hanging",
    ];
    let mut table = Table::new(&title, &columns);
    let progress = Progress::new("hang", plan.rounds);
    // The first wave hits cold members and would skew the comparison.
    progress.at(0, "warm-up wave");
    wave(&mut harness, &backend, (&model, 0), "warm-", plan.bays.div_ceil(5)).await?;
    let mut shares = Shares::default();
    let mut hung = 0;
    for round in 0..plan.rounds {
        let mut waves = Vec::new();
        for (place, hanging) in [0, HANGING, HANGING, 0].into_iter().enumerate() {
            progress.at(round, if hanging == 0 { "baseline wave" } else { "wave with hanging calls" });
            waves.push(
                wave(&mut harness, &backend, (&model, hanging), &format!("w{round}-{place}-"), plan.bays)
                    .await?,
            );
        }
        if let [first, second, third, fourth] = waves.as_slice() {
            for (calm, silent) in [(first, second), (fourth, third)] {
                shares.push(silent.rate / calm.rate);
                hung += silent.hanging as u64;
                let [baseline, unaffected] = [calm.rate, silent.rate].map(|rate| format!("{rate:.1}"));
                let [calm_cpu, silent_cpu] = [calm.cpu_ms, silent.cpu_ms].map(|time| format!("{time:.2}"));
                let ratio = format!("{:.0} %", 100.0 * silent.rate / calm.rate);
                table.values(&[
                    &(round + 1),
                    &baseline,
                    &silent.hanging,
                    &unaffected,
                    &ratio,
                    &calm_cpu,
                    &silent_cpu,
                ]);
            }
        }
        if round + 1 >= ROUNDS && shares.decided() {
            break;
        }
    }
    let mut summary = Summary::default();
    summary.table(table);
    let words =
        format!("unaffected bays: {} of the baseline rate, target {:.0} %", shares.words(), SHARE * 100.0);
    summary.note(&words);
    if options.targets && shares.decided() && shares.mean() < SHARE {
        summary.missed(words);
    }
    let known = u64::from(!options.targets || shares.decided());
    summary.coverage(
        "hang",
        Coverage::default().with("bays with hanging calls", hung, 2).with("conclusive ratio", known, 1),
    );
    harness.finish(Some(&backend), summary).await
}

/// Shares of the undisturbed rate; ratios, so they are averaged as logarithms.
#[derive(Debug, Default)]
struct Shares(Vec<f64>);

impl Shares {
    fn push(&mut self, share: f64) {
        self.0.push(share.ln());
    }

    fn count(&self) -> f64 {
        number(self.0.len().max(1))
    }

    fn mean(&self) -> f64 {
        (self.0.iter().sum::<f64>() / self.count()).exp()
    }

    /// Returns the relative standard error of the mean.
    fn error(&self) -> f64 {
        if self.0.len() < 2 {
            return f64::INFINITY;
        }
        let mean = self.mean().ln();
        let squares: f64 = self.0.iter().map(|share| (share - mean).powi(2)).sum();
        (squares / (self.count() - 1.0) / self.count()).sqrt()
    }

    fn decided(&self) -> bool {
        let distance = (self.mean() / SHARE).ln().abs();
        self.error() <= ERROR || distance >= 2.0 * self.error()
    }

    fn words(&self) -> String {
        format!("{:.1} % (± {:.1})", self.mean() * 100.0, self.error() * self.mean() * 100.0)
    }
}

fn script(hanging: u64) -> Script {
    let change = (Duration::from_millis(20), Duration::from_millis(60));
    Script { change, hang: (hanging, SILENCE), ..Script::default() }
}

#[derive(Debug, Default)]
struct Wave {
    /// Completed bays per second, among those that hang in neither wave.
    rate: f64,
    /// The other bays: those that get none in a silent wave.
    hanging: usize,
    /// Processor time of all members for one of the first.
    cpu_ms: f64,
}

async fn wave(
    harness: &mut Harness,
    backend: &Backend,
    (model, hanging): (&str, u64),
    prefix: &str,
    bays: usize,
) -> Result<Wave, Error> {
    backend.play(script(hanging));
    let before = harness.cluster.cpu()?;
    let started = Instant::now();
    let uuids = create_all(&harness.api_client, &mut harness.rng, model, prefix, bays).await?;
    let silent = script(HANGING);
    let hangs = |uuid: &&String| silent.hangs(uuid);
    let hung = uuids.iter().filter(hangs).count();
    let answered: BTreeSet<&String> = uuids.iter().filter(|uuid| !hangs(uuid)).collect();
    all_complete(harness, backend, &answered).await?;
    let count = number(answered.len());
    let took = started.elapsed();
    let spent = harness.cluster.cpu()?.saturating_sub(before);
    backend.play(script(0));
    remove_all(harness, backend, &uuids).await?;
    Ok(Wave { rate: count / took.as_secs_f64(), hanging: hung, cpu_ms: spent.as_secs_f64() * 1e3 / count })
}

/// Waits until all these bays are complete.
pub(super) async fn all_complete(
    harness: &Harness,
    backend: &Backend,
    bays: &BTreeSet<&String>,
) -> Result<(), Error> {
    let done = Wait::every_ms(20, WAVE)
        .last(async || Ok(complete(harness, backend, bays).await), |done| *done == bays.len())
        .await?;
    if done == bays.len() {
        Ok(())
    } else {
        Err(Error::late(format!("{} bays to reach CREATE_COMPLETE ({done} did)", bays.len()), WAVE))
    }
}

/// Counts the complete bays. Checks the backend first, because frequent lists would add load.
async fn complete(harness: &Harness, backend: &Backend, bays: &BTreeSet<&String>) -> usize {
    let made = backend.look(|world, _| world.networks().keys().filter(|bay| bays.contains(bay)).count());
    if made < bays.len() {
        return made.min(bays.len().saturating_sub(1));
    }
    outside::count(harness, "CREATE_COMPLETE", |uuid| bays.contains(uuid)).await
}

/// Creates bays by several clients at once; their uuids.
pub(super) async fn create_all(
    api_client: &ApiClient,
    rng: &mut RandomSource,
    model: &str,
    prefix: &str,
    bays: usize,
) -> Result<Vec<String>, Error> {
    let requests: Vec<_> =
        (0..bays).map(|number| bay::create(&format!("{prefix}{number}"), model, rng.key())).collect();
    let api_client = api_client.with_retry_limit(RETRY_LIMIT);
    let mut answers =
        stream::iter(requests.iter().rev()).map(|request| api_client.send(request)).buffer_unordered(CLIENTS);
    let mut uuids = Vec::new();
    let mut other = None;
    while let Some(answer) = answers.next().await {
        match answer {
            Answer::Done(reply) => uuids.extend(baymodel::uuid(&reply).map(str::to_owned)),
            answer => other = Some(answer),
        }
    }
    match other {
        None => Ok(uuids),
        Some(Answer::Unknown(why)) => Err(Error::late(
            format!("{bays} creates to be accepted ({} were; {why})", uuids.len()),
            RETRY_LIMIT,
        )),
        Some(answer) => Err(Error::Setup(format!("not all {bays} creates were accepted: {answer:?}"))),
    }
}

async fn remove_all(harness: &mut Harness, backend: &Backend, uuids: &[String]) -> Result<(), Error> {
    for some in uuids.chunks(CLIENTS) {
        let requests: Vec<_> = some.iter().map(|uuid| bay::delete(uuid, harness.rng.key())).collect();
        futures::future::join_all(requests.iter().map(|request| harness.api_client.send(request))).await;
    }
    outside::gone(harness.api_client.roster(), backend, WAVE).await
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shares(of: &[f64]) -> Shares {
        let mut shares = Shares::default();
        of.iter().for_each(|share| shares.push(*share));
        shares
    }

    #[test]
    fn noisy_samples_are_undecided_and_consistent_ones_decide() {
        assert!(!shares(&[]).decided() && !shares(&[1.0]).decided());
        let calm = shares(&[0.99, 1.01, 0.98, 1.02]);
        assert!(calm.decided() && (calm.mean() - 1.0).abs() < 0.01, "{calm:?}");
        assert!(!shares(&[0.5, 1.6, 0.7, 1.3]).decided(), "noise");
        let slow = shares(&[0.5, 0.6, 0.4, 0.5]);
        assert!(slow.decided() && slow.mean() < SHARE, "far from the goal, however noisy");
        assert!((shares(&[0.5, 2.0]).mean() - 1.0).abs() < 1e-9, "half and twice are even");
    }
}
