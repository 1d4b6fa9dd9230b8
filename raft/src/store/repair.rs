//! Repair of a member whose log or vote may have gone backwards.
//!
//! Such a member may have been part of a quorum that it no longer remembers. If it voted, it could elect a
//! leader that lacks committed entries. If it acknowledged appends, it could give a quorum to a leader that
//! it had already deposed. The repair follows protocol-aware recovery (Alagappan et al., FAST 2018) and the
//! recovery protocol of Viewstamped Replication:
//!
//! 1. The member neither votes nor follows, and probes the other voters until their responses bound
//!    everything that it can have promised.
//! 2. It raises its vote to the highest one reported. It now follows leaders, and votes only for candidates
//!    whose log reaches the highest reported.
//! 3. Once its own log reaches that far, it is intact.
//!
//! If the damaged voters form a quorum, they may have been the only holders of an entry. Nothing bounds that
//! loss, so they stay in step 1 and raise an alarm.
//!
//! The evidence comes from storage (a damaged or shortened log, a copied directory) or from the peers, which
//! every start probes.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use storage::Repair;
use tokio::time::{Instant, sleep};

use crate::{
    Error, Unready,
    member_core::MemberCore,
    quorum::majority,
    store::{
        conflict,
        loss::Loss,
        position::{Position, raise_vote},
        probe::{Prober, Report, Reports, note_loss},
        repair_state::Phase,
    },
    types::{LeaderId, LogId, index_of},
    write::incarnation,
};

/// A start waits this long for peers that do not respond.
const START_PROBE: Duration = Duration::from_secs(1);
/// Interval between warnings about a repair that makes no progress.
const REMINDER: Duration = Duration::from_secs(10);

/// Decides at start whether this member needs repair, before it takes any part in Raft.
///
/// # Errors
/// [`Error::Storage`] if acknowledged data is missing, and no other voter exists that could have it.
pub(crate) async fn check(core: &MemberCore) -> Result<(), Error> {
    let shared = &core.shared;
    let marker = shared.store.directory().conflict().map_err(Error::storage)?;
    if let Some(reason) = marker {
        conflict::enter(shared, &reason);
        return Ok(());
    }
    let prober = Prober::new(core).await?;
    let own = Position::read(shared)?;
    let leads = |member, Report { position, details }: &Report| {
        details.ready && position.vote.leader_id.node_id == member
    };
    let reports = prober.ask(Instant::now() + START_PROBE, leads).await?;
    for (peer, Report { position, details }) in &reports {
        let leader = position.vote.leader_id;
        let reason = if details.incarnation >= shared.incarnation() {
            incarnation::skip(shared, details.incarnation)?;
            format!("member {peer} has seen incarnation {} of this member", details.incarnation)
        } else if details.matched > index_of(own.last.as_ref()) && position.vote >= own.vote {
            format!("this member has acknowledged entry {} to member {peer}", details.matched)
        } else if position.vote.committed
            && leader.node_id == shared.identity.member.0
            && leader > own.vote.leader_id
        {
            format!("member {peer} has followed this member in term {}", leader.term)
        } else {
            continue;
        };
        let repair = Repair {
            reason: format!("the data directory has gone back to an older state: {reason}"),
            certain: true,
        };
        shared.store.directory().mark_for_repair(&repair).map_err(Error::storage)?;
    }
    let marker = shared.store.directory().repair().map_err(Error::storage)?;
    let Some(Repair { reason, certain }) = marker else {
        // A rollback may have left no evidence. This member must not then give a quorum to a leader that was
        // deposed.
        let leaders = reports
            .values()
            .filter(|report| report.position.vote.committed)
            .map(|report| report.position.vote.leader_id);
        if let Some(newest) = leaders.max().filter(|newest| *newest > own.vote.leader_id) {
            raise_vote(core, newest).await?;
        }
        shared.store.repair.advance(Phase::Intact);
        return Ok(());
    };
    if certain && prober.membership.voter_ids().all(|voter| voter == shared.identity.member.0) {
        let advice = "no other voter is known that could repair it; to go on with the remaining data, run \
                      `jeroboam recover`";
        return Err(Error::Storage(format!("{reason}; {advice}")));
    }
    tracing::warn!(
        reason,
        "this member needs repair, and does not vote until its peers have brought it up to date"
    );
    shared.store.repair.advance(Phase::Probing { known_loss: certain });
    Ok(())
}

