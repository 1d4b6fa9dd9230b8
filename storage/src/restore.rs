//! Creates a data directory from a backup.
//!
//! The directory is filled in place, because it may be a mount point or have a parent that the member's user
//! cannot write. As in any new directory the identity is written last. Until then it holds no member: nothing
//! starts on it, and the next attempt wipes it.

use std::io::Read;
use std::sync::Arc;

use uuid::Uuid;

use crate::backup::{Reader, Summary};
use crate::batch::Batch;
use crate::directory::DataDirectory;
use crate::disk::Disk;
use crate::engine::{Durability, Family};
use crate::error::Error;
use crate::log::Log;
use crate::state::State;
use crate::store;

/// Bytes of rows in one batch.
const BATCH_BYTES: usize = 1 << 20;

/// A data directory that is being restored. Dropping it before [`Restore::finish`] removes its files.
pub struct Restore {
    /// The empty log.
    pub log: Log,
    /// The state.
    pub state: State,
    /// Last, so that the databases are closed before their files are removed.
    unfinished: Unfinished,
}

struct Unfinished(Arc<dyn Disk>);

impl Restore {
    /// Creates an empty log and state.
    ///
    /// # Errors
    /// As [`crate::Store::create`].
    pub async fn begin(disk: Arc<dyn Disk>) -> Result<Self, Error> {
        DataDirectory::begin(&*disk)?;
        let unfinished = Unfinished(disk);
        let (log, state) = store::create_engines(&*unfinished.0).await?;
        Ok(Self { log: Log::open(log)?, state: State::open(state)?, unfinished })
    }

    /// Writes a backup's rows into the state, then reads them back from the disk and compares their digest
    /// with the backup's. Blocks.
    ///
    /// # Errors
    /// [`Error::Backup`], or an engine error.
    pub async fn load(&self, backup: Reader<impl Read>) -> Result<Summary, Error> {
        let engine = self.state.live().engine.clone();
        let mut batch = Batch::default();
        let summary = backup.rows(|key, value| {
            batch.put(Family::Rows, key, value);
            if batch.size() >= BATCH_BYTES {
                engine.submit(std::mem::take(&mut batch), Durability::Buffered).now()
            } else {
                Ok(())
            }
        })?;
        engine.submit(batch, Durability::Synced).await?;
        if self.state.view()?.digest(&[])? != summary.digest {
            return Err(Error::Backup("the restored state does not match the backup's digest".into()));
        }
        Ok(summary)
    }

    /// Makes everything durable, and assigns the directory to a member.
    pub async fn finish(self, cluster: Uuid, member: u64) -> Result<(), Error> {
        self.log.flush().await?;
        self.state.flush().await?;
        DataDirectory::finish(&*self.unfinished.0, cluster, member)
    }
}

impl Drop for Unfinished {
    fn drop(&mut self) {
        if let Err(error) = DataDirectory::abandon(&*self.0) {
            tracing::warn!(%error, "failed to remove an unfinished restore");
        }
    }
}
