//! The public interface to consensus: a cheap, cloneable handle.
//!
//! Methods may be called from any runtime. Each takes a short lock and uses one channel; tasks on the Raft
//! runtime do the work in batches. No wait outlasts the caller's deadline.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use model::{Actor, MemberId, View};
use tokio::{sync::watch, time::Instant};
use uuid::Uuid;

use crate::{
    ByteStream, CallHandler, Changes, Error, JoinToken, Leadership, LogEntry, Status, Unready,
    addresses::Addresses,
    liveness::readiness,
    member_core::MemberCore,
    membership::{self, Change, upgrade},
    store::compaction,
    transport::{Occupant, calls},
};

pub use crate::{
    read::request::{Consistency, Reading, SharedView},
    write::request::{Write, Written},
};

/// A handle to a running member, for writes, reads, peer calls and membership changes.
#[derive(Clone, Debug)]
pub struct Handle {
    pub(crate) core: Arc<MemberCore>,
    fail_fast: bool,
}

impl Handle {
    pub(crate) const fn new(core: Arc<MemberCore>) -> Self {
        Self { core, fail_fast: false }
    }

    /// Returns a handle for client requests. While this member cannot serve, its reads and writes fail
    /// immediately instead of at their deadline, so that the client can try another member. They still wait
    /// out an ordinary failover.
    #[must_use]
    pub fn fail_fast(self) -> Self {
        Self { fail_fast: true, ..self }
    }

    /// Returns why this member cannot serve requests, or `None` if it can.
    pub fn unready(&self) -> Option<Unready> {
        readiness::unready(&self.core)
    }

    /// Runs a request that needs a quorum. `abandoned` gives its error if this member stops being able to
    /// serve meanwhile.
    async fn with_quorum<T>(
        &self,
        request: impl Future<Output = Result<T, Error>>,
        abandoned: fn(Unready) -> Error,
    ) -> Result<T, Error> {
        if self.fail_fast
            && let Some(reason) = readiness::refusal(&self.core)
        {
            return Err(refused(reason));
        }
        tokio::select! {
            biased;
            result = request => result,
            reason = readiness::lost(&self.core), if self.fail_fast => Err(abandoned(reason)),
        }
    }

    /// Returns this member's id.
    pub fn member(&self) -> MemberId {
        self.core.shared.identity.member
    }

    /// Returns this member's incarnation, which increases at every start.
    pub fn incarnation(&self) -> u64 {
        self.core.shared.incarnation()
    }

    /// Returns the id of the Raft group.
    pub fn cluster(&self) -> Uuid {
        self.core.shared.identity.cluster
    }

    /// Returns the member's platform. The conductor and the API take their RNG and wall clock from it.
    pub fn platform(&self) -> &crate::platform::Platform {
        &self.core.shared.platform
    }

    /// Proposes a command through the leader and waits until this member has applied it. After a leader
    /// change the command is proposed again, but applied only once.
    ///
    /// # Errors
    /// [`Error::Timeout`], [`Error::Fatal`]: the outcome is unknown. Any other: it was not accepted.
    pub fn write(&self, write: Write, deadline: Instant) -> impl Future<Output = Result<Written, Error>> {
        self.with_quorum(Box::pin(self.core.write(write, deadline)), |_| Error::Timeout)
    }

    /// Returns a view of the state with the given consistency.
    ///
    /// # Errors
    /// [`Error::NoLeader`] or [`Error::Timeout`] if it was not fresh enough in time; never for
    /// [`Consistency::Stale`].
    pub async fn read(&self, consistency: Consistency, deadline: Instant) -> Result<Reading, Error> {
        let needs_quorum = match consistency {
            Consistency::Linearizable => true,
            Consistency::AtLeast(index) => index > self.core.shared.read.progress.applied(),
            Consistency::Stale => false,
        };
        let read = self.core.read(consistency, deadline);
        if needs_quorum { self.with_quorum(read, refused).await } else { read.await }
    }

    /// Returns a log index that covers every write acknowledged before this call, from a read-index round
    /// that began after it. Does not wait until this member has applied that index.
    ///
    /// # Errors
    /// [`Error::NoLeader`] or [`Error::Timeout`].
    pub async fn read_index(&self, deadline: Instant) -> Result<u64, Error> {
        self.with_quorum(self.core.read_index(deadline), refused).await
    }

