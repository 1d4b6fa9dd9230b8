//! Log compaction: triggers snapshots and purges.
//!
//! openraft's policy is disabled, because it knows neither the size of an entry, nor a full disk, nor secrets
//! to erase. Here a purge follows a flushed snapshot and never passes the applied index. It keeps a margin
//! for lagging followers, and is done in large steps because each one causes work for the log's engine.

use std::sync::{Arc, atomic::Ordering};

use openraft::async_runtime::watch::WatchReceiver;
use tokio::time::{MissedTickBehavior, interval};

use super::erasure::Erasure;
use crate::{Error, member_core::MemberCore, types::index_of};

/// Entries kept in the log while the disk is nearly full.
const KEEP_WHEN_LOW: u64 = 100;

/// Compacts the log periodically until the member stops.
pub(crate) async fn run(core: Arc<MemberCore>) {
    let mut ticks = interval(core.shared.settings.purge_interval);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut erasure = Erasure::default();
    loop {
        ticks.tick().await;
        if let Err(error) = erasure.advance(&core).await {
            tracing::warn!(%error, "failed to erase the plain text of encrypted specs");
        }
        let compacted =
            if core.shared.store.space.is_low() { reclaim(&core).await } else { compact(&core, false).await };
        if let Err(error) = compacted {
            tracing::warn!(%error, "failed to compact the log");
        }
    }
}

/// Frees all the disk space that can be freed, so that deletions end a space alarm.
async fn reclaim(core: &MemberCore) -> Result<(), Error> {
    let shared = &core.shared;
    shared.store.state.compact_deleted().await.map_err(Error::storage)?;
    if core.snapshots.latest().is_some_and(|latest| latest.applied().index == shared.read.progress.applied())
    {
        // The snapshot still links the files that compactions have replaced since.
        core.snapshots.build().await.map_err(Error::storage)?;
    }
    purge(core, true, shared.settings.keep_entries.min(KEEP_WHEN_LOW)).await?;
    // A compaction copies the remaining entries, so it waits until the purge has taken effect.
    let log = &shared.store.log;
    if let Some(purged) = log.purged()
        && log.last_index().saturating_sub(purged.index) <= KEEP_WHEN_LOW * 2
    {
        log.compact().await.map_err(Error::storage)?;
    }
    Ok(())
}

/// Builds a snapshot if enough entries were applied since the last one (or if `force` is set), and purges the
/// entries that it covers.
pub(crate) async fn compact(core: &MemberCore, force: bool) -> Result<(), Error> {
    purge(core, force, core.shared.settings.keep_entries).await
}

pub(super) async fn purge(core: &MemberCore, force: bool, keep: u64) -> Result<(), Error> {
    let shared = &core.shared;
    let applied = shared.read.progress.applied();
    let before = index_of(core.raft.data_metrics().borrow_watched().snapshot.as_ref());
    // The settings bound the log's size, so a bundle counts as its proposals.
    let entries = applied.saturating_sub(before).max(1);
    let bundled = shared.store.bundled.load(Ordering::Relaxed);
    let in_entries = |proposals: u64| {
        if bundled == 0 { proposals } else { proposals.saturating_mul(entries).div_ceil(entries + bundled) }
    };
    let least = if force { 1 } else { in_entries(shared.settings.purge_step) };
    let is_due = applied >= before.saturating_add(least);
    // A few entries say little about the size of those before them.
    let scaled = |proposals: u64| if is_due && !force { in_entries(proposals) } else { proposals };
    let step = if force { 1 } else { scaled(shared.settings.purge_step) };
    let keep = scaled(keep);
    if is_due {
        shared.store.bundled.store(0, Ordering::Relaxed);
        // Building flushes the state, which can be slow. The timeout keeps a hung disk from blocking this
        // task forever.
        let built = tokio::time::timeout(shared.settings.snapshot_timeout, snapshot(core, applied));
        built.await.map_err(|_| Error::Timeout)??;
    }
    let metrics = core.raft.data_metrics().borrow_watched().clone();
    let flushed = shared.store.state.flushed_applied().map_or(0, |mark| mark.index);
    let durable = index_of(metrics.snapshot.as_ref()).min(flushed).min(shared.read.progress.applied());
    let target = durable.saturating_sub(keep);
    let purged = index_of(metrics.purged.as_ref());
    if target >= purged.saturating_add(step) {
        tracing::info!(purged, target, durable, "purging old log entries");
        core.raft.trigger().purge_log(target).await.map_err(fatal)?;
    }
    Ok(())
}

/// Builds a snapshot that includes entry `applied`. Repeats the trigger, which openraft ignores while an
/// older snapshot is being built.
async fn snapshot(core: &MemberCore, applied: u64) -> Result<(), Error> {
    let mut metrics = core.raft.data_metrics();
    loop {
        core.raft.trigger().snapshot().await.map_err(fatal)?;
        let built = metrics.wait_until(|metrics| index_of(metrics.snapshot.as_ref()) >= applied);
        if let Ok(built) = tokio::time::timeout(core.shared.settings.purge_interval, built).await {
            return built.map(|_| ()).map_err(|_| core.stopped_error());
        }
    }
}

fn fatal(fatal: impl std::fmt::Display) -> Error {
    Error::Fatal(format!("{fatal}"))
}
