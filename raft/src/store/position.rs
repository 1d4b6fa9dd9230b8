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

/// Each further attempt to raise the vote means that another leader was elected during the previous one.
const RAISE_ATTEMPTS: usize = 8;

/// A member's vote and last entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Position {
    pub(crate) vote: Vote,
    pub(crate) last: Option<LogId>,
}

impl Position {
    /// Reads them from storage, which has everything that was acknowledged. openraft's metrics may lag behind
    /// that.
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

/// Raises this member's vote, durably, to one that another member holds: older leaders are refused from then
/// on. A lower one changes nothing.
pub(crate) async fn raise_vote(core: &MemberCore, leader_id: LeaderId) -> Result<(), Error> {
    // The response goes to no candidate, so the checks of the log and the lease do not apply.
    let any_log = LogId::new(LeaderId { term: u64::MAX, node_id: 0 }, 0);
    let vote = Vote { leader_id, committed: false };
    let mut current = stored_vote(&core.shared)?;
    for _ in 0..RAISE_ATTEMPTS {
        // openraft skips its lease only for a request that names the current vote, which may have just
        // changed.
        let request =
            VoteRequest { vote, last_log_id: Some(any_log), leadership_transfer_from: Some(current) };
        current = core.raft.vote(request).await.map_err(|fatal| Error::Fatal(fatal.to_string()))?.vote;
        if current.leader_id >= leader_id {
            return Ok(());
        }
    }
    Err(Error::Fatal(format!("the vote cannot be raised from {current} to {vote}")))
}
