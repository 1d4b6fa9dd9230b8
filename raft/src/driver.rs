//! Snapshots and purges, on our own terms.
//!
//! openraft's own policy is off: it may purge what is queued for apply but not yet applied, and then cannot apply it. Here a purge comes only
//! after a snapshot that is flushed, never goes beyond what this member has really applied, keeps a margin of entries for followers that lag,
//! and comes in large steps, because each one leaves work for the log's engine.

use std::sync::Arc;

use openraft::async_runtime::watch::WatchReceiver;
use tokio::time::{MissedTickBehavior, interval};

use crate::{Error, inner::Inner, types::index_of};

/// Entries kept in the log while the disk is nearly full.
const KEEP_WHEN_LOW: u64 = 100;

/// Looks every now and then until the member stops.
pub(crate) async fn run(inner: Arc<Inner>) {
    let mut ticks = interval(inner.shared.settings.purge_interval);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let compacted = if inner.shared.space.is_low() { reclaim(&inner).await } else { compact(&inner, false).await };
        if let Err(error) = compacted {
            tracing::warn!(%error, "the log cannot be compacted");
        }
    }
}

/// Frees all the disk space that can be freed, so that deletions end a space alarm.
async fn reclaim(inner: &Inner) -> Result<(), Error> {
    let shared = &inner.shared;
    if inner.snapshots.latest().is_some_and(|latest| latest.applied().index == shared.progress.applied()) {
        // The snapshot still links the files that compactions have replaced since.
        inner.snapshots.build().await.map_err(Error::storage)?;
    }
    purge(inner, true, shared.settings.keep_entries.min(KEEP_WHEN_LOW)).await?;
    // A compaction copies the remaining entries, so it waits until the purge has taken effect.
    if shared.log.purged().is_some_and(|purged| shared.log.last_index().saturating_sub(purged.index) <= KEEP_WHEN_LOW * 2) {
        shared.log.compact().await.map_err(Error::storage)?;
    }
    Ok(())
}

/// Makes a snapshot if enough was applied since the last one (or anyhow), and purges what it makes superfluous.
pub(crate) async fn compact(inner: &Inner, anyhow: bool) -> Result<(), Error> {
    purge(inner, anyhow, inner.shared.settings.keep_entries).await
}

async fn purge(inner: &Inner, anyhow: bool, keep: u64) -> Result<(), Error> {
    let shared = &inner.shared;
    let step = shared.settings.purge_step;
    let applied = shared.progress.applied();
    let before = index_of(inner.raft.data_metrics().borrow_watched().snapshot.as_ref());
    if applied >= before.saturating_add(if anyhow { 1 } else { step }) {
        // It flushes the state first; that may take its time, but a disk that never comes back must not hold this task for ever.
        let built = tokio::time::timeout(shared.settings.snapshot_timeout, snapshot(inner, applied));
        built.await.map_err(|_| Error::Timeout)??;
    }
    let metrics = inner.raft.data_metrics().borrow_watched().clone();
    let flushed = shared.state.flushed_applied().map_or(0, |mark| mark.index);
    let safe = index_of(metrics.snapshot.as_ref()).min(flushed).min(shared.progress.applied());
    let target = safe.saturating_sub(keep);
    let purged = index_of(metrics.purged.as_ref());
    if target >= purged.saturating_add(if anyhow { 1 } else { step }) {
        tracing::info!(purged, target, safe, "old entries of the log go");
        inner.raft.trigger().purge_log(target).await.map_err(fatal)?;
    }
    Ok(())
}

/// Has a snapshot made that holds entry `applied`. openraft ignores the wish while an older snapshot is still being made, so it is told again.
async fn snapshot(inner: &Inner, applied: u64) -> Result<(), Error> {
    let mut metrics = inner.raft.data_metrics();
    loop {
        inner.raft.trigger().snapshot().await.map_err(fatal)?;
        let built = metrics.wait_until(|metrics| index_of(metrics.snapshot.as_ref()) >= applied);
        if let Ok(built) = tokio::time::timeout(inner.shared.settings.purge_interval, built).await {
            return built.map(|_| ()).map_err(|_| inner.gone());
        }
    }
}

fn fatal(fatal: impl std::fmt::Display) -> Error {
    Error::Fatal(format!("{fatal}"))
}
