//! After a write that was answered with 2xx, whoever is asked next shows it.
//!
//! Clients without retries and without keys write through the load balancer as it is delivered, and then ask two members directly, not the
//! balancer: whichever of the three answered the write, at least one of the two is another one. Nobody else touches a client's objects, so
//! what they must show is known to the letter. A pair is a write with what was seen after it; the leader is killed -9 again and again, and a
//! kill counts that fell into pairs, best between a write and its reads.
//!
//! * `kind`: which objects there are, how each is made, changed and removed, and what must be seen of it then.
//! * `ground`: what the clients' objects stand on.
//! * `client`: one client. `seen`: what all of them saw, and what it says.
//!
//! Deliberately absent: key pairs and certificates (their making is told by other tests), and stale reads, which are asked for by a header.

mod client;
mod ground;
mod kind;
mod seen;
#[cfg(test)]
mod tests;

use std::{sync::Arc, time::Duration};

use tokio::time::{Instant, sleep};

use super::{Options, Stage, balancer::up, outside};
use crate::{
    Error,
    backend::{Journal, Script},
    nemesis::{Fault, Target},
    process::Balancer,
    report::{Progress, Summary},
    rest::Endpoint,
    workload::Load,
};
use client::Client;
use kind::Kind;
use seen::{Seen, Shared, lock};

/// The size of the campaign.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    /// Pairs at least.
    pub pairs: u64,
    /// Leaders killed at least.
    pub kills: u64,
    /// From one kill to the next.
    pub pause: Duration,
    /// Clients.
    pub clients: usize,
}

/// How long so many pairs may take.
const LIMIT: Duration = Duration::from_secs(3600);
/// How long the members may take to come together after a kill.
const REST: Duration = Duration::from_secs(60);

/// Runs the campaign.
pub async fn run(options: &Options, plan: Plan) -> Result<Summary, Error> {
    let script = (Script::default(), Journal::of_changes());
    let (mut stage, backend) = Stage::with_backend(options, "pairs", 3, &[("api.default_quota", "1000000")], script).await?;
    let members: Vec<String> = stage.cluster.members().iter().map(|member| member.address().to_owned()).collect();
    let balancer = Balancer::start(&stage.folder, &members)?;
    let front = Endpoint::new("haproxy", balancer.url(), crate::cluster::TOKEN)?;
    up(&front).await?;
    let kinds: Arc<[Kind]> = Kind::ALL.into();
    let grounds = ground::lay(&mut stage, (plan.clients, options.image.as_str())).await?;
    let seen = Shared::default();
    let mut load = Load::default();
    for (number, ground) in grounds.into_iter().enumerate() {
        let (roster, clock) = (stage.hopper.roster().clone(), stage.recorder.clock());
        let chance = stage.chance.fork(&format!("client-{number}"));
        let client = Client::new(format!("pair-{number}"), (front.clone(), roster), (clock, chance), ground, (kinds.clone(), seen.clone()));
        load.add(client.run(load.stop_signal()));
    }
    let killed = kill(&mut stage, plan, &seen).await;
    let well = load.stop().await;
    let kills = killed?;
    let mut summary = Summary::default();
    if !well {
        summary.error("pairs", &Error::Setup("a client panicked".to_owned()));
    }
    stage.last_questions(&mut summary).await?;
    let seen = std::mem::take(&mut *lock(&seen));
    judge(&seen, plan, (&*kinds, kills.as_slice()), &mut summary);
    outside::judge(&backend, &stage.folder, &mut summary)?;
    balancer.stop().await?;
    stage.cluster.stop().await?;
    Ok(summary)
}

/// Kills the leader again and again until there are pairs and kills enough; the moments of the kills.
async fn kill(stage: &mut Stage, plan: Plan, seen: &Shared) -> Result<Vec<u64>, Error> {
    let progress = Progress::new("pairs", plan.pairs);
    let (started, mut kills) = (Instant::now(), Vec::new());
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
        let victim = Target::Leader.find(&stage.cluster, &mut stage.chance).await?;
        kills.push(Fault::Kill.install(&mut stage.cluster, &victim, &stage.recorder)?);
        sleep(plan.pause / 2).await;
        Fault::Kill.heal(&mut stage.cluster, &victim, &stage.recorder).await?;
        stage.cluster.settled(REST).await?;
    }
}

fn judge(seen: &Seen, plan: Plan, (kinds, kills): (&[Kind], &[u64]), summary: &mut Summary) {
    for words in &seen.stale {
        summary.finding(format!("not shown: {words}"));
    }
    for words in &seen.failed {
        summary.finding(format!("a request that was sent once failed: {words}"));
    }
    summary.table(seen.by_kind(kinds, kills));
    summary.table(seen.in_all(kills));
    summary.coverage("pairs", seen.coverage(plan, kinds, kills));
}
