//! Which reads the cache serves. `tests/it/row_cache.rs` compares their results with a model.

use std::sync::Arc;

use super::{suffix::SCAN_ROWS, *};
use crate::{
    SimDisk,
    batch::Batch,
    disk::Open,
    engine::{CACHED_TABLE_BYTES, Durability, Family, Kind},
};

fn engine() -> Arc<dyn Engine> {
    SimDisk::new(1).attach().engine("state", Kind::State, Open::Create).unwrap()
}

fn write(cache: &RowCache, commit: u64, key: &[u8], bytes: usize) {
    cache.update(&*engine(), [(key.to_vec(), Some(vec![7; bytes].into()))].into_iter(), commit).unwrap();
}

fn length(cache: &RowCache, key: &[u8], commits: u64) -> Option<Option<usize>> {
    cache.get(key, commits).map(|value| value.as_ref().map(Bytes::len))
}

fn scans(cache: &RowCache, start: &[u8], end: &[u8], commits: u64) -> bool {
    cache.scan(Range { start, end: Some(end), reverse: false }, commits, &mut |_, _| Visit::Continue)
}

#[test]
fn a_table_is_served_only_to_readers_that_include_its_last_commit() {
    let cache = RowCache::default();
    write(&cache, 1, b"c1", 1);
    write(&cache, 2, b"c1", 2);
    write(&cache, 3, b"t1", 3);
    assert_eq!([1, 2, 3].map(|commits| length(&cache, b"c1", commits)), [None, Some(Some(2)), Some(Some(2))]);
    assert_eq!([1, 2].map(|commits| length(&cache, b"c2", commits)), [None, Some(None)]);
    assert_eq!([1, 2].map(|commits| scans(&cache, b"c", b"d", commits)), [false, true]);
}

#[test]
fn the_lowest_keys_are_left_to_the_engine_after_writes_and_after_loading() {
    let written = RowCache::default();
    let loaded = RowCache::default();
    let stored = engine();
    let mut batch = Batch::default();
    for key in [b"c5", b"c1", b"c3", b"c4"] {
        write(&written, 1, key, CACHED_TABLE_BYTES / 3);
        batch.put(Family::Rows, key, &vec![7; CACHED_TABLE_BYTES / 3]);
    }
    stored.submit(batch, Durability::Buffered).now().unwrap();
    loaded.update(&*stored, std::iter::empty(), 1).unwrap();
    for cache in [written, loaded] {
        let found = ["c1", "c2", "c3", "c3\0", "c4"].map(|key| length(&cache, key.as_bytes(), 1));
        assert_eq!(found, [None, None, None, Some(None), Some(Some(CACHED_TABLE_BYTES / 3))]);
        assert_eq!([b"c3", b"c4"].map(|start| scans(&cache, start, b"d", 1)), [false, true]);
    }
}

#[test]
fn a_scan_that_is_long_or_leaves_its_table_is_left_to_the_engine() {
    let cache = RowCache::default();
    (0..=u8::try_from(SCAN_ROWS).unwrap()).for_each(|number| write(&cache, 1, &[b'c', number], 1));
    assert_eq!([b"c\0", b"c\x01"].map(|start| scans(&cache, start, b"d", 1)), [false, true]);
    assert!(!scans(&cache, b"c\x01", b"d\0", 1));
}

#[test]
fn a_visitor_may_read_its_own_table() {
    let cache = RowCache::default();
    write(&cache, 1, b"c1", 1);
    let mut found = None;
    cache.scan(Range { start: b"c", end: Some(b"d"), reverse: false }, 1, &mut |key, _| {
        found = length(&cache, key, 1);
        Visit::Continue
    });
    assert_eq!(found, Some(Some(1)));
}
