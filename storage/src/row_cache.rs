//! The newest values of recently written rows.
//!
//! The next entry of an operation, its owner and the response all read the rows that the last entry wrote, and a lookup in RocksDB costs
//! many times as much as one here.
//!
//! A key has one slot, and a commit updates the slots *before* it writes to the engine. So a cached row is the newest version that any view
//! can hold, and it is right for every reader that includes its commit. Older readers ask the engine. Reads never fill the cache, because
//! their value could be outdated by then.

use std::sync::Mutex;

use bytes::Bytes;
use model::tables::table;

use crate::batch::{Batch, Change};
use crate::lock::lock;

const SLOTS: usize = 2_048;
/// The most bytes of a key and its value, which limits the cache to 4 MiB.
const ROW_BYTES: usize = 2_048;

/// The cache of one engine.
pub(crate) struct RowCache {
    slots: Box<[Mutex<Slot>]>,
}

#[derive(Default)]
struct Slot {
    commit: u64,
    /// `None` while the slot is empty.
    key_length: Option<usize>,
    /// The key, then the value.
    row: Vec<u8>,
}

impl RowCache {
    pub(crate) fn new() -> Self {
        Self { slots: (0..SLOTS).map(|_| Mutex::default()).collect() }
    }

    fn slot(&self, key: &[u8]) -> Option<&Mutex<Slot>> {
        key.first().filter(|table| table::is_read_by_key(**table)).and_then(|_| self.slots.get(crc32c::crc32c(key) as usize % SLOTS))
    }

    /// Returns a row's value for a reader that includes at least `commits` commits; `None` if only the engine can tell.
    pub(crate) fn get(&self, key: &[u8], commits: u64) -> Option<Bytes> {
        let slot = lock(self.slot(key)?);
        let (cached, value) = slot.row.split_at_checked(slot.key_length?)?;
        (cached == key && slot.commit <= commits).then(|| Bytes::copy_from_slice(value))
    }

    /// Records the rows that the commit with this number is about to write.
    pub(crate) fn update(&self, rows: &Batch, commit: u64) {
        for change in rows.changes() {
            match change {
                Change::Put { key, value, .. } if key.len() + value.len() <= ROW_BYTES => {
                    let Some(mut slot) = self.slot(key).map(lock) else { continue };
                    (slot.commit, slot.key_length) = (commit, Some(key.len()));
                    slot.row.clear();
                    slot.row.reserve_exact(key.len() + value.len());
                    slot.row.extend_from_slice(key);
                    slot.row.extend_from_slice(value);
                }
                Change::Put { key, .. } | Change::Delete { key, .. } => self.slot(key).into_iter().for_each(clear),
                Change::DeleteRange { .. } => self.slots.iter().for_each(clear),
            }
        }
    }
}

fn clear(slot: &Mutex<Slot>) {
    lock(slot).key_length = None;
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::Family;

    fn write(cache: &RowCache, commit: u64, key: &[u8], value: Option<&[u8]>) {
        let mut batch = Batch::default();
        match value {
            Some(value) => batch.put(Family::Rows, key, value),
            None => batch.delete(Family::Rows, key),
        }
        cache.update(&batch, commit);
    }

    #[test]
    fn a_row_is_served_only_to_readers_that_include_its_last_commit() {
        let cache = RowCache::new();
        write(&cache, 1, b"c1", Some(b"old"));
        write(&cache, 2, b"c1", Some(b"new"));
        assert_eq!([1, 2, 3].map(|commits| cache.get(b"c1", commits)), [None, Some("new".into()), Some("new".into())]);
    }

    #[test]
    fn a_deleted_or_oversized_row_leaves_no_old_value() {
        for value in [None, Some(&[7; ROW_BYTES][..])] {
            let cache = RowCache::new();
            write(&cache, 1, b"c1", Some(b"old"));
            write(&cache, 2, b"c1", value);
            assert_eq!(cache.get(b"c1", 2), None);
        }
    }

    #[test]
    fn keys_that_share_a_slot_never_get_each_others_value() {
        let (cache, keys) = (RowCache::new(), Vec::from_iter((0..3 * SLOTS).map(|number| format!("c{number}").into_bytes())));
        keys.iter().for_each(|key| write(&cache, 1, key, Some(key)));
        let found = Vec::from_iter(keys.iter().filter_map(|key| Some((key, cache.get(key, 1)?))));
        assert!(found.len() > SLOTS / 2 && found.iter().all(|(key, value)| **key == *value));
    }
}
