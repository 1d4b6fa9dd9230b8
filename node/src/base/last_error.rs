//! The outcome of a background task's last attempt, for the member's conditions.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use tokio::time::Instant;

/// The reason why the last attempt has failed, if it has. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct LastError(Arc<Mutex<Option<(Instant, String)>>>);

impl LastError {
    /// Records an attempt; `None` is a success.
    pub(crate) fn set(&self, error: Option<String>) {
        *self.lock() = error.map(|error| (Instant::now(), error));
    }

    pub(crate) fn get(&self) -> Option<String> {
        self.within(Duration::MAX)
    }

    /// Ignores an older error, for a task that tries again only when it has work.
    pub(crate) fn within(&self, age: Duration) -> Option<String> {
        self.lock().clone().filter(|(at, _)| at.elapsed() <= age).map(|(_, error)| error)
    }

    fn lock(&self) -> MutexGuard<'_, Option<(Instant, String)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The errors that background tasks report by themselves.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reported {
    pub(crate) barbican_keys: LastError,
    pub(crate) audit_file: LastError,
    pub(crate) audit_webhook: LastError,
    pub(crate) traces: LastError,
    pub(crate) promotion: LastError,
}
