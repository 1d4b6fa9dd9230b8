//! How callers wake the front task: once for all that are ready at the same moment.
//!
//! Raft's thread goes before the others. Woken at once, it would take the processor from the first of many requests and send that one alone. So
//! the first caller lets its runtime go through what else is ready, and rings then; those that come meanwhile rely on it. No time is waited for.

use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::Notify;

/// See the module.
#[derive(Debug, Default)]
pub(crate) struct Bell {
    notify: Notify,
    /// Somebody is about to ring.
    promised: AtomicBool,
}

impl Bell {
    /// Wakes the front task now.
    pub(crate) fn ring(&self) {
        self.notify.notify_one();
    }

    /// Has the front task woken for what the caller has just queued, also if the caller goes away while this waits.
    pub(crate) async fn ring_together(&self) {
        if !self.promised.swap(true, Ordering::AcqRel) {
            let _promise = Promise(self);
            tokio::task::yield_now().await;
        }
    }

    /// Until it rings, or at once if it has since the last time.
    pub(crate) async fn rung(&self) {
        self.notify.notified().await;
    }
}

struct Promise<'a>(&'a Bell);

impl Drop for Promise<'_> {
    fn drop(&mut self) {
        // In this order: whoever has still seen the promise has queued before the ring.
        self.0.promised.swap(false, Ordering::AcqRel);
        self.0.ring();
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn the_first_caller_rings_for_all_even_if_it_goes_away() {
        let bell = Bell::default();
        let rung = || bell.rung().now_or_never().is_some();
        let mut first = Box::pin(bell.ring_together());
        assert!(futures::poll!(&mut first).is_pending());
        bell.ring_together().await;
        assert!(!rung());
        drop(first);
        assert!(rung() && !rung());
        bell.ring_together().await;
        assert!(rung());
    }
}
