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
    /// Bytes submitted but not yet written.
    pub queued_bytes: u64,
}

impl Counters {
    /// Counts one sync.
    pub(crate) fn record_sync(&mut self, took: Duration) {
        self.syncs += 1;
        self.last_sync_seconds = took.as_secs_f64();
        self.sync_seconds += self.last_sync_seconds;
    }

    /// Counts one batch.
    pub(crate) fn record_batch(&mut self, bytes: usize) {
        self.batches += 1;
        self.bytes += u64::try_from(bytes).unwrap_or(u64::MAX);
    }
}
