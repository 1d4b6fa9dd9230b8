//! Reads through the row cache equal those of tables in memory: after evictions and restarts, and in old
//! views.

use model::{KeyRange, MemoryTables, Tables, View, Visit};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::fixture::{create, mark, on_both, open};

/// Two adjacent cached tables and an uncached one, a cached index between uncached ones, and keys that differ
/// only after eight bytes.
const PREFIXES: [&[u8]; 8] = [b"c", b"d", b"e", b"x", b"x\x07", b"x\x08", b"x\x09", b"c\x01\0\0\0\0\0\0"];
/// A table holds a few rows of the third size, and none of the last.
const SIZES: [usize; 4] = [0, 9, 60_000, 300_000];

fn key(rng: &mut ChaCha8Rng) -> Vec<u8> {
    let prefix = PREFIXES[rng.random_range(0..PREFIXES.len())];
    let length = rng.random_range(0..3);
    prefix.iter().copied().chain((0..length).map(|_| [0, 1, 2, 255][rng.random_range(0..4)])).collect()
}

/// Makes the reads that `rng` selects. Returns each row's key, size and first byte.
fn read(view: &dyn View, mut rng: ChaCha8Rng) -> Vec<(Vec<u8>, usize, Option<u8>)> {
    let mut found = Vec::new();
    let mut note = |key: &[u8], value: &[u8]| {
        found.push((key.to_vec(), value.len(), value.first().copied()));
        if found.len() % 7 == 0 { Visit::Stop } else { Visit::Continue }
    };
    for _ in 0..10 {
        let keys = [key(&mut rng), key(&mut rng)];
        let reverse = rng.random();
        let values = view.get_many(&keys).unwrap().into_iter().chain([view.get(&keys[0]).unwrap()]);
        for (key, value) in keys.iter().cycle().zip(values) {
            note(key, value.as_deref().unwrap_or(b"absent"));
        }
        view.scan(KeyRange { start: keys[0].clone(), end: keys[1].clone(), reverse }, &mut note).unwrap();
        view.scan(KeyRange { reverse, ..KeyRange::prefix(&keys[0]) }, &mut note).unwrap();
        view.scan_each(&keys[1..], &mut |_, key, value| note(key, value)).unwrap();
    }
    found
}

#[tokio::test]
async fn every_read_equals_that_of_the_model() {
    on_both(async |disk| {
        drop(create(disk()).await);
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let mut model = MemoryTables::default();
        for restart in 0..12_u8 {
            let store = open(disk());
            let mut views = vec![(store.state.view().unwrap(), model.clone())];
            for index in restart * 20 + 1..=restart * 20 + 20 {
                let mut transaction = store.state.begin();
                for _ in 0..rng.random_range(0..6) {
                    let key = key(&mut rng);
                    let size = rng.random_bool(0.6).then(|| SIZES[rng.random_range(0..31) / 10]);
                    for tables in [&mut transaction as &mut dyn Tables, &mut model] {
                        match size {
                            Some(size) => tables.put(key.clone(), vec![index; size]),
                            None => tables.delete(key.clone()),
                        }
                    }
                }
                let reads = || ChaCha8Rng::seed_from_u64(index.into());
                assert_eq!(read(&transaction, reads()), read(&model, reads()), "transaction {index}");
                store.state.commit(transaction, mark(index.into()), None).unwrap();
                views.push((store.state.view().unwrap(), model.clone()));
                for (view, then) in views.iter().rev().take(4) {
                    assert_eq!(
                        read(&**view, reads()),
                        read(then, reads()),
                        "view {} after {index}",
                        view.index()
                    );
                }
            }
            store.state.flush().await.unwrap();
        }
    })
    .await;
}
