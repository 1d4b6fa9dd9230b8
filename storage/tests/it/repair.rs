//! Evidence that a real log has gone backwards, and checksum mismatches at run time.

use std::fs;
use std::path::{Path, PathBuf};

use model::{Tables, View};
use storage::{Error, Repair};

use crate::fixture::{Real, create, entries, files_below, mark, open, refused};

fn file_ending(directory: &Path, extension: &str) -> PathBuf {
    let files = files_below(directory)
        .into_iter()
        .filter(|path| path.extension().is_some_and(|found| found == extension));
    files.max_by_key(|path| path.metadata().unwrap().len()).unwrap()
}

fn edit(path: &Path, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = fs::read(path).unwrap();
    change(&mut bytes);
    fs::write(path, bytes).unwrap();
}

/// A directory with ten entries, each in its own record of the write-ahead log. Returns that file and the
/// records' offsets.
async fn logged() -> (Real, PathBuf, Vec<usize>) {
    let real = Real::new();
    let store = create(real.disk()).await;
    let mut offsets = Vec::new();
    for index in 1..=10 {
        offsets.push(fs::read(file_ending(&real.path().join("log"), "log")).unwrap().len());
        store.log.append(entries(index..=index)).await.unwrap();
    }
    let wal = file_ending(&real.path().join("log"), "log");
    (real, wal, offsets)
}

/// After a power loss the watermark may be as old as the start.
fn forget_watermark(real: &Real) {
    fs::remove_file(real.path().join("WATERMARK")).unwrap();
}

fn reopened(real: &Real) -> (u64, Option<Repair>) {
    let store = open(real.disk());
    (store.log.last_index(), store.directory.repair().unwrap())
}

#[tokio::test]
async fn a_flipped_record_length_is_not_taken_for_a_torn_write() {
    for record in [4, 9] {
        let (real, wal, offsets) = logged().await;
        forget_watermark(&real);
        edit(&wal, |bytes| bytes[offsets[record] + 5] ^= 0x10);
        let (last, repair) = reopened(&real);
        assert_eq!(last, record as u64);
        assert!(repair.is_some_and(|repair| repair.certain && repair.reason.contains("record length")));
    }
}

#[tokio::test]
async fn a_torn_write_needs_no_repair() {
    let (real, wal, offsets) = logged().await;
    forget_watermark(&real);
    edit(&wal, |bytes| bytes.truncate(offsets[9] + 20));
    assert_eq!(reopened(&real), (9, None));
}

#[tokio::test]
async fn a_shortened_log_stays_marked_until_it_is_repaired() {
    let (real, wal, offsets) = logged().await;
    edit(&wal, |bytes| bytes.truncate(offsets[7]));
    for _start in 0..2 {
        let (last, repair) = reopened(&real);
        assert!(
            last == 7
                && repair.is_some_and(
                    |repair| repair.certain && repair.reason.contains("lost acknowledged writes")
                )
        );
    }
    open(real.disk()).directory.finish_repair().unwrap();
    assert_eq!(reopened(&real), (7, None));
}

#[tokio::test]
async fn a_copy_is_suspect_and_the_original_is_not() {
    let (real, ..) = logged().await;
    let copy = Real::new();
    assert!(
        std::process::Command::new("cp")
            .arg("-a")
            .arg(real.path())
            .arg(copy.path())
            .status()
            .unwrap()
            .success()
    );
    assert_eq!(reopened(&real), (10, None));
    assert!(reopened(&copy).1.is_some_and(|repair| !repair.certain && repair.reason.contains("a copy")));
}

/// A closed directory whose state has a flipped bit in a block that opening does not read.
async fn rotten() -> Real {
    let real = Real::new();
    let store = create(real.disk()).await;
    let mut transaction = store.state.begin();
    (0..100).for_each(|row| transaction.put(vec![row], vec![row; 1_000]));
    store.state.commit(transaction, mark(1), None).unwrap();
    store.flush().await.unwrap();
    drop(store);
    edit(&file_ending(&real.path().join("state-000001"), "sst"), |bytes| bytes[50_000] ^= 1);
    real
}

#[tokio::test]
async fn a_checksum_mismatch_is_reported_and_refuses_the_next_start() {
    let real = rotten().await;
    let store = open(real.disk());
    assert_eq!(store.directory.disk().corruption(), None);
    assert!((0..100).any(|row| store.state.view().unwrap().get(&[row]).is_err()));
    assert!(matches!(store.directory.disk().corruption(), Some(Error::Corrupt { .. })));
    drop(store);
    assert!(matches!(refused(real.disk()), Error::Corrupt { .. }));
}

#[tokio::test]
async fn a_snapshot_of_a_damaged_state_is_refused_by_its_receiver() {
    let from = rotten().await;
    let to = Real::new();
    let sender = open(from.disk());
    let receiver = create(to.disk()).await;
    let snapshot = sender.snapshots.build().await.unwrap();
    let mut incoming = receiver.snapshots.receive(snapshot.listing().clone()).unwrap();
    while let Some((file, offset)) = incoming.next().map(|(file, offset)| (file.to_owned(), offset)) {
        let chunk = sender.snapshots.read(&snapshot, &file, offset, 1 << 20).await.unwrap();
        incoming.write(&file, offset, chunk).await.unwrap();
    }
    assert!(incoming.finish().await.err().unwrap().to_string().contains("damaged on the sender's disk"));
    assert_eq!(receiver.directory.disk().corruption(), None);
}
