//! Keeps committed entries when a leader lacks them.
//!
//! Raft rules that out, so openraft does not look: it takes any entry below its commit index for its own. But
//! members whose disks have gone back can elect such a leader while the holder of the entries is away. Every
//! append and snapshot is therefore compared with this member's committed entries before openraft sees it.
//! After a conflict the member neither follows nor votes, and alarms the others, until an operator recovers
//! from its copy or removes it.

use std::{sync::Arc, time::Duration};

use openraft::raft::AppendEntriesRequest;
use tokio::time::sleep;
use tonic::Status;

use crate::{
    Error, Unready,
    codec::decode_entry,
    member_core::MemberCore,
    shared::Shared,
    store::{
        history::{LeaderHistory, contradicts},
        loss::Loss,
        position::{committed, stored_vote},
        probe::Prober,
        repair_state::Phase,
    },
    types::{LogId, Types, Vote},
};

/// The interval at which a member in conflict reminds the others, which may have restarted.
const ANNOUNCE: Duration = Duration::from_secs(1);

/// Fails if this member must not accept the append.
pub(crate) fn check_append(shared: &Shared, request: &AppendEntriesRequest<Types>) -> Result<(), Status> {
    check(shared, request.vote, |committed| {
        let entries = request.entries.iter().map(|entry| entry.log_id);
        for theirs in request.prev_log_id.into_iter().chain(request.leader_commit).chain(entries) {
            if differs(shared, committed, theirs)? {
                return Ok(true);
            }
        }
        Ok(false)
    })
}

/// Fails if this member must not install the snapshot.
pub(crate) fn check_snapshot(
    shared: &Shared,
    leader: Vote,
    last: Option<LogId>,
    history: &LeaderHistory,
) -> Result<(), Status> {
    check(shared, leader, |committed| {
        if history.excludes(committed) {
            return Ok(true);
        }
        let Some(last) = last else { return Ok(false) };
        differs(shared, committed, last)
    })
}

/// `lacks` tells whether the leader's log lacks this member's last committed entry.
fn check(
    shared: &Shared,
    leader: Vote,
    lacks: impl FnOnce(LogId) -> Result<bool, Error>,
) -> Result<(), Status> {
    let unavailable = |error: Error| Status::unavailable(error.to_string());
    if shared.store.repair.phase() != Phase::Conflict {
        let Some(committed) = committed(shared).map_err(unavailable)? else { return Ok(()) };
        // A deposed leader need not have the entry, and openraft refuses it. The vote is read last, so it is
        // at least that of the leader that committed the entry.
        if !lacks(committed).map_err(unavailable)?
            || leader.leader_id < stored_vote(shared).map_err(unavailable)?.leader_id
        {
            return Ok(());
        }
        let member = leader.leader_id.node_id;
        let term = leader.leader_id.term;
        let index = committed.index;
        let reason =
            format!("member {member} leads term {term} without entry {index}, which is committed here");
        declare(shared, &reason);
    }
    Err(Status::failed_precondition(Unready::Conflict.as_str()))
}

/// Whether a log with the entry `theirs` cannot hold this member's `committed` one.
fn differs(shared: &Shared, committed: LogId, theirs: LogId) -> Result<bool, Error> {
    if contradicts(committed, theirs) {
        return Ok(true);
    }
    if theirs.leader_id == committed.leader_id || theirs.index >= committed.index {
        return Ok(false);
    }
    let own = shared.store.log.present(theirs.index..theirs.index + 1, 1).map_err(Error::storage)?.pop();
    // A purged entry cannot be compared. The leader goes on to later ones.
    let Some((_, bytes)) = own else { return Ok(false) };
    Ok(decode_entry(bytes).map_err(Error::storage)?.log_id != theirs)
}

/// Takes this member out of Raft, now and at every later start.
pub(super) fn declare(shared: &Shared, reason: &str) {
    enter(shared, reason);
    if let Err(error) = shared.store.directory().mark_conflict(reason) {
        tracing::error!(%error, "failed to mark the data directory");
    }
}

/// Takes this member out of Raft until it stops.
pub(super) fn enter(shared: &Shared, reason: &str) {
    let loss = Loss::Conflict(shared.identity.member);
    shared.store.repair.advance(Phase::Conflict);
    shared.store.losses.report(shared.identity.member, Some(loss));
    tracing::error!(reason, "data loss alarm: {loss}");
}

/// Alarms the other members for as long as this one is in conflict.
pub(crate) async fn announce(core: Arc<MemberCore>) {
    // The sender lives as long as `core`.
    drop(core.shared.store.repair.subscribe().wait_for(|phase| *phase == Phase::Conflict).await);
    // An error means that Raft has stopped, which is reported elsewhere.
    let Ok(mut prober) = Prober::new(&core).await else { return };
    while prober.round(|_| ()).await.is_ok() {
        sleep(ANNOUNCE).await;
    }
}
