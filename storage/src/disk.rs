//! The abstraction of a data directory: engines in subdirectories, and a few plain files.
//!
//! There are two implementations: RocksDB on the file system, and the simulated disk. The identity, the state
//! pointer and snapshots are built on this trait, so the simulation runs the same code as production. Paths
//! are relative to the root and use `/`. All file operations block; async callers use `on_disk`.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use crate::engine::{Engine, Kind};
use crate::error::Error;
use crate::pending::Pending;

/// The mode in which an engine is opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Open {
    /// The directory must not hold an engine yet.
    Create,
    /// The directory must hold an engine or a checkpoint.
    Existing,
    /// Like `Existing`, but read-only. Used to inspect a checkpoint.
    ReadOnly,
}

/// The size of the file system that holds a data directory, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    /// Free for an unprivileged user.
    pub available: u64,
    /// Used and free.
    pub total: u64,
}

/// Work for a disk's I/O thread.
pub type Job = Box<dyn FnOnce() + Send>;

/// A member's data directory, real or simulated.
pub trait Disk: Send + Sync + 'static {
    /// Opens the engine in the directory `location`.
    fn engine(&self, location: &str, kind: Kind, open: Open) -> Result<Arc<dyn Engine>, Error>;

    /// Reads at most `max` bytes from `offset`. Returns no bytes at the end of the file, and `None` if the
    /// file does not exist.
    fn read(&self, path: &str, offset: u64, max: usize) -> Result<Option<Bytes>, Error>;

    /// Appends to a file, creating it if necessary. Not durable before `sync`.
    fn append(&self, path: &str, bytes: &[u8]) -> Result<(), Error>;

    /// Makes all files of a directory, and the directory itself, durable.
    fn sync(&self, directory: &str) -> Result<(), Error>;

    /// Replaces a whole small file, atomically and durably.
    fn replace(&self, path: &str, bytes: &[u8]) -> Result<(), Error>;

    /// Returns the sorted names in a directory; empty if it does not exist.
    fn list(&self, directory: &str) -> Result<Vec<String>, Error>;

    /// Renames a directory, atomically and durably.
    fn rename(&self, from: &str, to: &str) -> Result<(), Error>;

    /// Removes a file, or a directory recursively, if it exists.
    fn remove(&self, path: &str) -> Result<(), Error>;

    /// Runs a job off the async runtime. Jobs run sequentially.
    fn run(&self, job: Job);

    /// Returns the simulated duration of a job.
    fn delay(&self) -> Option<Duration> {
        None
    }

    /// The first checksum mismatch that a read of the log or the state has met.
    fn corruption(&self) -> Option<Error> {
        None
    }

    /// The size of the file system; `None` if it is unknown.
    fn space(&self) -> Option<Space> {
        None
    }

    /// Returns the name to show in messages.
    fn name(&self) -> Arc<str>;
}

/// Runs blocking work on the disk's I/O thread.
pub(crate) fn on_disk<T: Send + 'static>(
    disk: &Arc<dyn Disk>,
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Pending<T> {
    if let Some(delay) = disk.delay() {
        return Pending::timed(async move {
            tokio::time::sleep(delay).await;
            work()
        });
    }
    let (promise, pending) = Pending::promise();
    disk.run(Box::new(move || promise.resolve(work())));
    pending
}
