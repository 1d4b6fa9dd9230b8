//! This member's writes that await their outcome, by sequence number.
//!
//! A write stays here until this member applies its entry or the caller gives up. The table tracks whether it
//! was sent over the current *link* to the leader. A new link resends everything, and the origin window of
//! `model::apply` deduplicates it. The span between the oldest and the newest sequence is kept below that
//! window.

use std::{
    collections::VecDeque,
    sync::{Mutex, MutexGuard, PoisonError},
};

use bytes::Bytes;
use tokio::{sync::oneshot, time::Instant};

use crate::{Error, Written, write::bundler::Footprint};

/// Receives the outcome of a write.
pub(crate) type OutcomeReceiver = oneshot::Receiver<Result<Written, Error>>;

#[derive(Debug)]
struct Slot {
    payload: Bytes,
    footprint: Footprint,
    response: oneshot::Sender<Result<Written, Error>>,
    /// Sent over any link so far, so it may be in the log.
    ever_sent: bool,
    /// Sent over the current link, and not rejected.
    sent: bool,
}

#[derive(Debug, Default)]
struct Table {
    /// Sequence of the first slot.
    first: u64,
    slots: VecDeque<Option<Slot>>,
    /// The number of occupied slots.
    taken: usize,
    bytes: usize,
    /// The first sequence that was not sent over the current link.
    cursor: u64,
    /// Rejected sequences below the cursor, to be sent again.
    retries: Vec<u64>,
}

/// Bounds of the table.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bounds {
    pub(crate) writes: usize,
    pub(crate) bytes: usize,
    /// The greatest distance between the oldest and the newest waiting sequence.
    pub(crate) span: usize,
}

/// The number of pending writes and their total bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Load {
    pub(crate) writes: usize,
    pub(crate) bytes: usize,
}

/// The table of pending writes.
#[derive(Debug)]
pub(crate) struct Pending {
    table: Mutex<Table>,
    bounds: Bounds,
}

/// A write that is to be sent.
#[derive(Clone, Debug)]
pub(crate) struct Outgoing {
    pub(crate) sequence: u64,
    pub(crate) payload: Bytes,
    pub(crate) footprint: Footprint,
}

