//! Token-bucket rate limiting.
//!
//! A bucket is stored as the instant at which it is full again. Each request advances it by one refill
//! interval, and is rejected if that would put it more than a whole burst ahead. So there is no refill task,
//! and full buckets need not be stored.

use std::{
    hash::Hash,
    num::NonZeroUsize,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use lru::LruCache;
use tokio::time::Instant;

/// The most sources or projects tracked. The least recently used is evicted.
const BUCKETS_MAX: NonZeroUsize = NonZeroUsize::new(65_536).unwrap();

/// A rate limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rate {
    /// Sustained requests per second.
    pub per_second: u32,
    /// Requests allowed at once after an idle period.
    pub burst: u32,
}

impl Rate {
    /// The time to refill one token.
    fn interval(self) -> Duration {
        Duration::from_secs(1) / self.per_second.max(1)
    }
}

/// One bucket per key. Unlimited if there is no rate. Clones share the buckets.
#[derive(Clone, Debug)]
pub(super) struct Buckets<K: Hash + Eq> {
    rate: Option<Rate>,
    full_at: Arc<Mutex<LruCache<K, Instant>>>,
}

impl<K: Hash + Eq + Clone> Buckets<K> {
    pub(super) fn new(rate: Option<Rate>) -> Self {
        Self { rate, full_at: Arc::new(Mutex::new(LruCache::new(BUCKETS_MAX))) }
    }

    /// Returns the same buckets if the rate is unchanged, and full ones otherwise: a debt at a low rate would
    /// outlast a raised limit.
    pub(super) fn with_rate(&self, rate: Option<Rate>) -> Self {
        if rate == self.rate { self.clone() } else { Self::new(rate) }
    }

    /// Whether a limit is configured.
    pub(super) const fn counts(&self) -> bool {
        self.rate.is_some()
    }

    /// Takes a token, or returns the time until one is available.
    pub(super) fn take(&self, key: &K) -> Result<(), Duration> {
        let Some(rate) = self.rate else { return Ok(()) };
        let now = Instant::now();
        let interval = rate.interval();
        let mut full_at = self.full_at.lock().unwrap_or_else(PoisonError::into_inner);
        let bucket = full_at.get_or_insert_mut(key.clone(), || now);
        let after = (*bucket).max(now) + interval;
        let wait = after.duration_since(now).saturating_sub(interval * rate.burst.max(1));
        if wait.is_zero() {
            *bucket = after;
            return Ok(());
        }
        Err(wait)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RATE: Rate = Rate { per_second: 10, burst: 5 };

    fn taken(buckets: &Buckets<u8>, key: u8, times: u32) -> u32 {
        (0..times).map(|_| u32::from(buckets.take(&key).is_ok())).sum()
    }

    #[tokio::test(start_paused = true)]
    async fn allows_a_burst_then_the_rate() {
        let buckets = Buckets::new(Some(RATE));
        assert_eq!(taken(&buckets, 1, 100), 5);
        assert_eq!(buckets.take(&1), Err(Duration::from_millis(100)));
        assert_eq!(taken(&buckets, 2, 100), 5, "another one has a bucket of its own");
        let mut passed = 0;
        for _ in 0..100 {
            tokio::time::advance(Duration::from_millis(20)).await;
            passed += taken(&buckets, 1, 3);
        }
        assert_eq!(passed, 20, "two seconds at ten a second");
        tokio::time::advance(Duration::from_secs(3600)).await;
        assert_eq!(taken(&buckets, 1, 100), 5, "a long rest gives one burst and no more");
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_changed_rate_refills_the_buckets() {
        let buckets = Buckets::new(Some(RATE));
        assert_eq!(taken(&buckets, 1, 100), 5);
        assert_eq!(taken(&buckets.with_rate(Some(RATE)), 1, 100), 0);
        assert_eq!(taken(&buckets.with_rate(Some(Rate { burst: 7, ..RATE })), 1, 100), 7);
    }

    #[tokio::test(start_paused = true)]
    async fn without_a_rate_nothing_is_counted() {
        let buckets = Buckets::new(None);
        assert_eq!(taken(&buckets, 1, 1000), 1000);
        assert!(!buckets.counts());
    }

    #[tokio::test(start_paused = true)]
    async fn tracked_keys_are_bounded() {
        let buckets = Buckets::new(Some(RATE));
        for key in 0..u32::try_from(BUCKETS_MAX.get()).unwrap() + 10 {
            assert!(buckets.take(&key).is_ok());
        }
        assert_eq!(buckets.full_at.lock().unwrap().len(), BUCKETS_MAX.get());
    }
}
