//! Golden logs: entries that an earlier release applied must still give the same outcomes and the same rows,
//! byte for byte.
//!
//! A golden log holds every entry that the tests of this crate applied at one commit, a history per test. A
//! line is `# test name`, or `index term time payload digest`. See docs/internals/compatibility.md for how to
//! record one.

use std::{
    cell::RefCell,
    collections::BTreeMap,
    fs::File,
    io::{BufRead, BufReader, Write as _},
    path::{Path, PathBuf},
    process,
};

use bytes::Bytes;
use data_encoding::HEXLOWER;
use model::{
    Command, Entry, Fault, KeyRange, MemoryTables, Proposal, Tables, View, Visit, apply_all,
    command::RaiseVersion, version,
};
use prost::Message;
use sha2::{Digest, Sha256};

/// A state with a running checksum of its rows that does not depend on the order of writes.
#[derive(Default)]
struct Replica {
    tables: MemoryTables,
    checksum: u64,
    /// The hashes of large rows, which would otherwise be computed again at their deletion.
    large: BTreeMap<Vec<u8>, u64>,
}

fn hash(parts: [&[u8]; 2]) -> u64 {
    let digest = Sha256::new()
        .chain_update((parts[0].len() as u64).to_be_bytes())
        .chain_update(parts[0])
        .chain_update(parts[1])
        .finalize();
    u64::from_be_bytes(digest[..8].try_into().unwrap())
}

impl Replica {
    /// Applies an entry and returns a digest of its outcome and of the whole state after it.
    fn apply(&mut self, entry: &Entry<'_>) -> Result<String, Fault> {
        let mut outcomes = Vec::new();
        apply_all(self, entry, &mut |_, applied| outcomes.extend(applied.outcome.encode_to_vec()))?;
        Ok(format!("{:016x}", hash([&self.checksum.to_be_bytes(), &outcomes])))
    }
}

impl View for Replica {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        self.tables.get(key)
    }

    fn scan(&self, range: KeyRange, visit: &mut dyn FnMut(&[u8], &[u8]) -> Visit) -> Result<(), Fault> {
        self.tables.scan(range, visit)
    }
}

impl Tables for Replica {
    fn put(&mut self, key: Vec<u8>, value: Vec<u8>) {
        self.delete(key.clone());
        let row = hash([&key, &value]);
        self.checksum ^= row;
        if value.len() > 4096 {
            self.large.insert(key.clone(), row);
        }
        self.tables.put(key, value);
    }

    fn delete(&mut self, key: Vec<u8>) {
        self.checksum ^= self
            .tables
            .rows()
            .get(&key)
            .map_or(0, |value| self.large.remove(&key).unwrap_or_else(|| hash([&key, value])));
        self.tables.delete(key);
    }
}

struct Recorder {
    file: File,
    /// `None` after a fault, which ends a history.
    replica: Option<Replica>,
    index: u64,
}

impl Recorder {
    fn begin_history(&mut self, test: &str) {
        writeln!(self.file, "# {test}").unwrap();
        self.replica = Some(Replica::default());
        let command = Command::RaiseVersion(RaiseVersion { version: model::VERSION });
        let payload = Proposal {
            min_version: version::needed(&command),
            command: Some(command),
            ..Proposal::default()
        }
        .encode_to_vec();
        self.append(&Entry { index: 0, term: 0, at_ms: 0, payload: &payload });
    }

    fn append(&mut self, entry: &Entry<'_>) {
        let Some(Ok(digest)) = self.replica.as_mut().map(|replica| replica.apply(entry)) else {
            self.replica = None;
            return;
        };
        writeln!(
            self.file,
            "{} {} {} {} {digest}",
            entry.index,
            entry.term,
            entry.at_ms,
            HEXLOWER.encode(entry.payload)
        )
        .unwrap();
    }
}

