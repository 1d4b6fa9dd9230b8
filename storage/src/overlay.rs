//! Uncommitted changes layered over an ordered store: a transaction's own writes, or batches that are not
//! written yet.
//!
//! A put or delete hides the underlying row. A range deletion hides the underlying rows, but not later puts.
//! Merged scans, forward or reverse, see exactly what the store would show with the changes applied.

use std::borrow::Cow;
use std::collections::{BTreeMap, btree_map};
use std::ops::Bound::{Excluded, Included, Unbounded};

use bytes::Bytes;
use model::Visit;

use crate::batch::{Batch, Change};
use crate::engine::{Family, Range, Visitor};
use crate::error::Error;

/// The changes to one family.
#[derive(Debug, Default)]
pub(crate) struct Overlay {
    rows: BTreeMap<Key<'static>, Option<Bytes>>,
    /// The deleted ranges.
    gaps: Vec<std::ops::Range<Vec<u8>>>,
}

/// A key that sorts as its bytes do. Most comparisons end at the head, without following a pointer.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Key<'a> {
    /// The first bytes, padded with zeros.
    head: (u64, u64),
    bytes: Cow<'a, [u8]>,
}

impl<'a> Key<'a> {
    fn new(bytes: impl Into<Cow<'a, [u8]>>) -> Self {
        let bytes = bytes.into();
        Self { head: (head(&bytes), head(bytes.get(8..).unwrap_or_default())), bytes }
    }
}

/// Returns the first bytes of a key, padded with zeros. A lower head means a lower key.
pub(crate) fn head(key: &[u8]) -> u64 {
    let bytes = match key.first_chunk() {
        Some(bytes) => *bytes,
        None => std::array::from_fn(|at| key.get(at).copied().unwrap_or(0)),
    };
    u64::from_be_bytes(bytes)
}

/// The result of looking up a key.
pub(crate) enum Lookup {
    /// The key was set to this value.
    Value(Bytes),
    /// The key was deleted.
    Deleted,
    /// The underlying store has the current value.
    Unchanged,
}

impl Overlay {
    /// Puts or, with `None`, deletes a key.
    pub(crate) fn set(&mut self, key: Vec<u8>, value: Option<Bytes>) {
        self.rows.insert(Key::new(key), value);
    }

    /// Deletes a range.
    pub(crate) fn delete_range(&mut self, start: &[u8], end: &[u8]) {
        self.rows.extract_if(Key::new(start.to_vec())..Key::new(end.to_vec()), |_, _| true).for_each(drop);
        self.gaps.push(start.to_vec()..end.to_vec());
    }

    /// Applies a batch's changes to the family `of`.
    pub(crate) fn apply(&mut self, batch: &Batch, of: Family) {
        for change in batch.changes() {
            match change {
                Change::Put { family, key, value } if family == of => {
                    self.set(key.to_vec(), Some(Bytes::copy_from_slice(value)))
                }
                Change::Delete { family, key } if family == of => self.set(key.to_vec(), None),
                Change::DeleteRange { family, start, end } if family == of => self.delete_range(start, end),
                _ => {}
            }
        }
    }

    pub(crate) fn lookup(&self, key: &[u8]) -> Lookup {
        match self.rows.get(&Key::new(key)) {
            Some(Some(value)) => Lookup::Value(value.clone()),
            Some(None) => Lookup::Deleted,
            None if self.hides(key) => Lookup::Deleted,
            None => Lookup::Unchanged,
        }
    }

    /// The changed keys in order with their new values.
    pub(crate) fn rows(&self) -> impl Iterator<Item = (&[u8], Option<&Bytes>)> {
        self.rows.iter().map(|(key, value)| (&*key.bytes, value.as_ref()))
    }

    /// Like [`Self::rows`], without a copy.
    pub(crate) fn into_rows(self) -> impl Iterator<Item = (Vec<u8>, Option<Bytes>)> {
        self.rows.into_iter().map(|(key, value)| (key.bytes.into_owned(), value))
    }

    /// Returns the number of changed keys.
    pub(crate) fn len(&self) -> usize {
        self.rows.len()
    }

    /// Whether nothing is changed.
    pub(crate) fn is_empty(&self) -> bool {
        self.rows.is_empty() && self.gaps.is_empty()
    }

    /// Visits the merge of the changes and of `below`, which must scan the same range in the same direction.
    pub(crate) fn scan(
        &self,
        range: Range<'_>,
        visit: &mut Visitor<'_>,
        below: impl FnOnce(&mut Visitor<'_>) -> Result<(), Error>,
    ) -> Result<(), Error> {
        if range.is_empty() {
            return Ok(());
        }
        let mut rows = self.range(range).map(|(key, change)| (&*key.bytes, change));
        let mut step = move || if range.reverse { rows.next_back() } else { rows.next() };
        let mut own = step();
        let mut stopped = false;
        below(&mut |key, value| {
            while let Some((mine, change)) = own {
                let before = if range.reverse { mine > key } else { mine < key };
                if !before && mine != key {
                    break;
                }
                own = step();
                if let Some(changed) = change
                    && visit(mine, changed) == Visit::Stop
                {
                    stopped = true;
                    return Visit::Stop;
                }
                if !before {
                    return Visit::Continue;
                }
            }
            if self.hides(key) {
                return Visit::Continue;
            }
            let answer = visit(key, value);
            stopped = answer == Visit::Stop;
            answer
        })?;
        while let Some((mine, change)) = own {
            if stopped {
                break;
            }
            if let Some(changed) = change {
                stopped = visit(mine, changed) == Visit::Stop;
            }
            own = step();
        }
        Ok(())
    }

    fn range<'a>(&'a self, range: Range<'a>) -> btree_map::Range<'a, Key<'a>, Option<Bytes>> {
        let start = Included(Key::new(range.start));
        let end = range.end.map_or(Unbounded, |end| Excluded(Key::new(end)));
        self.rows.range((start, end))
    }

    fn hides(&self, key: &[u8]) -> bool {
        self.gaps.iter().any(|gap| gap.start.as_slice() <= key && key < gap.end.as_slice())
    }
}
