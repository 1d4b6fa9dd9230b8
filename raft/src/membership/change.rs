//! Executes membership changes on the leader, and forwards them there from other members.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use model::{MemberId, command, outcome::Class};
use openraft::{
    ChangeMembers, Instant as _,
    async_runtime::watch::WatchReceiver,
    errors::{ChangeMembershipError, ClientWriteError, RaftError},
};
use tokio::time::{Instant, sleep, timeout_at};
use tonic::Status;

use crate::{
    Error, Write,
    addresses::{Addresses, Node},
    member_core::MemberCore,
    store::position::raise_vote,
    transport::{
        Destination, Purpose, method,
        wire::{self, ChangeKind, ChangeRequest, ChangeResponse, ChangeResult},
    },
    types::{LeaderId, StoredMembership, Types},
};

/// Delay between attempts of a membership change.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// A learner may be promoted when it is at most this many entries behind.
const MAX_PROMOTION_LAG: u64 = 1_000;
/// How long a committed change may take to appear in the metrics.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(5);

/// A membership change.
#[derive(Clone, Debug)]
pub(crate) enum Change {
    AddLearner(MemberId, Addresses),
    Promote(MemberId),
    Demote(MemberId),
    Remove(MemberId),
    Replace(MemberId, MemberId),
    Transfer(Option<MemberId>),
    SetAddress(MemberId, String),
}

/// The reason why a change failed.
#[derive(Clone, Debug)]
pub(super) enum ChangeError {
    NotLeader,
    Refused(String),
    Later(String),
}

impl ChangeError {
    pub(super) fn refused(reason: impl Into<String>) -> Self {
        Self::Refused(reason.into())
    }
}

/// Executes a change on the leader, retrying transient failures until the deadline.
pub(crate) async fn change(core: &Arc<MemberCore>, change: Change, deadline: Instant) -> Result<(), Error> {
    let mut last = None;
    while Instant::now() < deadline {
        let leader = core.shared.liveness.leadership.borrow().leader;
        let result = match leader {
            None => Err(ChangeError::NotLeader),
            Some(member) if member == core.shared.identity.member => execute(core, &change, deadline).await,
            Some(member) => forward_change(core, member, &change, deadline).await,
        };
        match result {
            Ok(()) => return Ok(()),
            Err(ChangeError::Refused(reason)) => return Err(Error::Refused(reason)),
            Err(ChangeError::Later(reason)) => last = Some(reason),
            Err(ChangeError::NotLeader) => {}
        }
        sleep(RETRY_INTERVAL.min(deadline.saturating_duration_since(Instant::now()))).await;
    }
    Err(last.map_or(Error::NoLeader { retry_after: core.shared.settings.election_max }, Error::NotNow))
}

async fn forward_change(
    core: &MemberCore,
    leader: MemberId,
    change: &Change,
    deadline: Instant,
) -> Result<(), ChangeError> {
    let Some(addresses) = core.addresses(leader) else { return Err(ChangeError::NotLeader) };
    let within = deadline.saturating_duration_since(Instant::now());
    let request = wire::encode(&encode_change(change, within));
    let to = Destination { member: leader, address: &addresses.peer, purpose: Purpose::General };
    let response = core
        .peers
        .unary(to, method::CHANGE, request, within)
        .await
        .map_err(|error| ChangeError::Later(error.to_string()))?;
    let response = wire::read("change response", response)
        .map_err(|status| ChangeError::Later(status.message().to_owned()))?;
    from_response(response)
}

fn encode_change(change: &Change, within: Duration) -> ChangeRequest {
    let mut request = ChangeRequest {
        within_ms: u64::try_from(within.as_millis()).unwrap_or(u64::MAX),
        ..Default::default()
    };
    let (kind, member, other) = match change {
        Change::AddLearner(member, addresses) => {
            request.peer.clone_from(&addresses.peer);
            request.api.clone_from(&addresses.api);
            request.name.clone_from(&addresses.name);
            (ChangeKind::AddLearner, member.0, 0)
        }
        Change::Promote(member) => (ChangeKind::Promote, member.0, 0),
        Change::Demote(member) => (ChangeKind::Demote, member.0, 0),
        Change::Remove(member) => (ChangeKind::Remove, member.0, 0),
        Change::Replace(old, new) => (ChangeKind::Replace, old.0, new.0),
        Change::Transfer(to) => (ChangeKind::Transfer, to.map_or(0, |to| to.0), 0),
        Change::SetAddress(member, peer) => {
            request.peer.clone_from(peer);
            (ChangeKind::SetAddress, member.0, 0)
        }
    };
    request.kind = kind.into();
    request.member = member;
    request.other = other;
    request
}

