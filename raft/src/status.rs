//! A member's view of itself and, on the leader, of its peers. For operators, metrics and health checks,
//! never for safety decisions.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use bytes::Bytes;
use model::MemberId;
use openraft::{Instant as _, ServerState, async_runtime::watch::WatchReceiver};

use crate::{
    Error, Loss, Unready,
    addresses::Addresses,
    codec,
    liveness::readiness,
    member_core::MemberCore,
    types::{StoredMembership, index_of},
};

pub use crate::{counters::Counters, liveness::leadership::Leadership};

/// A member's Raft role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Replicates the log without voting.
    Learner,
    /// Replicates the log and votes.
    Follower,
    /// Is running an election.
    Candidate,
    /// Accepts proposals and replicates them.
    Leader,
    /// Has stopped.
    Stopped,
}

impl Role {
    /// Returns the lowercase name.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Learner => "learner",
            Self::Follower => "follower",
            Self::Candidate => "candidate",
            Self::Leader => "leader",
            Self::Stopped => "stopped",
        }
    }
}

/// A peer's replication progress, as the leader sees it.
#[derive(Clone, Debug)]
pub struct PeerStatus {
    /// The last entry known to be in its log.
    pub matched: Option<u64>,
    /// The number of entries that it is behind the leader.
    pub lag: u64,
    /// The time since its last response; `None` if it never responded to this leader.
    pub silence: Option<Duration>,
}

/// The status of one member.
#[derive(Clone, Debug)]
pub struct Status {
    /// This member.
    pub member: MemberId,
    /// The id of the Raft group.
    pub cluster: uuid::Uuid,
    /// The incarnation, which increases at every start.
    pub incarnation: u64,
    /// The Raft role.
    pub role: Role,
    /// The current term.
    pub term: u64,
    /// The known leader. Also `None` if that leader has not been heard with a quorum for too long.
    pub leader: Option<MemberId>,
    /// The reason why the member cannot serve requests; `None` if it can.
    pub unready: Option<Unready>,
    /// Whether creates are refused, because some voter's disk is nearly full.
    pub space_alarm: bool,
    /// The losses of data that this member or another has found.
    pub losses: BTreeSet<Loss>,
    /// The members whose state digest differed from this member's when they were last compared.
    pub diverged: BTreeSet<MemberId>,
    /// The last entry at which its state digest was compared with another member's; 0 if none since the
    /// start.
    pub compared: u64,
    /// The measured round trip or fsync time that the election timeouts follow.
    pub latency: Duration,
    /// The last applied entry.
    pub applied: u64,
    /// The last entry it knows to be committed.
    pub committed: u64,
    /// The last entry of its log.
    pub last_log: u64,
    /// The last applied entry that a crash is guaranteed to keep in the state.
    pub flushed: u64,
    /// The last entry in the newest snapshot.
    pub snapshot: u64,
    /// The last entry that was purged from the log.
    pub purged: u64,
    /// The voters and their addresses.
    pub voters: BTreeMap<MemberId, Addresses>,
    /// The sets of voters of which each must have a majority: one, or two in a joint configuration.
    pub voter_sets: Vec<BTreeSet<MemberId>>,
    /// The learners and their addresses.
    pub learners: BTreeMap<MemberId, Addresses>,
    /// Whether a membership change is in progress.
    pub changing: bool,
    /// On a leader: the other members.
    pub peers: BTreeMap<MemberId, PeerStatus>,
    /// The time since a quorum last acknowledged this leader, or since this follower last heard the leader.
    /// `None` if never.
    pub quorum_age: Option<Duration>,
    /// Writes of this member that wait for their outcome.
    pub pending_writes: usize,
    /// Total bytes of the pending writes.
    pub pending_bytes: usize,
    /// Proposals in flight on this leader, across all members.
    pub proposals: usize,
    /// The log time in milliseconds.
    pub log_ms: u64,
    /// Counters since the start.
    pub counters: Counters,
}

impl Status {
    /// Returns the active alarms, in words.
    pub fn alarms(&self) -> Vec<String> {
        let mut alarms: Vec<String> = self.losses.iter().map(ToString::to_string).collect();
        if self.space_alarm {
            alarms.push("a member's disk is nearly full; creates and updates are refused".to_owned());
        }
        for other in &self.diverged {
            alarms.push(format!("the state digests of members {} and {other} differ", self.member));
        }
        alarms
    }
}

/// The load and the free space of a member's disk.
#[derive(Clone, Copy, Debug)]
pub struct DiskStatus {
    /// Writes and syncs of the log since the start.
    pub log: storage::Counters,
    /// The file system's size, and the free bytes below which the space alarm is raised. `None` if the size
    /// is unknown.
    pub space: Option<(storage::Space, u64)>,
    /// Whether this member's own disk raises the space alarm.
    pub low: bool,
}

