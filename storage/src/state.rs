//! The state: the applied rows, the applied mark and the membership, in one engine without a write-ahead log.
//!
//! All three change in one atomic batch, so a crash leaves the exact state of some earlier index, and the
//! rest is replayed from the log. The log may therefore be purged only up to [`State::flushed_applied`]. That
//! mark is taken before a flush starts and published after it succeeds, or read on open.
//!
//! There is one writer (Raft's apply) and any number of readers. Readers get a point-in-time [`StateView`].
//! They share it until the next commit, so a burst of reads costs one view.
//!
//! Installing a snapshot replaces the engine. Existing views keep the old engine alive, and its transactions
//! can no longer commit.

use std::sync::{Arc, Mutex, RwLock, Weak};

use bytes::Bytes;

use crate::batch::{Batch, Change};
use crate::counters::Counters;
use crate::engine::{Durability, Engine, Family};
use crate::error::Error;
use crate::format::Format;
use crate::lock::{lock, read, write};
use crate::mark::Mark;
use crate::pending::{Flushed, Pending};
use crate::row_cache::RowCache;
use crate::transaction::Transaction;
use crate::view::StateView;

const FORMAT: &[u8] = b"format";
const APPLIED: &[u8] = b"applied";
const MEMBERSHIP: &[u8] = b"membership";

/// The share of deletions among the unflushed changes from which [`State::compact_deleted`] compacts.
const DELETIONS_PERCENT: usize = 30;

/// The state of one member. Clones share it.
#[derive(Clone)]
pub struct State {
    live: Arc<RwLock<Arc<Live>>>,
}

/// An open engine and its cached metadata.
pub(crate) struct Live {
    pub(crate) engine: Arc<dyn Engine>,
    pub(crate) cache: Arc<RowCache>,
    metadata: Mutex<Metadata>,
    /// Shared with every view, and dropped after the engine. The engine's files must stay while this token
    /// lives.
    in_use: Arc<()>,
}

struct Metadata {
    applied: Option<Mark>,
    membership: Option<Bytes>,
    flushed: Option<Mark>,
    /// Counts commits; a view may be shared while it has not moved.
    commits: u64,
    shared: Option<Arc<StateView>>,
    unflushed: ChangeCounts,
}

#[derive(Clone, Copy, Default)]
struct ChangeCounts {
    all: usize,
    deletions: usize,
}

impl Live {
    /// Checks an engine's format and reads its marks. Everything in a freshly opened engine is durable.
    pub(crate) fn open(engine: Arc<dyn Engine>) -> Result<Arc<Self>, Error> {
        let stored = engine.get(Family::Meta, FORMAT)?;
        let number = stored.as_deref().and_then(|bytes| bytes.first_chunk::<4>().copied());
        let number = number.ok_or_else(|| Error::corrupt("the state", "it has no format"))?;
        Format::check(u32::from_be_bytes(number), "the state")?;
        let applied = decode_applied(engine.get(Family::Meta, APPLIED)?)?;
        let membership = engine.get(Family::Meta, MEMBERSHIP)?;
        let metadata = Metadata {
            flushed: applied.clone(),
            applied,
            membership,
            commits: 0,
            shared: None,
            unflushed: ChangeCounts::default(),
        };
        Ok(Arc::new(Self {
            engine,
            cache: Arc::default(),
            metadata: Mutex::new(metadata),
            in_use: Arc::new(()),
        }))
    }

    pub(crate) fn applied(&self) -> Option<Mark> {
        lock(&self.metadata).applied.clone()
    }

    pub(crate) fn membership(&self) -> Option<Bytes> {
        lock(&self.metadata).membership.clone()
    }

    pub(crate) fn commits(&self) -> u64 {
        lock(&self.metadata).commits
    }

    fn publish_flushed(&self, mark: Option<Mark>) {
        let mut metadata = lock(&self.metadata);
        let index = |mark: &Option<Mark>| mark.as_ref().map(|mark| mark.index);
        if index(&mark) > index(&metadata.flushed) {
            metadata.flushed = mark;
        }
    }
}

impl State {
    /// Opens the state in an engine.
    ///
    /// # Errors
    /// [`Error::Newer`], [`Error::Corrupt`], or an engine error.
    pub fn open(engine: Arc<dyn Engine>) -> Result<Self, Error> {
        Ok(Self { live: Arc::new(RwLock::new(Live::open(engine)?)) })
    }

    /// The engine in use.
    pub(crate) fn live(&self) -> Arc<Live> {
        read(&self.live).clone()
    }

    /// Replaces the engine. The old engine and the returned token live until its last view is dropped.
    pub(crate) fn replace(&self, live: Arc<Live>) -> Weak<()> {
        let old = std::mem::replace(&mut *write(&self.live), live);
        // A shared view would keep the old engine alive for nothing.
        let shared = lock(&old.metadata).shared.take();
        drop(shared);
        Arc::downgrade(&old.in_use)
    }

