//! The read path.
//!
//! A linearizable read waits in the [`queue`] until the [`reader`] has a [`read_index`] from the leader, and
//! then until [`progress`] reaches it.

pub(crate) mod progress;
pub(crate) mod queue;
pub(crate) mod read_index;
pub(crate) mod reader;
pub(crate) mod request;
pub(crate) mod rounds;
pub(crate) mod state;

use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use crate::{Consistency, Error, Reading, member_core::MemberCore, write::pending::cap_deadline};

impl MemberCore {
    pub(crate) async fn read(&self, consistency: Consistency, deadline: Instant) -> Result<Reading, Error> {
        match consistency {
            Consistency::Linearizable => {
                self.ensure_running()?;
                let response = self.shared.read.queue.state()?;
                self.await_read(response, deadline).await
            }
            Consistency::AtLeast(index) => {
                self.wait_applied(index, deadline).await?;
                self.shared.reading(self.age())
            }
            Consistency::Stale => self.shared.reading(self.age()),
        }
    }

    pub(crate) async fn read_index(&self, deadline: Instant) -> Result<u64, Error> {
        self.ensure_running()?;
        let response = self.shared.read.queue.index()?;
        self.await_read(response, deadline).await
    }

    async fn await_read<T>(
        &self,
        mut response: tokio::sync::oneshot::Receiver<Result<T, Error>>,
        deadline: Instant,
    ) -> Result<T, Error> {
        let settings = &self.shared.settings;
        let retry_after = settings.election_max;
        if let Ok(outcome) = timeout_at(cap_deadline(deadline, settings.leader_wait), &mut response).await {
            return outcome.unwrap_or_else(|_| Err(self.stopped_error()));
        }
        self.ensure_running()?;
        if self.shared.liveness.leadership.borrow().leader.is_none() {
            return Err(Error::NoLeader { retry_after });
        }
        match timeout_at(deadline, &mut response).await {
            Ok(outcome) => outcome.unwrap_or_else(|_| Err(self.stopped_error())),
            Err(_) => Err(Error::NoLeader { retry_after }),
        }
    }

    pub(crate) async fn wait_applied(&self, index: u64, deadline: Instant) -> Result<(), Error> {
        if self.shared.read.progress.applied() >= index {
            return Ok(());
        }
        let reached = self.shared.read.progress.reached(index);
        match timeout_at(deadline, reached).await {
            Ok(true) => Ok(()),
            Ok(false) => Err(self.stopped_error()),
            Err(_) => Err(self.shared.fatal.get().map_or(Error::Timeout, Error::Fatal)),
        }
    }

    /// Returns the maximum staleness of this member's state.
    pub(crate) fn age(&self) -> Duration {
        let led = self.shared.read.rounds.age();
        let heard = self.shared.liveness.contact.age(self.shared.read.progress.applied());
        match (led, heard) {
            (Some(led), Some(heard)) => led.min(heard),
            (Some(age), None) | (None, Some(age)) => age,
            // No contact with a leader since the start, so the staleness is unbounded.
            (None, None) => Duration::MAX,
        }
    }
}