fn decode_change(request: ChangeRequest) -> Option<Change> {
    let member = MemberId(request.member);
    Some(match request.kind() {
        ChangeKind::AddLearner => {
            Change::AddLearner(member, Addresses { peer: request.peer, api: request.api, name: request.name })
        }
        ChangeKind::Promote => Change::Promote(member),
        ChangeKind::Demote => Change::Demote(member),
        ChangeKind::Remove => Change::Remove(member),
        ChangeKind::Replace => Change::Replace(member, MemberId(request.other)),
        ChangeKind::Transfer => Change::Transfer((member.0 != 0).then_some(member)),
        ChangeKind::SetAddress => Change::SetAddress(member, request.peer),
        ChangeKind::Unknown => return None,
    })
}

pub(super) fn from_response(response: ChangeResponse) -> Result<(), ChangeError> {
    match response.result() {
        ChangeResult::Done => Ok(()),
        ChangeResult::NotLeader => Err(ChangeError::NotLeader),
        ChangeResult::Refused => Err(ChangeError::Refused(response.reason)),
        ChangeResult::Later | ChangeResult::Unknown => Err(ChangeError::Later(response.reason)),
    }
}

pub(super) fn to_response(result: Result<(), ChangeError>) -> ChangeResponse {
    let (result, reason) = match result {
        Ok(()) => (ChangeResult::Done, String::new()),
        Err(ChangeError::NotLeader) => {
            (ChangeResult::NotLeader, String::from("this member is not the leader"))
        }
        Err(ChangeError::Refused(reason)) => (ChangeResult::Refused, reason),
        Err(ChangeError::Later(reason)) => (ChangeResult::Later, reason),
    };
    ChangeResponse { result: result.into(), reason, ..ChangeResponse::default() }
}

/// Executes a change that another member has forwarded.
pub(crate) async fn serve_change(core: &Arc<MemberCore>, body: Bytes) -> Result<Bytes, Status> {
    let request: ChangeRequest = wire::read("change request", body)?;
    let deadline = Instant::now() + Duration::from_millis(request.within_ms.min(600_000));
    let change = decode_change(request)
        .ok_or_else(|| Status::invalid_argument("unknown kind of membership change"))?;
    let result = execute(core, &change, deadline).await;
    Ok(wire::encode(&to_response(result)))
}

/// Executes a change locally. Fails unless this member is the leader.
async fn execute(core: &Arc<MemberCore>, change: &Change, deadline: Instant) -> Result<(), ChangeError> {
    let own = core.shared.identity.member;
    if core.shared.liveness.leadership.borrow().leader != Some(own) {
        return Err(ChangeError::NotLeader);
    }
    let busy = || ChangeError::Later(String::from("another membership change is in progress"));
    let _one_at_a_time =
        timeout_at(deadline, core.shared.membership.changing.lock()).await.map_err(|_| busy())?;
    if !matches!(change, Change::Transfer(_)) {
        finish(core, deadline).await?;
    }
    let view = MembershipView::of(core);
    match change {
        Change::AddLearner(member, addresses) => add_learner(core, &view, *member, addresses).await,
        Change::Promote(member) => promote(core, &view, *member, deadline).await,
        Change::Demote(member) if !view.voters.contains(&member.0) => view.ensure_member(*member),
        Change::Demote(member) => {
            leave_voters(core, &view, *member, None).await?;
            raft_change(core, ChangeMembers::RemoveVoters(BTreeSet::from([member.0]))).await
        }
        Change::Remove(member) => remove(core, &view, *member, deadline).await,
        Change::Replace(old, new) => replace(core, &view, *old, *new, deadline).await,
        Change::Transfer(to) => hand_over(core, &view, *to).await,
        Change::SetAddress(member, peer) => set_address(core, &view, *member, peer).await,
    }
}

/// The membership and its members' health, as the leader sees them.
pub(super) struct MembershipView {
    own: MemberId,
    pub(super) voters: BTreeSet<u64>,
    pub(super) stored: Arc<StoredMembership>,
    /// Members that responded recently.
    reachable: BTreeSet<u64>,
    /// Each member's matched index.
    matched: BTreeMap<u64, u64>,
    last: u64,
}

