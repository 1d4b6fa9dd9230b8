//! The applied index, and the tasks waiting for it to advance.
//!
//! Waiters are ordered by index, so an apply wakes only those whose entry it covers. A cancelled waiter is
//! removed, because an index supplied by a client may never be reached.

use std::{
    collections::BTreeMap,
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
};

use tokio::sync::oneshot;

/// A callback that runs when an index has been applied.
pub(crate) type Reached = Box<dyn FnOnce(u64) + Send>;

#[derive(Default, derive_more::Debug)]
#[debug("Progress({applied:?}, ..)")]
pub(crate) struct Progress {
    applied: AtomicU64,
    waiting: Mutex<Waiting>,
}

/// Orders the waiters.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct WaiterKey {
    index: u64,
    arrival: u64,
}

#[derive(Default)]
struct Waiting {
    reached: BTreeMap<WaiterKey, Reached>,
    /// The arrival number of the next waiter.
    next_id: u64,
}

impl Progress {
    pub(crate) fn new(applied: u64) -> Self {
        Self { applied: AtomicU64::new(applied), waiting: Mutex::default() }
    }

    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The last applied index: the state shows at least this.
    pub(crate) fn applied(&self) -> u64 {
        self.applied.load(Ordering::Acquire)
    }

    /// Publishes that everything up to `index` is visible in the state, and runs the callbacks that waited
    /// for it.
    pub(crate) fn advance(&self, index: u64) {
        let ready = {
            let mut waiting = self.waiting();
            self.applied.store(index, Ordering::Release);
            let later = match index.checked_add(1) {
                Some(next) => waiting.reached.split_off(&WaiterKey { index: next, arrival: 0 }),
                None => BTreeMap::new(),
            };
            std::mem::replace(&mut waiting.reached, later)
        };
        for reached in ready.into_values() {
            reached(index);
        }
    }

    /// Calls `reached` with the applied index once `index` is applied, possibly immediately. Returns the
    /// waiter's key if it has to wait.
    pub(crate) fn when(&self, index: u64, reached: Reached) -> Option<WaiterKey> {
        let mut waiting = self.waiting();
        let applied = self.applied.load(Ordering::Acquire);
        if applied >= index {
            drop(waiting);
            reached(applied);
            return None;
        }
        let key = WaiterKey { index, arrival: waiting.next_id };
        waiting.next_id += 1;
        waiting.reached.insert(key, reached);
        Some(key)
    }

    /// Waits until `index` is applied. Returns `false` if it never will be. Cancel safe.
    pub(crate) async fn reached(&self, index: u64) -> bool {
        let (sender, receiver) = oneshot::channel();
        // The receiver is gone if its deadline has passed.
        let wake = move |_| sender.send(()).unwrap_or(());
        let key = self.when(index, Box::new(wake));
        let _guard = RemoveOnDrop { progress: self, key };
        receiver.await.is_ok()
    }
}

/// Removes a cancelled waiter.
struct RemoveOnDrop<'a> {
    progress: &'a Progress,
    key: Option<WaiterKey>,
}

impl Drop for RemoveOnDrop<'_> {
    fn drop(&mut self) {
        if let Some(key) = self.key {
            self.progress.waiting().reached.remove(&key);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn wakes_those_whose_index_was_reached() {
        let progress = Progress::new(3);
        assert!(progress.reached(2).await);
        let mut five = Box::pin(progress.reached(5));
        let mut six = Box::pin(progress.reached(6));
        assert_eq!(((&mut five).now_or_never(), (&mut six).now_or_never()), (None, None));
        progress.advance(4);
        assert_eq!((&mut five).now_or_never(), None);
        progress.advance(5);
        assert!(five.await);
        assert_eq!(six.now_or_never(), None);
        assert_eq!(progress.applied(), 5);
    }

    #[tokio::test]
    async fn cancelled_waiter_is_removed() {
        let progress = Progress::new(3);
        assert_eq!(progress.reached(u64::MAX).now_or_never(), None);
        assert!(progress.waiting().reached.is_empty());
    }
}
