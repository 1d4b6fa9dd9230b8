//! Repair of a member whose log or vote may have gone backwards.
//!
//! Such a member may have been part of a quorum that it no longer remembers. If it voted, it could elect a leader that lacks committed
//! entries. If it acknowledged appends, it could give a quorum to a leader that it had already deposed. The repair follows protocol-aware
//! recovery (Alagappan et al., FAST 2018) and the recovery protocol of Viewstamped Replication:
//!
//! 1. The member neither votes nor follows, and probes the other voters until their responses bound everything that it can have promised.
//! 2. It raises its vote to the highest one reported. It now follows leaders, and votes only for candidates whose log reaches the highest
//!    reported.
//! 3. Once its own log reaches that far, it is intact.
//!
//! The evidence comes from storage (a damaged or shortened log, a copied directory) or from the peers, which every start probes once. The
//! probe is a pre-vote request, so members of version 0.1 respond to it too.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use model::MemberId;
use openraft::{
    async_runtime::watch::WatchReceiver,
    raft::{VoteRequest, VoteResponse},
};
use storage::Repair;
use tokio::time::{Instant, sleep, timeout_at};

use crate::{
    Error,
    codec::{decode_membership, encode_membership},
    member_core::MemberCore,
    quorum::majority,
    store::{
        position::{Position, raise_vote},
        repair_state::Phase,
    },
    transport::{poll, wire},
    types::{LeaderId, LogId, StoredMembership, Types, index_of},
    write::incarnation,
};

/// A start waits this long for peers that do not respond.
const START_PROBE: Duration = Duration::from_secs(1);
/// Interval between warnings about a repair that makes no progress.
const REMINDER: Duration = Duration::from_secs(10);

/// A peer's response to a probe.
struct Report {
    position: Position,
    details: wire::ProbeDetails,
}

impl Report {
    fn leads(&self, member: u64) -> bool {
        self.position.vote.committed && self.position.vote.leader_id.node_id == member
    }
}

/// The details that this member adds to its response when `from` probes it.
pub(crate) fn details(core: &MemberCore, from: MemberId) -> Result<wire::ProbeDetails, Error> {
    let shared = &core.shared;
    let metrics = core.raft.metrics().borrow_watched().clone();
    Ok(wire::ProbeDetails {
        repairing: !shared.store.repair.is_intact(),
        incarnation: incarnation::latest(&*shared.store.state.view().map_err(Error::storage)?, from)?,
        matched: index_of(metrics.replication.as_ref().and_then(|matched| matched.get(&from.0)?.as_ref())),
        membership: Some(encode_membership(&metrics.membership_config)),
    })
}

/// Collects reports until all voters have responded or failed, the deadline passes, or one report is `enough`.
async fn probe(
    core: &MemberCore,
    membership: &StoredMembership,
    deadline: Instant,
    enough: fn(&Report, u64) -> bool,
) -> Result<BTreeMap<u64, Report>, Error> {
    let own = Position::read(&core.shared)?;
    let mut request = wire::VoteRequest::from(VoteRequest::<Types>::new(own.vote, own.last));
    request.probe = true;
    let mut responses = poll::voters(core, membership, &request);
    let mut reports = BTreeMap::new();
    while let Ok(Some((voter, mut response))) = timeout_at(deadline, responses.recv()).await {
        let details = response.probe.take().unwrap_or_default();
        let response = VoteResponse::<Types>::from(response);
        let report = Report { position: Position { vote: response.vote, last: response.last_log_id }, details };
        let done = enough(&report, voter);
        reports.insert(voter, report);
        if done {
            break;
        }
    }
    Ok(reports)
}

async fn own_membership(core: &MemberCore) -> Result<Arc<StoredMembership>, Error> {
    let membership = core.raft.with_raft_state(|state| state.membership_state.effective().clone());
    membership.await.map_err(|fatal| Error::Fatal(fatal.to_string()))
}

/// Decides at start whether this member needs repair, before it takes any part in Raft.
///
/// # Errors
/// [`Error::Storage`] if acknowledged data is missing, and no other voter exists that could have it.
pub(crate) async fn check(core: &MemberCore) -> Result<(), Error> {
    let shared = &core.shared;
    let membership = own_membership(core).await?;
    let own = Position::read(shared)?;
    for (peer, Report { position, details }) in probe(core, &membership, Instant::now() + START_PROBE, Report::leads).await? {
        let reason = if details.incarnation >= shared.incarnation() {
            incarnation::skip(shared, details.incarnation)?;
            format!("member {peer} has seen incarnation {} of this member", details.incarnation)
        } else if details.matched > index_of(own.last.as_ref()) && position.vote >= own.vote {
            format!("this member has acknowledged entry {} to member {peer}", details.matched)
        } else {
            continue;
        };
        let repair = Repair { reason: format!("the data directory has gone back to an older state: {reason}"), certain: true };
        shared.store.directory().mark_for_repair(&repair).map_err(Error::storage)?;
    }
    let marker = shared.store.directory().repair().map_err(Error::storage)?;
    let Some(Repair { reason, certain }) = marker else {
        shared.store.repair.0.send_replace(Phase::Intact);
        return Ok(());
    };
    if certain && membership.voter_ids().all(|voter| voter == shared.identity.member.0) {
        let advice = "no other voter is known that could repair it; to go on with the remaining data, run `jeroboam recover`";
        return Err(Error::Storage(format!("{reason}; {advice}")));
    }
    tracing::warn!(reason, "this member needs repair, and does not vote until its peers have brought it up to date");
    shared.store.repair.0.send_replace(Phase::Probing);
    Ok(())
}

