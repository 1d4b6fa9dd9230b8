//! A record of how far the log was synced, kept outside the log's database.
//!
//! RocksDB cannot tell a write-ahead log that lost its end from one that was never longer. This file can: it
//! holds the sequence number of the last synced write. It is written before that write is acknowledged, but
//! not synced itself, which would double the cost of a write. It is therefore exact after a crash of the
//! process, and may be lower (never higher) after a power loss.
//!
//! The file also holds its own inode and creation time. They change when the directory is copied, and a copy
//! may be older than the original.

use std::fs::{File, OpenOptions};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use prost::Message;

use crate::error::Error;
use crate::paths;
use crate::repair::Repair;
use crate::rocks::files;

/// The file's length: the record, padded so that every write replaces the previous one whole, and its
/// CRC-32C.
const LENGTH: usize = 48;

#[derive(Clone, Copy, PartialEq, Message)]
struct Record {
    #[prost(fixed64, tag = "1")]
    sequence: u64,
    #[prost(fixed64, tag = "2")]
    inode: u64,
    /// Nanoseconds since 1970; 0 where the file system does not tell.
    #[prost(fixed64, tag = "3")]
    created: u64,
}

impl Record {
    fn to_bytes(self) -> Vec<u8> {
        let mut bytes = self.encode_length_delimited_to_vec();
        bytes.resize(LENGTH - 4, 0);
        bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
        bytes
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (body, crc) = bytes.split_last_chunk::<4>()?;
        if crc32c::crc32c(body) != u32::from_le_bytes(*crc) {
            return None;
        }
        Self::decode_length_delimited(body).ok()
    }
}

/// The open file.
pub(crate) struct Watermark {
    file: File,
    path: PathBuf,
    own: Record,
}

impl Watermark {
    /// Opens the file in a data directory, or creates it empty.
    pub(crate) fn open(root: &Path) -> Result<Self, Error> {
        let path = root.join(paths::WATERMARK);
        let file = OpenOptions::new()
            .create(true)
            .truncate(false)
            .write(true)
            .open(&path)
            .map_err(files::failed("opening", &path))?;
        let metadata = file.metadata().map_err(files::failed("reading", &path))?;
        let created = metadata
            .created()
            .ok()
            .and_then(|time| u64::try_from(time.duration_since(UNIX_EPOCH).ok()?.as_nanos()).ok());
        Ok(Self {
            file,
            path,
            own: Record { sequence: 0, inode: metadata.ino(), created: created.unwrap_or(0) },
        })
    }

    /// Compares the file with a log that has recovered up to `sequence`.
    pub(crate) fn check(&self, sequence: u64) -> Result<Option<Repair>, Error> {
        let bytes = files::read(&self.path, 0, LENGTH)?.unwrap_or_default();
        // Version 0.1 wrote no watermark.
        if bytes.is_empty() {
            return Ok(None);
        }
        let (reason, certain) = match Record::from_bytes(&bytes) {
            None => (format!("the file {} is damaged", paths::WATERMARK), false),
            Some(record) if record.sequence > sequence => (
                format!(
                    "the log lost acknowledged writes: it was synced up to sequence {}, and ends at \
                     {sequence}",
                    record.sequence
                ),
                true,
            ),
            Some(record) if (record.inode, record.created) != (self.own.inode, self.own.created) => {
                ("the data directory is a copy, which may be older than the original".to_owned(), false)
            }
            Some(_) => return Ok(None),
        };
        Ok(Some(Repair { reason, certain }))
    }

    /// Records that the log is synced up to `sequence`.
    pub(crate) fn advance(&self, sequence: u64) -> Result<(), Error> {
        self.file
            .write_all_at(&Record { sequence, ..self.own }.to_bytes(), 0)
            .map_err(files::failed("writing", &self.path))
    }

    /// Like [`Self::advance`], but durable: `sequence` may be lower than before.
    pub(crate) fn reset(&self, sequence: u64) -> Result<(), Error> {
        self.advance(sequence)?;
        self.file.sync_all().map_err(files::failed("syncing", &self.path))
    }
}
