//! The data of one simulated engine: visible rows, durable rows, and the batches in between.

use std::collections::VecDeque;

use bytes::Bytes;
use model::Visit;
use rpds::RedBlackTreeMapSync;
use tokio::time::Instant;

use crate::batch::{Batch, Change};
use crate::counters::Counters;
use crate::engine::{Family, Range, Visitor};
use crate::error::Error;

/// A stored value with the checksum it was written with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Cell {
    value: Bytes,
    crc: u32,
}

impl Cell {
    pub(crate) fn new(value: &[u8]) -> Self {
        Self { value: Bytes::copy_from_slice(value), crc: crc32c::crc32c(value) }
    }

    /// Returns the value if its checksum matches. `rot` flips a bit first.
    pub(crate) fn read(&self, rot: Option<u32>) -> Result<Bytes, Error> {
        let value = rot.map_or_else(|| self.value.clone(), |bit| flip(&self.value, bit));
        if crc32c::crc32c(&value) == self.crc && (rot.is_none() || !self.value.is_empty()) {
            return Ok(value);
        }
        Err(Error::corrupt("a row of the simulated disk", "its checksum does not match"))
    }

    /// Flips a bit permanently.
    pub(crate) fn corrupt(&mut self, bit: u32) {
        self.value = flip(&self.value, bit);
        if self.value.is_empty() {
            self.crc = !self.crc;
        }
    }
}

fn flip(value: &Bytes, bit: u32) -> Bytes {
    let mut bytes = value.to_vec();
    let count = u32::try_from(bytes.len()).unwrap_or(u32::MAX).max(1);
    let position = usize::try_from(bit / 8 % count).unwrap_or(0);
    if let Some(byte) = bytes.get_mut(position) {
        *byte ^= 1 << (bit % 8);
    }
    bytes.into()
}

/// A persistent map, because each view keeps a copy.
type Cells = RedBlackTreeMapSync<Bytes, Cell>;

/// The rows of both families.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Rows {
    meta: Cells,
    rows: Cells,
}

impl Rows {
    pub(crate) fn family(&self, family: Family) -> &Cells {
        match family {
            Family::Meta => &self.meta,
            Family::Rows => &self.rows,
        }
    }

    pub(crate) fn family_mut(&mut self, family: Family) -> &mut Cells {
        match family {
            Family::Meta => &mut self.meta,
            Family::Rows => &mut self.rows,
        }
    }

    pub(crate) fn apply(&mut self, batch: &Batch) {
        for change in batch.changes() {
            match change {
                Change::Put { family, key, value } => {
                    self.family_mut(family).insert_mut(Bytes::copy_from_slice(key), Cell::new(value));
                }
                Change::Delete { family, key } => {
                    self.family_mut(family).remove_mut(key);
                }
                Change::DeleteRange { family, start, end } => {
                    let range = Range { start, end: Some(end), reverse: false };
                    let rows = self.family_mut(family);
                    let gone: Vec<Bytes> =
                        rows.range::<[u8], _>(range.bounds()).map(|(key, _)| key.clone()).collect();
                    for key in gone {
                        rows.remove_mut(&key);
                    }
                }
            }
        }
    }

    /// Visits rows; `rot` says for each whether a bit flips on the way.
    pub(crate) fn scan(
        &self,
        family: Family,
        range: Range<'_>,
        rot: &mut dyn FnMut() -> Option<u32>,
        visit: &mut Visitor<'_>,
    ) -> Result<(), Error> {
        if range.is_empty() {
            return Ok(());
        }
        let mut rows = self.family(family).range::<[u8], _>(range.bounds());
        while let Some((key, cell)) = if range.reverse { rows.next_back() } else { rows.next() } {
            if visit(key, &cell.read(rot())?) == Visit::Stop {
                break;
            }
        }
        Ok(())
    }
}

/// One engine.
#[derive(Clone, Debug, Default)]
pub(crate) struct Table {
    /// The visible rows.
    pub(crate) now: Rows,
    /// The durable rows.
    pub(crate) durable: Rows,
    /// Batches that are not durable yet, oldest first.
    pub(crate) waiting: VecDeque<Batch>,
    /// Batches ever submitted.
    pub(crate) submitted: u64,
    pub(crate) broken: Option<Error>,
    pub(crate) counters: Counters,
    /// The completion time of the last flush in progress. Later flushes never complete earlier.
    pub(crate) busy_until: Option<Instant>,
}

impl Table {
    /// Creates an engine whose rows are all durable.
    pub(crate) fn of(rows: Rows) -> Self {
        Self { now: rows.clone(), durable: rows, ..Self::default() }
    }

    /// Makes a batch visible.
    pub(crate) fn submit(&mut self, batch: Batch) {
        self.counters.record_batch(batch.size());
        self.counters.writes += 1;
        self.now.apply(&batch);
        self.waiting.push_back(batch);
        self.submitted += 1;
    }

    /// Makes the first `upto` submitted batches durable.
    pub(crate) fn persist(&mut self, upto: u64) {
        let later = self.submitted.saturating_sub(upto);
        while u64::try_from(self.waiting.len()).is_ok_and(|waiting| waiting > later) {
            if let Some(batch) = self.waiting.pop_front() {
                self.durable.apply(&batch);
            }
        }
    }

    /// Discards all but the first `keep` unflushed batches.
    pub(crate) fn crash(&mut self, keep: usize) {
        for batch in self.waiting.drain(..).take(keep) {
            self.durable.apply(&batch);
        }
        *self = Self::of(std::mem::take(&mut self.durable));
    }
}
