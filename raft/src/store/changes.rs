//! Change notifications for applied entries.
//!
//! A notification is sent after its batch is visible in the state. The channel is bounded: a slow subscriber
//! gets [`Changed::Lagged`] and must re-read the state. So does every subscriber when a snapshot is
//! installed, since a snapshot has no list of changes.

use std::sync::Arc;

use model::Change;
use tokio::sync::broadcast;

/// The changes of consecutive entries that became visible together.
#[derive(Clone, Debug)]
pub struct Committed {
    /// The last entry's log index, already visible in this member's state.
    pub index: u64,
    /// The changes; empty only if [`Self::everything`] is set.
    pub changes: Vec<Change>,
    /// The whole state was replaced by a snapshot that ends at `index`.
    pub everything: bool,
}

/// An item received from [`Changes`].
#[derive(Clone, Debug)]
pub enum Changed {
    /// The next changes in log order.
    Some(Arc<Committed>),
    /// Changes were missed, so the state must be re-read. Later calls continue with newer changes.
    Lagged,
    /// The member has stopped; nothing follows.
    Closed,
}

/// A subscription to applied changes.
#[derive(Debug)]
pub struct Changes {
    receiver: broadcast::Receiver<Arc<Committed>>,
}

impl Changes {
    pub(crate) const fn new(receiver: broadcast::Receiver<Arc<Committed>>) -> Self {
        Self { receiver }
    }

    /// Waits for the next change. Cancel safe.
    pub async fn recv(&mut self) -> Changed {
        match self.receiver.recv().await {
            Ok(committed) if committed.everything => Changed::Lagged,
            Ok(committed) => Changed::Some(committed),
            Err(broadcast::error::RecvError::Lagged(_)) => Changed::Lagged,
            Err(broadcast::error::RecvError::Closed) => Changed::Closed,
        }
    }

    /// Returns the number of notifications that have been sent and not received yet.
    pub fn backlog(&self) -> usize {
        self.receiver.len()
    }
}
