//! The state: transactions, views, marks, digests.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use model::{KeyRange, MemoryTables, Tables, View, Visit};
use proptest::prelude::*;
use storage::{Error, Faults, SimDisk};

use crate::fixture::{Real, apply, create, files_below, mark, on_both, open};

fn rows(view: &dyn View, range: KeyRange) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut found = Vec::new();
    view.scan(range, &mut |key, value| {
        found.push((key.to_vec(), value.to_vec()));
        Visit::Continue
    })
    .unwrap();
    found
}

#[tokio::test]
async fn rows_marks_and_membership_change_together() {
    on_both(async |live| {
        let store = create(live()).await;
        let state = &store.state;
        assert_eq!((state.applied(), state.membership(), state.flushed_applied()), (None, None, None));
        assert_eq!((state.view().unwrap().applied(), state.view().unwrap().index()), (None, 0));
        let before = state.view().unwrap();
        apply(state, 5);
        assert_eq!(state.applied(), Some(mark(5)));
        assert_eq!(state.membership().unwrap(), "members at 5");
        let view = state.view().unwrap();
        assert_eq!(view.applied(), Some(&mark(5)));
        assert_eq!(view.get(b"row 0005").unwrap().unwrap(), "of 5");
        assert_eq!(before.get(b"row 0005").unwrap(), None);
        let mut transaction = state.begin();
        transaction.delete(b"row 0005".to_vec());
        state.commit(transaction, mark(6), None).unwrap();
        assert_eq!(state.membership().unwrap(), "members at 5", "no membership means the old one");
        assert_eq!(state.view().unwrap().get(b"row 0005").unwrap(), None);
        assert_eq!(view.get(b"row 0005").unwrap().unwrap(), "of 5", "a view never changes");
        assert_eq!(state.flushed_applied(), None);
        state.flush().await.unwrap();
        assert_eq!(state.flushed_applied(), Some(mark(6)));
        let back = state.commit(state.begin(), mark(4), None);
        assert!(matches!(back, Err(Error::Refused(_))), "the state never goes back");
        drop((view, before, store));
        let store = open(live());
        assert_eq!(store.state.applied(), Some(mark(6)));
        assert_eq!(store.state.flushed_applied(), Some(mark(6)), "what is found at opening is on the disk");
        assert_eq!(store.state.membership().unwrap(), "members at 5");
    })
    .await;
}

#[tokio::test]
async fn deleted_rows_are_compacted_on_request_if_they_are_many() {
    let real = Real::new();
    let store = create(real.disk()).await;
    let tables = || {
        let is_table = |path: &&std::path::PathBuf| {
            path.to_string_lossy().contains("/state-") && path.extension().is_some_and(|end| end == "sst")
        };
        files_below(&real.path())
            .iter()
            .filter(is_table)
            .filter_map(|path| Some(path.metadata().ok()?.len()))
            .sum::<u64>()
    };
    let change = |index: u64, puts: std::ops::Range<u32>, deletes: std::ops::Range<u32>| {
        let mut transaction = store.state.begin();
        puts.for_each(|row| transaction.put(row.to_be_bytes().into(), vec![7; 1000]));
        deletes.for_each(|row| transaction.delete(row.to_be_bytes().into()));
        store.state.commit(transaction, mark(index), None).unwrap();
    };
    change(1, 0..1000, 0..0);
    store.state.flush().await.unwrap();
    let full = tables();
    change(2, 1000..1100, 0..10);
    store.state.compact_deleted().await.unwrap();
    assert_eq!(tables(), full, "a few deletions are not worth a rewrite");
    change(3, 0..0, 0..1100);
    store.state.compact_deleted().await.unwrap();
    // RocksDB removes obsolete files in the background.
    for _ in 0..3000 {
        if tables() < full / 10 {
            return;
        }
        tokio::time::sleep(std::time::Duration::from_millis(10)).await;
    }
    panic!("{} of {full} bytes remain", tables());
}

