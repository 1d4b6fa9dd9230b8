//! Group commit: many submitters, one writer thread.
//!
//! Batches queue in submission order. The thread writes all queued batches with one sync and resolves them
//! together. The next group accumulates during the sync, so the group size adapts to the load without a
//! timer. Buffered batches do not wake the thread; they are written with the next synced one.
//!
//! Queued batches are already visible, because readers overlay them on the database (`Overlay`). A batch
//! leaves the queue only after the database has it, so a reader that checks the queue first and the database
//! second misses nothing.

use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};

use crate::batch::Batch;
use crate::counters::Counters;
use crate::engine::Durability;
use crate::error::Error;
use crate::lock::lock;
use crate::pending::{Flushed, Pending, Promise};
use crate::rocks::database::Database;
use crate::rocks::watermark::Watermark;

/// Queued bytes above which submitters block. Only a stalled disk gets there, because callers limit
/// admission.
const QUEUE_BYTES: usize = 64 << 20;
/// Buffered bytes that wake the thread even without a synced batch.
const LAZY_BYTES: usize = 1 << 20;
/// Maximum bytes per group. A larger group would only delay its first batch.
const GROUP_BYTES: usize = 8 << 20;

/// The write queue of a log engine.
pub(crate) struct Queue {
    state: Mutex<State>,
    work: Condvar,
    written: Condvar,
}

#[derive(Default)]
struct State {
    waiting: VecDeque<Waiting>,
    bytes: usize,
    submitted: u64,
    done: u64,
    urgent: bool,
    idle: bool,
    trim: bool,
    closed: bool,
    broken: Option<Error>,
    counters: Counters,
}

struct Waiting {
    batch: Arc<Batch>,
    promise: Option<Promise<()>>,
}

struct Group {
    batches: Vec<Arc<Batch>>,
    sync: bool,
    trim: bool,
}

impl Queue {
    pub(crate) fn new() -> Self {
        Self { state: Mutex::default(), work: Condvar::new(), written: Condvar::new() }
    }

    /// Queues a batch.
    pub(crate) fn submit(&self, batch: Batch, durability: Durability) -> Flushed {
        let mut state = lock(&self.state);
        while state.bytes > QUEUE_BYTES && state.broken.is_none() && !state.closed {
            state.urgent = true;
            self.work.notify_one();
            state = wait(&self.written, state);
        }
        if let Some(error) = &state.broken {
            return Pending::ready(Err(error.clone()));
        }
        if state.closed {
            return Pending::ready(Err(Error::Closed));
        }
        state.counters.record_batch(batch.size());
        state.bytes += batch.size();
        state.submitted += 1;
        let (promise, pending) = match durability {
            Durability::Synced => {
                let (promise, pending) = Pending::promise();
                state.urgent = true;
                (Some(promise), pending)
            }
            Durability::Buffered => {
                state.urgent |= state.bytes > LAZY_BYTES;
                (None, Pending::ready(Ok(())))
            }
        };
        state.waiting.push_back(Waiting { batch: Arc::new(batch), promise });
        if state.urgent && state.idle {
            self.work.notify_one();
        }
        pending
    }

    /// The batches that the database may not have yet, oldest first.
    pub(crate) fn unwritten(&self) -> Vec<Arc<Batch>> {
        lock(&self.state).waiting.iter().map(|waiting| waiting.batch.clone()).collect()
    }

    /// Waits until the database has everything submitted before this call.
    pub(crate) fn wait_written(&self) -> Result<(), Error> {
        let mut state = lock(&self.state);
        let upto = state.submitted;
        while state.done < upto {
            if let Some(error) = &state.broken {
                return Err(error.clone());
            }
            state.urgent = true;
            self.work.notify_one();
            state = wait(&self.written, state);
        }
        Ok(())
    }

    /// Asks the thread to start a memtable flush in the background.
    pub(crate) fn trim(&self) {
        lock(&self.state).trim = true;
    }

    /// Lets the thread end when the queue is empty.
    pub(crate) fn close(&self) {
        lock(&self.state).closed = true;
        self.work.notify_one();
        self.written.notify_all();
    }

