//! Log time: milliseconds that pass at the rate of the monotonic clock while any member runs, and stand still
//! while none does.
//!
//! Deadlines and idempotency keys are in log time, so no wall clock can shorten them. It begins at the
//! wall-clock time of the bootstrap, and has no relation to the wall clock afterwards.
//!
//! The leader stamps proposals with its clock, and its heartbeats set those of the followers. A clock that
//! was read from disk has missed the member's downtime, and one that has not heard the latest leader may be
//! on another timeline. So members also compare their clocks in probes and pre-votes, which precede every
//! election, and take the better informed one. Apply never lets the log's time go back.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use tokio::time::{Instant, sleep};

use crate::{
    Error,
    codec::{AppliedRecord, decode_entry},
    shared::Shared,
    transport::wire::ClockReading,
    types::Payload,
};

/// A follower's clock may be this far ahead of a heartbeat, which has spent some time on its way.
const TOLERANCE_MS: u64 = 1_000;
/// The interval at which the clock is saved. A crash of all members loses at most this much.
const SAVE_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug)]
struct Anchor {
    reading: ClockReading,
    at: Instant,
}

impl Anchor {
    fn read(&self) -> ClockReading {
        let elapsed = u64::try_from(self.at.elapsed().as_millis()).unwrap_or(u64::MAX);
        ClockReading { at_ms: self.reading.at_ms.saturating_add(elapsed), ..self.reading }
    }

    fn set(&mut self, reading: ClockReading) {
        *self = Self { reading, at: Instant::now() };
    }

    /// Setting the anchor drops fractions of a millisecond, so it moves only if the time does.
    fn advance(&mut self, at_ms: u64) {
        if at_ms > self.read().at_ms {
            self.set(ClockReading { at_ms, ..self.reading });
        }
    }
}

#[derive(Debug)]
pub(crate) struct LogClock(Mutex<Anchor>);

impl LogClock {
    pub(crate) fn new(reading: ClockReading) -> Self {
        Self(Mutex::new(Anchor { reading, at: Instant::now() }))
    }

    fn anchor(&self) -> MutexGuard<'_, Anchor> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the current log time.
    pub(crate) fn now_ms(&self) -> u64 {
        self.reading().at_ms
    }

    /// Returns the current log time and its source.
    pub(crate) fn reading(&self) -> ClockReading {
        self.anchor().read()
    }

    /// Advances the clock to the timestamp of an entry of `term`. Never moves it back.
    pub(crate) fn observe(&self, at_ms: u64, term: u64) {
        let mut anchor = self.anchor();
        anchor.advance(at_ms);
        if term > anchor.reading.term {
            anchor.reading.term = term;
            anchor.reading.running = false;
        }
    }

    /// Makes this clock the reference for `term`, which this member leads.
    pub(crate) fn lead(&self, term: u64) {
        let mut anchor = self.anchor();
        anchor.reading.term = term;
        anchor.reading.running = true;
    }

    /// Sets the clock by a leader's heartbeat.
    pub(crate) fn follow(&self, leader: ClockReading) {
        let mut anchor = self.anchor();
        let own = anchor.read();
        if leader.term < own.term {
            return;
        }
        if own.at_ms > leader.at_ms.saturating_add(TOLERANCE_MS) {
            anchor.set(leader);
        }
        anchor.advance(leader.at_ms);
        anchor.reading.term = leader.term;
        anchor.reading.running = true;
    }

    /// Takes a peer's clock if it has a later source, or the same source and a later time. Older releases
    /// send none.
    pub(crate) fn compare(&self, peer: Option<ClockReading>) {
        let Some(peer) = peer else { return };
        let mut anchor = self.anchor();
        let own = anchor.read();
        if (peer.term, peer.running, peer.at_ms) > (own.term, own.running, own.at_ms) {
            anchor.set(peer);
        }
    }
}

/// Returns the log time at which a member stopped. It is 0 for a member without data, which learns the time
/// from its peers.
pub(crate) fn stored(log: &storage::Log, applied: &AppliedRecord) -> Result<ClockReading, Error> {
    let mut at_ms = applied.at_ms.max(log.clock().map_err(Error::storage)?);
    let mut term = applied.log_id.map_or(0, |id| id.term);
    if let Some((_, bytes)) = log.last().map_err(Error::storage)? {
        let entry = decode_entry(bytes).map_err(Error::storage)?;
        term = term.max(entry.log_id.leader_id.term);
        if let Payload::Normal(command) = entry.payload {
            at_ms = at_ms.max(command.at_ms);
        }
    }
    Ok(ClockReading { at_ms, term, running: false })
}

/// Saves the clock until the member stops, because an idle Raft group writes no entries.
pub(crate) async fn run(shared: Arc<Shared>) {
    loop {
        sleep(SAVE_INTERVAL).await;
        if !shared.store.space.is_low()
            && let Err(error) = shared.store.log.save_clock(shared.write.clock.now_ms()).await
        {
            tracing::warn!(%error, "failed to save the log time");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn reading(at_ms: u64, term: u64, running: bool) -> ClockReading {
        ClockReading { at_ms, term, running }
    }

    #[tokio::test(start_paused = true)]
    async fn entries_never_move_the_clock_back() {
        let clock = LogClock::new(reading(1_000, 1, false));
        tokio::time::advance(Duration::from_millis(50)).await;
        assert_eq!(clock.now_ms(), 1_050);
        clock.observe(1_010, 1);
        assert_eq!(clock.now_ms(), 1_050);
        clock.observe(2_000, 1);
        assert_eq!(clock.now_ms(), 2_000);
        tokio::time::advance(Duration::from_millis(5)).await;
        assert_eq!(clock.now_ms(), 2_005);
    }

    #[tokio::test(start_paused = true)]
    async fn the_better_informed_clock_wins() {
        let clock = LogClock::new(reading(1_000, 5, false));
        let after = |peer| {
            clock.compare(Some(peer));
            clock.now_ms()
        };
        assert_eq!(after(reading(9_000, 4, true)), 1_000, "a peer that missed the last leader");
        assert_eq!(after(reading(2_000, 5, false)), 2_000, "a peer that stopped later");
        assert_eq!(after(reading(5_000, 5, true)), 5_000, "a peer that kept running");
        assert_eq!(after(reading(3_000, 6, true)), 3_000, "a peer that has heard a later leader");
    }

    #[tokio::test(start_paused = true)]
    async fn a_follower_that_drifts_ahead_is_set_back_but_not_by_a_deposed_leader() {
        let clock = LogClock::new(reading(10_000, 5, true));
        let after = |leader| {
            clock.follow(leader);
            clock.now_ms()
        };
        assert_eq!(
            [reading(9_500, 5, true), reading(1, 4, true), reading(99_000, 4, true)].map(after),
            [10_000; 3]
        );
        assert_eq!([reading(8_000, 5, true), reading(12_000, 6, true)].map(after), [8_000, 12_000]);
    }
}
