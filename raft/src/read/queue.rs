//! The queue of linearizable reads. One read-index round serves all queued reads.
//!
//! A read joins only a round that was not sent yet when the read arrived: a round takes the whole queue when
//! it is sent, and later reads wait for the next one. The [`reader`](super::reader) runs one round at a time.

use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::{Notify, oneshot};

use crate::{Error, Reading};

/// Reads beyond this number are rejected as overloaded.
const CAPACITY: usize = 65_536;

/// A queued read.
#[derive(Debug)]
pub(crate) enum Waiting {
    /// Needs only the read index.
    Index(oneshot::Sender<Result<u64, Error>>),
    /// Needs a state that has applied the read index.
    State(oneshot::Sender<Result<Reading, Error>>),
}

impl Waiting {
    /// Returns whether the caller was cancelled.
    fn is_cancelled(&self) -> bool {
        match self {
            Self::Index(response) => response.is_closed(),
            Self::State(response) => response.is_closed(),
        }
    }

    fn fail(self, error: Error) {
        match self {
            Self::Index(response) => drop(response.send(Err(error))),
            Self::State(response) => drop(response.send(Err(error))),
        }
    }
}

/// The reads waiting for the next round.
#[derive(Debug, Default)]
pub(crate) struct ReadQueue {
    queue: Mutex<Vec<Waiting>>,
    arrived: Notify,
}

impl ReadQueue {
    /// Queues a read of the index.
    pub(crate) fn index(&self) -> Result<oneshot::Receiver<Result<u64, Error>>, Error> {
        let (response, receiver) = oneshot::channel();
        self.push(Waiting::Index(response))?;
        Ok(receiver)
    }

    /// Queues a read of the state.
    pub(crate) fn state(&self) -> Result<oneshot::Receiver<Result<Reading, Error>>, Error> {
        let (response, receiver) = oneshot::channel();
        self.push(Waiting::State(response))?;
        Ok(receiver)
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
        self.arrived.notify_one();
        Ok(())
    }

    /// Waits for a read, then yields once so that concurrent reads join the same round.
    pub(crate) async fn wait_for_reads(&self) {
        while self.queue().is_empty() {
            self.arrived.notified().await;
        }
        tokio::task::yield_now().await;
    }

    /// Takes all queued reads for a round that is about to be sent.
    pub(crate) fn take(&self) -> Vec<Waiting> {
        std::mem::take(&mut *self.queue())
    }

    /// Requeues the reads of a failed round.
    pub(crate) fn requeue(&self, round: Vec<Waiting>) {
        self.queue().extend(round.into_iter().filter(|waiting| !waiting.is_cancelled()));
    }

    /// Fails every queued read, because the member has stopped.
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
    async fn failed_round_is_retried_for_remaining_waiters() {
        let reads = ReadQueue::default();
        let _stays = reads.state().unwrap();
        let leaves = reads.index().unwrap();
        reads.wait_for_reads().await;
        let round = reads.take();
        assert_eq!(round.len(), 2);
        assert!(reads.wait_for_reads().now_or_never().is_none());
        drop(leaves);
        reads.requeue(round);
        reads.wait_for_reads().await;
        assert!(matches!(reads.take()[..], [Waiting::State(_)]));
    }
}
