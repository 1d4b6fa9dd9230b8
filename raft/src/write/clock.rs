//! Log time: milliseconds since the Unix epoch that never go back and never jump.
//!
//! Log time is the timestamp of the last entry seen, plus the monotonic time elapsed since. The leader stamps proposals with it, so it
//! continues across leader changes regardless of wall clocks. The wall clock is read once, when the Raft group is bootstrapped. Log time
//! stands still while all members are stopped.

use std::sync::{Mutex, PoisonError};

use tokio::time::Instant;

#[derive(Debug)]
pub(crate) struct LogClock {
    anchor: Mutex<(u64, Instant)>,
}

impl LogClock {
    pub(crate) fn new(at_ms: u64) -> Self {
        Self { anchor: Mutex::new((at_ms, Instant::now())) }
    }

    /// Returns the current log time.
    pub(crate) fn now_ms(&self) -> u64 {
        let (at_ms, since) = *self.anchor.lock().unwrap_or_else(PoisonError::into_inner);
        at_ms.saturating_add(u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX))
    }

    /// Advances the clock to an entry's timestamp. Never moves it back.
    pub(crate) fn observe(&self, at_ms: u64) {
        let mut anchor = self.anchor.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        let current = anchor.0.saturating_add(u64::try_from((now - anchor.1).as_millis()).unwrap_or(u64::MAX));
        if at_ms > current {
            *anchor = (at_ms, now);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn clock_never_goes_back() {
        let clock = LogClock::new(1_000);
        tokio::time::advance(Duration::from_millis(50)).await;
        assert_eq!(clock.now_ms(), 1_050);
        clock.observe(1_010);
        assert_eq!(clock.now_ms(), 1_050);
        clock.observe(2_000);
        assert_eq!(clock.now_ms(), 2_000);
        tokio::time::advance(Duration::from_millis(5)).await;
        assert_eq!(clock.now_ms(), 2_005);
    }
}
