//! Runs openraft's storage test suite on RocksDB and on the simulated disk.

use std::sync::Arc;

use openraft::{
    StorageError,
    testing::log::{StoreBuilder, Suite},
};
use storage::{Disk, RocksDisk, SimDisk, Store};
use tempfile::TempDir;
use uuid::Uuid;

use crate::{
    Settings,
    codec::AppliedRecord,
    platform::{Executor, OsRandom, OsWallClock, Platform, Tcp},
    shared::{Parts, Shared},
    store::{log_store::LogStore, state_machine::StateMachine},
    tasks::Tasks,
    types::Types,
};

fn platform() -> Platform {
    let executor = Executor::current().unwrap();
    Platform {
        rng: Arc::new(OsRandom),
        wall: Arc::new(OsWallClock),
        network: Arc::new(Tcp),
        raft: executor.clone(),
        rest: executor,
    }
}

async fn open(disk: Arc<dyn Disk>) -> (LogStore, StateMachine) {
    let Store { log, state, snapshots, directory } =
        Store::create(disk, Uuid::from_u128(1), 1).await.unwrap();
    let platform = platform();
    let tasks = Arc::new(Tasks::new(platform.raft.clone(), 1));
    let applied = AppliedRecord::default();
    let parts = Parts {
        directory,
        settings: Settings::default(),
        platform,
        log,
        state,
        applied,
        clock: Default::default(),
        tasks,
    };
    let shared = Arc::new(Shared::new(parts));
    (LogStore::new(shared.clone()), StateMachine::new(shared, snapshots).unwrap().with_gaps())
}

/// One type for both disks, because the suite is generic and takes long to compile.
enum Builder {
    RocksDb,
    Simulated,
}

impl StoreBuilder<Types, LogStore, StateMachine, (TempDir, SimDisk)> for Builder {
    async fn build(&self) -> Result<((TempDir, SimDisk), LogStore, StateMachine), StorageError<Types>> {
        let directory = tempfile::tempdir().unwrap();
        let simulated = SimDisk::new(7);
        let disk: Arc<dyn Disk> = match self {
            Self::RocksDb => RocksDisk::open(directory.path().join("data")).unwrap(),
            Self::Simulated => simulated.attach(),
        };
        let (log, machine) = open(disk).await;
        Ok(((directory, simulated), log, machine))
    }
}

#[tokio::test]
async fn the_suite_passes_on_rocksdb() {
    Suite::test_all(Builder::RocksDb).await.unwrap();
}

#[tokio::test]
async fn the_suite_passes_on_the_simulated_disk() {
    Suite::test_all(Builder::Simulated).await.unwrap();
}
