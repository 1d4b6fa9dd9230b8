//! Timeouts that follow the measured round trips and fsync times.
//!
//! The configured timeouts are lower bounds. They apply while the latency is at most half of `election_min`,
//! and grow in proportion beyond that. The latency is a median, so one pause does not slow the next failover.

use std::{
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use tokio::time::Instant;

use crate::Settings;

/// The latest samples of one kind.
#[derive(Debug, Default)]
struct Window([Duration; 5]);

impl Window {
    fn push(&mut self, sample: Duration) {
        self.0.rotate_left(1);
        let [.., newest] = &mut self.0;
        *newest = sample;
    }

    fn median(&self) -> Duration {
        let mut sorted = self.0;
        sorted.sort_unstable();
        let [_, _, median, _, _] = sorted;
        median
    }
}

#[derive(Debug, Default)]
struct Samples {
    network: Window,
    disk: Window,
    /// Writes to the log that wait for their fsync.
    flushing: usize,
    /// While there are any: when the disk last made progress.
    waiting_since: Option<Instant>,
}

/// The measurements of one member.
#[derive(Debug)]
pub(crate) struct Timing {
    election_min: Duration,
    election_max: Duration,
    rpc_timeout: Duration,
    samples: Mutex<Samples>,
}

impl Timing {
    pub(crate) fn new(settings: &Settings) -> Self {
        let Settings { election_min, election_max, .. } = *settings;
        Self { election_min, election_max, rpc_timeout: settings.rpc_timeout(), samples: Mutex::default() }
    }

    fn samples(&self) -> MutexGuard<'_, Samples> {
        self.samples.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records the duration of a heartbeat or a pre-vote.
    pub(crate) fn round_trip(&self, took: Duration) {
        self.samples().network.push(took);
    }

    /// Records that a synced write was submitted. Pass the result to [`Self::flush_ended`].
    pub(crate) fn flush_began(&self) -> Instant {
        let now = Instant::now();
        let mut samples = self.samples();
        samples.flushing += 1;
        samples.waiting_since.get_or_insert(now);
        now
    }

    pub(crate) fn flush_ended(&self, began: Instant) {
        let mut samples = self.samples();
        samples.disk.push(began.elapsed());
        samples.flushing = samples.flushing.saturating_sub(1);
        samples.waiting_since = (samples.flushing > 0).then(Instant::now);
    }

    /// Returns how long the log has been waiting for the disk, or `None` while it is idle.
    pub(crate) fn disk_wait(&self) -> Option<Duration> {
        self.samples().waiting_since.map(|since| since.elapsed())
    }

    /// The median of the last round trips.
    pub(crate) fn usual_round_trip(&self) -> Duration {
        self.samples().network.median()
    }

    /// The greater of the round trip and the fsync time.
    pub(crate) fn latency(&self) -> Duration {
        let samples = self.samples();
        samples.network.median().max(samples.disk.median()).min(self.rpc_timeout)
    }

    /// Stretches a configured timeout to the measured latency.
    pub(crate) fn scale(&self, configured: Duration) -> Duration {
        let factor = (self.latency() * 2).div_duration_f64(self.election_min);
        if factor > 1.0 && factor.is_finite() { configured.mul_f64(factor) } else { configured }
    }

    /// Returns the leader lease. For this long after hearing from a leader, a member votes for no other.
    pub(crate) fn lease(&self) -> Duration {
        self.scale(self.election_max)
    }

    /// Returns the time without a quorum after which a member rejects requests. Longer than a usual failover,
    /// which requests wait out.
    pub(crate) fn outage(&self) -> Duration {
        (self.election_max * 5).max(self.lease() * 2)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(count: u64) -> Duration {
        Duration::from_millis(count)
    }

    #[test]
    fn timeouts_follow_lasting_latency_and_ignore_spikes() {
        let timing = Timing::new(&Settings::default());
        [1, 1900, 70, 1900, 1].into_iter().for_each(|sample| timing.round_trip(ms(sample)));
        assert_eq!((timing.lease(), timing.outage()), (ms(300), ms(1500)));
        (0..3).for_each(|_| timing.round_trip(ms(300)));
        assert_eq!((timing.lease(), timing.outage()), (ms(1200), ms(2400)));
        (0..3).for_each(|_| timing.round_trip(ms(1)));
        assert_eq!(timing.lease(), ms(300));
    }

    #[tokio::test(start_paused = true)]
    async fn a_busy_disk_is_not_a_stalled_one() {
        let timing = Timing::new(&Settings::default());
        let first = timing.flush_began();
        let second = timing.flush_began();
        tokio::time::advance(ms(200)).await;
        assert_eq!(timing.disk_wait(), Some(ms(200)));
        timing.flush_ended(first);
        assert_eq!(timing.disk_wait(), Some(ms(0)));
        timing.flush_ended(second);
        assert_eq!(timing.disk_wait(), None);
    }
}
