//! Counts the tasks that wait for something.

use std::sync::atomic::{AtomicU32, Ordering};

/// The number of waiting tasks.
#[derive(Debug, Default)]
pub(crate) struct Waiters(AtomicU32);

/// Counts one task until it is dropped, so that a cancelled wait ends too.
pub(crate) struct Waiter<'a> {
    waiters: &'a Waiters,
    /// The number of tasks that were waiting already.
    pub(crate) ahead: u32,
}

impl Waiters {
    pub(crate) fn enter(&self) -> Waiter<'_> {
        Waiter { waiters: self, ahead: self.0.fetch_add(1, Ordering::Relaxed) }
    }

    pub(crate) fn count(&self) -> u32 {
        self.0.load(Ordering::Relaxed)
    }
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        self.waiters.0.fetch_sub(1, Ordering::Relaxed);
    }
}