/// Adds an entry to the running test's history, if `JEROBOAM_GOLDEN` names a directory to record into.
pub(crate) fn record(entry: &Entry<'_>) {
    thread_local!(static RECORDER: RefCell<Option<Recorder>> = const { RefCell::new(None) });
    let Some(directory) = std::env::var_os("JEROBOAM_GOLDEN") else { return };
    let test = std::thread::current().name().unwrap().to_owned();
    RECORDER.with_borrow_mut(|recorder| {
        let create = || Recorder {
            file: File::create(Path::new(&directory).join(&test)).unwrap(),
            replica: None,
            index: u64::MAX,
        };
        let recorder = recorder.get_or_insert_with(create);
        if entry.index <= recorder.index {
            recorder.begin_history(&test);
        }
        recorder.index = entry.index;
        recorder.append(entry);
    });
}

/// Replays a log and returns the number of its entries, or a description of the first one that differs.
fn replay(mut log: impl BufRead) -> Result<usize, String> {
    let mut replica = Replica::default();
    let mut test = String::new();
    let mut entries = 0;
    // A log has hundreds of megabytes, so the buffers are reused.
    let mut line = String::new();
    let mut payload = Vec::new();
    loop {
        line.clear();
        if log.read_line(&mut line).unwrap() == 0 {
            return Ok(entries);
        }
        let line = line.trim_end();
        if let Some(name) = line.strip_prefix("# ") {
            replica = Replica::default();
            test = name.to_owned();
            continue;
        }
        let (line, expected) = line.rsplit_once(' ').unwrap();
        let [index, term, at_ms, hex] = line.splitn(4, ' ').collect::<Vec<_>>().try_into().unwrap();
        if payload.len() < hex.len() / 2 {
            payload = vec![0; hex.len() / 2];
        }
        let length = HEXLOWER.decode_mut(hex.as_bytes(), &mut payload[..hex.len() / 2]).unwrap();
        let payload = &payload[..length];
        let entry = Entry {
            index: index.parse().unwrap(),
            term: term.parse().unwrap(),
            at_ms: at_ms.parse().unwrap(),
            payload,
        };
        let found = replica.apply(&entry);
        if found.as_deref() != Ok(expected) {
            let proposal = format!("{:?}", Proposal::decode(payload));
            return Err(format!("entry {index} of {test} gives {found:?}, not {expected}: {proposal:.2000}"));
        }
        entries += 1;
    }
}

fn golden_path(version: u32) -> PathBuf {
    Path::new("../tests/compat/fixtures").join(format!("v{version}/golden.log.gz"))
}

fn golden_log(version: u32) -> (process::Child, impl BufRead) {
    let path = golden_path(version);
    let mut gzip =
        process::Command::new("gzip").arg("-dc").arg(path).stdout(process::Stdio::piped()).spawn().unwrap();
    let log = BufReader::with_capacity(64 << 10, gzip.stdout.take().unwrap());
    (gzip, log)
}

#[test]
fn apply_is_unchanged_at_every_cluster_version() {
    for version in version::FIRST..=model::VERSION {
        // The newest version gets its log at its release. The gate in `node` fails if a release lacks one.
        if version == model::VERSION && !golden_path(version).exists() {
            continue;
        }
        let (mut gzip, log) = golden_log(version);
        let replayed = replay(log);
        let is_whole = gzip.wait().unwrap().success();
        assert!(
            replayed.is_ok(),
            "apply has changed at cluster version {version}; put the change behind a version::Gate: \
             {replayed:?}"
        );
        assert!(is_whole, "the golden log of cluster version {version} is missing or damaged");
        assert!(
            replayed.unwrap() > 10_000,
            "the golden log of version {version} is too short to cover apply"
        );
    }
}

#[test]
fn a_replay_notices_one_differing_row() {
    let (mut gzip, log) = golden_log(version::FIRST);
    let mut lines: Vec<String> = log.lines().take(3).map(Result::unwrap).collect();
    gzip.wait().unwrap();
    assert_eq!(replay(lines.join("\n").as_bytes()), Ok(2));
    // Another log time changes only the row of single values.
    let mut fields: Vec<&str> = lines[2].split(' ').collect();
    fields[2] = "987654321";
    lines[2] = fields.join(" ");
    assert!(replay(lines.join("\n").as_bytes()).unwrap_err().starts_with("entry 1 of "));
}
