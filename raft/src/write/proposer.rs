//! The leader's side of writes: admits proposals, and queues them for the [`batcher`](super::batcher).
//!
//! The number of proposals in flight is bounded across all members. The excess is rejected, and the
//! originating member retries it.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use bytes::Bytes;

use crate::{
    Error,
    member_core::MemberCore,
    types::{Origin, Proposer, Rejection},
    write::{bundler::Footprint, pending::Outgoing},
};

/// The member and incarnation that issued a batch of commands.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Author {
    pub(crate) member: u64,
    pub(crate) incarnation: u64,
}

/// An admitted command.
pub(super) struct Proposal {
    pub(super) origin: Origin,
    pub(super) payload: Bytes,
    pub(super) footprint: Footprint,
    pub(super) proposer: Arc<dyn Proposer>,
    _permit: Permit,
}

/// Proposes commands in order. Rejections are reported to `proposer`; the state machine completes applied
/// commands.
///
/// # Errors
/// [`Error::Fatal`] if Raft has stopped.
pub(crate) fn propose(
    core: &MemberCore,
    author: Author,
    commands: Vec<Outgoing>,
    proposer: &Arc<dyn Proposer>,
) -> Result<(), Error> {
    let shared = &core.shared;
    for Outgoing { sequence, payload, footprint } in commands {
        let Some(permit) = Permit::take(&shared.write.proposals, shared.settings.max_proposals) else {
            proposer.completed(sequence, Some(Rejection::Overloaded));
            continue;
        };
        let origin = Origin { member: author.member, incarnation: author.incarnation, sequence };
        let proposal = Proposal { origin, payload, footprint, proposer: proposer.clone(), _permit: permit };
        model::fault_point!("raft::proposal::before");
        // The queue has room for every permit.
        shared.write.queue.sender.try_send(proposal).map_err(|_| core.stopped_error())?;
    }
    Ok(())
}

/// Counts one proposal in flight until it is dropped.
struct Permit(Arc<AtomicUsize>);

impl Permit {
    fn take(taken: &Arc<AtomicUsize>, limit: usize) -> Option<Self> {
        if taken.fetch_add(1, Ordering::Relaxed) >= limit {
            taken.fetch_sub(1, Ordering::Relaxed);
            return None;
        }
        Some(Self(taken.clone()))
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}
