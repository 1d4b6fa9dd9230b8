//! Read-index rounds, by which a leader confirms its leadership (Raft dissertation, section 6.4).
//!
//! The leader notes its commit index, sends the voters an empty append, and counts the responses to exactly
//! those requests. With a quorum, no other leader can have been elected, or have acknowledged a write, before
//! the requests were sent. A leader that has not committed an entry of its own term does not know the commit
//! index, and its rounds fail.
//!
//! openraft's own rounds are not used, because they lack the two savings below. `raft/tests/it/reads.rs`
//! checks that a delayed response never counts for a later round.
//!
//! A follower that requests a round sends its [`FollowerVote`], read after its own reads arrived. That counts
//! as an acknowledgement, so with three voters no further request is needed.
//!
//! The voters of the last quorum are asked first, and the others only if those are late. An unresponsive
//! voter has at most `MAX_IN_FLIGHT` requests outstanding.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{Stream, StreamExt};
use model::MemberId;
use openraft::{RaftState, raft::AppendEntriesRequest};
use tokio::{
    sync::mpsc,
    time::{Instant, timeout_at},
};
use tonic::{Status, Streaming};

use crate::{
    member_core::MemberCore,
    quorum::majority,
    transport::{Destination, Purpose, RpcStream, method, wire},
    types::{Types, Vote},
};

/// The remaining voters are asked too after three usual round trips, within these bounds.
const HEDGE_MIN: Duration = Duration::from_millis(2);
const HEDGE_MAX: Duration = Duration::from_millis(10);

/// The vote of the member that requests a round.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FollowerVote {
    pub(crate) member: u64,
    /// Its latest vote. Granting a vote to another candidate would have changed this first.
    pub(crate) vote: Vote,
}

/// The leader's state at the start of a round.
#[derive(Debug)]
struct LeaderClaim {
    vote: Vote,
    /// The commit index.
    index: u64,
    /// One set of voters, or two during a change.
    voters: Vec<BTreeSet<u64>>,
    /// The other voters.
    others: Vec<Voter>,
}

#[derive(Clone, Debug)]
struct Voter {
    id: u64,
    address: String,
}

impl LeaderClaim {
    fn of(state: &RaftState<Types>, own: u64) -> Option<Self> {
        let vote = *state.vote_ref();
        let committed = state.local_committed()?;
        if !vote.committed || vote.leader_id.node_id != own || committed.leader_id != vote.leader_id {
            return None;
        }
        let membership = state.membership_state.effective().membership();
        let voters = membership.get_joint_config().clone();
        let others: BTreeSet<u64> = voters.iter().flatten().copied().filter(|voter| *voter != own).collect();
        let others = others
            .into_iter()
            .filter_map(|id| Some(Voter { id, address: membership.get_node(&id)?.addresses.peer.clone() }))
            .collect();
        Some(Self { vote, index: committed.index, voters, others })
    }

    /// Returns the members that count as acknowledged before any request is sent.
    fn acks(&self, own: u64, follower: Option<FollowerVote>) -> BTreeSet<u64> {
        let mut acks = BTreeSet::from([own]);
        if let Some(follower) = follower
            && follower.vote.leader_id == self.vote.leader_id
        {
            acks.insert(follower.member);
        }
        acks
    }
}

/// Runs a round and returns an index that covers every write acknowledged before it began, or before
/// `follower` was read. Returns `None` if this member is not the leader or cannot confirm that in time.
pub(crate) async fn round(core: &MemberCore, follower: Option<FollowerVote>) -> Option<u64> {
    let began = Instant::now();
    let own = core.shared.identity.member.0;
    let claim = core.raft.with_raft_state(move |state| LeaderClaim::of(state, own)).await.ok()??;
    let deadline = began + core.shared.liveness.timing.lease();
    let acks = claim.acks(own, follower);
    if !confirmed(core, &claim, acks, deadline).await {
        tracing::debug!(index = claim.index, "a read-index round failed");
        return None;
    }
    model::fault_point!("raft::read::confirmed", None);
    if follower.is_none() {
        // A follower's vote predates the round by an unknown time.
        core.shared.read.rounds.confirm(began);
    }
    Some(claim.index)
}

/// Serves a member's stream of read-index requests, with one round each.
pub(crate) fn serve(
    core: Arc<MemberCore>,
    from: MemberId,
    requests: Streaming<Bytes>,
) -> impl Stream<Item = Result<Bytes, Status>> {
    // An idle stream must not keep a stopped member alive.
    let core = Arc::downgrade(&core);
    requests.then(move |request| {
        let core = core.upgrade();
        async move {
            let core = core.ok_or_else(|| Status::unavailable("this member has stopped"))?;
            let wire::ReadIndexRequest { vote } = wire::read("read-index request", request?)?;
            let follower = vote.map(|vote| FollowerVote { member: from.0, vote: vote.into() });
            let index = round(&core, follower).await;
            Ok(wire::encode(&wire::ReadIndexResponse { index }))
        }
    })
}

