//! Receives a snapshot.
//!
//! Chunks arrive in listing order, and each file's checksum is verified after its last byte. Nothing is used
//! before all files are complete and synced. An unfinished snapshot is removed on drop.

use std::sync::Arc;

use bytes::Bytes;
use model::Visit;

use crate::disk::{Disk, Open, on_disk};
use crate::engine::{Family, Kind, Range};
use crate::error::Error;
use crate::listing::Listing;
use crate::pending::Pending;

/// Writes the chunks of one snapshot to disk.
pub struct Incoming {
    directory: TempDirectory,
    listing: Listing,
    file: usize,
    offset: u64,
    crc: u32,
}

/// A complete, durable snapshot that is not installed yet.
pub struct Received {
    directory: TempDirectory,
    listing: Listing,
}

/// A directory that is removed on drop. Installing renames it, which leaves nothing to remove.
struct TempDirectory {
    disk: Arc<dyn Disk>,
    path: String,
}

impl Incoming {
    pub(crate) fn new(disk: Arc<dyn Disk>, path: String, listing: Listing) -> Self {
        let mut incoming =
            Self { directory: TempDirectory { disk, path }, listing, file: 0, offset: 0, crc: 0 };
        incoming.skip_empty();
        incoming
    }

    /// Returns the file and offset of the next expected chunk, or `None` when all have arrived.
    pub fn next(&self) -> Option<(&str, u64)> {
        self.listing.files.get(self.file).map(|file| (file.name.as_str(), self.offset))
    }

    /// Writes a chunk. The next one may be passed before the future resolves, but its error must be checked.
    ///
    /// # Errors
    /// [`Error::Snapshot`] when the chunk is not the next one, is too long, or ends a file with the wrong
    /// checksum.
    pub fn write(&mut self, file: &str, offset: u64, bytes: Bytes) -> Pending<()> {
        if let Err(error) = self.advance(file, offset, &bytes) {
            return Pending::ready(Err(error));
        }
        let path = format!("{}/{file}", self.directory.path);
        let disk = self.directory.disk.clone();
        on_disk(&self.directory.disk, move || disk.append(&path, &bytes))
    }

    fn advance(&mut self, file: &str, offset: u64, bytes: &Bytes) -> Result<(), Error> {
        let Some(entry) = self.listing.files.get(self.file) else {
            return Err(self.error("received more data than its listing announces"));
        };
        if entry.name != file || offset != self.offset {
            return Err(self.error(&format!(
                "received a chunk of {file} at offset {offset}, expected {} at offset {}",
                entry.name, self.offset
            )));
        }
        let end = offset + u64::try_from(bytes.len()).unwrap_or(u64::MAX);
        if end > entry.length {
            return Err(self.error(&format!("{file} is longer than announced")));
        }
        self.crc = crc32c::crc32c_append(self.crc, bytes);
        self.offset = end;
        if end == entry.length {
            if self.crc != entry.crc32c {
                return Err(self.error(&format!("the checksum of {file} does not match")));
            }
            self.file += 1;
            self.offset = 0;
            self.crc = 0;
            self.skip_empty();
        }
        Ok(())
    }

    /// Skips empty files, which have no chunks.
    fn skip_empty(&mut self) {
        while self.listing.files.get(self.file).is_some_and(|file| file.length == 0) {
            self.file += 1;
        }
    }

    /// Syncs and verifies the received files.
    ///
    /// # Errors
    /// [`Error::Snapshot`] when something is missing.
    pub fn finish(self) -> Pending<Received> {
        if let Some((file, offset)) = self.next() {
            return Pending::ready(Err(self.error(&format!("it ends in {file} at {offset}"))));
        }
        let Self { directory, listing, .. } = self;
        let disk = directory.disk.clone();
        on_disk(&disk.clone(), move || {
            for file in listing.files.iter().filter(|file| file.length == 0) {
                disk.append(&format!("{}/{}", directory.path, file.name), &[])?;
            }
            disk.sync(&directory.path)?;
            // The sender computes the files' checksums from its own disk, so only the engine's checksums
            // reveal damage there. A database that does not open at all is refused by the installation.
            if let Ok(engine) = disk.engine(&directory.path, Kind::State, Open::ReadOnly)
                && engine.scan(Family::Rows, Range::ALL, &mut |_, _| Visit::Continue).is_err()
            {
                let name = format!("at {}", listing.applied.index).into();
                return Err(Error::Snapshot {
                    name,
                    reason: "its files are damaged on the sender's disk".into(),
                });
            }
            Ok(Received { directory, listing })
        })
    }

    fn error(&self, reason: &str) -> Error {
        Error::Snapshot { name: format!("at {}", self.listing.applied.index).into(), reason: reason.into() }
    }
}

impl Received {
    /// Returns the snapshot's listing.
    pub fn listing(&self) -> &Listing {
        &self.listing
    }

    pub(crate) fn path(&self) -> &str {
        &self.directory.path
    }
}

impl Drop for TempDirectory {
    fn drop(&mut self) {
        let disk = self.disk.clone();
        let path = std::mem::take(&mut self.path);
        self.disk.run(Box::new(move || {
            if let Err(error) = disk.remove(&path) {
                tracing::warn!(%error, "failed to remove an unfinished snapshot");
            }
        }));
    }
}
