//! The changes of one or more log entries, readable before they are committed as one batch.
//!
//! There is only one writer, so reads of the underlying state need no snapshot. Dropping a transaction
//! discards it.

use std::sync::Arc;

use bytes::Bytes;
use model::{Fault, KeyRange, Tables, View, Visit};

use crate::batch::Batch;
use crate::engine::{Family, Range};
use crate::overlay::{Lookup, Overlay};
use crate::state::Live;

/// An unfinished change of the state. Ends in [`crate::State::commit`].
pub struct Transaction {
    live: Arc<Live>,
    /// The commits before this transaction.
    commits: u64,
    changes: Overlay,
    bytes: usize,
}

impl Transaction {
    pub(crate) fn new(live: Arc<Live>) -> Self {
        Self { commits: live.commits(), live, changes: Overlay::default(), bytes: 0 }
    }

    /// Returns the bytes of keys and values written so far, so that the caller can bound the batch.
    pub fn size(&self) -> usize {
        self.bytes
    }

    pub(crate) fn live(&self) -> &Arc<Live> {
        &self.live
    }

    pub(crate) fn into_rows(self) -> impl Iterator<Item = (Vec<u8>, Option<Bytes>)> {
        self.changes.into_rows()
    }

    pub(crate) fn to_batch(&self) -> Batch {
        let mut batch = Batch::with_capacity(self.changes.len() + 2, self.bytes + 256);
        for (key, value) in self.changes.rows() {
            match value {
                Some(value) => batch.put(Family::Rows, key, value),
                None => batch.delete(Family::Rows, key),
            }
        }
        batch
    }
}

impl View for Transaction {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        match self.changes.lookup(key) {
            Lookup::Value(value) => Ok(Some(value)),
            Lookup::Deleted => Ok(None),
            Lookup::Unchanged => match self.live.cache.get(key, self.commits) {
                None => Ok(self.live.engine.get(Family::Rows, key)?),
                Some(cached) => Ok(cached),
            },
        }
    }

    fn scan(&self, range: KeyRange, visit: &mut dyn FnMut(&[u8], &[u8]) -> Visit) -> Result<(), Fault> {
        let range = Range { start: &range.start, end: Some(&range.end), reverse: range.reverse };
        let Live { cache, engine, .. } = &*self.live;
        Ok(self.changes.scan(range, visit, |visit| {
            if cache.scan(range, self.commits, visit) {
                Ok(())
            } else {
                engine.scan(Family::Rows, range, visit)
            }
        })?)
    }
}

impl Tables for Transaction {
    fn put(&mut self, key: Vec<u8>, value: Vec<u8>) {
        self.bytes += key.len() + value.len();
        self.changes.set(key, Some(value.into()));
    }

    fn delete(&mut self, key: Vec<u8>) {
        self.bytes += key.len();
        self.changes.set(key, None);
    }
}
