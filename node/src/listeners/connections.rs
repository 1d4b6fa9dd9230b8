//! Bounds the number and the memory of client connections, and shares them fairly when they run out.
//!
//! Each connection has a slot, which covers buffers for ordinary requests. Few connections may also have a
//! buffer for large headers. While either kind is free, anyone may take it. When none is, the project with
//! the most connections loses those that have waited longest for their client. Connections without a valid
//! token count as one project.
//!
//! A connection whose handler is running is never closed, because that could interrupt a write.

use std::{
    collections::HashMap,
    fmt,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use api::{
    Activity,
    exposition::{Families, Name::New},
};
use tokio::{
    sync::{Notify, OwnedSemaphorePermit, Semaphore},
    time::{Instant, timeout},
};

use crate::base::config;

/// The memory of a connection with ordinary headers: its task, and hyper's buffers for reading and writing.
const PLAIN_BYTES: usize = 28 << 10;

/// The same with TLS, which buffers a record in each direction, or a handshake message of up to 64 KiB.
const TLS_BYTES: usize = 72 << 10;

/// Large headers get `api.connection_memory_bytes` divided by this.
const LARGE_HEADS_DIVISOR: usize = 8;

/// A connection is kept for this long after it was accepted or its response made progress, so that a working
/// client is not cut off.
const GRACE: Duration = Duration::from_millis(250);

/// The delay before looking again for a connection to close.
const RETRY_DELAY: Duration = Duration::from_millis(25);

/// Choosing reads the whole table, so it closes up to one connection in this many.
const BATCH_DIVISOR: usize = 64;

/// The open connections of the REST listener.
#[derive(Debug)]
pub(crate) struct Connections {
    slots: Pool,
    large_heads: Pool,
    open: Mutex<HashMap<u64, Arc<Entry>>>,
    next_id: AtomicU64,
    evicted: AtomicU64,
    started: Instant,
}

#[derive(Debug)]
struct Pool {
    size: usize,
    free: Arc<Semaphore>,
    /// Locked by the one waiter that closes connections.
    turn: tokio::sync::Mutex<()>,
    /// Whether a waiter has found nothing to close.
    exhausted: AtomicBool,
}

#[derive(Debug, Default)]
struct Entry {
    activity: Activity,
    /// The time of the last progress, in milliseconds since [`Connections::started`].
    progress_ms: AtomicU64,
    large_head: AtomicBool,
    evicted: Notify,
}

/// One connection's place in the table, released on drop.
#[derive(Debug)]
pub(crate) struct Slot {
    connections: Arc<Connections>,
    id: u64,
    entry: Arc<Entry>,
    _permit: OwnedSemaphorePermit,
}

/// One project's connections that use a pool.
#[derive(Default)]
struct ProjectConnections {
    total: usize,
    /// Those that may be closed.
    waiting: Vec<Waiting>,
}

/// A connection that waits for its client. The one that has waited longest sorts first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Waiting {
    progress_ms: u64,
    id: u64,
}

impl Pool {
    fn new(size: usize) -> Self {
        let size = size.max(1);
        Self {
            size,
            free: Arc::new(Semaphore::new(size)),
            turn: tokio::sync::Mutex::default(),
            exhausted: AtomicBool::new(false),
        }
    }
}

impl Connections {
    pub(crate) fn new(settings: &config::Api) -> Self {
        let large_heads = settings.connection_memory_bytes / LARGE_HEADS_DIVISOR;
        let each = if settings.tls.is_some() { TLS_BYTES } else { PLAIN_BYTES };
        let slots = settings.connections.min((settings.connection_memory_bytes - large_heads) / each);
        if slots < settings.connections {
            tracing::info!(
                connections = slots,
                "api.connection_memory_bytes allows fewer connections than api.connections"
            );
        }
        // A buffer grows by doubling.
        Self::with_sizes(slots, large_heads / (2 * settings.header_bytes))
    }

    pub(crate) fn with_sizes(slots: usize, large_heads: usize) -> Self {
        Self {
            slots: Pool::new(slots),
            large_heads: Pool::new(large_heads),
            open: Mutex::default(),
            next_id: AtomicU64::new(0),
            evicted: AtomicU64::new(0),
            started: Instant::now(),
        }
    }

    /// Returns a slot for a new connection. Waits only while every connection is being served, which the
    /// API's timeouts bound.
    pub(crate) async fn admit(self: &Arc<Self>) -> Slot {
        let permit = self.acquire(&self.slots, |_| true).await;
        let slot = Slot {
            connections: Arc::clone(self),
            id: self.next_id.fetch_add(1, Relaxed),
            entry: Arc::default(),
            _permit: permit,
        };
        slot.note_progress();
        self.open().insert(slot.id, Arc::clone(&slot.entry));
        slot
    }

    pub(crate) fn write_metrics(&self, out: &mut Families<'_>) -> fmt::Result {
        let open = self.slots.size - self.slots.free.available_permits();
        out.gauge(New("http_connections"), "Open client connections.", open as u64)?;
        out.gauge(New("http_connections_limit"), "The most client connections.", self.slots.size as u64)?;
        out.counter(
            New("http_evicted_connections"),
            "Connections closed to make room for others.",
            self.evicted.load(Relaxed),
        )
    }

