//! Activity counters for the metrics endpoint.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

/// Counts since the member's start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Flushed batches of log entries.
    pub flushes: u64,
    /// Entries in those batches.
    pub flushed_entries: u64,
    /// Sum of the time from submit to flushed, in microseconds.
    pub flush_micros: u64,
    /// Apply batches.
    pub applies: u64,
    /// Entries applied.
    pub applied_entries: u64,
    /// Read-index rounds requested by this member.
    pub read_rounds: u64,
    /// Linearizable reads served by those rounds.
    pub reads: u64,
    /// Commands proposed again after a change of leader or a broken stream.
    pub resent: u64,
}

/// The live values behind [`Counters`].
#[derive(Debug, Default)]
pub(crate) struct AtomicCounters {
    flushes: AtomicU64,
    flushed_entries: AtomicU64,
    flush_micros: AtomicU64,
    applies: AtomicU64,
    applied_entries: AtomicU64,
    read_rounds: AtomicU64,
    reads: AtomicU64,
    resent: AtomicU64,
}

fn add(counter: &AtomicU64, amount: usize) {
    counter.fetch_add(u64::try_from(amount).unwrap_or(u64::MAX), Ordering::Relaxed);
}

impl AtomicCounters {
    pub(crate) fn flushed(&self, entries: usize, took: Duration) {
        add(&self.flushes, 1);
        add(&self.flushed_entries, entries);
        add(&self.flush_micros, usize::try_from(took.as_micros()).unwrap_or(usize::MAX));
    }

    pub(crate) fn applied(&self, entries: usize) {
        add(&self.applies, 1);
        add(&self.applied_entries, entries);
    }

    pub(crate) fn round(&self, reads: usize) {
        add(&self.read_rounds, 1);
        add(&self.reads, reads);
    }

    pub(crate) fn resent(&self, writes: usize) {
        add(&self.resent, writes);
    }

    pub(crate) fn snapshot(&self) -> Counters {
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        Counters {
            flushes: read(&self.flushes),
            flushed_entries: read(&self.flushed_entries),
            flush_micros: read(&self.flush_micros),
            applies: read(&self.applies),
            applied_entries: read(&self.applied_entries),
            read_rounds: read(&self.read_rounds),
            reads: read(&self.reads),
            resent: read(&self.resent),
        }
    }
}
