//! State shared by an open RocksDB engine and its views.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock};

use rocksdb::{ReadOptions, WriteOptions};

use crate::counters::Counters;
use crate::engine::Kind;
use crate::error::Error;
use crate::rocks::database::Database;
use crate::rocks::directory_lock::DirectoryLock;
use crate::rocks::io_thread::IoThread;
use crate::rocks::options;
use crate::rocks::queue::Queue;

/// A database with its write queue (log only) and its I/O thread.
pub(crate) struct Core {
    pub(crate) database: Database,
    pub(crate) kind: Kind,
    pub(crate) queue: Queue,
    pub(crate) io_thread: Arc<IoThread>,
    pub(crate) root: PathBuf,
    pub(crate) counters: Mutex<Counters>,
    pub(crate) broken: OnceLock<Error>,
    pub(crate) reading: ReadOptions,
    pub(crate) writing: WriteOptions,
    /// The data directory stays locked while any view on one of its databases lives.
    _directory: Arc<DirectoryLock>,
}

impl Core {
    pub(crate) fn new(
        database: Database,
        kind: Kind,
        io_thread: Arc<IoThread>,
        root: PathBuf,
        directory: Arc<DirectoryLock>,
    ) -> Self {
        Self {
            database,
            kind,
            queue: Queue::new(),
            io_thread,
            root,
            counters: Mutex::default(),
            broken: OnceLock::new(),
            reading: ReadOptions::default(),
            writing: options::write(kind, false),
            _directory: directory,
        }
    }

    /// Records the first write error of a state engine, which makes it sticky.
    pub(crate) fn guard<T>(&self, result: Result<T, Error>) -> Result<T, Error> {
        if let Err(error) = &result {
            tracing::error!(%error, "the state cannot be written");
            self.broken.get_or_init(|| error.clone());
        }
        result
    }
}