/// Repairs this member, if [`check`] found that necessary.
pub(crate) async fn run(core: Arc<MemberCore>) {
    core.shared.store.repair.checked().await;
    if let Phase::Probing { known_loss } = core.shared.store.repair.phase()
        && let Err(error) = repair(&core, known_loss).await
    {
        core.shared.fail(&format!("the repair failed: {error}"));
    }
}

async fn repair(core: &MemberCore, known_loss: bool) -> Result<(), Error> {
    let shared = &core.shared;
    let floor = find_floor(core, known_loss).await?;
    if let Some(vote) = floor.vote {
        raise_vote(core, vote).await?;
    }
    shared.store.repair.advance(Phase::CatchingUp(floor.last));
    while Position::read(shared)?.last < floor.last {
        sleep(shared.settings.heartbeat).await;
    }
    shared.store.log.flush().await.map_err(Error::storage)?;
    shared.store.directory().finish_repair().map_err(Error::storage)?;
    shared.store.repair.advance(Phase::Intact);
    tracing::warn!(index = index_of(floor.last.as_ref()), "the repair is complete; this member votes again");
    Ok(())
}

/// Upper bounds of the vote and the log that this member can have acknowledged.
#[derive(Debug, PartialEq, Eq)]
struct Floor {
    vote: Option<LeaderId>,
    last: Option<LogId>,
}

/// The conclusion from one round of reports.
#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    Bounded(Floor),
    /// More voters must report.
    Incomplete,
    /// Entries may be lost that no member remembers.
    Unbounded,
}

async fn find_floor(core: &MemberCore, known_loss: bool) -> Result<Floor, Error> {
    let shared = &core.shared;
    let own = shared.identity.member;
    let mut prober = Prober::new(core).await?;
    let mut reminder = Instant::now() + shared.liveness.timing.outage();
    loop {
        let mut reports = prober.round(|_| ()).await?;
        // A member that has not finished its own check cannot say whether it is intact.
        reports.retain(|_, report| !report.details.checking);
        match judge(own.0, known_loss, prober.membership.get_joint_config(), &reports) {
            Verdict::Bounded(floor) => return Ok(floor),
            Verdict::Unbounded => note_loss(core, own, Some(Loss::Quorum)),
            Verdict::Incomplete if Instant::now() >= reminder => {
                reminder = Instant::now() + REMINDER;
                let missing: Vec<u64> = prober
                    .membership
                    .voter_ids()
                    .filter(|voter| *voter != own.0 && !reports.contains_key(voter))
                    .collect();
                let advice = if known_loss {
                    "if they are lost for good, see `jeroboam recover`"
                } else {
                    Unready::Copied.as_str()
                };
                tracing::warn!(?missing, "the repair waits for other voters; {advice}");
            }
            Verdict::Incomplete => {}
        }
        sleep(shared.settings.election_min).await;
    }
}

