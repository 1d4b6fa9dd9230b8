//! Decides when a cluster is polled next. Pure: the caller supplies the time and the jitter.
//!
//! A cluster that just changed or is unhealthy is polled often; the interval of an unchanged one doubles up
//! to a limit. So a thousand idle clusters cause little load.
//!
//! Engine events bring the next poll forward, but not within a second of the last one, and not so often that
//! polls take more than a fifth of the time: the worker starts no step during a poll.

use std::time::Duration;

use tokio::time::Instant;

/// Minimum time between a poll and one triggered by an event.
const APART: Duration = Duration::from_secs(1);

/// The outcome of a poll.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PollOutcome {
    Changed,
    /// Unchanged and healthy.
    Unchanged,
    /// Unchanged and unhealthy.
    Unhealthy,
}

/// The poll times of one cluster.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PollSchedule {
    least: Duration,
    most: Duration,
    interval: Duration,
    due: Instant,
    last_end: Instant,
    last_duration: Duration,
    /// Consecutive polls that timed out.
    timeouts: u32,
}

impl PollSchedule {
    /// The first poll is due at once.
    pub(crate) fn new(now: Instant, least: Duration, most: Duration) -> Self {
        Self {
            least,
            most: most.max(least),
            interval: least,
            due: now,
            last_end: now,
            last_duration: Duration::ZERO,
            timeouts: 0,
        }
    }

    pub(crate) const fn due(&self) -> Instant {
        self.due
    }

    /// Sets the time of the next poll in case this one is interrupted, or has no outcome.
    pub(crate) fn begin(&mut self, now: Instant, jittered: impl FnOnce(Duration) -> Duration) {
        self.due = now + jittered(self.least);
    }

    /// Records how long the backend took to respond.
    pub(crate) fn responded(&mut self, began: Instant, now: Instant) {
        self.last_end = now;
        self.last_duration = now.saturating_duration_since(began);
    }

    /// Returns whether a poll's result counts. A single timeout does not, and the next poll follows at the
    /// shortest interval.
    pub(crate) const fn accepts(&mut self, timed_out: bool) -> bool {
        self.timeouts = if timed_out { self.timeouts.saturating_add(1) } else { 0 };
        self.timeouts != 1
    }

    /// Sets the time of the next poll from the outcome of this one.
    pub(crate) fn finish(
        &mut self,
        outcome: PollOutcome,
        now: Instant,
        jittered: impl FnOnce(Duration) -> Duration,
    ) {
        self.interval = match outcome {
            PollOutcome::Changed => self.least,
            PollOutcome::Unchanged => (self.interval * 2).min(self.most),
            // Users are waiting for it to recover.
            PollOutcome::Unhealthy => (self.interval * 2).min(self.most / 2).max(self.least),
        };
        self.due = now + jittered(self.interval);
    }

    /// Brings the next poll forward after an engine event.
    pub(crate) fn hint(&mut self, now: Instant, jitter: Duration) {
        let earliest = self.last_end + APART.max(self.last_duration.saturating_mul(4));
        self.due = self.due.min(earliest.max(now) + jitter);
    }

    /// Brings the next poll forward to the shortest interval, because an operation waits for its result.
    pub(crate) fn expedite(&mut self) {
        self.due = self.due.min(self.last_end + self.least);
    }
}

#[cfg(test)]
mod tests {
    use std::convert::identity;

    use super::{PollOutcome::*, *};

    const fn s(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    /// Returns the interval in seconds after each outcome.
    fn intervals<const N: usize>(least: u64, most: u64, outcomes: [PollOutcome; N]) -> [u64; N] {
        let now = Instant::now();
        let mut schedule = PollSchedule::new(now, s(least), s(most));
        outcomes.map(|outcome| {
            schedule.finish(outcome, now, identity);
            (schedule.due() - now).as_secs()
        })
    }

    /// Returns a schedule whose last poll took `duration` and ended at `end`. The next is due 40 s later.
    fn idle(end: Instant, duration: Duration) -> PollSchedule {
        let mut schedule = PollSchedule::new(end - duration, s(20), s(60));
        schedule.responded(end - duration, end);
        schedule.finish(Unchanged, end, identity);
        schedule
    }

    #[test]
    fn interval_grows_when_idle_and_resets_on_change() {
        assert_eq!(
            intervals(10, 60, [Unchanged, Unchanged, Unchanged, Unchanged, Changed, Unchanged]),
            [20, 40, 60, 60, 10, 20]
        );
    }

    #[test]
    fn unhealthy_clusters_are_polled_more_often() {
        assert_eq!(intervals(10, 60, [Unhealthy, Unhealthy, Unhealthy, Unchanged]), [20, 30, 30, 60]);
        assert_eq!(intervals(10, 5, [Unhealthy, Unchanged]), [10, 10], "the bounds are sound in any order");
    }

    #[test]
    fn hint_polls_immediately_unless_last_poll_was_recent_or_slow() {
        let end = Instant::now() + s(100);
        let delay = |since, duration| {
            let mut schedule = idle(end, s(duration));
            schedule.hint(end + s(since), Duration::ZERO);
            (schedule.due() - (end + s(since))).as_secs()
        };
        assert_eq!([delay(7, 0), delay(0, 0), delay(3, 5)], [0, 1, 17]);
        assert_eq!(delay(0, 15), 40, "a hint never postpones a poll");
    }

    #[test]
    fn an_interrupted_or_awaited_poll_follows_at_the_shortest_interval() {
        let end = Instant::now();
        let mut interrupted = idle(end, Duration::ZERO);
        let mut awaited = idle(end, Duration::ZERO);
        interrupted.begin(end + s(40), identity);
        awaited.expedite();
        assert_eq!((interrupted.due() - end, awaited.due() - end), (s(60), s(20)));
    }

    #[test]
    fn only_the_first_of_consecutive_timeouts_is_ignored() {
        let mut schedule = PollSchedule::new(Instant::now(), s(10), s(60));
        assert_eq!(
            [true, true, true, false, true].map(|timed_out| schedule.accepts(timed_out)),
            [false, true, true, true, false]
        );
    }
}
