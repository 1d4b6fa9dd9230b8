//! What a member's schedule has achieved, for its conditions.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::metrics::Metrics;
use crate::base::{config::Schedule, last_error::LastError};

/// The state of one member's schedule. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct ScheduleState {
    pub(crate) save_error: LastError,
    pub(crate) copy_error: LastError,
    pub(super) metrics: Metrics,
    interval: Duration,
    started: Instant,
}

/// The same as another member learns it, in seconds.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct BackupAge {
    pub(crate) interval_s: u64,
    /// The age of the newest backup, if there is one.
    pub(crate) newest_s: Option<u64>,
    /// The time since the member's start.
    pub(crate) running_s: u64,
}

impl ScheduleState {
    pub(crate) fn new(schedule: &Schedule) -> Self {
        Self {
            save_error: LastError::default(),
            copy_error: LastError::default(),
            metrics: Metrics::default(),
            interval: schedule.interval,
            started: Instant::now(),
        }
    }

    pub(crate) fn age(&self, now_ms: u64) -> BackupAge {
        let newest = u64::try_from(self.metrics.last_success.get()).ok().filter(|second| *second > 0);
        BackupAge {
            interval_s: self.interval.as_secs(),
            newest_s: newest.map(|second| (now_ms / 1000).saturating_sub(second)),
            running_s: self.started.elapsed().as_secs(),
        }
    }
}