impl MembershipView {
    pub(super) fn of(core: &MemberCore) -> Self {
        let metrics = core.raft.metrics().borrow_watched().clone();
        let own = core.shared.identity.member;
        let limit = (core.shared.liveness.timing.lease() * 3).max(Duration::from_secs(1));
        let mut reachable: BTreeSet<u64> = metrics
            .heartbeat
            .iter()
            .flatten()
            .filter(|(_, at)| at.as_ref().is_some_and(|at| at.elapsed() < limit))
            .map(|(id, _)| *id)
            .collect();
        reachable.insert(own.0);
        let matched = metrics
            .replication
            .iter()
            .flatten()
            .filter_map(|(id, at)| Some((*id, at.as_ref()?.index)))
            .collect();
        Self {
            own,
            voters: metrics.membership_config.voter_ids().collect(),
            stored: metrics.membership_config,
            reachable,
            matched,
            last: metrics.last_log_index.unwrap_or(0),
        }
    }

    fn node(&self, member: MemberId) -> Option<&Addresses> {
        self.stored.get_node(&member.0).map(|node| &node.addresses)
    }

    fn ensure_member(&self, member: MemberId) -> Result<(), ChangeError> {
        if self.node(member).is_none() {
            return Err(ChangeError::refused(format!("{member} is not a member")));
        }
        Ok(())
    }

    fn lag(&self, member: MemberId) -> u64 {
        let matched = self.matched.get(&member.0).copied().unwrap_or(0);
        self.last.saturating_sub(matched)
    }

    /// Fails unless a quorum of `voters` is reachable.
    fn check_quorum(&self, voters: &BTreeSet<u64>) -> Result<(), ChangeError> {
        if voters.is_empty() {
            return Err(ChangeError::refused("the last voter cannot be removed or demoted"));
        }
        let reachable = voters.intersection(&self.reachable).count();
        if reachable <= voters.len() / 2 {
            let message = format!(
                "of the {} voters that would remain only {reachable} can be reached, which is not a quorum",
                voters.len()
            );
            return Err(ChangeError::refused(message));
        }
        Ok(())
    }
}

async fn add_learner(
    core: &MemberCore,
    view: &MembershipView,
    member: MemberId,
    addresses: &Addresses,
) -> Result<(), ChangeError> {
    match view.node(member) {
        Some(present) if present.peer == addresses.peer => Ok(()),
        Some(present) => {
            Err(ChangeError::refused(format!("member {member} already exists, at {}", present.peer)))
        }
        None => {
            raft_change(core, ChangeMembers::AddNodes([(member.0, addresses.clone().into())].into())).await
        }
    }
}

async fn set_address(
    core: &MemberCore,
    view: &MembershipView,
    member: MemberId,
    peer: &str,
) -> Result<(), ChangeError> {
    view.ensure_member(member)?;
    match view.stored.nodes().find(|(_, node)| node.addresses.peer == peer) {
        Some((other, _)) if *other == member.0 => return Ok(()),
        Some((other, _)) => {
            return Err(ChangeError::refused(format!("{peer} is the address of member {other}")));
        }
        None => {}
    }
    let addresses = Addresses { peer: peer.to_owned(), ..view.node(member).cloned().unwrap_or_default() };
    raft_change(core, ChangeMembers::SetNodes([(member.0, addresses.into())].into())).await
}

/// Waits until a member has caught up.
async fn wait_caught_up(core: &MemberCore, member: MemberId, deadline: Instant) -> Result<(), ChangeError> {
    loop {
        let view = MembershipView::of(core);
        let lag = view.lag(member);
        if core.shared.store.space.is_low_on(member.0) {
            return Err(ChangeError::Later(format!(
                "the disk of member {member} is nearly full; as a voter it would stop all creates"
            )));
        }
        if view.reachable.contains(&member.0) && lag <= MAX_PROMOTION_LAG {
            return Ok(());
        }
        if Instant::now() + RETRY_INTERVAL >= deadline {
            return Err(ChangeError::Later(format!(
                "member {member} has not caught up: it is {lag} entries behind"
            )));
        }
        sleep(RETRY_INTERVAL).await;
    }
}

async fn promote(
    core: &MemberCore,
    view: &MembershipView,
    member: MemberId,
    deadline: Instant,
) -> Result<(), ChangeError> {
    view.ensure_member(member)?;
    if view.voters.contains(&member.0) {
        return Ok(());
    }
    wait_caught_up(core, member, deadline).await?;
    let mut voters = view.voters.clone();
    voters.insert(member.0);
    MembershipView::of(core).check_quorum(&voters)?;
    raft_change(core, ChangeMembers::AddVoterIds(BTreeSet::from([member.0]))).await
}

