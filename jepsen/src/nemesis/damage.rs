//! Corrupts one file in the data directory of a member that is not running.

use std::{
    fs,
    path::{Path, PathBuf},
};

use clap::ValueEnum;
use walkdir::WalkDir;

use super::wal;
use crate::Error;

const SECTOR: usize = 4096;

/// The kinds of files in a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum FileKind {
    /// A file that no other kind describes, so that a new file of the product is damaged, too.
    Other,
    /// The write-ahead log of the Raft log's database.
    LogWal,
    /// An SST file of the Raft log.
    LogTable,
    /// The `MANIFEST` of the Raft log.
    LogManifest,
    /// The `CURRENT` file of the Raft log.
    LogCurrent,
    /// An SST file of the state.
    StateTable,
    /// The `MANIFEST` of the state.
    StateManifest,
    /// The `CURRENT` file of the state.
    StateCurrent,
    /// The `OPTIONS` or `IDENTITY` file of either database.
    DatabaseMetadata,
    /// The member's `IDENTITY`.
    Identity,
    /// `CURRENT_STATE`, which names the state's directory.
    StatePointer,
    /// A file inside a snapshot.
    SnapshotFile,
    /// The list of a snapshot's files.
    SnapshotListing,
}

impl FileKind {
    /// The kind of a path relative to the data directory; `None` for lock files and RocksDB's diagnostic
    /// output.
    fn of(path: &Path) -> Option<Self> {
        let top = path.iter().next()?.to_str()?;
        let name = path.file_name()?.to_str()?;
        let extension = path.extension().and_then(|extension| extension.to_str()).unwrap_or_default();
        let log = top == "log";
        let state = top.starts_with("state-");
        Some(match (name.split(['-', '.']).next()?, extension) {
            ("LOCK" | "LOG", _) => return None,
            (_, "listing") => Self::SnapshotListing,
            _ if top == "snapshots" => Self::SnapshotFile,
            (_, "log") if log => Self::LogWal,
            (_, "sst") if log => Self::LogTable,
            ("MANIFEST", _) if log => Self::LogManifest,
            ("CURRENT", _) if log => Self::LogCurrent,
            (_, "sst") if state => Self::StateTable,
            ("MANIFEST", _) if state => Self::StateManifest,
            ("CURRENT", _) if state => Self::StateCurrent,
            ("OPTIONS" | "IDENTITY", _) if log || state => Self::DatabaseMetadata,
            ("IDENTITY", _) => Self::Identity,
            ("CURRENT_STATE", _) => Self::StatePointer,
            _ => Self::Other,
        })
    }
}

/// The ways to corrupt a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// Inverts one bit.
    FlipBit,
    /// Overwrites one 4 KiB sector with zeros.
    ZeroSector,
    /// Cuts off the end.
    Truncate,
    /// Deletes the file.
    Delete,
    /// Makes the last block of a write-ahead log look like a torn write: see [`wal`].
    RecordLength,
}

/// One corruption.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Damage {
    /// The kind of file. If the directory has none, the next kind that it has takes its place.
    pub file: FileKind,
    /// The change to the file.
    pub method: Method,
    /// Selects the file among those of its kind, and the position in it.
    pub position: usize,
}

/// The non-empty files of a data directory with their kinds, sorted by kind and then newest first.
pub fn files(data: &Path) -> Result<Vec<(FileKind, PathBuf)>, Error> {
    let mut files = Vec::new();
    for entry in WalkDir::new(data) {
        let entry = entry.map_err(|error| Error::file("list", data)(error.into()))?;
        let has_content = entry.metadata().is_ok_and(|metadata| metadata.is_file() && metadata.len() > 0);
        if has_content && let Some(kind) = entry.path().strip_prefix(data).ok().and_then(FileKind::of) {
            files.push((kind, entry.into_path()));
        }
    }
    files.sort_by(|(kind, path), (other_kind, other_path)| kind.cmp(other_kind).then(other_path.cmp(path)));
    Ok(files)
}