impl Pending {
    pub(crate) fn new(bounds: Bounds) -> Self {
        // Sequences count from 1.
        Self { table: Mutex::new(Table { first: 1, cursor: 1, ..Table::default() }), bounds }
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a write, unless a bound is reached. `encode` receives its sequence number.
    pub(crate) fn accept(
        &self,
        footprint: Footprint,
        encode: impl FnOnce(u64) -> Result<Bytes, Error>,
    ) -> Result<(u64, OutcomeReceiver), Error> {
        let mut table = self.table();
        if table.taken >= self.bounds.writes
            || table.bytes >= self.bounds.bytes
            || table.slots.len() >= self.bounds.span
        {
            return Err(Error::Overloaded { retry_after: std::time::Duration::from_millis(100) });
        }
        let sequence = table.next_sequence();
        let payload = encode(sequence)?;
        let (response, receiver) = oneshot::channel();
        table.taken += 1;
        table.bytes += payload.len();
        table.slots.push_back(Some(Slot { payload, footprint, response, ever_sent: false, sent: false }));
        Ok((sequence, receiver))
    }

    /// Returns whether this incarnation can have made the proposal. An abandoned write cannot be compared,
    /// and does no harm.
    pub(crate) fn issued(&self, sequence: u64, payload: &[u8]) -> bool {
        let mut table = self.table();
        sequence < table.next_sequence() && table.slot(sequence).is_none_or(|slot| slot.payload == *payload)
    }

    /// Completes a write whose entry was applied.
    pub(crate) fn applied(&self, sequence: u64, result: Result<Written, Error>) {
        let slot = self.table().take(sequence);
        if let Some(slot) = slot {
            // The receiver is gone if its deadline has passed.
            drop(slot.response.send(result));
        }
    }

    /// Completes the writes of one applied batch.
    pub(crate) fn applied_all(&self, applied: impl IntoIterator<Item = (u64, Result<Written, Error>)>) {
        for (sequence, result) in applied {
            self.applied(sequence, result);
        }
    }

    /// Abandons a write. Returns whether it may be in the log, or `None` if it has already completed.
    pub(crate) fn forget(&self, sequence: u64) -> Option<bool> {
        self.table().take(sequence).map(|slot| slot.ever_sent)
    }

    /// Returns whether the write may be in the log, or `None` if it has already completed.
    pub(crate) fn ever_sent(&self, sequence: u64) -> Option<bool> {
        self.table().slot(sequence).map(|slot| slot.ever_sent)
    }

    /// Marks every write as unsent for a new link. Returns how many had been sent before.
    pub(crate) fn relink(&self) -> usize {
        let mut table = self.table();
        table.cursor = table.first;
        table.retries.clear();
        let mut resent = 0;
        for slot in table.slots.iter_mut().flatten() {
            resent += usize::from(slot.ever_sent);
            slot.sent = false;
        }
        resent
    }

    /// Queues a rejected write to be sent again.
    pub(crate) fn rejected(&self, sequence: u64) {
        let mut table = self.table();
        if let Some(slot) = table.slot(sequence)
            && slot.sent
        {
            slot.sent = false;
            table.retries.push(sequence);
        }
    }

    /// Takes at most `limit` unsent writes of about `bytes` in total, and marks them as sent.
    pub(crate) fn take_unsent(&self, limit: usize, bytes: usize) -> Vec<Outgoing> {
        let mut table = self.table();
        let mut taken = Vec::new();
        let mut size = 0;
        while taken.len() < limit && size < bytes {
            // Skip writes that were abandoned or completed before they were sent.
            table.cursor = table.cursor.max(table.first);
            let sequence = if let Some(retry) = table.retries.pop() {
                retry
            } else if table.cursor < table.next_sequence() {
                table.cursor += 1;
                table.cursor - 1
            } else {
                break;
            };
            if let Some(slot) = table.slot(sequence)
                && !slot.sent
            {
                slot.sent = true;
                slot.ever_sent = true;
                size += slot.payload.len();
                taken.push(Outgoing { sequence, payload: slot.payload.clone(), footprint: slot.footprint });
            }
        }
        taken
    }

    /// Whether there is anything to be sent.
    pub(crate) fn has_unsent(&self) -> bool {
        let table = self.table();
        !table.retries.is_empty() || table.cursor.max(table.first) < table.next_sequence()
    }

    pub(crate) fn load(&self) -> Load {
        let table = self.table();
        Load { writes: table.taken, bytes: table.bytes }
    }

    /// Fails every pending write, because the member has stopped.
    pub(crate) fn fail(&self, reason: &str) {
        let slots = {
            let mut table = self.table();
            table.first += table.slots.len() as u64;
            table.taken = 0;
            table.bytes = 0;
            table.retries.clear();
            std::mem::take(&mut table.slots)
        };
        for slot in slots.into_iter().flatten() {
            drop(slot.response.send(Err(Error::Fatal(reason.to_owned()))));
        }
    }
}

impl Table {
    fn next_sequence(&self) -> u64 {
        self.first + self.slots.len() as u64
    }

    fn position(&self, sequence: u64) -> Option<usize> {
        usize::try_from(sequence.checked_sub(self.first)?).ok()
    }

    fn slot(&mut self, sequence: u64) -> Option<&mut Slot> {
        let position = self.position(sequence)?;
        self.slots.get_mut(position)?.as_mut()
    }

    fn take(&mut self, sequence: u64) -> Option<Slot> {
        let position = self.position(sequence)?;
        let slot = self.slots.get_mut(position)?.take()?;
        self.taken -= 1;
        self.bytes -= slot.payload.len();
        while matches!(self.slots.front(), Some(None)) {
            self.slots.pop_front();
            self.first += 1;
        }
        Some(slot)
    }
}

/// Returns the earlier of `deadline` and `wait` from now.
pub(crate) fn cap_deadline(deadline: Instant, wait: std::time::Duration) -> Instant {
    deadline.min(Instant::now() + wait)
}

#[cfg(test)]
mod tests {
    use model::Outcome;

