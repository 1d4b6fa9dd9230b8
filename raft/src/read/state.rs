//! The state of the read path.

use crate::read::{progress::Progress, queue::ReadQueue, rounds::Rounds};

/// The read path's part of the member's state.
pub(crate) struct ReadState {
    pub(crate) progress: Progress,
    pub(crate) queue: ReadQueue,
    pub(crate) rounds: Rounds,
}

impl ReadState {
    pub(crate) fn new(applied: u64) -> Self {
        Self { progress: Progress::new(applied), queue: ReadQueue::default(), rounds: Rounds::default() }
    }
}
