//! The key-value engine under the log and the state: ordered bytes in column families, atomic batches and
//! explicit durability.
//!
//! RocksDB ([`crate::rocks`]) and the simulated disk implement it, and `tests/it/conformance.rs` checks both.
//! Every engine guarantees:
//! * A batch is atomic across families, in memory and after a crash.
//! * Batches take effect in submission order. A crash keeps a prefix of that order, including every batch
//!   whose [`Flushed`] returned `Ok`.
//! * A batch is visible to `get` and `scan` when `submit` returns, before it is durable.
//! * The first write error is sticky: every later submit returns it, because the disk's content is unknown
//!   from then on.
//! * A read returns the bytes that were written, or [`Error::Corrupt`].
//!
//! Deliberately absent: transactions, merge operators, TTLs, and iterators that outlive a call. Reads copy
//! values, so that a value never pins a cache block.

use std::sync::Arc;

use bytes::Bytes;

use crate::batch::Batch;
use crate::counters::Counters;
use crate::error::Error;
use crate::pending::{Flushed, Pending};

pub use model::{Visit, VisitEach};

/// Limits the row cache to 6 MiB.
pub(crate) const CACHED_TABLE_BYTES: usize = 256 << 10;

/// A column family. Variants may only be appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Family {
    /// Small metadata: formats, vote, marks, membership.
    Meta,
    /// Log entries by big-endian index, or the rows of the state.
    Rows,
}

impl Family {
    /// All families, in order.
    pub const ALL: [Self; 2] = [Self::Meta, Self::Rows];

    /// Returns the name on disk.
    pub fn name(self) -> &'static str {
        match self {
            // RocksDB requires a family of this name.
            Self::Meta => "default",
            Self::Rows => "rows",
        }
    }
}

/// The role of an engine, which determines how writes become durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The Raft log: a write-ahead log, synced by one thread that drains what is queued (group commit).
    Log,
    /// The state: no write-ahead log, durable by `flush` only. Writes lost in a crash are replayed from the
    /// Raft log.
    State,
}

/// The guarantee given when the future of a submit resolves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// None. The batch is visible immediately, and durable with the next synced submit or flush.
    Buffered,
    /// Everything up to and including this batch survives a power loss.
    Synced,
}

/// The keys that a scan visits.
#[derive(Clone, Copy, Debug)]
pub struct Range<'a> {
    /// First key, inclusive.
    pub start: &'a [u8],
    /// End, exclusive; `None` is the end of the family.
    pub end: Option<&'a [u8]>,
    /// Visit the last key first.
    pub reverse: bool,
}

impl Range<'_> {
    /// Every key of a family.
    pub const ALL: Self = Range { start: &[], end: None, reverse: false };

    /// Returns whether the range can hold no key.
    pub fn is_empty(&self) -> bool {
        self.end.is_some_and(|end| end <= self.start)
    }

    /// The same range as bounds for an ordered map.
    #[cfg(feature = "sim")]
    pub(crate) fn bounds(&self) -> (std::ops::Bound<&[u8]>, std::ops::Bound<&[u8]>) {
        use std::ops::Bound::{Excluded, Included, Unbounded};
        (Included(self.start), self.end.map_or(Unbounded, Excluded))
    }
}

/// A visitor of rows: key and value, valid during the call only.
pub type Visitor<'a> = dyn FnMut(&[u8], &[u8]) -> Visit + 'a;

/// One file of a checkpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileEntry {
    /// The file name in the checkpoint's directory.
    pub name: String,
    /// The length in bytes.
    pub length: u64,
    /// The CRC-32C of the content.
    pub crc32c: u32,
}

/// An ordered key-value store. The [module documentation](self) lists its guarantees.
pub trait Engine: Send + Sync + 'static {
    /// Submits a batch. Returns once it is visible; the future resolves once it is durable. May block if the
    /// write queue is full.
    fn submit(&self, batch: Batch, durability: Durability) -> Flushed;

    /// Returns the value of a key.
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, Error>;

    /// Visits the rows of a range in order until the visitor stops. Concurrent writes may or may not be seen.
    fn scan(&self, family: Family, range: Range<'_>, visit: &mut Visitor<'_>) -> Result<(), Error>;

    /// Returns a point-in-time view with everything submitted so far. May block for one sync on a log engine.
    fn view(&self) -> Result<Arc<dyn EngineView>, Error>;

    /// Makes everything submitted so far durable.
    fn flush(&self) -> Flushed;

    /// Writes everything submitted so far durably into the new directory `location`, and lists its files.
    /// `Disk::engine` can open that directory on any member, which is how snapshots are installed.
    fn checkpoint(&self, location: &str) -> Pending<Vec<FileEntry>>;

    /// Hints that a large range was deleted, so that its space can be reclaimed in the background.
    fn trim(&self);

    /// Rewrites all files without their deleted rows. Needs as much free space as the remaining rows take.
    fn compact(&self) -> Pending<()> {
        Pending::ready(Ok(()))
    }

    /// Returns how many bytes of each table the state may cache above this engine.
    fn cached_table_bytes(&self) -> usize {
        CACHED_TABLE_BYTES
    }

    /// Returns the engine's statistics.
    fn counters(&self) -> Counters;
}

/// A point-in-time view of an engine.
pub trait EngineView: Send + Sync + 'static {
    /// Returns the value of a key.
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, Error>;

    /// Visits the rows of a range in order until the visitor stops.
    fn scan(&self, family: Family, range: Range<'_>, visit: &mut Visitor<'_>) -> Result<(), Error>;

    /// Returns the values of `keys`, in the same order.
    fn get_many(&self, family: Family, keys: &[Vec<u8>]) -> Result<Vec<Option<Bytes>>, Error> {
        keys.iter().map(|key| self.get(family, key)).collect()
    }

    /// Visits the rows that begin with each prefix, one prefix after the other; a stop ends that prefix only.
    fn scan_each(
        &self,
        family: Family,
        prefixes: &[Vec<u8>],
        visit: &mut VisitEach<'_>,
    ) -> Result<(), Error> {
        for (number, prefix) in prefixes.iter().enumerate() {
            self.scan(family, Range { start: prefix, end: None, reverse: false }, &mut |key, value| {
                if key.starts_with(prefix) { visit(number, key, value) } else { Visit::Stop }
            })?;
        }
        Ok(())
    }
}
