//! Opens all of a member's data and checks its parts against each other.
//!
//! The state must reach the log's purge mark, or the entries in between are lost. The log or the state must
//! reach the committed mark, or acknowledged entries are lost. Each part also checks itself.

use std::path::Path;
use std::sync::Arc;

use uuid::Uuid;

use crate::counters::Counters;
use crate::directory::{DataDirectory, Expect, Identity};
use crate::disk::{Disk, Open};
use crate::engine::{Engine, Kind};
use crate::error::Error;
use crate::log::Log;
use crate::paths;
use crate::pointer;
use crate::rocks::RocksDisk;
use crate::snapshot::Snapshots;
use crate::state::State;

/// A member's log, state, snapshots and identity.
pub struct Store {
    /// The Raft log.
    pub log: Log,
    /// The state.
    pub state: State,
    /// Snapshots of the state.
    pub snapshots: Snapshots,
    /// The data directory and the member's identity.
    pub directory: DataDirectory,
}

/// Statistics of a store's engines.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct StoreCounters {
    /// The log's engine.
    pub log: Counters,
    /// The state's engine.
    pub state: Counters,
}

impl Store {
    /// Creates and opens an empty store for a new member. Everything is durable on return.
    ///
    /// # Errors
    /// [`Error::Occupied`] if the directory holds a member; [`Error::Damaged`] if it holds the remains of
    /// one.
    pub async fn create(disk: Arc<dyn Disk>, cluster: Uuid, member: u64) -> Result<Self, Error> {
        DataDirectory::begin(&*disk)?;
        drop(create_engines(&*disk).await?);
        DataDirectory::finish(&*disk, cluster, member)?;
        Self::open(disk, Expect { cluster: Some(cluster), member: Some(member) })
    }

    /// Opens the store of a member for a new incarnation.
    ///
    /// # Errors
    /// [`Error::Empty`], [`Error::Foreign`], [`Error::Newer`], [`Error::Damaged`], [`Error::Fenced`],
    /// [`Error::Corrupt`], [`Error::Hole`].
    pub fn open(disk: Arc<dyn Disk>, expect: Expect) -> Result<Self, Error> {
        let directory = DataDirectory::open(disk.clone(), expect)?;
        let current = pointer::read(&*disk)?;
        pointer::sweep(&*disk, &current)?;
        for location in [paths::LOG, &current] {
            if disk.list(location)?.is_empty() {
                return Err(Error::Damaged {
                    directory: disk.name(),
                    reason: format!("the subdirectory {location} is missing").into(),
                });
            }
        }
        let log = Log::open(disk.engine(paths::LOG, Kind::Log, Open::Existing)?)?;
        let state = State::open(disk.engine(&current, Kind::State, Open::Existing)?)?;
        check(&disk, &log, &state)?;
        if disk.read(paths::VERIFY, 0, 1)?.is_some() {
            // Opening the log has read all of it. If the state is readable too, the mismatch was not on the
            // disk.
            state.view()?.digest(&[])?;
            disk.remove(paths::VERIFY)?;
        }
        let snapshots = Snapshots::open(disk, state.clone(), directory.identity().incarnation)?;
        Ok(Self { log, state, snapshots, directory })
    }

    /// [`Store::create`] in a directory of the file system.
    pub async fn create_in(path: &Path, cluster: Uuid, member: u64) -> Result<Self, Error> {
        Self::create(RocksDisk::open(path)?, cluster, member).await
    }

    /// [`Store::open`] in a directory of the file system.
    pub fn open_in(path: &Path, expect: Expect) -> Result<Self, Error> {
        Self::open(RocksDisk::open(path)?, expect)
    }

    /// Returns the member's identity.
    pub fn identity(&self) -> &Identity {
        self.directory.identity()
    }

    /// Makes everything durable. A graceful stop calls this last, so that the next start has nothing to
    /// replay.
    pub async fn flush(&self) -> Result<(), Error> {
        self.log.flush().await?;
        self.state.flush().await
    }

    /// Returns the engines' statistics.
    pub fn counters(&self) -> StoreCounters {
        StoreCounters { log: self.log.counters(), state: self.state.counters() }
    }
}

/// Creates the empty databases of a new directory, and returns the log's and the state's.
pub(crate) async fn create_engines(disk: &dyn Disk) -> Result<(Arc<dyn Engine>, Arc<dyn Engine>), Error> {
    let log = disk.engine(paths::LOG, Kind::Log, Open::Create)?;
    crate::log::create(&*log).await?;
    let directory = paths::state(1);
    let state = disk.engine(&directory, Kind::State, Open::Create)?;
    crate::state::create(&*state).await?;
    pointer::write(disk, &directory)?;
    Ok((log, state))
}

fn check(disk: &Arc<dyn Disk>, log: &Log, state: &State) -> Result<(), Error> {
    let applied = state.applied().map_or(0, |mark| mark.index);
    let damaged = |reason: String| Err(Error::Damaged { directory: disk.name(), reason: reason.into() });
    if let Some(purged) = log.purged().filter(|mark| mark.index > applied) {
        return damaged(format!(
            "the state ends at entry {applied}, but the log begins after entry {}",
            purged.index
        ));
    }
    let last = log.last_index().max(applied);
    if let Some(committed) = log.committed().filter(|mark| mark.index > last) {
        return damaged(format!(
            "the log ends at entry {last}, but entries up to {} were acknowledged",
            committed.index
        ));
    }
    Ok(())
}
