//! Linearizable reads, coalesced: all that wait are served by one read-index round.
//!
//! A read joins only a round that was not sent yet when the read arrived: the round takes the whole queue in the moment it is sent, and what
//! arrives later waits for the next one. One round is under way at a time; it is the business of [`reader`](crate::reader).

use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::{Notify, oneshot};

use crate::{Error, Reading};

/// More waiting reads than this are refused.
const CAPACITY: usize = 65_536;

/// One read that waits.
#[derive(Debug)]
pub(crate) enum Waiting {
    /// For the index alone.
    Index(oneshot::Sender<Result<u64, Error>>),
    /// For a state that has applied it.
    State(oneshot::Sender<Result<Reading, Error>>),
}

impl Waiting {
    /// Whether the caller has gone away.
    fn is_over(&self) -> bool {
        match self {
            Self::Index(answer) => answer.is_closed(),
            Self::State(answer) => answer.is_closed(),
        }
    }

    /// Tells the caller that this will come to nothing.
    fn fail(self, error: Error) {
        match self {
            Self::Index(answer) => drop(answer.send(Err(error))),
            Self::State(answer) => drop(answer.send(Err(error))),
        }
    }
}

/// The queue.
#[derive(Debug, Default)]
pub(crate) struct Reads {
    queue: Mutex<Vec<Waiting>>,
    came: Notify,
}

impl Reads {
    /// Queues a read of the index.
    pub(crate) fn index(&self) -> Result<oneshot::Receiver<Result<u64, Error>>, Error> {
        let (answer, receiver) = oneshot::channel();
        self.push(Waiting::Index(answer)).map(|()| receiver)
    }

    /// Queues a read of the state.
    pub(crate) fn state(&self) -> Result<oneshot::Receiver<Result<Reading, Error>>, Error> {
        let (answer, receiver) = oneshot::channel();
        self.push(Waiting::State(answer)).map(|()| receiver)
    }

    fn queue(&self) -> MutexGuard<'_, Vec<Waiting>> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn push(&self, waiting: Waiting) -> Result<(), Error> {
        let mut queue = self.queue();
        if queue.len() >= CAPACITY {
            return Err(Error::Overloaded { retry_after: std::time::Duration::from_millis(100) });
        }
        queue.push(waiting);
        drop(queue);
        self.came.notify_one();
        Ok(())
    }

    /// Until somebody waits, and those have joined who were ready at the same moment.
    pub(crate) async fn wanted(&self) {
        while self.queue().is_empty() {
            self.came.notified().await;
        }
        tokio::task::yield_now().await;
    }

    /// Takes all that wait, for a round that is sent now.
    pub(crate) fn take(&self) -> Vec<Waiting> {
        std::mem::take(&mut *self.queue())
    }

    /// The round came to nothing: they wait for the next one.
    pub(crate) fn put_back(&self, round: Vec<Waiting>) {
        self.queue().extend(round.into_iter().filter(|waiting| !waiting.is_over()));
    }

    /// The member has stopped.
    pub(crate) fn fail(&self, reason: &str) {
        for waiting in self.take() {
            waiting.fail(Error::Fatal(reason.to_owned()));
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn a_round_that_came_to_nothing_is_wanted_again_by_those_who_still_wait() {
        let reads = Reads::default();
        let (_stays, leaves) = (reads.state().unwrap(), reads.index().unwrap());
        reads.wanted().await;
        let round = reads.take();
        assert_eq!(round.len(), 2);
        assert!(reads.wanted().now_or_never().is_none());
        drop(leaves);
        reads.put_back(round);
        reads.wanted().await;
        assert!(matches!(reads.take()[..], [Waiting::State(_)]));
    }
}
