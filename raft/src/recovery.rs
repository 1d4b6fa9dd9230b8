//! Offline recovery: turns a stopped member into the only voter of a new Raft group.

use std::collections::BTreeMap;

use model::MemberId;
use storage::Store;
use uuid::Uuid;

use crate::{
    Addresses, Error,
    codec::{decode_entry, decode_membership, encode_entry},
    store::{log_store, state_machine::read_applied},
    transport::wire,
    types::{Entry, LeaderId, LogId, Membership, Payload, StoredMembership, Vote, index_of},
};

/// The result of [`recover`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Recovered {
    /// The id of the new Raft group.
    pub cluster: Uuid,
    /// The group's only voter.
    pub member: MemberId,
    /// The last index that was known to be committed.
    pub committed: u64,
    /// The last index of the recovered log, which keeps every entry that this member had.
    pub last: u64,
}

/// Returns a stopped member's addresses, according to its own copy of the membership.
///
/// # Errors
/// [`Error::Storage`].
pub fn recorded_addresses(store: &Store) -> Result<Option<Addresses>, Error> {
    let member = store.identity().member;
    let memberships = memberships(store)?;
    let node = memberships.iter().rev().find_map(|membership| membership.get_node(&member));
    Ok(node.map(|node| node.addresses.clone()))
}

/// Returns whether a stopped member would lead alone, under a membership from before the log entry `index`.
///
/// # Errors
/// [`Error::Storage`].
pub fn leads_alone_before(store: &Store, index: u64) -> Result<bool, Error> {
    let is_older = |membership: &StoredMembership| index_of(membership.log_id().as_ref()) < index;
    // Most starts need not read the log.
    let applied = decode_membership(store.state.membership().as_deref()).map_err(Error::storage)?;
    if !is_older(&applied) {
        return Ok(false);
    }
    let own = store.identity().member;
    let memberships = memberships(store)?;
    Ok(memberships.last().is_some_and(|last| is_older(last) && last.voter_ids().eq([own])))
}

/// Returns the state's membership, and then those in the log, which may be far ahead of the flushed state.
fn memberships(store: &Store) -> Result<Vec<StoredMembership>, Error> {
    let mut found = vec![decode_membership(store.state.membership().as_deref()).map_err(Error::storage)?];
    let mut next = store.state.applied().map_or(0, |mark| mark.index);
    loop {
        let entries = store.log.present(next..u64::MAX, 1 << 20).map_err(Error::storage)?;
        let Some((last, _)) = entries.last() else { return Ok(found) };
        next = last + 1;
        for (_, bytes) in entries {
            let Entry { log_id, payload } = decode_entry(bytes).map_err(Error::storage)?;
            if let Payload::Membership(membership) = payload {
                found.push(StoredMembership::new(Some(log_id), membership));
            }
        }
    }
}

/// Returns the term of a stopped member's last entry. Of two logs, the one with the higher term is newer,
/// whatever their lengths.
///
/// # Errors
/// [`Error::Storage`].
pub fn last_term(store: &Store) -> Result<u64, Error> {
    let applied = read_applied(store.state.applied()).map_err(Error::storage)?.log_id.map(LogId::from);
    let logged = log_store::last_log_id(&store.log).map_err(Error::storage)?;
    Ok(logged.max(applied).map_or(0, |last| last.leader_id.term))
}

/// Turns a stopped member into the only voter of a new Raft group, after a permanent loss of quorum.
///
/// The whole log is kept, including entries not known to be committed. The new group id fences the old
/// members, because both ends of every connection check it. Afterwards call [`crate::restart`], join new
/// members, and remove the records of the old ones.
///
/// # Errors
/// [`Error::Storage`] if the directory cannot be read or written.
pub async fn recover(mut store: Store, addresses: Addresses, cluster: Uuid) -> Result<Recovered, Error> {
    let member = store.identity().member;
    let applied: Option<LogId> =
        read_applied(store.state.applied()).map_err(Error::storage)?.log_id.map(Into::into);
    let mut last = match store.log.last().map_err(Error::storage)? {
        Some((_, bytes)) => Some(decode_entry(bytes).map_err(Error::storage)?.log_id),
        None => None,
    };
    if let Some(applied) = applied
        && index_of(last.as_ref()) < applied.index
    {
        store.log.purge_to(log_store::mark(applied)).await.map_err(Error::storage)?;
        last = Some(applied);
    }
    let Some(last) = last else {
        return Err(Error::Refused(String::from("this member has nothing to recover: its log is empty")));
    };
    let voted_term = match store.log.vote() {
        Some(bytes) => {
            crate::codec::decode::<crate::codec::VoteRecord>("vote", bytes).map_err(Error::storage)?.term
        }
        None => 0,
    };
    let term = voted_term.max(last.leader_id.term) + 1;
    let log_id = LogId::new(LeaderId { term, node_id: member }, last.index + 1);
    let voters = vec![[member].into()];
    let membership =
        Membership::new(voters, BTreeMap::from([(member, addresses.into())])).map_err(Error::storage)?;
    let entry = encode_entry(Entry { log_id, payload: Payload::Membership(membership) });
    let vote = crate::codec::VoteRecord::from(Vote { leader_id: log_id.leader_id, committed: true });
    // Save the vote first: the log must never hold an entry of a term above the vote.
    store.log.save_vote(wire::encode(&vote)).await.map_err(Error::storage)?;
    store.log.append(vec![(log_id.index, entry)]).await.map_err(Error::storage)?;
    store.flush().await.map_err(Error::storage)?;
    let committed = store.log.committed().map_or(0, |mark| mark.index).max(index_of(applied.as_ref()));
    store.directory.adopt(cluster, member).map_err(Error::storage)?;
    // The operator has accepted this log as authoritative.
    store.directory.finish_repair().map_err(Error::storage)?;
    store.directory.clear_conflict().map_err(Error::storage)?;
    Ok(Recovered { cluster, member: MemberId(member), committed, last: log_id.index })
}
