//! Backup files: a round trip, every kind of damage, and restores that do not finish.

use model::{Tables as _, View as _};
use storage::backup::{self, Header, Reader, Summary};
use storage::{DataDirectory, Error, Restore, SimDisk};

use crate::fixture::{CLUSTER, Real, create, mark, on_both, open, refused};

/// Returns a backup of `rows` rows of `bytes` bytes each, checking that later writes stay out of it.
async fn saved(rows: u32, bytes: usize, header: Header) -> (Vec<u8>, Summary) {
    let state = create(SimDisk::new(1).attach()).await.state;
    let mut transaction = state.begin();
    (0..rows).for_each(|row| transaction.put(row.to_be_bytes().to_vec(), vec![row.to_be_bytes()[3]; bytes]));
    state.commit(transaction, mark(1), None).unwrap();
    let view = state.view().unwrap();
    crate::fixture::apply(&state, 2);
    let mut file = Vec::new();
    let summary = backup::write(&view, header, &mut file).unwrap();
    assert_eq!(
        (summary.rows, summary.bytes, summary.digest),
        (rows.into(), file.len() as u64, view.digest(&[]).unwrap())
    );
    (file, summary)
}

fn complaint(file: &[u8]) -> String {
    Reader::open(file).and_then(Reader::verify).unwrap_err().to_string()
}

#[tokio::test]
async fn restore_gives_the_same_rows_on_both_disks() {
    let (file, summary) = saved(30, 100_000, Header { index: 1, ..Header::default() }).await;
    on_both(async |disk| {
        let restore = Restore::begin(disk()).await.unwrap();
        assert_eq!(restore.load(Reader::open(file.as_slice()).unwrap()).await.unwrap(), summary);
        restore.finish(CLUSTER, 9).await.unwrap();
        let store = open(disk());
        let view = store.state.view().unwrap();
        assert_eq!((store.identity().member, view.digest(&[]).unwrap()), (9, summary.digest));
        assert_eq!(view.get(&29_u32.to_be_bytes()).unwrap().unwrap(), vec![29; 100_000]);
    })
    .await;
}

#[tokio::test]
async fn every_changed_bit_and_every_truncation_is_refused() {
    let (file, _) = saved(5, 20, Header { group: "g".into(), ..Header::default() }).await;
    for position in 0..file.len() {
        let cut = complaint(&file[..position]);
        assert_eq!(
            cut,
            if position < 16 { "this is not a Jeroboam backup" } else { "the backup is truncated" }
        );
        for bit in 0..8 {
            let mut changed = file.clone();
            changed[position] ^= 1 << bit;
            assert!(
                Reader::open(changed.as_slice()).and_then(Reader::check_frames).is_err(),
                "bit {bit} of byte {position}"
            );
        }
    }
    assert!(complaint(&[file.as_slice(), b"\n"].concat()).contains("other data follows its end"));
}

/// Splits a backup into its start and its frames.
fn parts(file: &[u8]) -> Vec<&[u8]> {
    let (start, mut rest) = file.split_at(20);
    let mut parts = vec![start];
    while !rest.is_empty() {
        let frame;
        (frame, rest) = rest.split_at(9 + u32::from_be_bytes(rest[1..5].try_into().unwrap()) as usize);
        parts.push(frame);
    }
    parts
}

#[tokio::test]
async fn lost_repeated_and_reordered_frames_are_refused() {
    let (file, _) = saved(12, 100_000, Header::default()).await;
    let [start, header, first, second, trailer] = parts(&file).try_into().unwrap();
    for rows in [vec![first], vec![second, first], vec![first, first, second]] {
        assert!(
            complaint(&[start, header, &rows.concat(), trailer].concat())
                .ends_with("its rows do not match its digest")
        );
    }
}

#[tokio::test]
async fn newer_format_and_newer_cluster_version_are_refused() {
    let (mut file, _) =
        saved(1, 1, Header { cluster_version: model::VERSION + 1, ..Header::default() }).await;
    assert!(complaint(&file).starts_with(&format!("the backup has cluster version {}", model::VERSION + 1)));
    file[19] = 2;
    assert_eq!(
        complaint(&file),
        "the backup has format version 2, and this program reads up to 1; use a newer program"
    );
}

#[tokio::test]
async fn failed_restore_leaves_no_files_and_a_running_one_is_no_member() {
    let (file, _) = saved(30, 100_000, Header::default()).await;
    let real = Real::new();
    let disk = real.disk();
    let restore = Restore::begin(disk.clone()).await.unwrap();
    assert!(restore.load(Reader::open(&file[..file.len() - 1]).unwrap()).await.is_err());
    assert!(matches!(refused(disk.clone()), Error::Empty { .. }), "as a kill would leave it");
    drop(restore);
    assert_eq!(disk.list("").unwrap(), ["LOCK"]);

    drop(create(disk.clone()).await);
    assert!(matches!(Restore::begin(disk.clone()).await, Err(Error::Occupied { .. })));
    assert_eq!(DataDirectory::peek(&*disk).unwrap().member, 3);
}

/// The file was saved from the compatibility fixture of cluster version 4. Never record it again: a new
/// format gets a new file.
#[test]
fn format_version_1_stays_readable() {
    let file = std::fs::File::open("tests/format-1.backup").unwrap();
    let Summary { header, rows, .. } = Reader::open(file).unwrap().verify().unwrap();
    assert_eq!((header.cluster_version, header.member, header.last_member), (4, 2, 4));
    assert!(rows > 0 && !header.master_key.is_empty());
}
