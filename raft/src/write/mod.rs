//! The write path, from [`Handle::write`](crate::Handle::write) to the leader's log.
//!
//! A write enters [`pending`]. The [`dispatcher`] sends it to the local [`proposer`], or to the leader's
//! through [`forward`]. The [`batcher`] appends it to the log, in an entry that the [`bundler`] may share
//! with others. The state machine completes it when this member applies that entry.

pub(crate) mod batcher;
pub(crate) mod bundler;
pub(crate) mod clock;
pub(crate) mod dispatcher;
pub(crate) mod forward;
pub(crate) mod incarnation;
pub(crate) mod notifier;
pub(crate) mod pending;
pub(crate) mod proposer;
pub(crate) mod request;
pub(crate) mod state;

use bytes::Bytes;
use model::{Origin as ModelOrigin, Proposal, record};
use tokio::time::{Instant, timeout_at};

use crate::{
    Error, Write, Written,
    member_core::MemberCore,
    shared::Shared,
    store::space,
    write::{
        bundler::Footprint,
        pending::{OutcomeReceiver, cap_deadline},
    },
};

/// An encoded proposal without its origin.
struct Encoded {
    bytes: Vec<u8>,
    footprint: Footprint,
}

impl MemberCore {
    /// Encodes the command at once, so that the future does not hold it.
    pub(crate) fn write(
        &self,
        write: Write,
        deadline: Instant,
    ) -> impl Future<Output = Result<Written, Error>> {
        let encoded = self.encode(write);
        async move { self.submit(encoded?, deadline).await }
    }

    fn encode(&self, write: Write) -> Result<Encoded, Error> {
        let shared = &self.shared;
        self.ensure_running()?;
        let Write { command, actor, key } = write;
        if space::grows(&command) && shared.store.space.is_raised() {
            let reason = "a member's disk is nearly full; reads and deletes work, and other changes will \
                          once there is space again";
            return Err(Error::NotNow(reason.to_owned()));
        }
        let footprint = Footprint::of(&command, key.as_ref());
        let proposal = Proposal {
            origin: None,
            actor,
            key,
            wall_ms: shared.platform.wall.now_ms(),
            min_version: model::version::needed(&command),
            command: Some(command),
        };
        let encoded = record::encode(&proposal);
        let limit = shared.settings.max_command_bytes;
        if encoded.len() > limit {
            return Err(Error::TooLarge { size: encoded.len(), limit });
        }
        Ok(Encoded { bytes: encoded, footprint })
    }

    async fn submit(&self, encoded: Encoded, deadline: Instant) -> Result<Written, Error> {
        let shared = &self.shared;
        incarnation::verify(self, deadline).await?;
        let (sequence, response) = shared.write.pending.accept(encoded.footprint, |sequence| {
            let origin = Some(ModelOrigin {
                member: shared.identity.member.0,
                incarnation: shared.incarnation(),
                sequence,
            });
            let head = record::encode(&Proposal { origin, ..Proposal::default() });
            // Concatenated protobuf messages decode as one.
            Ok(Bytes::from([head, encoded.bytes].concat()))
        })?;
        // A cancelled write must not be resent forever.
        let guard = ForgetOnDrop { shared, sequence };
        shared.write.notifier.notify_coalesced().await;
        let outcome = self.outcome(sequence, response, deadline).await;
        drop(guard);
        outcome
    }

    async fn outcome(
        &self,
        sequence: u64,
        mut response: OutcomeReceiver,
        deadline: Instant,
    ) -> Result<Written, Error> {
        let shared = &self.shared;
        let first = cap_deadline(deadline, shared.settings.leader_wait);
        if let Ok(outcome) = timeout_at(first, &mut response).await {
            return outcome.unwrap_or_else(|_| Err(self.stopped_error()));
        }
        // The write was never sent. Fail now instead of at the deadline, so that the client can try another
        // member.
        if shared.write.pending.ever_sent(sequence) == Some(false) {
            return match shared.write.pending.forget(sequence) {
                Some(false) => Err(Error::NoLeader { retry_after: shared.settings.election_max }),
                Some(true) => Err(Error::Timeout),
                None => response.await.unwrap_or_else(|_| Err(self.stopped_error())),
            };
        }
        match timeout_at(deadline, &mut response).await {
            Ok(outcome) => outcome.unwrap_or_else(|_| Err(self.stopped_error())),
            Err(_) if shared.write.pending.forget(sequence).is_some() => Err(Error::Timeout),
            Err(_) => response.await.unwrap_or_else(|_| Err(self.stopped_error())),
        }
    }
}

/// Removes a pending write when its caller is cancelled.
struct ForgetOnDrop<'a> {
    shared: &'a Shared,
    sequence: u64,
}

impl Drop for ForgetOnDrop<'_> {
    fn drop(&mut self) {
        self.shared.write.pending.forget(self.sequence);
    }
}
