//! Linearizable reads, coalesced: all that wait are served by one read-index round.
//!
//! A read joins only a round that was not sent yet when the read arrived: the round takes the whole queue in the moment it is sent, and what
//! arrives later waits for the next one. One round is under way at a time; it is the front task's business.
//!
//! Only the first of those that wait wakes that task. It looks by itself who waits whenever a round has ended; each further read would only
//! wake Raft's thread for nothing.

use std::sync::{
    Mutex, PoisonError,
    atomic::{AtomicBool, Ordering},
};

use tokio::sync::oneshot;

use crate::{Error, Reading, bell::Bell};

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
    /// Saves the front task the lock when nobody reads, and a wake-up when it knows that somebody does.
    any: AtomicBool,
}

impl Reads {
    /// Queues a read of the index; `front` wakes the front task.
    pub(crate) async fn index(&self, front: &Bell) -> Result<oneshot::Receiver<Result<u64, Error>>, Error> {
        let (answer, receiver) = oneshot::channel();
        self.push(Waiting::Index(answer), front).await.map(|()| receiver)
    }

    /// Queues a read of the state; `front` wakes the front task.
    pub(crate) async fn state(&self, front: &Bell) -> Result<oneshot::Receiver<Result<Reading, Error>>, Error> {
        let (answer, receiver) = oneshot::channel();
        self.push(Waiting::State(answer), front).await.map(|()| receiver)
    }

    async fn push(&self, waiting: Waiting, front: &Bell) -> Result<(), Error> {
        self.enqueue(waiting)?;
        // Only after it stands in the queue: whoever clears the flag looks there next.
        if !self.any.swap(true, Ordering::AcqRel) {
            front.ring_together().await;
        }
        Ok(())
    }

    fn enqueue(&self, waiting: Waiting) -> Result<(), Error> {
        let mut queue = self.queue.lock().unwrap_or_else(PoisonError::into_inner);
        if queue.len() >= CAPACITY {
            return Err(Error::Overloaded { retry_after: std::time::Duration::from_millis(100) });
        }
        queue.push(waiting);
        Ok(())
    }

    /// Takes all that wait, for a round that is sent now.
    pub(crate) fn take(&self) -> Vec<Waiting> {
        if !self.any.swap(false, Ordering::AcqRel) {
            return Vec::new();
        }
        std::mem::take(&mut *self.queue.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Whether anybody waits.
    pub(crate) fn any(&self) -> bool {
        self.any.load(Ordering::Acquire)
    }

    /// The round came to nothing: they wait for the next one.
    pub(crate) fn put_back(&self, mut round: Vec<Waiting>) {
        round.retain(|waiting| !waiting.is_over());
        if round.is_empty() {
            return;
        }
        let mut queue = self.queue.lock().unwrap_or_else(PoisonError::into_inner);
        queue.append(&mut round);
        self.any.store(true, Ordering::Release);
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
    async fn only_the_first_that_waits_wakes_the_front_task() {
        let (reads, front) = (Reads::default(), Bell::default());
        let woken = || front.rung().now_or_never().is_some();
        for _ in 0..2 {
            let first = reads.state(&front).await.unwrap();
            assert!(woken());
            let second = reads.index(&front).await.unwrap();
            assert!(!woken());
            assert_eq!(reads.take().len(), 2);
            drop((first, second));
        }
    }
}
