//! Runs clients without retries or idempotency keys behind the load balancer while members are killed.
//!
//! Each request is sent once and must get the response of a healthy server. At the end, every object must
//! exist exactly once. The balancer uses the shipped configuration, so this is the guarantee that an
//! unmodified 2015 client gets.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use itertools::Itertools;
use tokio::time::{Instant, sleep};

use super::{Harness, Options};
use crate::{
    Error,
    check::coverage::Coverage,
    lock,
    nemesis::Target,
    report::{Progress, Summary, Table},
    rest::{Attempt, Endpoint, Request, baymodel},
    workload::{Load, load::Stop},
};

/// The size of the campaign.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct Plan {
    /// Number of kills
    #[arg(long, default_value_t = 20)]
    pub kills: u64,
    /// Seconds between kills
    #[arg(long, default_value = "20", value_parser = super::seconds)]
    pub pause: Duration,
    /// Number of clients
    #[arg(long, default_value_t = 8)]
    pub clients: usize,
}

/// Time limit for one request, typical of this API's clients.
const LIMIT: Duration = Duration::from_secs(60);

/// The observations of all clients.
#[derive(Debug, Default)]
struct Observations {
    created: Vec<String>,
    reads: u64,
    failed: Vec<String>,
    longest: Duration,
}

type Shared = Arc<Mutex<Observations>>;

/// Runs the campaign.
pub async fn run(options: &Options, plan: Plan) -> Result<Summary, Error> {
    let mut harness = Harness::set(options, "balancer", 3, &[]).await?;
    let (balancer, front) = harness.start_balancer().await?;
    let seen = Shared::default();
    let mut load = Load::default();
    for number in 0..plan.clients {
        load.add(client(front.clone(), number, seen.clone(), load.stop_signal()));
    }
    let killed = kill(&mut harness, plan).await;
    if !load.stop().await {
        return Err(Error::Setup("a client panicked".to_owned()));
    }
    let kills = killed?;
    let mut summary = Summary::default();
    harness.final_checks(&mut summary).await?;
    judge(&mut harness, &seen, kills, plan, &mut summary).await?;
    balancer.stop().await?;
    harness.cluster.stop().await?;
    Ok(summary)
}

/// Runs one client, which creates objects and reads them back in sequence.
async fn client(front: Endpoint, number: usize, seen: Shared, stop: Stop) {
    let mut count = 0_u64;
    while !stop.is_cancelled() {
        count += 1;
        let name = format!("client-{number}-{count}");
        let mut request = baymodel::create(&name, count, String::new());
        request.key = None;
        if let Some(uuid) = once(&front, &request, 201, &seen)
            .await
            .and_then(|body| Some(body.get("uuid")?.as_str()?.to_owned()))
        {
            lock(&seen).created.push(name);
            if once(&front, &baymodel::read(&uuid), 200, &seen).await.is_some() {
                lock(&seen).reads += 1;
            }
        }
        sleep(Duration::from_millis(10)).await;
    }
}

/// Sends a request once; only the expected status is right.
async fn once(front: &Endpoint, request: &Request, status: u16, seen: &Shared) -> Option<serde_json::Value> {
    let began = Instant::now();
    let attempt = front.send(request, LIMIT).await;
    let mut seen = lock(seen);
    seen.longest = seen.longest.max(began.elapsed());
    let told = match attempt {
        Attempt::Answered(reply) if reply.status == status => return Some(reply.body),
        other => other.to_string(),
    };
    seen.failed.push(format!("{} {}: {told}", request.method, request.path));
    None
}

async fn kill(harness: &mut Harness, plan: Plan) -> Result<u64, Error> {
    let progress = Progress::new("balancer", plan.kills);
    for number in 0..plan.kills {
        sleep(plan.pause / 2).await;
        let target = if number % 2 == 0 { Target::Leader } else { Target::Follower };
        progress.at(number, &format!("kill -9 of the {target}"));
        let victim = target.find(&harness.cluster, &mut harness.rng).await?;
        harness.kill_for(&victim, plan.pause / 2).await?;
        harness.cluster.settled(Duration::from_secs(60)).await?;
    }
    sleep(plan.pause / 2).await;
    Ok(plan.kills)
}

async fn judge(
    harness: &mut Harness,
    seen: &Shared,
    kills: u64,
    plan: Plan,
    summary: &mut Summary,
) -> Result<(), Error> {
    let lists = harness.lists().await?;
    let seen = lock(seen);
    let there = lists.values().next().into_iter().flatten().counts_by(|listed| listed.name.as_str());
    let lost = seen.created.iter().filter(|name| !there.contains_key(name.as_str())).count();
    let twice = there.values().filter(|count| **count > 1).count();
    for failed in seen.failed.iter().take(5) {
        summary.finding(format!("a request without retries failed: {failed}"));
    }
    for (number, what) in [(lost, "were acknowledged but are missing"), (twice, "were created twice")] {
        if number > 0 {
            summary.finding(format!("{number} baymodels {what}"));
        }
    }
    let created = seen.created.len();
    let coverage = Coverage::default().with("members killed", kills, plan.kills);
    summary.coverage("balancer", coverage.with("creates acknowledged", created as u64, plan.kills * 100));
    let title =
        "Clients without retries or idempotency keys, behind the load balancer, while members are killed";
    let mut table = Table::new(
        title,
        &["kills", "created", "read back", "failed", "lost", "duplicated", "longest request ms"],
    );
    table.values(&[
        &kills,
        &created,
        &seen.reads,
        &seen.failed.len(),
        &lost,
        &twice,
        &seen.longest.as_millis(),
    ]);
    summary.table(table);
    Ok(())
}
