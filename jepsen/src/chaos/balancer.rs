//! Runs clients without retries or idempotency keys behind the load balancer while members are killed.
//!
//! Each request is sent once and must get the response of a healthy server. At the end, every object must exist exactly once. The balancer
//! uses the shipped configuration, so this is the guarantee that an unmodified 2015 client gets.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};

use super::{Harness, Options};
use crate::{
    Error,
    check::coverage::Coverage,
    nemesis::{Fault, Target},
    process::Balancer,
    report::{Progress, Summary, Table},
    rest::{Attempt, Endpoint, Request, baymodel},
};

/// The size of the campaign.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    /// Members killed.
    pub kills: u64,
    /// The interval between kills.
    pub pause: Duration,
    /// Clients.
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
    let members: Vec<String> = harness.cluster.members().iter().map(|member| member.address().to_owned()).collect();
    let balancer = Balancer::start(&harness.directory, &members)?;
    let front = Endpoint::new("haproxy", balancer.url(), crate::cluster::TOKEN)?;
    up(&front).await?;
    let seen = Shared::default();
    let stop = Arc::new(AtomicBool::new(false));
    let mut clients = JoinSet::new();
    for number in 0..plan.clients {
        clients.spawn(client(front.clone(), number, seen.clone(), stop.clone()));
    }
    let killed = kill(&mut harness, plan).await;
    stop.store(true, Ordering::Relaxed);
    clients.join_all().await;
    let kills = killed?;
    let mut summary = Summary::default();
    harness.final_checks(&mut summary).await?;
    judge(&mut harness, &seen, kills, plan, &mut summary).await?;
    balancer.stop().await?;
    harness.cluster.stop().await?;
    Ok(summary)
}

/// Waits until the balancer serves.
pub(super) async fn up(front: &Endpoint) -> Result<(), Error> {
    let began = Instant::now();
    while front.ask(&Request::get("/v1/baymodels?limit=1"), Duration::from_secs(2)).await.is_err() {
        if began.elapsed() > Duration::from_secs(20) {
            return Err(Error::Setup("HAProxy was not ready within 20 s; check that it is installed".to_owned()));
        }
        sleep(Duration::from_millis(100)).await;
    }
    Ok(())
}

/// Runs one client, which creates objects and reads them back in sequence.
async fn client(front: Endpoint, number: usize, seen: Shared, stop: Arc<AtomicBool>) {
    let mut count = 0_u64;
    while !stop.load(Ordering::Relaxed) {
        count += 1;
        let name = format!("client-{number}-{count}");
        let mut request = baymodel::create(&name, count, String::new());
        request.key = None;
        if let Some(uuid) = once(&front, &request, 201, &seen).await.and_then(|body| Some(body.get("uuid")?.as_str()?.to_owned())) {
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
        Attempt::Answered(reply) => format!("{} {}", reply.status, reply.body),
        Attempt::Unreachable(reason) | Attempt::Lost(reason) => reason,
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
        Fault::Kill.install(&mut harness.cluster, &victim, &harness.recorder)?;
        sleep(plan.pause / 2).await;
        Fault::Kill.heal(&mut harness.cluster, &victim, &harness.recorder).await?;
        harness.cluster.settled(Duration::from_secs(60)).await?;
    }
    sleep(plan.pause / 2).await;
    Ok(plan.kills)
}

async fn judge(harness: &mut Harness, seen: &Shared, kills: u64, plan: Plan, summary: &mut Summary) -> Result<(), Error> {
    let lists = harness.lists().await?;
    let seen = lock(seen);
    let mut there: BTreeMap<&str, u64> = BTreeMap::new();
    for listed in lists.values().next().into_iter().flatten() {
        *there.entry(&listed.name).or_default() += 1;
    }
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
    let title = "Clients without retries or idempotency keys, behind the load balancer, while members are killed";
    let mut table = Table::new(title, &["kills", "created", "read back", "failed", "lost", "duplicated", "longest request ms"]);
    let cells = [kills, created as u64, seen.reads, seen.failed.len() as u64, lost as u64, twice as u64];
    let mut row: Vec<String> = cells.iter().map(u64::to_string).collect();
    row.push(seen.longest.as_millis().to_string());
    table.row(&row);
    summary.table(table);
    Ok(())
}

fn lock(seen: &Shared) -> std::sync::MutexGuard<'_, Observations> {
    seen.lock().unwrap_or_else(PoisonError::into_inner)
}
