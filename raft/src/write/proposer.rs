//! The leader's side of writes: stamps commands with log time and proposes them to Raft.
//!
//! The number of proposals in flight is bounded across all members. The excess is rejected, and the originating member retries it. Two
//! proposals may reach the log out of timestamp order; apply never lets log time go back.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use crate::{
    Error,
    member_core::MemberCore,
    types::{Command, Origin, ProposalResponder, Proposer, Rejection},
    write::pending::Outgoing,
};

/// The member and incarnation that issued a batch of commands.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Author {
    pub(crate) member: u64,
    pub(crate) incarnation: u64,
}

/// Proposes commands in order. Rejections are reported to `proposer`; the state machine completes applied commands.
///
/// # Errors
/// [`Error::Fatal`] if Raft has stopped.
pub(crate) async fn propose(core: &MemberCore, author: Author, commands: Vec<Outgoing>, proposer: &Arc<dyn Proposer>) -> Result<(), Error> {
    let shared = &core.shared;
    for Outgoing { sequence, payload } in commands {
        let Some(permit) = Permit::take(&shared.write.proposals, shared.settings.max_proposals) else {
            proposer.completed(sequence, Some(Rejection::Overloaded));
            continue;
        };
        let counted: Arc<dyn Proposer> = Arc::new(Counted { proposer: proposer.clone(), _permit: permit });
        let Author { member, incarnation } = author;
        let command = Command { at_ms: shared.write.clock.now_ms(), origin: Origin { member, incarnation, sequence }, payload };
        model::fault_point!("raft::proposal::before");
        core.raft
            .client_write_ff(command, Some(ProposalResponder::new(counted, sequence)))
            .await
            .map_err(|fatal| Error::Fatal(fatal.to_string()))?;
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

struct Counted {
    proposer: Arc<dyn Proposer>,
    _permit: Permit,
}

impl Proposer for Counted {
    fn completed(&self, sequence: u64, rejection: Option<Rejection>) {
        self.proposer.completed(sequence, rejection);
    }
}
