//! The ordered key-value interface that apply and queries need from a store.
//!
//! Each key starts with its table's byte (`table`); `record` is the typed layer. A failed read is a
//! [`Fault`]: the member can no longer follow the log and stops. The traits are synchronous and
//! deterministic.

use std::collections::BTreeMap;

use bytes::Bytes;

/// The first byte of every key, one per table. Append only; a byte is never used again.
pub mod table {
    /// The version catalog by template.
    pub const CATALOG: u8 = b'a';
    /// Cluster records by ID.
    pub const CLUSTER: u8 = b'c';
    /// Container records by ID.
    pub const CONTAINER: u8 = b'k';
    /// The event log, by log index and position in the entry.
    pub const EVENT: u8 = b'e';
    /// Federations by ID.
    pub const FEDERATION: u8 = b'f';
    /// Stored outcomes by idempotency key.
    pub const IDEMPOTENCY: u8 = b'i';
    /// Secondary indexes of all records.
    pub const INDEX: u8 = b'x';
    /// The full pages of the queues of idempotency keys, by project and number.
    pub const KEY_PAGE: u8 = b'u';
    /// The queues of idempotency keys by project.
    pub const KEY_QUEUE: u8 = b'j';
    /// Key pairs by ID.
    pub const KEY_PAIR: u8 = b'y';
    /// The rows of ledgers by cluster and name.
    pub const LEDGER: u8 = b'b';
    /// Members of the Raft group by number.
    pub const MEMBER: u8 = b'm';
    /// Metadata: counters, versions, log time.
    pub const META: u8 = b's';
    /// Node records by ID.
    pub const NODE: u8 = b'n';
    /// Node groups by ID.
    pub const NODE_GROUP: u8 = b'g';
    /// Operations by ID.
    pub const OPERATION: u8 = b'p';
    /// Stored outcomes of proposals by member and slot.
    pub const ORIGIN: u8 = b'w';
    /// Owners by cluster.
    pub const OWNERSHIP: u8 = b'o';
    /// Quotas by project and resource.
    pub const QUOTA: u8 = b'q';
    /// Recently removed nodes by cluster.
    pub const REMOVED_NODES: u8 = b'r';
    /// Cluster secrets by cluster.
    pub const CLUSTER_SECRETS: u8 = b'v';
    /// Sinks of events by name.
    pub const SINK: u8 = b'd';
    /// Snapshots by cluster and ID.
    pub const SNAPSHOT: u8 = b'h';
    /// Templates by ID.
    pub const TEMPLATE: u8 = b't';
    /// Workloads by ID.
    pub const WORKLOAD: u8 = b'l';
}

/// A fatal error: the store failed, or the log has an entry that this build cannot read. The member stops,
/// because it can no longer follow the log.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// The store could not be read.
    #[error("cannot read the state store: {0}")]
    Store(String),
    /// A stored record could not be decoded.
    #[error("record {key} in the state store is corrupt: {reason}")]
    Record {
        /// The record's key, printable.
        key: String,
        /// The decoder's error.
        reason: String,
    },
    /// A log entry could not be decoded.
    #[error("log entry {index} cannot be decoded: {reason}")]
    Entry {
        /// The entry's log index.
        index: u64,
        /// The decoder's error.
        reason: String,
    },
    /// A log entry needs a newer program.
    #[error(
        "log entry {index} needs cluster version {needed}, this program supports {supported}: upgrade this \
         member"
    )]
    TooNew {
        /// The entry's log index.
        index: u64,
        /// The cluster version that the entry needs.
        needed: u32,
        /// The newest version this build knows.
        supported: u32,
    },
}

/// The keys of a scan, from `start` (inclusive) to `end` (exclusive), and its direction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyRange {
    /// First key, inclusive.
    pub start: Vec<u8>,
    /// End, exclusive.
    pub end: Vec<u8>,
    /// Visit the last key first.
    pub reverse: bool,
}

impl KeyRange {
    /// Selects all keys that start with `prefix`.
    pub fn prefix(prefix: &[u8]) -> Self {
        Self { start: prefix.to_vec(), end: after_prefix(prefix), reverse: false }
    }
    /// Reverses the scan direction.
    #[must_use]
    pub fn backwards(mut self) -> Self {
        self.reverse = true;
        self
    }
}

/// Returns the smallest key that is larger than every key with this prefix.
fn after_prefix(prefix: &[u8]) -> Vec<u8> {
    let mut end = prefix.to_vec();
    while let Some(last) = end.pop() {
        if let Some(next) = last.checked_add(1) {
            end.push(next);
            return end;
        }
    }
    vec![0xff; prefix.len() + 1]
}

/// Tells a scan whether to continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Visit {
    /// Visit the next row.
    Continue,
    /// End the scan.
    Stop,
}

/// A visitor for [`View::scan_each`]. Takes the prefix's position, the key and the value, which are valid
/// only during the call.
pub type VisitEach<'a> = dyn FnMut(usize, &[u8], &[u8]) -> Visit + 'a;

/// A consistent read-only view of the state at one log index.
pub trait View {
    /// Returns the value under `key`.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault>;
    /// Visits the keys of `range` in order until the visitor stops.
    fn scan(&self, range: KeyRange, visit: &mut dyn FnMut(&[u8], &[u8]) -> Visit) -> Result<(), Fault>;
    /// Returns the values of `keys`, in order. A store may batch the reads.
    fn get_many(&self, keys: &[Vec<u8>]) -> Result<Vec<Option<Bytes>>, Fault> {
        keys.iter().map(|key| self.get(key)).collect()
    }
    /// Scans each prefix in turn; [`Visit::Stop`] ends only the current one. A store may batch many short
    /// ranges.
    fn scan_each(&self, prefixes: &[Vec<u8>], visit: &mut VisitEach<'_>) -> Result<(), Fault> {
        for (number, prefix) in prefixes.iter().enumerate() {
            self.scan(KeyRange::prefix(prefix), &mut |key, value| visit(number, key, value))?;
        }
        Ok(())
    }
}

/// A state that apply may change; it reads its own writes.
pub trait Tables: View {
    /// Puts `value` under `key`.
    fn put(&mut self, key: Vec<u8>, value: Vec<u8>);
    /// Removes `key`, which may be absent.
    fn delete(&mut self, key: Vec<u8>);
}

/// Tables in memory: for tests, checks and replays.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemoryTables {
    rows: BTreeMap<Vec<u8>, Bytes>,
}

impl MemoryTables {
    /// Returns all rows in key order.
    pub fn rows(&self) -> &BTreeMap<Vec<u8>, Bytes> {
        &self.rows
    }
}

impl View for MemoryTables {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        Ok(self.rows.get(key).cloned())
    }

    fn scan(&self, range: KeyRange, visit: &mut dyn FnMut(&[u8], &[u8]) -> Visit) -> Result<(), Fault> {
        if range.start >= range.end {
            return Ok(());
        }
        let mut rows = self.rows.range(range.start..range.end);
        loop {
            let row = if range.reverse { rows.next_back() } else { rows.next() };
            match row {
                Some((key, value)) if visit(key, value) == Visit::Continue => {}
                _ => return Ok(()),
            }
        }
    }
}

impl Tables for MemoryTables {
    fn put(&mut self, key: Vec<u8>, value: Vec<u8>) {
        self.rows.insert(key, Bytes::from(value));
    }
    fn delete(&mut self, key: Vec<u8>) {
        self.rows.remove(&key);
    }
}