impl Damage {
    /// Corrupts a file and describes the change. Returns `None` if nothing changed.
    pub fn apply(self, data: &Path) -> Result<Option<String>, Error> {
        let files = files(data)?;
        let Some((kind, _)) = files.iter().find(|(kind, _)| *kind >= self.file).or(files.first()) else {
            return Ok(None);
        };
        let candidates: Vec<&PathBuf> =
            files.iter().filter(|(other, _)| other == kind).map(|(_, path)| path).collect();
        let Some(path) = candidates.get(self.position % candidates.len()) else { return Ok(None) };
        let name = path.strip_prefix(data).unwrap_or(path).display();
        if self.method == Method::Delete {
            fs::remove_file(path).map_err(Error::file("remove", path))?;
            return Ok(Some(format!("deleted {name}")));
        }
        let mut content = fs::read(path).map_err(Error::file("read", path))?;
        let length = content.len();
        let Some(change) = self.corrupt(*kind, &mut content) else { return Ok(None) };
        // In place: a snapshot shares its SST files with the state through hard links, and a bad sector hits
        // both.
        fs::write(path, content).map_err(Error::file("write", path))?;
        Ok(Some(format!("{name} ({length} bytes): {change}")))
    }

    fn corrupt(self, kind: FileKind, content: &mut Vec<u8>) -> Option<String> {
        let offset = (self.position / 8).checked_rem(content.len())?;
        match self.method {
            Method::RecordLength if kind == FileKind::LogWal => {
                let (offset, records) = wal::corrupt_record_length(content)?;
                Some(format!("flipped a length bit at byte {offset}, which hides the last {records} records"))
            }
            Method::FlipBit | Method::RecordLength => {
                *content.get_mut(offset)? ^= 1 << (self.position % 8);
                Some(format!("flipped a bit at byte {offset}"))
            }
            Method::ZeroSector => {
                let sector = content
                    .chunks_mut(SECTOR)
                    .nth(offset / SECTOR)
                    .filter(|sector| sector.iter().any(|byte| *byte != 0))?;
                sector.fill(0);
                Some(format!("zeroed sector {}", offset / SECTOR))
            }
            Method::Truncate => {
                content.truncate(offset);
                Some(format!("truncated to {offset} bytes"))
            }
            Method::Delete => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One file of each kind, in the order of the variants.
    const LAYOUT: [&str; 13] = [
        "NEW_FILE",
        "log/000004.log",
        "log/000009.sst",
        "log/MANIFEST-000005",
        "log/CURRENT",
        "state-000001/000012.sst",
        "state-000001/MANIFEST-000005",
        "state-000001/CURRENT",
        "log/OPTIONS-000007",
        "IDENTITY",
        "CURRENT_STATE",
        "snapshots/7/000012.sst",
        "snapshots/7.listing",
    ];

    fn directory(names: &[&str]) -> tempfile::TempDir {
        let directory = tempfile::tempdir().unwrap();
        for name in names {
            let path = directory.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, [0xff; 2 * SECTOR]).unwrap();
        }
        directory
    }

    #[test]
    fn each_kind_damages_its_own_file_and_no_other() {
        for (&file, name) in FileKind::value_variants().iter().zip(LAYOUT) {
            let data = directory(&LAYOUT);
            Damage { file, method: Method::FlipBit, position: 83 }.apply(data.path()).unwrap().unwrap();
            let changed = LAYOUT
                .into_iter()
                .filter(|name| fs::read(data.path().join(name)).unwrap() != [0xff; 2 * SECTOR]);
            assert_eq!(changed.collect::<Vec<_>>(), [name]);
        }
    }

    #[test]
    fn each_method_changes_the_file_as_it_says() {
        let after = |method| {
            let data = directory(&["IDENTITY"]);
            // There is no log, so the next kind that exists is damaged.
            Damage { file: FileKind::LogWal, method, position: 8 * 5000 + 1 }
                .apply(data.path())
                .unwrap()
                .unwrap();
            fs::read(data.path().join("IDENTITY")).ok()
        };
        assert_eq!(after(Method::FlipBit).unwrap()[4999..5002], [0xff, 0xfd, 0xff]);
        assert_eq!(after(Method::ZeroSector).unwrap(), [[0xff; SECTOR], [0; SECTOR]].concat());
        assert_eq!(after(Method::Truncate).unwrap().len(), 5000);
        assert_eq!(after(Method::Delete), None);
    }

    #[test]
    fn diagnostic_files_do_not_count_as_damage() {
        let data = directory(&["log/LOG", "log/LOG.old.17", "LOCK"]);
        assert_eq!(
            Damage { file: FileKind::Other, method: Method::Delete, position: 0 }.apply(data.path()).unwrap(),
            None
        );
    }
}
