//! A complete copy of one table from some key to its end, within a size limit.

use std::collections::VecDeque;

use bytes::Bytes;
use model::{KeyRange, Visit};

use crate::engine::{Engine, Family, Range};
use crate::error::Error;
use crate::overlay::head;

/// The most rows that one scan copies. A longer scan may stop early, and pays for the engine's seek only
/// once.
pub(super) const SCAN_ROWS: usize = 64;

pub(super) struct Suffix {
    /// The lowest key that is covered. It only rises.
    start: Vec<u8>,
    /// The end of the table, exclusive.
    end: Vec<u8>,
    /// In key order. Most changes are near the back, and evictions at the front.
    rows: VecDeque<Row>,
    bytes: usize,
    limit: usize,
}

struct Row {
    /// Lets a search compare keys without following their pointers.
    head: u64,
    key: Vec<u8>,
    value: Bytes,
}

impl Row {
    fn new(key: Vec<u8>, value: Bytes) -> Self {
        Self { head: head(&key), key, value }
    }

    fn size(&self) -> usize {
        size_of::<Self>() + self.key.len() + self.value.len()
    }
}

impl Suffix {
    /// Reads the last rows that begin with `prefix`.
    pub(super) fn load(engine: &dyn Engine, prefix: &[u8]) -> Result<Self, Error> {
        let KeyRange { start, end, .. } = KeyRange::prefix(prefix);
        let mut rows = VecDeque::new();
        let mut bytes = 0;
        let limit = engine.cached_table_bytes();
        let range = Range { start: &start, end: Some(&end), reverse: true };
        engine.scan(Family::Rows, range, &mut |key, value| {
            let row = Row::new(key.to_vec(), Bytes::copy_from_slice(value));
            bytes += row.size();
            rows.push_front(row);
            if bytes > limit { Visit::Stop } else { Visit::Continue }
        })?;
        let mut suffix = Self { start, end, rows, bytes, limit };
        // A scan that stopped has read one row too many, whose eviction sets the start.
        suffix.evict();
        Ok(suffix)
    }

    /// Whether a key of this table is in the copied part.
    pub(super) fn covers(&self, key: &[u8]) -> bool {
        self.start.as_slice() <= key
    }

    /// Returns the value of a covered key.
    pub(super) fn get(&self, key: &[u8]) -> Option<Bytes> {
        self.rows.get(self.position(key)).filter(|row| row.key == key).map(|row| row.value.clone())
    }

    /// Returns the rows of a range whose start is covered; `None` if it leaves the table or has more than
    /// [`SCAN_ROWS`].
    pub(super) fn copy(&self, range: Range<'_>) -> Option<Vec<(Vec<u8>, Bytes)>> {
        let end = range.end.filter(|end| *end <= self.end.as_slice())?;
        let first = self.position(range.start);
        let rows = self
            .rows
            .range(first..self.position(end).max(first))
            .map(|row| (row.key.clone(), row.value.clone()));
        if rows.len() > SCAN_ROWS {
            return None;
        }
        Some(if range.reverse { rows.rev().collect() } else { rows.collect() })
    }

    /// Puts or, with `None`, deletes a covered key.
    pub(super) fn set(&mut self, key: Vec<u8>, value: Option<Bytes>) {
        let position = self.position(&key);
        let old = self.rows.get_mut(position).filter(|row| row.key == key);
        let new = value.map(|value| Row::new(key, value));
        self.bytes = self.bytes + new.as_ref().map_or(0, Row::size) - old.as_deref().map_or(0, Row::size);
        match (old, new) {
            (Some(old), Some(new)) => *old = new,
            (Some(_), None) => drop(self.rows.remove(position)),
            (None, Some(new)) => self.rows.insert(position, new),
            (None, None) => {}
        }
        self.evict();
    }

    /// Returns the position of the first row at or after `key`.
    fn position(&self, key: &[u8]) -> usize {
        let wanted = (head(key), key);
        self.rows.partition_point(|row| (row.head, row.key.as_slice()) < wanted)
    }

    fn evict(&mut self) {
        while self.bytes > self.limit
            && let Some(row) = self.rows.pop_front()
        {
            self.bytes -= row.size();
            // The next possible key.
            self.start.clone_from(&row.key);
            self.start.push(0);
        }
    }
}