/// Repairs this member, if [`check`] found that necessary.
pub(crate) async fn run(core: Arc<MemberCore>) {
    core.shared.store.repair.checked().await;
    if !core.shared.store.repair.is_intact()
        && let Err(error) = repair(&core).await
    {
        core.shared.fail(&format!("the repair failed: {error}"));
    }
}

async fn repair(core: &MemberCore) -> Result<(), Error> {
    let shared = &core.shared;
    let floor = find_floor(core).await?;
    if let Some(vote) = floor.vote {
        raise_vote(core, vote).await?;
    }
    shared.store.repair.0.send_replace(Phase::CatchingUp(floor.last));
    while Position::read(shared)?.last < floor.last {
        sleep(shared.settings.heartbeat).await;
    }
    shared.store.log.flush().await.map_err(Error::storage)?;
    shared.store.directory().finish_repair().map_err(Error::storage)?;
    shared.store.repair.0.send_replace(Phase::Intact);
    tracing::warn!(index = index_of(floor.last.as_ref()), "the repair is complete; this member votes again");
    Ok(())
}

/// Upper bounds of the vote and the log that this member can have acknowledged.
#[derive(Debug, PartialEq, Eq)]
struct Floor {
    vote: Option<LeaderId>,
    last: Option<LogId>,
}

async fn find_floor(core: &MemberCore) -> Result<Floor, Error> {
    let shared = &core.shared;
    let own = shared.identity.member.0;
    let mut membership = own_membership(core).await?;
    let mut reminder = Instant::now() + shared.liveness.timing.outage();
    loop {
        let reports = probe(core, &membership, Instant::now() + shared.settings.rpc_timeout(), |_, _| false).await?;
        // This member's own list of voters may be as old as its log.
        let reported = reports.values().filter_map(|report| decode_membership(report.details.membership.as_deref()).ok());
        if let Some(newer) = reported.filter(|reported| reported.log_id() > membership.log_id()).max_by_key(|reported| *reported.log_id()) {
            membership = Arc::new(newer);
            continue;
        }
        if let Some(floor) = floor(own, membership.get_joint_config(), &reports) {
            return Ok(floor);
        }
        if Instant::now() >= reminder {
            reminder = Instant::now() + REMINDER;
            let missing: Vec<u64> = membership.voter_ids().filter(|voter| *voter != own && !reports.contains_key(voter)).collect();
            tracing::warn!(?missing, "the repair waits for other voters; if they are lost for good, see `jeroboam recover`");
        }
        sleep(shared.settings.election_min).await;
    }
}

/// Returns the floor, if the reports suffice.
///
/// A quorum of intact voters shares a member with every quorum that this member was part of. The holder of the highest vote must be among
/// the reports, because it alone knows of acknowledgements that it is still collecting. Failing that, reports from all voters hold all that
/// is left.
fn floor(own: u64, voters: &[BTreeSet<u64>], reports: &BTreeMap<u64, Report>) -> Option<Floor> {
    let vote = reports.values().map(|report| report.position.vote.leader_id).max();
    let last = reports.values().filter_map(|report| report.position.last).max();
    let heard = |member: u64| member == own || reports.contains_key(&member);
    let intact = reports.iter().filter(|(_, report)| !report.details.repairing).map(|(voter, _)| *voter).collect();
    let quorum = majority(voters, &intact) && vote.is_some_and(|vote| heard(vote.node_id));
    (quorum || voters.iter().flatten().all(|voter| heard(*voter))).then_some(Floor { vote, last })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Vote;

    /// Member 1 of `size` asks. A report is the peer, its leader, its last index and whether it needs repair itself.
    fn floor_of(size: u64, reports: &[(u64, u64, u64, bool)]) -> Option<u64> {
        let reports = reports.iter().map(|&(peer, leader, index, repairing)| {
            let leader_id = LeaderId { term: 7, node_id: leader };
            let position = Position { vote: Vote { leader_id, committed: true }, last: Some(LogId::new(leader_id, index)) };
            (peer, Report { position, details: wire::ProbeDetails { repairing, ..Default::default() } })
        });
        floor(1, &[(1..=size).collect()], &reports.collect()).map(|floor| index_of(floor.last.as_ref()))
    }

    #[test]
    fn of_three_voters_both_others_must_report() {
        assert_eq!(floor_of(3, &[(2, 2, 9, false)]), None);
        assert_eq!(floor_of(3, &[(2, 2, 9, false), (3, 2, 5, false)]), Some(9));
        assert_eq!(floor_of(3, &[(2, 2, 9, true), (3, 2, 5, true)]), Some(9));
    }

    #[test]
    fn of_five_voters_an_intact_quorum_with_the_leader_suffices() {
        assert_eq!(floor_of(5, &[(2, 2, 9, false), (3, 2, 5, false), (4, 2, 5, false)]), Some(9));
        assert_eq!(floor_of(5, &[(2, 5, 9, false), (3, 5, 5, false), (4, 5, 5, false)]), None);
        assert_eq!(floor_of(5, &[(2, 2, 9, false), (3, 2, 5, true), (4, 2, 5, false)]), None);
    }
}
