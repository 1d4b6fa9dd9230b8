//! Throttles the first polls when a member is assigned many clusters at once.
//!
//! A failover or restart assigns hundreds of clusters in one entry, and each worker starts with a poll.
//! Polling all idle clusters at once would delay those with an interrupted operation. So a cluster with an
//! open operation starts at once, and the others wait for a permit, at most [`PATIENCE`] and [`SPACING`] for
//! each one ahead of them.
//!
//! This affects only the order: a worker still needs a lease, stops waiting when an operation is accepted,
//! and polls before its first step.

use std::{sync::Arc, time::Duration};

use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::timeout,
};

use crate::waiters::Waiters;

/// Concurrent first polls of idle clusters: several hundred per second at 20 ms per call, without crowding
/// out operations.
const AT_A_TIME: usize = 16;

/// Longest wait for a permit, so that an unresponsive backend cannot block other clusters.
const PATIENCE: Duration = Duration::from_secs(2);

/// The distance between the timeouts of successive waiters. With one timeout for all, tens of thousands would
/// poll in the same instant.
const SPACING: Duration = Duration::from_millis(2);

/// The throttle shared by all workers of a member.
#[derive(Clone, Debug)]
pub(crate) struct StartupThrottle {
    permits: Arc<Semaphore>,
    waiting: Arc<Waiters>,
}

/// Permission for a first poll, released on drop.
pub(crate) type Permit = OwnedSemaphorePermit;

impl Default for StartupThrottle {
    fn default() -> Self {
        Self { permits: Arc::new(Semaphore::new(AT_A_TIME)), waiting: Arc::default() }
    }
}

impl StartupThrottle {
    /// Waits for a permit; `None` on timeout. Cancel safe.
    pub(crate) async fn acquire(&self) -> Option<Permit> {
        let waiter = self.waiting.enter();
        timeout(PATIENCE + SPACING * waiter.ahead, Arc::clone(&self.permits).acquire_owned()).await.ok()?.ok()
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn limits_concurrent_polls_with_a_bounded_wait() {
        let throttle = StartupThrottle::default();
        let began = Instant::now();
        let mut looking = Vec::new();
        for _ in 0..AT_A_TIME {
            looking.push(throttle.acquire().await);
        }
        assert_eq!(began.elapsed(), Duration::ZERO);
        let (next, ()) = tokio::join!(throttle.acquire(), async { drop(looking.pop()) });
        assert_eq!(began.elapsed(), Duration::ZERO, "a place that became free is taken at once");
        assert!(next.is_some());
        assert!(throttle.acquire().await.is_none());
        assert!(began.elapsed() >= PATIENCE && began.elapsed() < PATIENCE * 2, "{:?}", began.elapsed());
    }

    #[tokio::test(start_paused = true)]
    async fn waiters_time_out_one_after_another() {
        let throttle = StartupThrottle::default();
        let began = Instant::now();
        let _hanging = throttle.permits.acquire_many(AT_A_TIME.try_into().unwrap()).await;
        let wait = async || throttle.acquire().await.is_none().then(|| began.elapsed());
        let waited = futures::future::join_all((0..1000).map(|_| wait())).await;
        assert_eq!(waited, (0..1000).map(|ahead| Some(PATIENCE + SPACING * ahead)).collect::<Vec<_>>());
        assert_eq!(throttle.waiting.count(), 0);
    }
}
