//! The adaptive interval between polls of a cluster. Pure.
//!
//! A cluster that just changed or is unhealthy is polled often; the interval of an unchanged one doubles up to a limit. So a thousand idle
//! clusters cause little load. The caller adds jitter.
//!
//! Engine events bring the next poll forward ([`hinted`]), but not within a second of the last one, and not so often that polls take more
//! than a fifth of the time: the worker starts no step during a poll.

use std::time::Duration;

/// Minimum time between a poll and one triggered by an event.
const APART: Duration = Duration::from_secs(1);

/// Returns the delay from an event to the poll. `since` is the time since the last poll, `took` its duration.
pub fn hinted(since: Duration, took: Duration) -> Duration {
    APART.max(took.saturating_mul(4)).saturating_sub(since)
}

/// The outcome of a poll.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PollOutcome {
    /// Something changed.
    Changed,
    /// Unchanged and healthy.
    Unchanged,
    /// Unchanged and unhealthy.
    Unhealthy,
}

/// The current poll interval of one cluster.
#[derive(Clone, Copy, Debug)]
pub struct PollInterval {
    least: Duration,
    most: Duration,
    now: Duration,
}

impl PollInterval {
    /// Starts at the shortest interval, `least`.
    pub fn new(least: Duration, most: Duration) -> Self {
        Self { least, most: most.max(least), now: least }
    }

    /// Returns the delay until the next poll.
    pub fn after(&mut self, outcome: PollOutcome) -> Duration {
        self.now = match outcome {
            PollOutcome::Changed => self.least,
            PollOutcome::Unchanged => (self.now * 2).min(self.most),
            // Users are waiting for it to recover.
            PollOutcome::Unhealthy => (self.now * 2).min(self.most / 2).max(self.least),
        };
        self.now
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn s(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[test]
    fn interval_grows_when_idle_and_resets_on_change() {
        let mut poll_interval = PollInterval::new(s(10), s(60));
        let times: Vec<_> = (0..5).map(|_| poll_interval.after(PollOutcome::Unchanged)).collect();
        assert_eq!(times, [s(20), s(40), s(60), s(60), s(60)]);
        assert_eq!(poll_interval.after(PollOutcome::Changed), s(10));
        assert_eq!(poll_interval.after(PollOutcome::Unchanged), s(20));
    }

    #[test]
    fn hint_polls_immediately_unless_last_poll_was_recent_or_slow() {
        assert_eq!(hinted(s(7), Duration::ZERO), Duration::ZERO);
        assert_eq!(hinted(Duration::ZERO, Duration::ZERO), s(1));
        assert_eq!(hinted(s(3), s(5)), s(17), "a fifth of the time");
    }

    #[test]
    fn unhealthy_clusters_are_polled_more_often() {
        let mut poll_interval = PollInterval::new(s(10), s(60));
        assert_eq!(
            [
                poll_interval.after(PollOutcome::Unhealthy),
                poll_interval.after(PollOutcome::Unhealthy),
                poll_interval.after(PollOutcome::Unhealthy)
            ],
            [s(20), s(30), s(30)]
        );
        assert_eq!(poll_interval.after(PollOutcome::Unchanged), s(60));
        let mut short = PollInterval::new(s(10), s(5));
        assert_eq!(
            (short.after(PollOutcome::Unhealthy), short.after(PollOutcome::Unchanged)),
            (s(10), s(10)),
            "the bounds are sound in any order"
        );
    }
}