#[tokio::test]
async fn readers_share_a_view_until_the_next_commit() {
    let store = create(SimDisk::new(1).attach()).await;
    apply(&store.state, 1);
    let first = store.state.view().unwrap();
    assert!(Arc::ptr_eq(&first, &store.state.view().unwrap()));
    apply(&store.state, 2);
    let second = store.state.view().unwrap();
    assert_eq!((first.index(), second.index()), (1, 2));
}

/// The race that a single thread cannot show: a view made between the write of a commit and its announcement
/// must not be shared later.
#[tokio::test]
async fn a_view_is_never_older_than_the_last_commit() {
    let directory = Real::new();
    let store = create(directory.disk()).await;
    let state = &store.state;
    let committed = AtomicU64::new(0);
    let last = 2_000;
    std::thread::scope(|threads| {
        for _ in 0..2 {
            threads.spawn(|| {
                // Bounded: a writer that fails must not leave readers that never end.
                for _ in 0..200_000 {
                    let known = committed.load(Ordering::SeqCst);
                    let seen = state.view().unwrap().index();
                    assert!(seen >= known, "a view at {seen} after entry {known} was committed");
                    if known == last {
                        return;
                    }
                    std::thread::yield_now();
                }
            });
        }
        for index in 1..=last {
            apply(state, index);
            committed.store(index, Ordering::SeqCst);
        }
    });
    assert_eq!(state.view().unwrap().index(), last);
}

/// The row cache and the engine are written one after the other, and a view may be taken in between.
#[tokio::test]
async fn a_view_reads_the_row_of_its_own_index_beside_a_writer() {
    let directory = Real::new();
    let state = &create(directory.disk()).await.state;
    let write = |index: u64| {
        let mut transaction = state.begin();
        transaction.put(b"counter".to_vec(), index.to_string().into());
        state.commit(transaction, mark(index), None).unwrap();
    };
    write(1);
    std::thread::scope(|threads| {
        let writer = threads.spawn(|| (2..20_000).for_each(write));
        while !writer.is_finished() {
            let view = state.view().unwrap();
            assert_eq!(view.get(b"counter").unwrap().unwrap(), view.index().to_string());
        }
    });
}

#[tokio::test(start_paused = true)]
async fn the_flushed_mark_waits_for_the_flush_and_names_where_it_began() {
    let disk = SimDisk::new(1);
    let store = create(disk.attach()).await;
    let slow = std::time::Duration::from_millis(50);
    disk.set_faults(Faults { delay: slow..slow * 2, ..Faults::default() });
    apply(&store.state, 1);
    let flush = store.state.flush();
    apply(&store.state, 2);
    assert_eq!(store.state.flushed_applied(), None);
    flush.await.unwrap();
    assert_eq!(store.state.flushed_applied(), Some(mark(1)), "entry 2 came after the flush began");
    disk.set_faults(Faults { flush_error: 1.0, ..Faults::default() });
    assert!(store.state.flush().await.is_err());
    assert_eq!(store.state.flushed_applied(), Some(mark(1)), "a failed flush promises nothing");
}

#[tokio::test]
async fn a_failed_write_stops_the_state_for_good() {
    let disk = SimDisk::new(1);
    let store = create(disk.attach()).await;
    disk.set_faults(Faults { full: true, ..Faults::default() });
    let mut transaction = store.state.begin();
    transaction.put(b"row".to_vec(), b"lost".to_vec());
    let error = store.state.commit(transaction, mark(1), None).unwrap_err();
    assert!(matches!(error, Error::NoSpace { .. }) && error.is_fatal());
    disk.set_faults(Faults::default());
    assert!(store.state.commit(store.state.begin(), mark(1), None).is_err());
    assert_eq!((store.state.applied(), store.state.view().unwrap().get(b"row").unwrap()), (None, None));
}

