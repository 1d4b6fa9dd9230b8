//! Bounds a member's concurrent polls of idle clusters.
//!
//! Without a bound, a member that falls behind opens a connection for every overdue poll, and falls behind
//! further. With one, overdue polls wait their turn and cost nothing meanwhile. Polls for an operation or a
//! client's request never wait.

use std::{sync::Arc, time::Duration};

use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::timeout,
};

use crate::waiters::Waiters;

/// Concurrent polls: 2,500 per second at 50 ms each, which is about as many as one core can make.
const SLOTS: usize = 128;

/// A poll that takes longer continues without its slot, so that unresponsive backends cannot keep the others
/// from being polled.
const MAX_SLOT_TIME: Duration = Duration::from_secs(1);

/// The slots shared by all workers of a member.
#[derive(Debug)]
pub(crate) struct PollLimiter(Arc<Semaphore>);

/// Permission for one poll, released on drop.
pub(crate) type Slot = OwnedSemaphorePermit;

impl Default for PollLimiter {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(SLOTS)))
    }
}

impl PollLimiter {
    /// Takes a slot if one is free.
    pub(crate) fn try_acquire(&self) -> Option<Slot> {
        Arc::clone(&self.0).try_acquire_owned().ok()
    }

    /// Waits for a slot in order of arrival, counted in `waiters`. Cancel safe.
    pub(crate) async fn acquire(&self, waiters: &Waiters) -> Option<Slot> {
        let _waiter = waiters.enter();
        Arc::clone(&self.0).acquire_owned().await.ok()
    }
}

/// Runs `poll`, and releases its slot when it ends or after [`MAX_SLOT_TIME`].
pub(crate) async fn run_in_slot<F: Future + Unpin>(slot: Option<Slot>, mut poll: F) -> F::Output {
    if let Some(_slot) = slot
        && let Ok(output) = timeout(MAX_SLOT_TIME, &mut poll).await
    {
        return output;
    }
    poll.await
}