/// Prepares a voter's departure: checks the remaining quorum, and transfers leadership if the voter is the
/// leader.
async fn leave_voters(
    core: &Arc<MemberCore>,
    view: &MembershipView,
    member: MemberId,
    instead: Option<MemberId>,
) -> Result<(), ChangeError> {
    let mut voters = view.voters.clone();
    voters.remove(&member.0);
    voters.extend(instead.map(|instead| instead.0));
    view.check_quorum(&voters)?;
    if member == view.own {
        hand_over(core, view, None).await?;
        // The new leader executes the change.
        return Err(ChangeError::NotLeader);
    }
    Ok(())
}

async fn remove(
    core: &Arc<MemberCore>,
    view: &MembershipView,
    member: MemberId,
    deadline: Instant,
) -> Result<(), ChangeError> {
    if view.node(member).is_none() {
        return delete_record(core, member, deadline).await;
    }
    if view.voters.contains(&member.0) {
        leave_voters(core, view, member, None).await?;
    }
    raft_change(core, departure(view, member, None)).await?;
    finish(core, deadline).await
}

async fn replace(
    core: &Arc<MemberCore>,
    view: &MembershipView,
    old: MemberId,
    new: MemberId,
    deadline: Instant,
) -> Result<(), ChangeError> {
    view.ensure_member(new)?;
    if view.node(old).is_none() {
        return delete_record(core, old, deadline).await;
    }
    if !view.voters.contains(&old.0) {
        return Err(ChangeError::refused(format!(
            "member {old} is not a voter; remove it, and promote member {new}"
        )));
    }
    wait_caught_up(core, new, deadline).await?;
    leave_voters(core, &MembershipView::of(core), old, Some(new)).await?;
    raft_change(core, departure(view, old, Some(new))).await?;
    finish(core, deadline).await
}

/// The change that begins a removal: the member is marked as leaving, and stops voting. [`finish`] does the
/// rest.
fn departure(view: &MembershipView, member: MemberId, instead: Option<MemberId>) -> ChangeMembers<u64, Node> {
    let node = Node { addresses: view.node(member).cloned().unwrap_or_default(), leaving: true };
    ChangeMembers::Batch(vec![
        ChangeMembers::SetNodes([(member.0, node)].into()),
        ChangeMembers::AddVoterIds(instead.iter().map(|instead| instead.0).collect()),
        ChangeMembers::RemoveVoters([member.0].into()),
    ])
}

/// Takes the remaining steps of a change that this leader or an earlier one has begun. The caller has locked
/// `changing`.
pub(super) async fn finish(core: &Arc<MemberCore>, deadline: Instant) -> Result<(), ChangeError> {
    let view = MembershipView::of(core);
    let voters = view.stored.get_joint_config();
    if voters.last().is_some_and(|voters| !voters.contains(&view.own.0)) {
        hand_over(core, &view, None).await?;
        return Err(ChangeError::NotLeader);
    }
    if voters.len() > 1 {
        // An empty change ends the joint configuration.
        raft_change(core, ChangeMembers::AddVoterIds(BTreeSet::new())).await?;
    }
    for (member, _) in view.stored.nodes().filter(|(_, node)| node.leaving) {
        // The record goes first, because the mark goes with the node.
        delete_record(core, MemberId(*member), deadline).await?;
        raft_change(core, ChangeMembers::RemoveNodes([*member].into())).await?;
        core.peers.forget(MemberId(*member));
    }
    Ok(())
}

/// Deletes the member's record, which releases its clusters.
async fn delete_record(core: &MemberCore, member: MemberId, deadline: Instant) -> Result<(), ChangeError> {
    let command = command::Command::MemberRemove(command::MemberRemove { member: member.0 });
    let written = core
        .write(Write::system(command), deadline)
        .await
        .map_err(|error| ChangeError::Later(error.to_string()))?;
    match written.outcome.into_result() {
        Ok(_) => Ok(()),
        Err(refusal) if refusal.class() == Class::Missing => Ok(()),
        Err(refusal) => Err(ChangeError::Refused(refusal.message)),
    }
}

async fn raft_change(core: &MemberCore, change: ChangeMembers<u64, Node>) -> Result<(), ChangeError> {
    // A voter that leaves becomes a learner first.
    let result = core.raft.change_membership(change, true).await;
    match result {
        Ok(response) => wait_published(core, response.log_id.index).await,
        Err(RaftError::APIError(error)) => Err(classify_error(&error)),
        Err(RaftError::Fatal(fatal)) => Err(ChangeError::Later(fatal.to_string())),
    }
}

