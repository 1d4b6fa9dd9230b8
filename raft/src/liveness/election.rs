//! The election timer, pre-votes and the leader lease.
//!
//! openraft counts the votes, but its timers are fixed at start, and its election timeout also bounds the
//! vote RPCs. They cannot serve both a fast failover in one rack and a cluster across regions, so they are
//! off. The timer, the pre-vote and the leader's lease are here, on [`Timing`]. They affect only liveness.
//! [`crate::store::repair`] and [`survey`] add the conditions for safety.
//!
//! [`Timing`]: super::timing::Timing

use std::{collections::BTreeSet, ops::Range, sync::Arc, time::Duration};

use openraft::{
    Instant as _, ServerState,
    raft::{VoteRequest, VoteResponse},
};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use crate::{
    Error,
    liveness::heartbeat,
    member_core::MemberCore,
    quorum::majority,
    store::{
        position::{Position, raise_vote},
        survey,
    },
    transport::{poll, wire},
    types::{LeaderId, LogId, StoredMembership, Types, Vote},
};

/// The election timeout doubles with each term that ends without a leader, at most this often.
const DOUBLINGS: u32 = 3;
/// The least and the most terms that a member skips if it may have forgotten some.
const SKIPPED_TERMS: Range<u64> = 64..4_096;

/// The part of openraft's state that elections depend on.
struct RaftView {
    vote: Vote,
    /// When the vote last changed, or its leader was last heard.
    refreshed: Instant,
    state: ServerState,
    membership: Arc<StoredMembership>,
    /// A voter whose removal is not committed yet may be needed to commit it.
    voter: bool,
}

impl RaftView {
    async fn of(core: &MemberCore) -> Result<Self, Error> {
        let own = core.shared.identity.member.0;
        let view = core.raft.with_raft_state(move |state| {
            let effective = state.membership_state.effective();
            let committed = state.membership_state.committed();
            Self {
                vote: *state.vote_ref(),
                refreshed: Instant::now()
                    - state.vote_last_modified().map_or(Duration::ZERO, |at| at.elapsed()),
                state: state.server_state,
                membership: effective.clone(),
                voter: effective.voter_ids().chain(committed.voter_ids()).any(|voter| voter == own),
            }
        });
        view.await.map_err(|fatal| Error::Fatal(fatal.to_string()))
    }

    /// Returns the end of the leader's lease. A vote that was only read from disk grants none.
    fn lease_end(&self, core: &MemberCore) -> Instant {
        let follows = self.vote.committed && core.shared.liveness.contact.silence().is_some();
        let end = self.refreshed + if follows { core.shared.liveness.timing.lease() } else { Duration::ZERO };
        let liveness = &core.shared.liveness;
        let broken = [
            liveness.probe.refused_since(self.refreshed),
            liveness.writes.failed_at(liveness.timing.outage()),
        ];
        broken.into_iter().flatten().fold(end, Instant::min)
    }

    /// Waits for part of the leader's lease, and probes a leader that has missed two heartbeats.
    async fn watch_leader(&self, core: &MemberCore) {
        let shared = &core.shared;
        let interval = shared.liveness.timing.scale(shared.settings.heartbeat);
        let suspect_at = self.refreshed + interval * 2;
        match self.membership.get_node(&self.vote.leader_id.node_id) {
            Some(leader) if Instant::now() >= suspect_at => {
                shared.liveness.probe.run(&*shared.platform.network, &leader.addresses.peer, interval).await
            }
            Some(_) => sleep_until(suspect_at.min(self.lease_end(core))).await,
            None => sleep(interval).await,
        }
    }

