//! The progress of a [repair](super::repair), which gates voting and following.

use tokio::sync::watch;

use crate::types::LogId;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// The probe at start has not ended, or the join token has not been accepted yet.
    Checking,
    /// Collecting reports from the other voters (step 1).
    Probing {
        /// Whether entries are known to be missing. A copied directory may be complete.
        known_loss: bool,
    },
    /// Following a leader until the log reaches this entry (step 2).
    CatchingUp(Option<LogId>),
    Intact,
    /// The member holds committed entries that a leader lacks, and takes no further part in Raft
    /// ([`super::conflict`]).
    Conflict,
}

/// Tracks how far this member can trust its own log and vote.
#[derive(Debug)]
pub(crate) struct RepairState(watch::Sender<Phase>);

impl Default for RepairState {
    fn default() -> Self {
        Self(watch::Sender::new(Phase::Checking))
    }
}

impl RepairState {
    /// Waits for the end of the probe at start, which takes at most `START_PROBE`, and of a join.
    pub(crate) async fn checked(&self) {
        // The sender lives as long as `self`.
        drop(self.0.subscribe().wait_for(|phase| *phase != Phase::Checking).await);
    }

    pub(crate) fn phase(&self) -> Phase {
        *self.0.borrow()
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<Phase> {
        self.0.subscribe()
    }

    /// Moves to another phase. Only an operator ends a conflict.
    pub(super) fn advance(&self, next: Phase) {
        self.0.send_if_modified(|phase| {
            if *phase == Phase::Conflict || *phase == next {
                return false;
            }
            *phase = next;
            true
        });
    }

    pub(crate) fn is_intact(&self) -> bool {
        *self.0.borrow() == Phase::Intact
    }

    /// Whether the vote is at least as high as any that this member has given, so that it may follow a
    /// leader.
    pub(crate) fn trusts_vote(&self) -> bool {
        matches!(*self.0.borrow(), Phase::CatchingUp(_) | Phase::Intact)
    }

    /// Whether a candidate with this last entry has every entry that this member may have forgotten.
    pub(crate) fn allows_vote(&self, candidate: Option<LogId>) -> bool {
        match *self.0.borrow() {
            Phase::Checking | Phase::Probing { .. } | Phase::Conflict => false,
            Phase::CatchingUp(floor) => candidate >= floor,
            Phase::Intact => true,
        }
    }
}