/// Waits until the metrics show the membership entry at `index`.
///
/// openraft responds to a change before it publishes its metrics, and the next change is validated against
/// those.
async fn wait_published(core: &MemberCore, index: u64) -> Result<(), ChangeError> {
    let wait = core.raft.wait(Some(PUBLISH_TIMEOUT));
    let published = wait.metrics(
        |metrics| metrics.membership_config.log_id().as_ref().is_some_and(|id| id.index >= index),
        "membership",
    );
    published.await.map(drop).map_err(|error| ChangeError::Later(error.to_string()))
}

fn classify_error(error: &ClientWriteError<Types>) -> ChangeError {
    match error {
        ClientWriteError::ForwardToLeader(_) | ClientWriteError::LogEntryDiscarded(_) => {
            ChangeError::NotLeader
        }
        ClientWriteError::ChangeMembershipError(
            ChangeMembershipError::InProgress(_) | ChangeMembershipError::UncommittedLeaderLog(_),
        ) => ChangeError::Later(String::from("another membership change is in progress")),
        ClientWriteError::PreconditionFailed(failed) => ChangeError::Later(failed.to_string()),
        ClientWriteError::ChangeMembershipError(error) => ChangeError::Refused(error.to_string()),
    }
}

/// Transfers this member's leadership to another voter and waits for the new leader.
async fn hand_over(
    core: &Arc<MemberCore>,
    view: &MembershipView,
    to: Option<MemberId>,
) -> Result<(), ChangeError> {
    let target = match to {
        Some(to) if to == view.own => return Ok(()),
        Some(to) if !view.voters.contains(&to.0) => {
            return Err(ChangeError::refused(format!("member {to} is not a voter")));
        }
        // A leader accepts no writes during a transfer, so it begins none that cannot end.
        Some(to) if !view.reachable.contains(&to.0) => {
            return Err(ChangeError::Later(format!("member {to} does not respond")));
        }
        Some(to) => to,
        None => best_successor(view)
            .ok_or_else(|| ChangeError::refused("there is no other voter that can be reached"))?,
    };
    let mut leadership = core.shared.liveness.leadership.subscribe();
    let own = view.own;
    let term = leadership.borrow().term;
    let limit = core.shared.liveness.timing.lease() * 3;
    core.shared.tasks.spawn(resign_after(core.clone(), term, limit));
    core.raft
        .trigger()
        .transfer_leader(target.0)
        .await
        .map_err(|fatal| ChangeError::Later(fatal.to_string()))?;
    let taken_over = leadership.wait_for(|current| current.leader.is_some_and(|leader| leader != own));
    match tokio::time::timeout(limit, taken_over).await {
        Ok(Ok(_)) => Ok(()),
        _ => Err(ChangeError::Later(format!("member {target} has not taken over leadership in time"))),
    }
}

/// Ends a term whose transfer has failed. Its leader refuses writes, while its read-index rounds keep the
/// followers from electing another.
async fn resign_after(core: Arc<MemberCore>, term: u64, limit: Duration) {
    let mut leadership = core.shared.liveness.leadership.subscribe();
    let own = core.shared.identity.member;
    let ended = leadership.wait_for(|current| current.term != term || current.leader != Some(own));
    if tokio::time::timeout(limit, ended).await.is_err() {
        tracing::warn!(term, "the leadership transfer has failed; stepping down");
        // If Raft has stopped, the task that watches it stops the member.
        raise_vote(&core, LeaderId { term: term + 1, node_id: own.0 }).await.unwrap_or(());
    }
}

fn best_successor(view: &MembershipView) -> Option<MemberId> {
    let voters = view.stored.get_joint_config().last()?;
    let candidates =
        voters.iter().map(|id| MemberId(*id)).filter(|id| *id != view.own && view.reachable.contains(&id.0));
    candidates.min_by_key(|id| view.lag(*id))
}

/// Asks the leader to transfer leadership, and waits until this member sees the result.
pub(crate) async fn transfer_leader(
    core: &Arc<MemberCore>,
    to: Option<MemberId>,
    deadline: Instant,
) -> Result<(), Error> {
    let before = core.shared.liveness.leadership.borrow().leader;
    if to.is_some() && before == to {
        return Ok(());
    }
    change(core, Change::Transfer(to), deadline).await?;
    let mut leadership = core.shared.liveness.leadership.subscribe();
    let changed = leadership.wait_for(|current| match to {
        Some(_) => current.leader == to,
        None => current.leader.is_some() && current.leader != before,
    });
    match timeout_at(deadline, changed).await {
        Ok(_) => Ok(()),
        Err(_) => Err(Error::Timeout),
    }
}