    /// Returns the time of the first attempt after the leader has refused a connection. All followers learn
    /// of that at about the same moment, so they take turns by their numbers.
    fn early_attempt(&self, core: &MemberCore, attempted: Option<Instant>) -> Option<Instant> {
        let shared = &core.shared;
        let refused = shared.liveness.probe.refused_since(self.refreshed)?;
        if attempted.is_some_and(|at| at >= refused) {
            return None;
        }
        let turn = self
            .membership
            .voter_ids()
            .filter(|voter| *voter <= shared.identity.member.0 && *voter != self.vote.leader_id.node_id);
        let length = (shared.settings.heartbeat / 2).max(shared.liveness.timing.latency() * 4);
        Some(refused + length * u32::try_from(turn.count()).ok()?)
    }

    fn has_live_leader(&self, core: &MemberCore) -> bool {
        if self.state == ServerState::Leader {
            let age = heartbeat::quorum_age(core).unwrap_or(Duration::MAX);
            return age.min(self.refreshed.elapsed()) < core.shared.liveness.timing.lease();
        }
        Instant::now() < self.lease_end(core)
    }
}

/// Runs the election timer until the member stops.
pub(crate) async fn run(core: Arc<MemberCore>) {
    if let Err(error) = time_elections(&core).await {
        core.shared.fail(&format!("the election timer failed: {error}"));
    }
}

async fn time_elections(core: &MemberCore) -> Result<(), Error> {
    let shared = &core.shared;
    let min = shared.settings.election_min;
    let max = shared.settings.election_max;
    let draw =
        || min + ((max - min) / 1024) * u32::try_from(shared.platform.rng.number() % 1024).unwrap_or(0);
    let mut timeout = draw();
    let mut attempted = None;
    // The last term that is known to have had a leader. The backoff counts the terms since.
    let mut led_term = None;
    let mut campaigned = false;
    shared.store.repair.checked().await;
    // An error means that Raft has stopped, which is reported elsewhere.
    while let Ok(view) = RaftView::of(core).await {
        let term = view.vote.leader_id.term;
        if view.vote.committed && led_term != Some(term) {
            led_term = Some(term);
            // Otherwise the members that lost the last race would keep their long timeouts.
            timeout = draw();
        }
        if view.state == ServerState::Leader
            || !view.voter
            || !shared.store.repair.is_intact()
            || *core.peers.removal().removed().borrow()
        {
            // A leader that steps down starts no election within `min`.
            sleep(if view.state == ServerState::Leader { min } else { shared.settings.heartbeat }).await;
            continue;
        }
        let failed = term.saturating_sub(*led_term.get_or_insert(term) + 1);
        let backoff = 1 << u32::try_from(failed).map_or(DOUBLINGS, |failed| failed.min(DOUBLINGS));
        let lease_end = view.lease_end(core);
        let waiting_since = lease_end.max(attempted.unwrap_or(lease_end));
        let due = waiting_since + shared.liveness.timing.scale(timeout) * backoff;
        let due = view.early_attempt(core, attempted).map_or(due, |early| early.min(due));
        let only_voter = view.membership.voter_ids().eq([shared.identity.member.0]);
        let alone = only_voter && attempted.is_none() && view.state != ServerState::Candidate;
        if !view.has_live_leader(core) && !allows_vote(core, Position::read(shared)?.last) {
            sleep(shared.settings.heartbeat / 5).await;
            continue;
        }
        if !alone && view.has_live_leader(core) {
            view.watch_leader(core).await;
            continue;
        }
        if !alone && Instant::now() < due {
            sleep_until(due.min(Instant::now() + max)).await;
            continue;
        }
        let began = Instant::now();
        timeout = draw();
        attempted = Some(began);
        // The leader's next heartbeat may be waiting for this member's own fsync, and so would its vote.
        if !alone && shared.liveness.timing.disk_wait().is_some() {
            continue;
        }
        if !wins_pre_vote(core, &view).await? {
            continue;
        }
        let unchanged =
            RaftView::of(core).await.is_ok_and(|now| now.vote == view.vote && !now.has_live_leader(core));
        if !unchanged {
            continue;
        }
        if !campaigned && shared.store.survey.may_have_used_terms() {
            led_term = Some(skip_terms(core, term).await);
        }
        campaigned = true;
        if core.raft.trigger().elect(false).await.is_err() {
            break;
        }
    }
    Ok(())
}