#[tokio::test]
async fn digests_compare_rows_and_nothing_else() {
    let directory = Real::new();
    let real = create(directory.disk()).await.state;
    let sim = create(SimDisk::new(1).attach()).await.state;
    let digest = |state: &storage::State, skip: &[&[u8]]| state.view().unwrap().digest(skip).unwrap();
    let empty = digest(&sim, &[]);
    for index in 1..=500 {
        apply(&real, index);
    }
    for index in 401..=500 {
        apply(&sim, index);
    }
    assert_eq!(digest(&real, &[]), digest(&sim, &[]), "another way to the same rows, another engine");
    let mut transaction = sim.begin();
    transaction.put(b"local".to_vec(), b"1".to_vec());
    sim.commit(transaction, mark(501), None).unwrap();
    assert_ne!(digest(&real, &[]), digest(&sim, &[]));
    assert_eq!(digest(&real, &[]), digest(&sim, &[b"local"]));
    assert_eq!(digest(&sim, &[b"local", b"row"]), empty);
}

#[derive(Clone, Debug)]
enum Step {
    Put(Vec<u8>, Vec<u8>),
    Delete(Vec<u8>),
    Commit,
    Drop,
}

fn keys() -> impl Strategy<Value = Vec<u8>> {
    proptest::collection::vec(0..3_u8, 1..4)
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        5 => (keys(), proptest::collection::vec(any::<u8>(), 0..8)).prop_map(|(key, value)| Step::Put(key, value)),
        3 => keys().prop_map(Step::Delete),
        1 => Just(Step::Commit),
        1 => Just(Step::Drop),
    ];
    proptest::collection::vec(step, 1..60)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 60, ..ProptestConfig::default() })]
    #[test]
    fn a_transaction_reads_its_own_writes(
        steps in steps(),
        bounds in proptest::collection::vec((keys(), keys(), any::<bool>()), 4),
        stop in 0..5_usize,
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let directory = Real::new();
            for disk in [SimDisk::new(1).attach(), directory.disk()] {
                follow(&create(disk).await.state, &steps, &bounds, stop);
            }
        });
    }
}

/// Drives the state beside tables in memory and compares what both show.
fn follow(state: &storage::State, steps: &[Step], bounds: &[(Vec<u8>, Vec<u8>, bool)], stop: usize) {
    let mut committed = MemoryTables::default();
    let mut index = 0;
    let mut tables = committed.clone();
    let mut transaction = state.begin();
    let mut views = Vec::new();
    for step in steps {
        match step {
            Step::Put(key, value) => {
                tables.put(key.clone(), value.clone());
                transaction.put(key.clone(), value.clone());
            }
            Step::Delete(key) => {
                tables.delete(key.clone());
                transaction.delete(key.clone());
            }
            Step::Commit => {
                index += 1;
                let ended = std::mem::replace(&mut transaction, state.begin());
                state.commit(ended, mark(index), Some(Bytes::new())).unwrap();
                committed = tables.clone();
                views.push((state.view().unwrap(), committed.clone()));
                transaction = state.begin();
            }
            Step::Drop => {
                tables = committed.clone();
                transaction = state.begin();
            }
        }
        for (start, end, reverse) in bounds {
            let range = KeyRange { start: start.clone(), end: end.clone(), reverse: *reverse };
            assert_eq!(rows(&transaction, range.clone()), rows(&tables, range.clone()));
            assert_eq!(rows(&*state.view().unwrap(), range.clone()), rows(&committed, range.clone()));
            assert_eq!(transaction.get(start).unwrap(), tables.get(start).unwrap());
            assert_eq!(first(&transaction, range.clone(), stop), first(&tables, range, stop));
            for (view, then) in &views {
                let keys = [start.clone(), end.clone()];
                assert_eq!((view.get(start), view.get_many(&keys)), (then.get(start), then.get_many(&keys)));
            }
        }
    }
}

/// Returns the keys seen by a visitor that stops after `stop` more.
fn first(view: &dyn View, range: KeyRange, stop: usize) -> Vec<Vec<u8>> {
    let mut found = Vec::new();
    view.scan(range, &mut |key, _| {
        found.push(key.to_vec());
        if found.len() > stop { Visit::Stop } else { Visit::Continue }
    })
    .unwrap();
    found
}
