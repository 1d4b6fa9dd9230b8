//! A data directory on the file system, used by one process at a time.
//!
//! The directory stays locked (`flock` on `LOCK`) while the disk or any of its engines lives, so a second
//! process cannot enter while a database is open. The lock is released however the process ends.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use rocksdb::Cache;

use crate::disk::{Disk, Job, Open, Space};
use crate::engine::{Engine, Kind};
use crate::error::Error;
use crate::rocks::core::Core;
use crate::rocks::corruption::Corruption;
use crate::rocks::database::Database;
use crate::rocks::directory_lock::DirectoryLock;
use crate::rocks::io_thread::IoThread;
use crate::rocks::watermark::Watermark;
use crate::rocks::{Rocks, files, options, wal};
use crate::{paths, repair};

/// A data directory with RocksDB databases in it.
pub struct RocksDisk {
    root: PathBuf,
    io_thread: Arc<IoThread>,
    cache: Cache,
    lock: Arc<DirectoryLock>,
    corruption: Arc<Corruption>,
}

impl RocksDisk {
    /// Opens a directory, creating it if necessary, and locks it against other processes.
    ///
    /// # Errors
    /// [`Error::Locked`] if another process has locked it; [`Error::Io`] if the directory cannot be created
    /// or locked.
    pub fn open(root: impl Into<PathBuf>) -> Result<Arc<Self>, Error> {
        let root = root.into();
        files::make_directory(&root)?;
        let lock = DirectoryLock::acquire(&root)?;
        Ok(Arc::new(Self {
            io_thread: Arc::new(IoThread::start()?),
            cache: Cache::new_lru_cache(options::STATE_CACHE_BYTES),
            corruption: Arc::new(Corruption::new(&root)),
            root,
            lock: Arc::new(lock),
        }))
    }

    fn path(&self, location: &str) -> PathBuf {
        self.root.join(location)
    }

    /// Opens the log for writing, and marks the directory for repair if the log may have lost acknowledged
    /// writes.
    fn open_log(&self, path: &Path, open: Open) -> Result<(Database, Watermark), Error> {
        if let Some(damage) = wal::check(path)? {
            repair::mark(self, &damage)?;
        }
        let database = Database::open(path, Kind::Log, open, &self.cache, &self.corruption)?;
        let watermark = Watermark::open(&self.root)?;
        if open == Open::Existing
            && let Some(damage) = watermark.check(database.sequence())?
        {
            repair::mark(self, &damage)?;
        }
        watermark.reset(database.sequence())?;
        Ok((database, watermark))
    }
}

impl Disk for RocksDisk {
    fn engine(&self, location: &str, kind: Kind, open: Open) -> Result<Arc<dyn Engine>, Error> {
        let path = self.path(location);
        let (database, watermark) = if location == paths::LOG && kind == Kind::Log && open != Open::ReadOnly {
            let (database, watermark) = self.open_log(&path, open)?;
            (database, Some(watermark))
        } else {
            (Database::open(&path, kind, open, &self.cache, &self.corruption)?, None)
        };
        if open == Open::Create {
            files::sync_parent(&path)?;
        }
        let core = Core::new(database, kind, self.io_thread.clone(), self.root.clone(), self.lock.clone());
        Ok(Arc::new(Rocks::start(core, open != Open::ReadOnly, watermark)?))
    }

    fn read(&self, path: &str, offset: u64, max: usize) -> Result<Option<Bytes>, Error> {
        files::read(&self.path(path), offset, max)
    }

    fn append(&self, path: &str, bytes: &[u8]) -> Result<(), Error> {
        files::append(&self.path(path), bytes)
    }

    fn sync(&self, directory: &str) -> Result<(), Error> {
        files::sync_all(&self.path(directory))
    }

    fn replace(&self, path: &str, bytes: &[u8]) -> Result<(), Error> {
        let path = self.path(path);
        files::make_parent(&path)?;
        files::replace(&path, bytes)
    }

    fn list(&self, directory: &str) -> Result<Vec<String>, Error> {
        files::names(&self.path(directory))
    }

    fn rename(&self, from: &str, to: &str) -> Result<(), Error> {
        let from = self.path(from);
        let to = self.path(to);
        files::make_parent(&to)?;
        fs::rename(&from, &to).map_err(files::failed("renaming", &from))?;
        files::sync_parent(&from)?;
        files::sync_parent(&to)
    }

    fn remove(&self, path: &str) -> Result<(), Error> {
        files::remove(&self.path(path))
    }

    fn run(&self, job: Job) {
        self.io_thread.run(job);
    }

    fn corruption(&self) -> Option<Error> {
        self.corruption.get()
    }

    fn space(&self) -> Option<Space> {
        let stats = rustix::fs::fstatvfs(self.lock.file()).ok().filter(|stats| stats.f_blocks > 0)?;
        Some(Space {
            available: stats.f_bavail.saturating_mul(stats.f_frsize),
            total: stats.f_blocks.saturating_mul(stats.f_frsize),
        })
    }

    fn name(&self) -> Arc<str> {
        self.root.display().to_string().into()
    }
}
