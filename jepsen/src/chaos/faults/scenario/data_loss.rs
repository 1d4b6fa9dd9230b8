//! Scenarios in which one member loses data that it has acknowledged.

use std::{fs, path::Path, time::Duration};

use tokio::time::{Instant, sleep};

use super::requests::{WATCH, WATCH_CREATES, watch};
use crate::{
    Error, Wait,
    chaos::faults::run::FaultRun,
    nemesis::{
        damage::{self, Damage, FileKind, Method},
        spec::FaultSpec,
        wal,
    },
    rest::admin,
};

/// Enough for the other members to elect a leader.
const ELECTION: Duration = Duration::from_millis(1500);
/// The bytes in the log's last block at which the bit is flipped: dozens of entries, and room for a few more.
const LAST_BLOCK_FILL: std::ops::Range<u64> = 16_000..28_000;

/// Entries exist only on the leader and on follower A. A loses them to a flipped bit, and returns before the
/// leader does.
pub(super) async fn wal_bit_flip(run: &mut FaultRun) -> Result<(), Error> {
    let [_, _, lagging] = run.roles().await?;
    let partition = run.begin_on(FaultSpec::Partition, &lagging).await?;
    let heal_at = Instant::now() + Duration::from_secs(6);
    let [leader, one, other] = run.roles().await?;
    let damaged = if one == lagging { other } else { one };
    run.create_through(&[&leader], "cut", 200).await?;
    tokio::time::sleep_until(heal_at).await;
    fill_last_block(run, &leader, &damaged).await?;

    let kill = run.begin_on(FaultSpec::Kill, &leader).await?;
    let flip = Damage { file: FileKind::LogWal, method: Method::RecordLength, position: 0 };
    let flip = run.begin_on(FaultSpec::Damage(flip), &damaged).await?;
    run.end(partition).await?;
    run.end(flip).await?;
    let endpoint = run.endpoint(&damaged)?;
    if Wait::every_ms(10, WATCH).holds(async || Ok(admin::is_ready(&endpoint).await)).await? {
        run.summary.finding(format!(
            "{damaged} is ready, although the only intact copy of its lost entries is down"
        ));
    }
    // If the two have elected a leader, its entries now take the place of the lost ones.
    watch(run, &lagging, "after").await?;
    run.end(kill).await
}

/// Creates templates until the last block of a member's write-ahead log is well filled.
async fn fill_last_block(run: &mut FaultRun, leader: &str, member: &str) -> Result<(), Error> {
    let data = run.harness.cluster.member(member)?.data.clone();
    for round in 0..500 {
        if LAST_BLOCK_FILL.contains(&(wal_length(&data)? % wal::BLOCK as u64)) {
            return Ok(());
        }
        run.create_through(&[&leader], &format!("fill{round}"), 1).await?;
    }
    Err(Error::Setup(format!("the write-ahead log in {} does not grow", data.display())))
}

pub(super) fn wal_length(data: &Path) -> Result<u64, Error> {
    let newest = damage::files(data)?.into_iter().find(|(kind, _)| *kind == FileKind::LogWal);
    let (_, path) =
        newest.ok_or_else(|| Error::Setup(format!("{} has no write-ahead log", data.display())))?;
    Ok(fs::metadata(&path).map_err(Error::file("read", &path))?.len())
}

/// A follower returns from a copy of its directory that is one start old: first under the same leader, then
/// under another.
pub(super) async fn older_copy(run: &mut FaultRun) -> Result<(), Error> {
    let [leader, follower, _] = run.roles().await?;
    run.create_through(&[&follower], "first", 10).await?;
    let kill = run.begin_on(FaultSpec::Kill, &follower).await?;
    run.injector.back_up(run.harness.cluster.member(&follower)?).await?;
    run.end(kill).await?;
    if !run.recover().await? {
        return Ok(());
    }
    // A member that numbers its requests from the same start again will confuse the later ones with these.
    run.create_through(&[&follower], "second", 3 * WATCH_CREATES).await?;
    let rollback = run.begin_on(FaultSpec::Rollback, &follower).await?;
    run.end(rollback).await?;
    watch(run, &follower, "same-leader").await?;

    let kill = run.begin_on(FaultSpec::Kill, &leader).await?;
    sleep(ELECTION).await;
    run.end(kill).await?;
    sleep(ELECTION).await;
    watch(run, &follower, "next-leader").await.map(drop)
}
