//! Checks read-after-write consistency: after a 2xx write, any member must return the new state.
//!
//! Clients without retries or idempotency keys write through the shipped load balancer configuration, then
//! read from two members directly, so at least one read goes to a member that did not serve the write. Each
//! client has its own objects, so the expected state is exact. A pair is a write and its reads. The leader is
//! killed repeatedly; a kill counts towards coverage if it falls within a pair, ideally between the write and
//! the reads.
//!
//! Not covered: key pairs and certificates, which other tests create, and stale reads, which a client must
//! request by header.

mod client;
mod fixture;
mod kind;
mod seen;
#[cfg(test)]
mod tests;

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::{Harness, Options, outside};
use crate::{
    Error,
    backend::{Journal, Script},
    lock,
    nemesis::Target,
    report::{Progress, Summary},
    workload::Load,
};
use client::Client;
use kind::Kind;
use seen::{Observations, Shared};

/// The size of the campaign.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct Plan {
    /// Minimum number of write-read pairs
    #[arg(long, default_value_t = 50_000)]
    pub pairs: u64,
    /// Minimum number of leader kills, one every 8 s
    #[arg(long, default_value_t = 20)]
    pub kills: u64,
    /// Number of clients
    #[arg(long, default_value_t = 16)]
    pub clients: usize,
    /// The interval between kills.
    #[arg(skip = Duration::from_secs(8))]
    pub pause: Duration,
}

/// Time limit for all pairs.
const LIMIT: Duration = Duration::from_secs(3600);
/// Time limit for the members to converge after a kill.
const SETTLE_LIMIT: Duration = Duration::from_secs(60);

/// Runs the campaign.
pub async fn run(options: &Options, plan: Plan) -> Result<Summary, Error> {
    let script = (Script::default(), Journal::of_changes());
    let (mut harness, backend) =
        Harness::with_backend(options, "pairs", 3, &[("api.default_quota", "1000000")], script).await?;
    let (balancer, front) = harness.start_balancer().await?;
    let fixtures = fixture::create_all(&mut harness, (plan.clients, options.image.as_str())).await?;
    let seen = Shared::default();
    let mut load = Load::default();
    for (number, fixture) in fixtures.into_iter().enumerate() {
        let roster = harness.api_client.roster().clone();
        let clock = harness.recorder.clock();
        let rng = harness.rng.fork(&format!("client-{number}"));
        let client = Client::new(
            format!("pair-{number}"),
            (front.clone(), roster),
            (clock, rng),
            fixture,
            (&Kind::ALL, seen.clone()),
        );
        load.add(client.run(load.stop_signal()));
    }
    let killed = kill(&mut harness, plan, &seen).await;
    let well = load.stop().await;
    let kills = killed?;
    let mut summary = Summary::default();
    if !well {
        summary.error("pairs", &Error::Setup("a client panicked".to_owned()));
    }
    harness.final_checks(&mut summary).await?;
    let seen = std::mem::take(&mut *lock(&seen));
    judge(&seen, plan, (&Kind::ALL, &kills), &mut summary);
    outside::judge(&backend, &harness.directory, &mut summary)?;
    balancer.stop().await?;
    harness.cluster.stop().await?;
    Ok(summary)
}

/// Kills the leader again and again until there are pairs and kills enough; the moments of the kills.
async fn kill(harness: &mut Harness, plan: Plan, seen: &Shared) -> Result<Vec<u64>, Error> {
    let progress = Progress::new("pairs", plan.pairs);
    let started = Instant::now();
    let mut kills = Vec::new();
    loop {
        let pairs = lock(seen).pairs.len() as u64;
        if pairs >= plan.pairs && kills.len() as u64 >= plan.kills {
            return Ok(kills);
        }
        if started.elapsed() > LIMIT {
            return Err(Error::late(format!("{} pairs", plan.pairs), LIMIT));
        }
        progress.at(pairs, &format!("{} leaders killed", kills.len()));
        sleep(plan.pause / 2).await;
        let victim = Target::Leader.find(&harness.cluster, &mut harness.rng).await?;
        kills.push(harness.kill_for(&victim, plan.pause / 2).await?);
        harness.cluster.settled(SETTLE_LIMIT).await?;
    }
}

fn judge(seen: &Observations, plan: Plan, (kinds, kills): (&[Kind], &[u64]), summary: &mut Summary) {
    for words in &seen.stale {
        summary.finding(format!("stale read: {words}"));
    }
    for words in &seen.failed {
        summary.finding(format!("a request without retries failed: {words}"));
    }
    summary.table(seen.by_kind(kinds, kills));
    summary.table(seen.in_all(kills));
    summary.coverage("pairs", seen.coverage(plan, kinds, kills));
}