/// A quorum of intact voters shares a member with every quorum that this member was part of. The holder of
/// the highest vote must be among the reports, because it alone knows of acknowledgements that it is still
/// collecting. Failing that, reports from all voters suffice, unless the damaged ones form a quorum. Copied
/// directories without a known loss may form one: that is how a Raft group is moved.
fn judge(own: u64, known_loss: bool, voters: &[BTreeSet<u64>], reports: &Reports) -> Verdict {
    let vote = reports.values().map(|report| report.position.vote.leader_id).max();
    let last = reports.values().filter_map(|report| report.position.last).max();
    let heard = |member: u64| member == own || reports.contains_key(&member);
    let intact =
        reports.iter().filter(|(_, report)| !report.details.repairing).map(|(voter, _)| *voter).collect();
    if majority(voters, &intact) && vote.is_some_and(|vote| heard(vote.node_id)) {
        return Verdict::Bounded(Floor { vote, last });
    }
    let lost = |voter: &u64| reports.get(voter).map_or(known_loss, |report| !report.details.no_known_loss);
    let damaged_quorum = |set: &BTreeSet<u64>| {
        let damaged: Vec<u64> =
            set.iter().copied().filter(|voter| heard(*voter) && !intact.contains(voter)).collect();
        damaged.len() * 2 > set.len() && damaged.iter().any(lost)
    };
    if voters.iter().any(damaged_quorum) {
        Verdict::Unbounded
    } else if voters.iter().flatten().all(|voter| heard(*voter)) {
        Verdict::Bounded(Floor { vote, last })
    } else {
        Verdict::Incomplete
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{transport::wire, types::Vote};

    #[derive(Clone, Copy, PartialEq)]
    enum Disk {
        Intact,
        Copied,
        Damaged,
    }
    use Disk::{Copied, Damaged, Intact};

    /// Member 1 of `size` asks. A report is the peer, its leader, its last index and its disk.
    fn floor_of(size: u64, own: Disk, reports: &[(u64, u64, u64, Disk)]) -> Result<u64, Verdict> {
        let reports = reports.iter().map(|&(peer, leader, index, disk)| {
            let leader_id = LeaderId { term: 7, node_id: leader };
            let position = Position {
                vote: Vote { leader_id, committed: true },
                last: Some(LogId::new(leader_id, index)),
            };
            let details = wire::ProbeDetails {
                repairing: disk != Intact,
                no_known_loss: disk != Damaged,
                ..Default::default()
            };
            (peer, Report { position, details })
        });
        match judge(1, own == Damaged, &[(1..=size).collect()], &reports.collect()) {
            Verdict::Bounded(floor) => Ok(index_of(floor.last.as_ref())),
            other => Err(other),
        }
    }

    #[test]
    fn of_three_voters_both_others_must_report() {
        assert_eq!(floor_of(3, Damaged, &[(2, 2, 9, Intact)]), Err(Verdict::Incomplete));
        assert_eq!(floor_of(3, Damaged, &[(2, 2, 9, Intact), (3, 2, 5, Intact)]), Ok(9));
        assert_eq!(floor_of(3, Copied, &[(2, 2, 9, Copied), (3, 2, 5, Copied)]), Ok(9));
    }

    #[test]
    fn of_five_voters_an_intact_quorum_with_the_leader_suffices() {
        assert_eq!(floor_of(5, Damaged, &[(2, 2, 9, Intact), (3, 2, 5, Intact), (4, 2, 5, Intact)]), Ok(9));
        assert_eq!(
            floor_of(5, Damaged, &[(2, 5, 9, Intact), (3, 5, 5, Intact), (4, 5, 5, Intact)]),
            Err(Verdict::Incomplete)
        );
        assert_eq!(
            floor_of(5, Damaged, &[(2, 2, 9, Intact), (3, 2, 5, Damaged), (4, 2, 5, Intact)]),
            Err(Verdict::Incomplete)
        );
    }

    #[test]
    fn a_damaged_quorum_bounds_nothing() {
        for (own, other) in [(Damaged, Damaged), (Damaged, Copied), (Copied, Damaged)] {
            assert_eq!(floor_of(3, own, &[(2, 2, 9, other), (3, 2, 5, Intact)]), Err(Verdict::Unbounded));
            assert_eq!(floor_of(3, own, &[(2, 2, 9, other)]), Err(Verdict::Unbounded));
        }
        assert_eq!(floor_of(2, Damaged, &[(2, 2, 9, Intact)]), Ok(9));
        assert_eq!(floor_of(4, Damaged, &[(2, 2, 9, Damaged), (3, 2, 5, Intact), (4, 2, 5, Intact)]), Ok(9));
    }
}
