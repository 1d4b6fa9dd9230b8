//! Engine statistics for the metrics endpoint.

use std::time::Duration;

/// Statistics since the engine was opened.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Counters {
    /// Batches submitted.
    pub batches: u64,
    /// Bytes of keys and values in those batches.
    pub bytes: u64,
    /// Group writes to the write-ahead log (log engine) or to the memtable (state engine).
    pub writes: u64,
    /// Syncs (log engine) or memtable flushes (state engine).
    pub syncs: u64,
    /// Total duration of the syncs, in seconds.
    pub sync_seconds: f64,
    /// Duration of the last sync, in seconds.
    pub last_sync_seconds: f64,
    /// Syncs by duration. Each counts for the first of [`Self::SYNC_BOUNDS`] that it does not exceed; slower
    /// ones count only in `syncs`.
    pub sync_buckets: [u64; Self::SYNC_BOUNDS.len()],
    /// Bytes submitted but not yet written.
    pub queued_bytes: u64,
}

impl Counters {
    /// Upper bounds of the sync histogram, in seconds.
    pub const SYNC_BOUNDS: [f64; 14] =
        [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25, 0.5, 1.0, 2.5, 10.0];

    /// Counts one sync.
    pub(crate) fn record_sync(&mut self, took: Duration) {
        self.syncs += 1;
        self.last_sync_seconds = took.as_secs_f64();
        self.sync_seconds += self.last_sync_seconds;
        if let Some(bucket) = Self::SYNC_BOUNDS.iter().position(|bound| self.last_sync_seconds <= *bound) {
            self.sync_buckets[bucket] += 1;
        }
    }

    /// Counts one batch.
    pub(crate) fn record_batch(&mut self, bytes: usize) {
        self.batches += 1;
        self.bytes += u64::try_from(bytes).unwrap_or(u64::MAX);
    }
}