    /// Returns the queue's statistics.
    pub(crate) fn counters(&self) -> Counters {
        let state = lock(&self.state);
        Counters { queued_bytes: u64::try_from(state.bytes).unwrap_or(u64::MAX), ..state.counters }
    }

    /// Runs the writer thread until the queue is closed.
    pub(crate) fn serve(&self, database: &Database, watermark: Option<&Watermark>) {
        let _guard = FailOnExit(self);
        let plain = super::options::write(crate::engine::Kind::Log, false);
        let synced = super::options::write(crate::engine::Kind::Log, true);
        while let Some(group) = self.next() {
            let started = tokio::time::Instant::now();
            let mut result = if group.sync && group.batches.iter().all(|batch| batch.is_empty()) {
                database.sync()
            } else {
                let options = if group.sync { &synced } else { &plain };
                database.write(group.batches.iter().map(|batch| &**batch), options)
            };
            if result.is_ok()
                && group.sync
                && let Some(watermark) = watermark
            {
                result = watermark.advance(database.sequence());
            }
            if let Err(error) = &result {
                tracing::error!(%error, "the log cannot be written");
            }
            self.finish(&group, &result, started.elapsed());
            if group.trim
                && let Err(error) = database.flush(false)
            {
                tracing::warn!(%error, "failed to flush the log after a purge");
            }
        }
    }

    /// Fails all queued and future batches.
    fn fail_all(&self) {
        let mut state = lock(&self.state);
        if !state.closed {
            state.broken.get_or_insert(Error::Closed);
        }
        let waiting = std::mem::take(&mut state.waiting);
        state.bytes = 0;
        drop(state);
        self.written.notify_all();
        for promise in waiting.into_iter().filter_map(|waiting| waiting.promise) {
            promise.resolve(Err(Error::Closed));
        }
    }

    /// Waits for the next group. Returns `None` once the queue is closed and empty.
    fn next(&self) -> Option<Group> {
        let mut state = lock(&self.state);
        loop {
            if !state.waiting.is_empty() && (state.urgent || state.closed) {
                break;
            }
            if state.closed {
                return None;
            }
            state.idle = true;
            state = wait(&self.work, state);
            state.idle = false;
        }
        let mut bytes = 0;
        let mut sync = false;
        let mut batches = Vec::with_capacity(state.waiting.len());
        for waiting in &state.waiting {
            if bytes > GROUP_BYTES {
                break;
            }
            bytes += waiting.batch.size();
            sync |= waiting.promise.is_some();
            batches.push(waiting.batch.clone());
        }
        state.urgent = batches.len() < state.waiting.len();
        let trim = std::mem::take(&mut state.trim);
        Some(Group { batches, sync: sync || state.closed, trim })
    }

    fn finish(&self, group: &Group, result: &Result<(), Error>, took: std::time::Duration) {
        let mut state = lock(&self.state);
        let mut count = group.batches.len();
        state.counters.writes += 1;
        if group.sync {
            state.counters.record_sync(took);
        }
        if let Err(error) = result {
            // No write after a failed one can be trusted, so all queued batches fail with it.
            state.broken.get_or_insert_with(|| error.clone());
            count = state.waiting.len();
        }
        let finished: Vec<Waiting> = state.waiting.drain(..count).collect();
        state.bytes -= finished.iter().map(|waiting| waiting.batch.size()).sum::<usize>();
        state.done += u64::try_from(count).unwrap_or(u64::MAX);
        drop(state);
        self.written.notify_all();
        for promise in finished.into_iter().filter_map(|waiting| waiting.promise) {
            promise.resolve(result.clone());
        }
    }
}

/// Fails the queue when the writer thread exits or panics, so that no submitter waits forever.
struct FailOnExit<'a>(&'a Queue);

impl Drop for FailOnExit<'_> {
    fn drop(&mut self) {
        self.0.fail_all();
    }
}

fn wait<'a>(condition: &Condvar, state: MutexGuard<'a, State>) -> MutexGuard<'a, State> {
    condition.wait(state).unwrap_or_else(PoisonError::into_inner)
}
