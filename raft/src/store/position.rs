//! The two things that a member must never lose: its vote and the end of its log.

use openraft::raft::VoteRequest;

use crate::{
    Error,
    codec::{self, VoteRecord},
    member_core::MemberCore,
    shared::Shared,
    store::{
        log_store::{decode_mark, last_log_id},
        state_machine::read_applied,
    },
    types::{LeaderId, LogId, Vote},
};

/// A member's vote and last entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Position {
    pub(crate) vote: Vote,
    pub(crate) last: Option<LogId>,
}

impl Position {
    /// Reads them from storage, which has everything that was acknowledged. openraft's metrics may lag behind that.
    pub(crate) fn read(shared: &Shared) -> Result<Self, Error> {
        let logged = last_log_id(&shared.store.log).map_err(Error::storage)?;
        // An installed snapshot is acknowledged before the log is purged up to it.
        Ok(Self { vote: stored_vote(shared)?, last: logged.max(applied(shared)?) })
    }
}

pub(crate) fn stored_vote(shared: &Shared) -> Result<Vote, Error> {
    Ok(match shared.store.log.vote() {
        Some(bytes) => codec::decode::<VoteRecord>("vote", bytes).map_err(Error::storage)?.into(),
        None => Vote { leader_id: LeaderId { term: 0, node_id: shared.identity.member.0 }, committed: false },
    })
}

fn applied(shared: &Shared) -> Result<Option<LogId>, Error> {
    Ok(read_applied(shared.store.state.applied()).map_err(Error::storage)?.log_id.map(Into::into))
}

/// Returns the last entry that this member knows to be committed.
pub(crate) fn committed(shared: &Shared) -> Result<Option<LogId>, Error> {
    Ok(decode_mark(shared.store.log.committed()).map_err(Error::storage)?.max(applied(shared)?))
}

/// Raises this member's vote, durably, to one that another member holds: older leaders are refused from then on. A lower one changes
/// nothing.
pub(crate) async fn raise_vote(core: &MemberCore, leader_id: LeaderId) -> Result<(), Error> {
    // The response goes to no candidate, so the checks of the log and the lease do not apply.
    let any_log = LogId::new(LeaderId { term: u64::MAX, node_id: 0 }, 0);
    let mut request = VoteRequest::new(Vote { leader_id, committed: false }, Some(any_log));
    request.leadership_transfer = true;
    core.raft.vote(request).await.map(drop).map_err(|fatal| Error::Fatal(fatal.to_string()))
}