/// Skips a random number of terms, and returns the new one.
///
/// After a rollback of its disk, this member could win a term a second time. Its new entries would have the
/// ids of the forgotten ones, and a member that holds those would see no conflict.
async fn skip_terms(core: &MemberCore, term: u64) -> u64 {
    let shared = &core.shared;
    let extra = shared.platform.rng.number() % (SKIPPED_TERMS.end - SKIPPED_TERMS.start);
    let term = term + SKIPPED_TERMS.start + extra;
    // If Raft has stopped, the timer notices next.
    raise_vote(core, LeaderId { term, node_id: shared.identity.member.0 }).await.unwrap_or(());
    term
}

/// Whether a candidate with this last entry has everything that this member may have forgotten.
fn allows_vote(core: &MemberCore, candidate: Option<LogId>) -> bool {
    core.shared.store.repair.allows_vote(candidate) && survey::allows_vote(&core.shared, candidate)
}

/// Asks the voters whether they would elect this member, without changing any term.
async fn wins_pre_vote(core: &MemberCore, view: &RaftView) -> Result<bool, Error> {
    let shared = &core.shared;
    let own = shared.identity.member.0;
    let proposed =
        Vote { leader_id: LeaderId { term: view.vote.leader_id.term + 1, node_id: own }, committed: false };
    let request = wire::VoteRequest::from(VoteRequest::<Types>::new(proposed, Position::read(shared)?.last));
    let began = Instant::now();
    let mut responses = poll::members(core, &view.membership, view.membership.voter_ids(), request);
    let mut deadline = began + shared.settings.rpc_timeout();
    let mut granted = BTreeSet::from([own]);
    while !majority(view.membership.get_joint_config(), &granted) {
        let Ok(Some((voter, response))) = timeout_at(deadline, responses.recv()).await else {
            return Ok(false);
        };
        shared.liveness.timing.round_trip(began.elapsed());
        // The first response shows how long one takes. A dead voter must not delay the next attempt.
        let patience = began.elapsed().max(shared.liveness.timing.scale(shared.settings.election_min));
        deadline = deadline.min(Instant::now() + patience);
        let response = VoteResponse::<Types>::from(response);
        if response.vote_granted {
            granted.insert(voter);
        } else if response.vote.leader_id > proposed.leader_id {
            // If Raft has stopped, the timer notices next.
            raise_vote(core, response.vote.leader_id).await.unwrap_or(());
            return Ok(false);
        }
    }
    Ok(true)
}

/// Responds to a pre-vote.
pub(crate) async fn pre_vote(
    core: &MemberCore,
    request: &VoteRequest<Types>,
) -> Result<VoteResponse<Types>, Error> {
    let has_leader = RaftView::of(core).await?.has_live_leader(core);
    let own = Position::read(&core.shared)?;
    let granted = !has_leader
        && allows_vote(core, request.last_log_id)
        && request.last_log_id >= own.last
        && request.vote >= own.vote;
    Ok(VoteResponse::new(own.vote, own.last, granted))
}

/// Responds to a request for a vote.
pub(crate) async fn vote(
    core: &MemberCore,
    is_transfer: bool,
    mut request: VoteRequest<Types>,
) -> Result<VoteResponse<Types>, Error> {
    let shared = &core.shared;
    shared.store.repair.checked().await;
    let view = RaftView::of(core).await?;
    let has_leader = !is_transfer && view.has_live_leader(core);
    if has_leader || !allows_vote(core, request.last_log_id) {
        let own = Position::read(shared)?;
        return Ok(VoteResponse::new(own.vote, own.last, false));
    }
    // This makes openraft skip its own, much longer lease.
    request.leadership_transfer_from = Some(view.vote);
    core.raft.vote(request).await.map_err(|fatal| Error::Fatal(fatal.to_string()))
}