    /// Returns a point-in-time view that includes every commit before this call.
    pub fn view(&self) -> Result<Arc<StateView>, Error> {
        let live = self.live();
        let commits = {
            let metadata = lock(&live.metadata);
            if let Some(view) = &metadata.shared {
                return Ok(view.clone());
            }
            metadata.commits
        };
        let engine = live.engine.view()?;
        let applied = decode_applied(engine.get(Family::Meta, APPLIED)?)?;
        let view =
            Arc::new(StateView::new(engine, live.cache.clone(), commits, applied, live.in_use.clone()));
        let mut metadata = lock(&live.metadata);
        if metadata.commits == commits {
            metadata.shared = Some(view.clone());
        }
        Ok(view)
    }

    /// Begins the writer's transaction, which may span many entries.
    pub fn begin(&self) -> Transaction {
        Transaction::new(self.live())
    }

    /// Commits a transaction's rows, the applied mark and any new membership in one atomic batch. The batch
    /// is visible on return, but not durable before a flush.
    ///
    /// # Errors
    /// [`Error::Refused`] if a snapshot was installed meanwhile or `applied` goes back; an engine error,
    /// which is fatal.
    pub fn commit(
        &self,
        transaction: Transaction,
        applied: Mark,
        membership: Option<Bytes>,
    ) -> Result<(), Error> {
        let live = self.live();
        if !Arc::ptr_eq(&live, transaction.live()) {
            return Err(Error::Refused("the state was replaced by a snapshot during a transaction".into()));
        }
        if live.applied().is_some_and(|before| before.index > applied.index) {
            return Err(Error::Refused(format!("the state would go back to index {}", applied.index).into()));
        }
        let mut batch = transaction.to_batch();
        let all = batch.len();
        let deletions = batch.changes().filter(|change| matches!(change, Change::Delete { .. })).count();
        live.cache.update(&*live.engine, transaction.into_rows(), live.commits() + 1)?;
        batch.put(Family::Meta, APPLIED, &applied.encode());
        if let Some(membership) = &membership {
            batch.put(Family::Meta, MEMBERSHIP, membership);
        }
        // Drop the shared view first: the simulated disk copies the rows that a view still holds.
        let stale = lock(&live.metadata).shared.take();
        drop(stale);
        live.engine.submit(batch, Durability::Buffered).now()?;
        let mut metadata = lock(&live.metadata);
        metadata.commits += 1;
        metadata.unflushed.all += all;
        metadata.unflushed.deletions += deletions;
        let stale = metadata.shared.take();
        metadata.applied = Some(applied);
        if membership.is_some() {
            metadata.membership = membership;
        }
        drop(metadata);
        drop(stale);
        Ok(())
    }

    /// Returns the last applied entry.
    pub fn applied(&self) -> Option<Mark> {
        self.live().applied()
    }

    /// The membership that was committed last, as Raft encoded it.
    pub fn membership(&self) -> Option<Bytes> {
        self.live().membership()
    }

    /// Returns the applied mark that is guaranteed to survive a crash. The log must keep all later entries.
    pub fn flushed_applied(&self) -> Option<Mark> {
        lock(&self.live().metadata).flushed.clone()
    }

    /// Makes the state as it is now durable, then moves [`State::flushed_applied`].
    pub fn flush(&self) -> impl Future<Output = Result<(), Error>> + Send + 'static {
        flush(self.live())
    }

    /// Frees the disk space of deleted rows now, if many of the changes since the last flush were deletions.
    /// On a full disk, no further writes come that would do so. May rewrite the whole state.
    pub fn compact_deleted(&self) -> Pending<()> {
        let live = self.live();
        let ChangeCounts { all, deletions } = lock(&live.metadata).unflushed;
        if deletions > 0 && deletions * 100 >= all * DELETIONS_PERCENT {
            live.engine.compact()
        } else {
            Pending::ready(Ok(()))
        }
    }

    /// Rewrites the files without the old versions of rows, except those that an open view can still read.
    pub fn compact(&self) -> Pending<()> {
        self.live().engine.compact()
    }

    /// Returns the engine's statistics.
    pub fn counters(&self) -> Counters {
        self.live().engine.counters()
    }
}

/// Writes an empty state into a fresh engine and flushes it.
pub(crate) fn create(engine: &dyn Engine) -> Flushed {
    let mut batch = Batch::default();
    batch.put(Family::Meta, FORMAT, &Format::NEWEST.number().to_be_bytes());
    engine.submit(batch, Durability::Synced)
}

/// Flushes one engine and publishes the mark that was applied when the flush began.
pub(crate) fn flush(live: Arc<Live>) -> impl Future<Output = Result<(), Error>> + Send + 'static {
    let mark = live.applied();
    lock(&live.metadata).unflushed = ChangeCounts::default();
    let flushed = live.engine.flush();
    async move {
        flushed.await?;
        live.publish_flushed(mark);
        Ok(())
    }
}

fn decode_applied(stored: Option<Bytes>) -> Result<Option<Mark>, Error> {
    let Some(stored) = stored else { return Ok(None) };
    Mark::decode(&stored)
        .map(Some)
        .ok_or_else(|| Error::corrupt("the state", "its applied mark cannot be decoded"))
}
