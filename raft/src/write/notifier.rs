//! Wakes the dispatcher once for all writes that are ready at the same time.
//!
//! Raft's thread has the higher priority. Woken immediately, it would preempt the first of many requests and
//! send it in a batch of one. So the first caller yields to its runtime before it notifies, and callers that
//! arrive meanwhile rely on that notification. No timer is involved.

use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::Notify;

/// A [`Notify`] that merges concurrent notifications.
#[derive(Debug, Default)]
pub(crate) struct CoalescingNotifier {
    notify: Notify,
    /// Set while a caller has yielded and is about to notify.
    scheduled: AtomicBool,
}

impl CoalescingNotifier {
    /// Wakes the dispatcher immediately.
    pub(crate) fn notify_now(&self) {
        self.notify.notify_one();
    }

    /// Wakes the dispatcher after one yield, so that concurrent writes share a batch. Cancel safe: the
    /// wake-up is sent on drop.
    pub(crate) async fn notify_coalesced(&self) {
        if !self.scheduled.swap(true, Ordering::AcqRel) {
            let _guard = NotifyOnDrop(self);
            tokio::task::yield_now().await;
        }
    }

    /// Waits for a notification. Returns immediately if one was sent since the last call.
    pub(crate) async fn notified(&self) {
        self.notify.notified().await;
    }
}

struct NotifyOnDrop<'a>(&'a CoalescingNotifier);

impl Drop for NotifyOnDrop<'_> {
    fn drop(&mut self) {
        // Clear first: a caller that still saw the flag has then queued its write before the notification.
        self.0.scheduled.swap(false, Ordering::AcqRel);
        self.0.notify_now();
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn first_caller_notifies_even_if_cancelled() {
        let notifier = CoalescingNotifier::default();
        let notified = || notifier.notified().now_or_never().is_some();
        let mut first = Box::pin(notifier.notify_coalesced());
        assert!(futures::poll!(&mut first).is_pending());
        notifier.notify_coalesced().await;
        assert!(!notified());
        drop(first);
        assert!(notified() && !notified());
        notifier.notify_coalesced().await;
        assert!(notified());
    }
}
