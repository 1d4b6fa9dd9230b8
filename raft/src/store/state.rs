//! A member's open storage and its health.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, atomic::AtomicU64};

use storage::{DataDirectory, Disk, Log, State};
use tokio::sync::broadcast;

use crate::{
    Committed, Settings,
    store::{
        checkpoints::Checkpoints, loss::LossAlarms, repair_state::RepairState, space::SpaceAlarm,
        survey::Survey,
    },
};

/// The store's part of the member's state.
pub(crate) struct StoreState {
    pub(crate) log: Log,
    pub(crate) state: State,
    pub(crate) disk: Arc<dyn Disk>,
    directory: Mutex<DataDirectory>,
    pub(crate) repair: RepairState,
    pub(crate) survey: Survey,
    pub(crate) losses: LossAlarms,
    pub(crate) space: SpaceAlarm,
    pub(crate) checkpoints: Checkpoints,
    pub(crate) changes: broadcast::Sender<Arc<Committed>>,
    /// The log index of the newest snapshot that was built or installed here.
    pub(crate) snapshot_index: AtomicU64,
    /// The proposals beyond the first of each entry that were applied since the last compaction.
    pub(crate) bundled: AtomicU64,
}

impl StoreState {
    pub(crate) fn new(settings: &Settings, directory: DataDirectory, log: Log, state: State) -> Self {
        Self {
            log,
            state,
            disk: directory.disk(),
            directory: Mutex::new(directory),
            repair: RepairState::default(),
            survey: Survey::default(),
            losses: LossAlarms::default(),
            space: SpaceAlarm::default(),
            checkpoints: Checkpoints::default(),
            changes: broadcast::Sender::new(settings.changes_capacity),
            snapshot_index: AtomicU64::new(0),
            bundled: AtomicU64::new(0),
        }
    }

    pub(crate) fn directory(&self) -> MutexGuard<'_, DataDirectory> {
        self.directory.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