    /// Like [`Self::read_index`], but succeeds only on the leader, and does not depend on the application
    /// runtime.
    ///
    /// # Errors
    /// [`Error::NoLeader`] if this member is not the leader, or cannot confirm that in time.
    pub async fn confirm_leadership(&self, deadline: Instant) -> Result<u64, Error> {
        self.core.ensure_running()?;
        let round = crate::read::reader::confirm_leadership(&self.core);
        match tokio::time::timeout_at(deadline, round).await {
            Ok(Some(index)) => Ok(index),
            Ok(None) | Err(_) => Err(Error::NoLeader { retry_after: self.core.shared.settings.election_max }),
        }
    }

    /// Waits until this member has applied `index`.
    ///
    /// # Errors
    /// [`Error::Timeout`].
    pub async fn wait_applied(&self, index: u64, deadline: Instant) -> Result<(), Error> {
        self.core.wait_applied(index, deadline).await
    }

    /// Subscribes to the changes applied from now on.
    pub fn changes(&self) -> Changes {
        Changes::new(self.core.shared.store.changes.subscribe())
    }

    /// Subscribes to the current leader and term.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.core.shared.liveness.leadership.subscribe()
    }

    /// Returns whether this member has learned of its removal from the Raft group. Removal is permanent.
    pub fn removed(&self) -> bool {
        *self.core.peers.removal().removed().borrow()
    }

    /// Returns the log index of the applied membership, once the one at `known` is replaced, or at the
    /// deadline.
    pub async fn next_membership(&self, known: u64, deadline: Instant) -> u64 {
        self.core.next_membership(known, deadline).await
    }

    /// Returns the ID of another Raft group that listens at this peer address, as after a recovery.
    pub async fn other_group_at(&self, address: &str, deadline: Instant) -> Option<Uuid> {
        let occupant =
            tokio::time::timeout_at(deadline, Box::pin(self.core.peers.identify(address))).await.ok()??;
        if let Occupant::OtherGroup(group) = occupant { Some(group) } else { None }
    }

    /// Returns this member's view of itself and its peers.
    pub fn status(&self) -> Status {
        self.core.status()
    }

    /// Returns the load and the free space of this member's disk.
    pub fn disk(&self) -> crate::status::DiskStatus {
        crate::status::disk(&self.core)
    }

    /// Makes a unary application call to another member, or to this one.
    ///
    /// # Errors
    /// [`Error::Unreachable`] or [`Error::Timeout`], after which the call may have taken effect;
    /// [`Error::Refused`] with the handler's message.
    pub async fn call(
        &self,
        to: MemberId,
        method: &str,
        body: Bytes,
        deadline: Instant,
    ) -> Result<Bytes, Error> {
        calls::call(&self.core, to, method, body, deadline).await
    }

    /// Makes a server-streaming call to another member, or to this one. The deadline covers only opening the
    /// stream; drop it to end it.
    ///
    /// # Errors
    /// As [`Handle::call`].
    pub async fn call_stream(
        &self,
        to: MemberId,
        method: &str,
        body: Bytes,
        deadline: Instant,
    ) -> Result<ByteStream<Error>, Error> {
        calls::call_stream(&self.core, to, method, body, deadline).await
    }

    /// Registers the handler for calls from other members. Until then, calls fail with a retryable error.
    pub fn serve(&self, handler: Arc<dyn CallHandler>) {
        self.core.shared.call_handler.set(handler);
    }

    /// Returns the log time in milliseconds. It measures durations, and is not the wall-clock time.
    pub fn now_ms(&self) -> u64 {
        self.core.shared.write.clock.now_ms()
    }

    /// Returns the applied index and a digest of the whole state. The digest is equal on all members at the
    /// same index.
    ///
    /// # Errors
    /// [`Error::Storage`].
    pub fn digest(&self) -> Result<(u64, String), Error> {
        self.core.digest()
    }

    /// Returns the entries in this member's log, oldest first, for comparing the logs of members.
    ///
    /// # Errors
    /// [`Error::Storage`].
    pub fn log(&self) -> Result<Vec<LogEntry>, Error> {
        self.core.log()
    }

    /// Creates a single-use join token that expires after `life`. The token reserves the new member's id.
    ///
    /// # Errors
    /// As [`Handle::write`].
    pub async fn create_token(&self, life: Duration, deadline: Instant) -> Result<JoinToken, Error> {
        membership::create_token(&self.core, life, deadline).await
    }

    /// Reports which members block an upgrade, according to `view`.
    ///
    /// # Errors
    /// [`Error::Storage`].
    pub fn upgrade(&self, view: &dyn View) -> Result<crate::Upgrade, Error> {
        upgrade::status(&self.core, view)
    }

    /// Raises the cluster version to this program's, and returns the previous one. Repeating it changes
    /// nothing.
    ///
    /// # Errors
    /// [`Error::Refused`] while a member runs an older program; otherwise as [`Handle::write`].
    pub async fn finalize_upgrade(&self, actor: Option<Actor>, deadline: Instant) -> Result<u32, Error> {
        upgrade::finalize(&self.core, actor, deadline).await
    }

    /// Adds a non-voting member. [`crate::join`] does this automatically.
    ///
    /// # Errors
    /// [`Error::Refused`] with the reason; otherwise as [`Handle::write`].
    pub async fn add_learner(
        &self,
        member: MemberId,
        addresses: Addresses,
        deadline: Instant,
    ) -> Result<(), Error> {
        membership::change(&self.core, Change::AddLearner(member, addresses), deadline).await
    }

    /// Makes a learner a voter, once it has caught up.
    ///
    /// # Errors
    /// As [`Handle::add_learner`]; refused while it is far behind.
    pub async fn promote(&self, member: MemberId, deadline: Instant) -> Result<(), Error> {
        membership::change(&self.core, Change::Promote(member), deadline).await
    }

    /// Makes a voter a learner.
    ///
    /// # Errors
    /// As [`Handle::add_learner`]; refused if the remaining voters would have no reachable quorum.
    pub async fn demote(&self, member: MemberId, deadline: Instant) -> Result<(), Error> {
        membership::change(&self.core, Change::Demote(member), deadline).await
    }

    /// Removes a member permanently; its id is never reused. A leader transfers leadership first.
    ///
    /// # Errors
    /// As [`Handle::demote`].
    pub async fn remove(&self, member: MemberId, deadline: Instant) -> Result<(), Error> {
        membership::change(&self.core, Change::Remove(member), deadline).await
    }

    /// Replaces `old` with `new`, a learner that has caught up, in one membership change.
    ///
    /// # Errors
    /// As [`Handle::promote`].
    pub async fn replace(&self, old: MemberId, new: MemberId, deadline: Instant) -> Result<(), Error> {
        membership::change(&self.core, Change::Replace(old, new), deadline).await
    }

    /// Records another peer address for a member. The member must no longer run at the old one.
    ///
    /// # Errors
    /// As [`Handle::add_learner`].
    pub async fn set_address(&self, member: MemberId, peer: String, deadline: Instant) -> Result<(), Error> {
        membership::change(&self.core, Change::SetAddress(member, peer), deadline).await
    }

    /// Transfers leadership to `to`, or to the most up-to-date other voter. Returns once this member sees the
    /// new leader.
    ///
    /// # Errors
    /// [`Error::Refused`] if no other voter can take over; [`Error::Timeout`].
    pub async fn transfer_leader(&self, to: Option<MemberId>, deadline: Instant) -> Result<(), Error> {
        membership::transfer_leader(&self.core, to, deadline).await
    }

    /// Takes a snapshot and purges the log now. For tests and before a planned stop.
    ///
    /// # Errors
    /// [`Error::Fatal`], [`Error::Storage`].
    pub async fn compact(&self) -> Result<(), Error> {
        compaction::compact(&self.core, true).await
    }

    /// Waits until this member stops and returns the reason. The process should then exit.
    pub async fn fatal(&self) -> String {
        self.core.shared.fatal.wait().await
    }
}

fn refused(reason: Unready) -> Error {
    Error::NotNow(reason.as_str().to_owned())
}
