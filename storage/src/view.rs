//! The state at one point in time.

use std::sync::Arc;

use bytes::Bytes;
use model::{Fault, KeyRange, View, Visit, VisitEach};

use crate::digest::RowDigest;
use crate::engine::{EngineView, Family, Range, Visitor};
use crate::error::Error;
use crate::mark::Mark;
use crate::row_cache::RowCache;

/// An immutable view of the state's rows and their applied mark.
pub struct StateView {
    engine: Arc<dyn EngineView>,
    cache: Arc<RowCache>,
    /// The view includes at least this many commits.
    commits: u64,
    applied: Option<Mark>,
    /// Dropped after `engine`, which signals that the files are no longer read.
    _in_use: Arc<()>,
}

impl StateView {
    pub(crate) fn new(
        engine: Arc<dyn EngineView>,
        cache: Arc<RowCache>,
        commits: u64,
        applied: Option<Mark>,
        in_use: Arc<()>,
    ) -> Self {
        Self { engine, cache, commits, applied, _in_use: in_use }
    }

    /// The log position of these rows; `None` before the first entry.
    pub fn applied(&self) -> Option<&Mark> {
        self.applied.as_ref()
    }

    /// The log index of these rows; 0 before the first entry.
    pub fn index(&self) -> u64 {
        self.applied.as_ref().map_or(0, |mark| mark.index)
    }

    /// Computes the SHA-256 of all rows in key order, except keys with a prefix in `skip`. Equal on all
    /// members at the same index. Reads the whole state, so it must not run on a latency-sensitive runtime.
    pub fn digest(&self, skip: &[&[u8]]) -> Result<[u8; 32], Error> {
        let mut digest = RowDigest::default();
        self.rows(Range::ALL, &mut |key, value| {
            if !skip.iter().any(|prefix| key.starts_with(prefix)) {
                digest.add(key, value);
            }
            Visit::Continue
        })?;
        Ok(digest.finish())
    }

    pub(crate) fn rows(&self, range: Range<'_>, visit: &mut Visitor<'_>) -> Result<(), Error> {
        self.engine.scan(Family::Rows, range, visit)
    }
}

impl View for StateView {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        match self.cache.get(key, self.commits) {
            None => Ok(self.engine.get(Family::Rows, key)?),
            Some(cached) => Ok(cached),
        }
    }

    fn scan(&self, range: KeyRange, visit: &mut dyn FnMut(&[u8], &[u8]) -> Visit) -> Result<(), Fault> {
        let range = Range { start: &range.start, end: Some(&range.end), reverse: range.reverse };
        if self.cache.scan(range, self.commits, visit) { Ok(()) } else { Ok(self.rows(range, visit)?) }
    }

    fn get_many(&self, keys: &[Vec<u8>]) -> Result<Vec<Option<Bytes>>, Fault> {
        match keys.iter().map(|key| self.cache.get(key, self.commits)).collect() {
            Some(all) => Ok(all),
            None => Ok(self.engine.get_many(Family::Rows, keys)?),
        }
    }

    fn scan_each(&self, prefixes: &[Vec<u8>], visit: &mut VisitEach<'_>) -> Result<(), Fault> {
        match prefixes {
            [only] => self.scan(KeyRange::prefix(only), &mut |key, value| visit(0, key, value)),
            _ => Ok(self.engine.scan_each(Family::Rows, prefixes, visit)?),
        }
    }
}
