//! Kills all members at once, right after a log purge and a snapshot. No acknowledged write may be lost.
//!
//! With kill -9 alone the page cache survives. That finds a purge beyond the flushed state, an incomplete
//! snapshot or a gap in the log, but *not* a missing fsync. With `--power-loss` the members' disk also
//! discards all unflushed writes.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::{Harness, Options};
use crate::{
    Clock, Error, Wait,
    check::coverage::Coverage,
    clock::millis,
    cluster::Settings,
    history::Verb,
    process::Disk,
    report::{Progress, Summary, Table},
};

/// The size of the campaign.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct Plan {
    /// Number of rounds
    #[arg(long, default_value_t = 10)]
    pub rounds: u64,
    /// Writes per second through all members
    #[arg(long, default_value_t = 200)]
    pub rate: u64,
    /// Also simulate a power loss, which discards unflushed writes (needs root and loop devices)
    #[arg(long)]
    pub power_loss: bool,
}

const WRITES_PER_ROUND: u64 = 100;
/// Megabytes of that disk.
const DISK: u64 = 2048;

/// Settings that make a compaction keep little of the log.
pub(super) const SHORT_LOG: [(&str, &str); 2] = [("raft.keep_entries", "100"), ("raft.lag_threshold", "200")];
/// Time limit for a log purge.
const PURGE: Duration = Duration::from_secs(30);

/// The measurements of one round.
struct Round {
    purged: u64,
    snapshot: bool,
    /// Nanoseconds between seeing the purge and the last signal.
    struck_after: u64,
    /// Nanoseconds until all members served again.
    back_after: u64,
}

/// Runs the campaign.
pub async fn run(options: &Options, plan: Plan) -> Result<Summary, Error> {
    let name = if plan.power_loss { "power-loss" } else { "durability" };
    let directory = options.directory.join(format!("{name}-disk"));
    let disk = if plan.power_loss { Some(Disk::create(&directory, DISK, &[]).await?) } else { None };
    let settings = Settings {
        data: disk.as_ref().map(|disk| disk.path().to_owned()),
        ..options.members(name, 3, &SHORT_LOG)
    };
    let mut harness = Harness::start(Clock::start(), options, name, settings).await?;
    let api_client = harness.api_client.with_retry_limit(Duration::from_secs(90));
    let (creates, load) = harness.start_creates(&api_client, "durable", plan.rate);
    let progress = Progress::new("durability", plan.rounds);
    let mut rounds = Vec::new();
    let fault = if plan.power_loss { "cutting the power" } else { "kill -9 of all members" };
    for number in 0..plan.rounds {
        progress.at(number, &format!("waiting for a log purge, then {fault}"));
        rounds.push(round(&mut harness, disk.as_ref()).await?);
    }
    sleep(Duration::from_secs(1)).await;
    // If they do not come, the coverage says so.
    Wait::every_ms(50, Duration::from_secs(30))
        .holds(async || Ok(creates.acknowledged() >= WRITES_PER_ROUND * plan.rounds))
        .await?;
    load.stop().await;
    let summary = judge(&mut harness, &rounds, plan).await?;
    harness.cluster.stop().await?;
    Ok(summary)
}

async fn round(harness: &mut Harness, disk: Option<&Disk>) -> Result<Round, Error> {
    let before = marks(harness).await;
    let started = Instant::now();
    let after = loop {
        sleep(Duration::from_millis(500)).await;
        harness.cluster.compact().await;
        let now = marks(harness).await;
        if now.0 > before.0 {
            break now;
        }
        if started.elapsed() > PURGE {
            return Err(Error::late("a log purge", PURGE));
        }
    };
    // Vary the delay after the purge.
    sleep(Duration::from_millis(harness.rng.between(0, 30))).await;
    let clock = harness.recorder.clock();
    let seen = clock.now();
    harness.recorder.nemesis(
        Verb::Break,
        if disk.is_some() { "power loss of all members" } else { "kill -9 of all members" },
    );
    for member in harness.cluster.members() {
        member.program.send_kill()?;
    }
    if let Some(disk) = disk {
        disk.cut().await?;
    }
    let struck = clock.now();
    harness.cluster.kill_all().await?;
    if let Some(disk) = disk {
        disk.restore().await?;
    }
    for member in harness.cluster.members() {
        member.program.start()?;
    }
    for name in harness.cluster.names() {
        harness.cluster.serving(&name, Duration::from_secs(60)).await?;
    }
    harness.recorder.nemesis(Verb::Heal, "all members recovered");
    Ok(Round {
        purged: after.0,
        snapshot: after.1 > before.1,
        struck_after: struck.saturating_sub(seen),
        back_after: clock.now().saturating_sub(struck),
    })
}

/// Returns the highest purged index and snapshot index of any member.
async fn marks(harness: &Harness) -> (u64, u64) {
    let statuses = harness.cluster.statuses().await;
    statuses
        .iter()
        .fold((0, 0), |(purged, snapshot), one| (purged.max(one.purged), snapshot.max(one.snapshot)))
}

async fn judge(harness: &mut Harness, rounds: &[Round], plan: Plan) -> Result<Summary, Error> {
    let mut summary = Summary::default();
    harness.final_checks(&mut summary).await?;
    let (_, report) = harness.check_creates(&mut summary).await?;
    let purges = rounds.iter().filter(|one| one.purged > 0).count() as u64;
    let coverage = Coverage::default().with("full outages right after a purge", purges, plan.rounds);
    summary.coverage(
        "durability",
        coverage.with("writes acknowledged", report.acknowledged as u64, WRITES_PER_ROUND * plan.rounds),
    );
    let worst =
        |pick: fn(&Round) -> u64| format!("{:.1}", millis(rounds.iter().map(pick).max().unwrap_or(0)));
    let mut table = Table::new(
        if plan.power_loss {
            "power loss of all members right after a purge"
        } else {
            "kill -9 of all members right after a purge"
        },
        &[
            "rounds",
            "snapshots seen",
            "signal spread ms",
            "worst recovery ms",
            "acknowledged",
            "lost",
            "duplicated",
            "failed",
        ],
    );
    let snapshots = rounds.iter().filter(|one| one.snapshot).count();
    let spread = worst(|one| one.struck_after);
    let recovery = worst(|one| one.back_after);
    table.values(&[
        &rounds.len(),
        &snapshots,
        &spread,
        &recovery,
        &report.acknowledged,
        &report.lost,
        &report.twice,
        &report.failed(),
    ]);
    summary.table(table);
    Ok(summary)
}
