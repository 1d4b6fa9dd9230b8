//! Throttles the first polls when a member is assigned many clusters at once.
//!
//! A failover or restart assigns hundreds of clusters in one entry, and each worker starts with a poll.
//! Polling all idle clusters at once would delay those with an interrupted operation. So a cluster with an
//! open operation starts at once, and the others wait for a permit, for [`PATIENCE`] and [`SPACING`] for
//! each one ahead of them. While the queue moves, they wait longer.
//!
//! This affects only the order: a worker still needs a lease, stops waiting when an operation is accepted,
//! and polls before its first step.

use std::{
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::{Instant, timeout_at},
};

use crate::waiters::Waiters;

/// Concurrent first polls of idle clusters: several hundred per second at 20 ms per call, without crowding
/// out operations.
const AT_A_TIME: usize = 16;

/// This many watches are opened in the place of one poll.
const WATCHES_PER_POLL: u8 = 4;

/// Longest wait for a permit, so that an unresponsive backend cannot block other clusters.
const PATIENCE: Duration = Duration::from_secs(2);

/// The distance between the timeouts of successive waiters. With one timeout for all, tens of thousands would
/// poll in the same instant.
const SPACING: Duration = Duration::from_millis(2);

/// Each permit that is granted extends the others' wait by this much. A queue that moves is limited by the
/// processor, and leaving it would only delay the urgent polls.
const CREDIT: Duration = Duration::from_millis(20);

/// What a worker waits for.
#[derive(Clone, Copy)]
pub(crate) enum Turn {
    Watch,
    Poll,
}

impl Turn {
    fn permits(self) -> u32 {
        match self {
            Self::Watch => 1,
            Self::Poll => WATCHES_PER_POLL.into(),
        }
    }
}

/// The throttle shared by all workers of a member. Both kinds of turns are in one queue.
#[derive(Clone, Debug)]
pub(crate) struct StartupThrottle {
    permits: Arc<Semaphore>,
    waiting: Arc<Waiters>,
    /// The number of waits that have ended with a permit. It wraps around.
    granted: Arc<AtomicU32>,
}

/// Permission for a turn, released on drop.
pub(crate) type Permit = OwnedSemaphorePermit;

impl Default for StartupThrottle {
    fn default() -> Self {
        let permits = Arc::new(Semaphore::new(AT_A_TIME * usize::from(WATCHES_PER_POLL)));
        Self { permits, waiting: Arc::default(), granted: Arc::default() }
    }
}

impl StartupThrottle {
    /// Takes the permit for a poll if one is free.
    pub(crate) fn try_acquire(&self) -> Option<Permit> {
        Arc::clone(&self.permits).try_acquire_many_owned(Turn::Poll.permits()).ok()
    }

    /// Waits for a permit; `None` on timeout. Cancel safe.
    pub(crate) async fn acquire(&self, turn: Turn) -> Option<Permit> {
        let waiter = self.waiting.enter();
        let granted_before = self.granted.load(Ordering::Relaxed);
        let if_stalled = Instant::now() + PATIENCE + SPACING * waiter.ahead;
        let deadline = || {
            let granted_since = self.granted.load(Ordering::Relaxed).wrapping_sub(granted_before);
            if_stalled + CREDIT * granted_since
        };
        let mut permit = pin!(Arc::clone(&self.permits).acquire_many_owned(turn.permits()));
        while Instant::now() < deadline() {
            if let Ok(permit) = timeout_at(deadline(), &mut permit).await {
                self.granted.fetch_add(1, Ordering::Relaxed);
                return permit.ok();
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn limits_concurrent_polls_with_a_bounded_wait() {
        let throttle = StartupThrottle::default();
        let began = Instant::now();
        let mut looking = Vec::new();
        for _ in 0..AT_A_TIME {
            looking.push(throttle.acquire(Turn::Poll).await);
        }
        assert_eq!(began.elapsed(), Duration::ZERO);
        let (next, ()) = tokio::join!(throttle.acquire(Turn::Poll), async { drop(looking.pop()) });
        assert_eq!(began.elapsed(), Duration::ZERO, "a place that became free is taken at once");
        assert!(next.is_some());
        assert!(throttle.acquire(Turn::Poll).await.is_none());
        assert!(began.elapsed() >= PATIENCE && began.elapsed() < PATIENCE * 2, "{:?}", began.elapsed());
    }

    #[tokio::test(start_paused = true)]
    async fn nobody_leaves_a_queue_that_moves() {
        let throttle = StartupThrottle::default();
        let poll = async || {
            let permit = throttle.acquire(Turn::Poll).await;
            tokio::time::sleep(Duration::from_millis(200)).await;
            permit.is_some()
        };
        let had_permits = futures::future::join_all((0..1000).map(|_| poll())).await;
        assert_eq!(had_permits, [true; 1000]);
    }

    #[tokio::test(start_paused = true)]
    async fn waiters_time_out_one_after_another() {
        let throttle = StartupThrottle::default();
        let began = Instant::now();
        let _hanging = Vec::from_iter(std::iter::from_fn(|| throttle.try_acquire()));
        let wait = async || throttle.acquire(Turn::Poll).await.is_none().then(|| began.elapsed());
        let waited = futures::future::join_all((0..1000).map(|_| wait())).await;
        assert_eq!(waited, (0..1000).map(|ahead| Some(PATIENCE + SPACING * ahead)).collect::<Vec<_>>());
        assert_eq!(throttle.waiting.count(), 0);
    }
}