async fn confirmed(
    core: &MemberCore,
    claim: &LeaderClaim,
    mut acks: BTreeSet<u64>,
    deadline: Instant,
) -> bool {
    if majority(&claim.voters, &acks) {
        return true;
    }
    let rounds = &core.shared.read.rounds;
    let last_quorum = &*rounds.last_quorum() | &acks;
    let unasked = claim.others.iter().filter(|voter| !acks.contains(&voter.id));
    let (first, others): (Vec<_>, Vec<_>) = unasked.partition(|voter| last_quorum.contains(&voter.id));
    let (sender, mut responses) = mpsc::channel(claim.others.len().max(1));
    for voter in first {
        ask(core, claim.vote, voter.clone(), deadline, sender.clone());
    }
    let hedge = (core.shared.liveness.timing.usual_round_trip() * 3).clamp(HEDGE_MIN, HEDGE_MAX);
    if majority(&claim.voters, &last_quorum)
        && await_quorum(claim, &mut acks, &mut responses, Instant::now() + hedge).await
    {
        return true;
    }
    for voter in others {
        ask(core, claim.vote, voter.clone(), deadline, sender.clone());
    }
    drop(sender);
    let confirmed = await_quorum(claim, &mut acks, &mut responses, deadline).await;
    *rounds.last_quorum() = acks;
    rounds.idle_streams().retain(|voter, _| claim.others.iter().any(|other| other.id == *voter));
    confirmed
}

/// Collects acknowledgements. Returns whether they reach a quorum before `until`.
async fn await_quorum(
    claim: &LeaderClaim,
    acks: &mut BTreeSet<u64>,
    responses: &mut mpsc::Receiver<u64>,
    until: Instant,
) -> bool {
    while !majority(&claim.voters, acks) {
        let Ok(Some(voter)) = timeout_at(until, responses.recv()).await else { return false };
        acks.insert(voter);
    }
    true
}

/// Asks one voter to confirm the leader, and sends its id to `acks` if it does. The request runs to
/// completion even if the round has ended, because cancelling it would close its stream.
fn ask(
    core: &MemberCore,
    vote: Vote,
    Voter { id: voter, address }: Voter,
    deadline: Instant,
    acks: mpsc::Sender<u64>,
) {
    let Some(permit) = core.shared.read.rounds.permit(voter) else { return };
    let shared = core.shared.clone();
    let peers = core.peers.clone();
    let request =
        AppendEntriesRequest::<Types> { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None };
    let request = wire::encode(&wire::AppendRequest::from(request));
    let idle = shared.read.rounds.idle_streams().get_mut(&voter).and_then(Vec::pop);
    let following =
        |(stream, response): (RpcStream, wire::AppendResponse)| response.follows().then_some(stream);
    let follows = async move {
        if let Some(stream) = idle
            && let Some(stream) = stream.ask(request.clone()).await.and_then(following)
        {
            return Some(stream);
        }
        // An idle stream may have broken, which says nothing about the voter.
        let to = Destination { member: MemberId(voter), address: &address, purpose: Purpose::Heartbeat };
        let within = deadline.saturating_duration_since(Instant::now());
        Box::pin(RpcStream::open(&peers, to, method::APPEND_STREAM, request, within))
            .await
            .and_then(following)
    };
    core.shared.tasks.spawn(async move {
        let Ok(Some(stream)) = timeout_at(deadline, follows).await else { return };
        shared.read.rounds.idle_streams().entry(voter).or_default().push(stream);
        drop(permit);
        // The round may already have its quorum.
        acks.send(voter).await.unwrap_or(());
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::read::rounds::MAX_IN_FLIGHT;
    use crate::read::rounds::Rounds;
    use crate::types::LeaderId;

    #[test]
    fn a_change_of_the_membership_needs_both_majorities() {
        let voters = [BTreeSet::from([1, 2, 3]), BTreeSet::from([1, 4, 5])];
        assert!(!majority(&voters, &BTreeSet::from([1, 2])));
        assert!(majority(&voters, &BTreeSet::from([1, 2, 5])));
        assert!(majority(&[BTreeSet::from([1])], &BTreeSet::from([1])));
        assert!(!majority(&[BTreeSet::from([1, 2])], &BTreeSet::from([1])));
    }

    #[test]
    fn only_followers_of_this_leader_acknowledge() {
        let vote = |term, member| Vote { leader_id: LeaderId { term, node_id: member }, committed: true };
        let claim = LeaderClaim {
            vote: vote(3, 1),
            index: 7,
            voters: vec![BTreeSet::from([1, 2, 3])],
            others: Vec::new(),
        };
        let acks = |follower| claim.acks(1, follower);
        assert_eq!(acks(None), BTreeSet::from([1]));
        assert_eq!(acks(Some(FollowerVote { member: 2, vote: vote(3, 1) })), BTreeSet::from([1, 2]));
        for other in [vote(4, 3), vote(3, 2), vote(2, 1)] {
            assert_eq!(acks(Some(FollowerVote { member: 2, vote: other })), BTreeSet::from([1]));
        }
    }

    #[test]
    fn silent_voter_is_asked_a_bounded_number_of_times() {
        let rounds = Rounds::default();
        let permits: Vec<_> = (0..MAX_IN_FLIGHT).map_while(|_| rounds.permit(2)).collect();
        assert_eq!(permits.len(), MAX_IN_FLIGHT);
        assert!(rounds.permit(2).is_none());
        assert!(rounds.permit(3).is_some());
        drop(permits);
        assert!(rounds.permit(2).is_some());
    }
}
