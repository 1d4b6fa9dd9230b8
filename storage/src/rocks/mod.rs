//! The engine on RocksDB.
//!
//! A log engine has a write-ahead log, which one thread writes by group commit (`queue`). A state engine has
//! none: a batch goes into the memtable on the caller's thread, and `flush` writes the memtables of all
//! families atomically. Slow work (flushes, checkpoints, checksums) runs on the data directory's I/O thread,
//! never on an async runtime. The crate has no other threads, and each is joined when its owner is dropped.

mod core;
mod corruption;
mod database;
mod directory;
mod directory_lock;
mod files;
mod io_thread;
mod options;
mod owned_snapshot;
mod queue;
mod view;
mod wal;
mod watermark;

use std::sync::Arc;
use std::thread::JoinHandle;

use bytes::Bytes;
use rocksdb::ReadOptions;
use rocksdb::checkpoint::Checkpoint;

use crate::batch::Batch;
use crate::counters::Counters;
use crate::engine::{Durability, Engine, EngineView, Family, FileEntry, Kind, Range, Visitor};
use crate::error::Error;
use crate::lock::lock;
use crate::overlay::{Lookup, Overlay};
use crate::pending::{Flushed, Pending};
use crate::rocks::core::Core;
use crate::rocks::watermark::Watermark;

pub use crate::rocks::directory::RocksDisk;

/// A RocksDB database behind the engine trait.
pub(crate) struct Rocks {
    core: Arc<Core>,
    writer: Option<JoinHandle<()>>,
}

impl Rocks {
    /// Wraps an open database, and starts the writer thread of a writable log.
    pub(crate) fn start(core: Core, writable: bool, watermark: Option<Watermark>) -> Result<Self, Error> {
        let core = Arc::new(core);
        if core.kind != Kind::Log || !writable {
            return Ok(Self { core, writer: None });
        }
        let served = core.clone();
        let writer = std::thread::Builder::new()
            .name("storage-log".into())
            .spawn(move || served.queue.serve(&served.database, watermark.as_ref()))
            .map_err(|error| Error::io("starting the log thread", &error))?;
        Ok(Self { core, writer: Some(writer) })
    }

    /// Returns one family's changes that are queued but not yet in the database.
    fn unwritten(&self, family: Family) -> Overlay {
        let mut overlay = Overlay::default();
        for batch in self.core.queue.unwritten() {
            overlay.apply(&batch, family);
        }
        overlay
    }

    fn write_now(&self, batch: &Batch) -> Result<(), Error> {
        if let Some(error) = self.core.broken.get() {
            return Err(error.clone());
        }
        {
            let mut counters = lock(&self.core.counters);
            counters.record_batch(batch.size());
            counters.writes += 1;
        }
        self.core.guard(self.core.database.write(std::iter::once(batch), &self.core.writing))
    }

    /// Runs `work` on the I/O thread.
    fn on_io_thread<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Core) -> Result<T, Error> + Send + 'static,
    ) -> Pending<T> {
        let (promise, pending) = Pending::promise();
        let core = self.core.clone();
        self.core.io_thread.run(Box::new(move || {
            let result = work(&core);
            // Dropping this handle may close the database, which must happen before the waiter is woken.
            drop(core);
            promise.resolve(result);
        }));
        pending
    }
}

impl Engine for Rocks {
    fn submit(&self, batch: Batch, durability: Durability) -> Flushed {
        if self.core.kind == Kind::Log {
            return self.core.queue.submit(batch, durability);
        }
        match (self.write_now(&batch), durability) {
            (Ok(()), Durability::Synced) => self.flush(),
            (result, _) => Pending::ready(result),
        }
    }

    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, Error> {
        if self.core.kind == Kind::Log {
            match self.unwritten(family).lookup(key) {
                Lookup::Value(value) => return Ok(Some(value)),
                Lookup::Deleted => return Ok(None),
                Lookup::Unchanged => {}
            }
        }
        self.core.database.get(family, key, &self.core.reading)
    }

    fn scan(&self, family: Family, range: Range<'_>, visit: &mut Visitor<'_>) -> Result<(), Error> {
        let overlay = if self.core.kind == Kind::Log { self.unwritten(family) } else { Overlay::default() };
        let below =
            |visit: &mut Visitor<'_>| self.core.database.scan(family, range, ReadOptions::default(), visit);
        if overlay.is_empty() { below(visit) } else { overlay.scan(range, visit, below) }
    }

    fn view(&self) -> Result<Arc<dyn EngineView>, Error> {
        if self.core.kind == Kind::Log {
            self.core.queue.wait_written()?;
        }
        Ok(Arc::new(view::View::new(self.core.clone())))
    }

    fn flush(&self) -> Flushed {
        if self.core.kind == Kind::Log {
            return self.core.queue.submit(Batch::default(), Durability::Synced);
        }
        self.on_io_thread(|core| {
            if let Some(error) = core.broken.get() {
                return Err(error.clone());
            }
            let started = tokio::time::Instant::now();
            core.guard(core.database.flush(true))?;
            lock(&core.counters).record_sync(started.elapsed());
            Ok(())
        })
    }

    fn checkpoint(&self, location: &str) -> Pending<Vec<FileEntry>> {
        if self.core.kind == Kind::Log
            && let Err(error) = self.core.queue.wait_written()
        {
            return Pending::ready(Err(error));
        }
        let target = self.core.root.join(location);
        self.on_io_thread(move |core| {
            files::make_parent(&target)?;
            Checkpoint::new(core.database.raw())
                .and_then(|checkpoint| checkpoint.create_checkpoint(&target))
                .map_err(|error| core.database.error("writing a checkpoint of", &error))?;
            files::sync_all(&target)?;
            files::entries(&target)
        })
    }

    fn trim(&self) {
        if self.core.kind == Kind::Log {
            self.core.queue.trim();
        }
    }

    fn compact(&self) -> Pending<()> {
        self.on_io_thread(|core| {
            core.queue.wait_written()?;
            core.database.compact()
        })
    }

    fn counters(&self) -> Counters {
        if self.core.kind == Kind::Log { self.core.queue.counters() } else { *lock(&self.core.counters) }
    }
}

impl Drop for Rocks {
    fn drop(&mut self) {
        self.core.queue.close();
        io_thread::join(self.writer.take());
    }
}