    use super::*;

    fn table(writes: usize) -> Pending {
        Pending::new(Bounds { writes, bytes: 1_000, span: 16 })
    }

    fn accept(pending: &Pending) -> (u64, OutcomeReceiver) {
        pending
            .accept(Footprint::default(), |sequence| {
                Ok(Bytes::from(vec![7; usize::try_from(sequence).unwrap()]))
            })
            .unwrap()
    }

    fn sequences(outgoing: &[Outgoing]) -> Vec<u64> {
        outgoing.iter().map(|write| write.sequence).collect()
    }

    #[tokio::test]
    async fn write_is_sent_once_per_link_and_completed_once() {
        let pending = table(10);
        let (one, first) = accept(&pending);
        let (two, _second) = accept(&pending);
        assert_eq!(sequences(&pending.take_unsent(10, 1_000)), [one, two]);
        assert!(pending.take_unsent(10, 1_000).is_empty());
        pending.rejected(two);
        assert_eq!(sequences(&pending.take_unsent(10, 1_000)), [two]);
        pending.applied(one, Ok(Written { index: 9, outcome: Outcome::default(), wall_ms: 0 }));
        assert_eq!(first.await.unwrap().unwrap().index, 9);
        assert_eq!(pending.relink(), 1);
        assert_eq!(sequences(&pending.take_unsent(10, 1_000)), [two]);
        assert_eq!(pending.load(), Load { writes: 1, bytes: 2 });
    }

    #[tokio::test]
    async fn a_rejection_after_a_relink_sends_nothing_twice() {
        let pending = table(10);
        let (one, _answer) = accept(&pending);
        pending.take_unsent(10, 1_000);
        pending.relink();
        pending.rejected(one);
        assert_eq!(sequences(&pending.take_unsent(10, 1_000)), [one]);
        assert!(pending.take_unsent(10, 1_000).is_empty());
    }

    #[tokio::test]
    async fn a_write_forgotten_before_it_was_sent_does_not_hide_the_next() {
        let pending = table(10);
        let (one, _gone) = accept(&pending);
        pending.forget(one);
        assert!(pending.take_unsent(10, 1_000).is_empty());
        let (two, _answer) = accept(&pending);
        assert!(pending.has_unsent());
        assert_eq!(sequences(&pending.take_unsent(10, 1_000)), [two]);
    }

    #[tokio::test]
    async fn pending_writes_are_bounded() {
        let pending = table(2);
        let (one, _a) = accept(&pending);
        let (_, _b) = accept(&pending);
        assert!(matches!(
            pending.accept(Footprint::default(), |_| Ok(Bytes::new())),
            Err(Error::Overloaded { .. })
        ));
        assert_eq!(pending.forget(one), Some(false));
        let (three, _c) = accept(&pending);
        assert_eq!(three, 3);
        assert_eq!(pending.forget(one), None);
    }

    #[tokio::test]
    async fn the_span_is_bounded_by_the_oldest() {
        let pending = table(1_000);
        let (_oldest, _a) = accept(&pending);
        for _ in 0..15 {
            let (sequence, _answer) = accept(&pending);
            pending.applied(sequence, Ok(Written { index: 1, outcome: Outcome::default(), wall_ms: 0 }));
        }
        assert!(pending.accept(Footprint::default(), |_| Ok(Bytes::new())).is_err());
    }

    #[tokio::test]
    async fn waiters_are_notified_on_close() {
        let pending = table(10);
        let (_, response) = accept(&pending);
        pending.fail("disk");
        assert!(matches!(response.await.unwrap(), Err(Error::Fatal(_))));
        let (two, _b) = accept(&pending);
        assert_eq!(two, 2);
    }
}