    async fn acquire(&self, pool: &Pool, uses_pool: fn(&Entry) -> bool) -> OwnedSemaphorePermit {
        let _turn = pool.turn.lock().await;
        loop {
            if let Ok(permit) = Arc::clone(&pool.free).try_acquire_owned() {
                pool.exhausted.store(false, Relaxed);
                return permit;
            }
            let evicted = self.evict(uses_pool);
            pool.exhausted.store(evicted == 0, Relaxed);
            // The permit goes back to the pool, where the next round finds it.
            drop(timeout(RETRY_DELAY, pool.free.acquire()).await);
        }
    }

    /// Closes a batch of connections of one project, among those for which `uses_pool` is true. Returns
    /// their number.
    fn evict(&self, uses_pool: fn(&Entry) -> bool) -> usize {
        let mut open = self.open();
        let now = self.started.elapsed();
        let mut projects: HashMap<u64, ProjectConnections> = HashMap::new();
        for (id, entry) in open.iter().filter(|(_, entry)| uses_pool(entry)) {
            let project = projects.entry(entry.activity.project()).or_default();
            project.total += 1;
            let progress_ms = entry.progress_ms.load(Relaxed);
            if !entry.activity.is_handling() && Duration::from_millis(progress_ms) + GRACE <= now {
                project.waiting.push(Waiting { progress_ms, id: *id });
            }
        }
        let candidates = projects.into_iter().filter(|(_, project)| !project.waiting.is_empty());
        let Some((_, largest)) = candidates.max_by_key(|(key, project)| (project.total, *key)) else {
            return 0;
        };
        let mut waiting = largest.waiting;
        waiting.sort_unstable();
        waiting.truncate(open.len().div_ceil(BATCH_DIVISOR));
        for connection in &waiting {
            if let Some(entry) = open.remove(&connection.id) {
                entry.evicted.notify_one();
            }
        }
        self.evicted.fetch_add(waiting.len() as u64, Relaxed);
        waiting.len()
    }

    fn open(&self) -> MutexGuard<'_, HashMap<u64, Arc<Entry>>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Slot {
    pub(crate) fn activity(&self) -> &Activity {
        &self.entry.activity
    }

    /// Starts a new grace period.
    pub(crate) fn note_progress(&self) {
        let now_ms = u64::try_from(self.connections.started.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.entry.progress_ms.store(now_ms, Relaxed);
    }

    /// Resolves when the connection must be closed.
    pub(crate) async fn evicted(&self) {
        self.entry.evicted.notified().await;
    }

    /// Whether a new connection is waiting and none can be closed, so that this one should end after its
    /// response.
    pub(crate) fn is_wanted(&self) -> bool {
        self.connections.slots.exhausted.load(Relaxed)
    }

    /// Returns the permit to buffer large headers, which must be kept as long as the buffer.
    /// `api.header_timeout` bounds the wait.
    pub(crate) async fn large_head(self: Arc<Self>) -> OwnedSemaphorePermit {
        let permit = self
            .connections
            .acquire(&self.connections.large_heads, |entry| entry.large_head.load(Relaxed))
            .await;
        self.note_progress();
        self.entry.large_head.store(true, Relaxed);
        permit
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.connections.open().remove(&self.id);
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    /// Opens a connection for each of `projects`, the oldest first.
    async fn filled(projects: &[u64]) -> (Arc<Connections>, Vec<Arc<Slot>>) {
        let connections = Arc::new(Connections::with_sizes(projects.len(), 1));
        let mut slots = Vec::new();
        for project in projects {
            let slot = connections.admit().await;
            slot.activity().set_project(*project);
            slots.push(Arc::new(slot));
            tokio::time::advance(GRACE).await;
        }
        (connections, slots)
    }

    /// Polls `waiter` once, and returns the positions of the connections that it has evicted.
    fn evicted_by(waiter: impl Future, slots: &[Arc<Slot>]) -> Vec<usize> {
        assert!(waiter.now_or_never().is_none());
        (0..slots.len()).filter(|position| slots[*position].evicted().now_or_never().is_some()).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn the_largest_project_loses_its_oldest_waiting_connection() {
        let (connections, mut slots) = filled(&[1, 0, 2, 2, 2, 2]).await;
        slots[2].activity().set_handling(true);
        slots[3].note_progress();
        assert_eq!(evicted_by(connections.admit(), &slots), [4]);
        slots.remove(4);
        assert!(connections.admit().now_or_never().is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn connections_in_use_are_asked_to_end_after_their_response() {
        let (connections, mut slots) = filled(&[1, 1]).await;
        slots[0].activity().set_handling(true);
        slots[1].note_progress();
        assert!(!slots[0].is_wanted());
        assert!(evicted_by(connections.admit(), &slots).is_empty() && slots[0].is_wanted());
        slots.pop();
        assert!(!connections.admit().await.is_wanted());
    }

    #[tokio::test(start_paused = true)]
    async fn a_large_head_evicts_only_another_large_head() {
        let (_connections, slots) = filled(&[1, 1, 2, 3]).await;
        let _permit = Arc::clone(&slots[2]).large_head().await;
        tokio::time::advance(GRACE).await;
        assert_eq!(evicted_by(Arc::clone(&slots[3]).large_head(), &slots), [2]);
    }
}