/// Collects the disk's status from values in memory, so that a hanging disk cannot block the caller.
pub(crate) fn disk(core: &MemberCore) -> DiskStatus {
    let store = &core.shared.store;
    DiskStatus { log: store.log.counters(), space: store.space.measurement(), low: store.space.is_low() }
}

/// Collects a member's status.
pub(crate) fn of(core: &MemberCore) -> Status {
    let shared = &core.shared;
    let metrics = core.raft.metrics().borrow_watched().clone();
    let membership = &metrics.membership_config;
    let identity = shared.identity;
    let pending = shared.write.pending.load();
    let fatal = shared.fatal.get().is_some() || metrics.running_state.is_err();
    let leads = metrics.state == ServerState::Leader;
    let quorum_age = if leads {
        metrics.last_quorum_acked.as_ref().map(|acked| acked.elapsed())
    } else {
        shared.liveness.contact.silence()
    };
    let (voters, learners) = split(membership);
    let unready = readiness::unready(core);
    let silence = shared.liveness.quorum.silence().unwrap_or_else(|| core.started.elapsed());
    let heard = silence < shared.liveness.timing.outage() || readiness::leads_alone(core);
    let is_member = |member: MemberId| membership.get_node(&member.0).is_some();
    let mut diverged = shared.store.checkpoints.mismatched();
    diverged.retain(|member| is_member(*member));
    Status {
        member: identity.member,
        cluster: identity.cluster,
        incarnation: shared.incarnation(),
        role: if fatal { Role::Stopped } else { role(metrics.state) },
        term: metrics.current_term,
        leader: if heard { metrics.current_leader.map(MemberId) } else { None },
        unready,
        space_alarm: shared.store.space.is_raised(),
        losses: shared.store.losses.all(|member| member == identity.member || is_member(member)),
        diverged,
        compared: shared.store.checkpoints.compared(),
        latency: shared.liveness.timing.latency(),
        applied: shared.read.progress.applied(),
        committed: index_of(metrics.local_committed.as_ref()),
        last_log: metrics.last_log_index.unwrap_or(0),
        flushed: shared.store.state.flushed_applied().map_or(0, |mark| mark.index),
        snapshot: index_of(metrics.snapshot.as_ref()),
        purged: index_of(metrics.purged.as_ref()),
        voters,
        voter_sets: membership
            .get_joint_config()
            .iter()
            .map(|set| set.iter().copied().map(MemberId).collect())
            .collect(),
        learners,
        changing: membership.get_joint_config().len() > 1
            || membership.nodes().any(|(_, node)| node.leaving)
            || metrics.membership_config.log_id() != metrics.committed_membership_config.log_id(),
        peers: if leads { peers(core) } else { BTreeMap::new() },
        quorum_age,
        pending_writes: pending.writes,
        pending_bytes: pending.bytes,
        proposals: core.proposals(),
        log_ms: shared.write.clock.now_ms(),
        counters: shared.counters.snapshot(),
    }
}

const fn role(state: ServerState) -> Role {
    match state {
        ServerState::Learner => Role::Learner,
        ServerState::Follower => Role::Follower,
        ServerState::Candidate => Role::Candidate,
        ServerState::Leader => Role::Leader,
        ServerState::Shutdown => Role::Stopped,
    }
}

type AddressBook = BTreeMap<MemberId, Addresses>;

fn split(membership: &StoredMembership) -> (AddressBook, AddressBook) {
    membership
        .nodes()
        .map(|(id, node)| (MemberId(*id), node.addresses.clone()))
        .partition(|(id, _)| membership.voter_ids().any(|voter| voter == id.0))
}

fn peers(core: &MemberCore) -> BTreeMap<MemberId, PeerStatus> {
    let metrics = core.raft.metrics().borrow_watched().clone();
    let last = metrics.last_log_index.unwrap_or(0);
    let me = core.shared.identity.member.0;
    metrics
        .replication
        .iter()
        .flatten()
        .filter(|(id, _)| **id != me)
        .map(|(id, matched)| {
            let matched = matched.as_ref().map(|log_id| log_id.index);
            let heard = metrics.heartbeat.as_ref().and_then(|beats| beats.get(id)).and_then(Option::as_ref);
            let lag = last.saturating_sub(matched.unwrap_or(0));
            (MemberId(*id), PeerStatus { matched, lag, silence: heard.map(|at| at.elapsed()) })
        })
        .collect()
}

/// One entry of a member's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogEntry {
    /// The log index.
    pub index: u64,
    /// The term and leader that proposed the entry. With the index, they identify it in every log.
    pub leader: (u64, u64),
    /// The encoded entry.
    pub bytes: Bytes,
}

impl LogEntry {
    pub(crate) fn of(bytes: Bytes) -> Result<Self, Error> {
        let id = codec::decode_entry(bytes.clone()).map_err(Error::storage)?.log_id;
        Ok(Self { index: id.index, leader: (id.leader_id.term, id.leader_id.node_id), bytes })
    }
}
