//! openraft's types as this crate uses them.

use std::fmt;

use bytes::Bytes;
use openraft::{
    LogIdOptionExt, OptionalSend, RaftTypeConfig,
    impls::{BoxedErrorSource, InlineBatch, leader_id_adv},
    raft::{ClientWriteResult, responder::Responder},
};
use openraft_rt::deterministic_rng::DeterministicRng;
use openraft_rt_tokio::TokioRuntime;

use crate::addresses::Node;

/// Tokio with a seeded RNG, in production (seeded from [`crate::platform::RandomSource`]) and in simulation
/// alike. Any openraft call that may spawn must run inside [`crate::tasks::Tasks`], which sets the seed.
pub(crate) type Runtime = DeterministicRng<TokioRuntime>;

/// openraft's type configuration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Types;

impl RaftTypeConfig for Types {
    type D = Command;
    type R = ();
    type NodeId = u64;
    type Node = Node;
    type Term = u64;
    type LeaderId = LeaderId;
    type Vote = Vote;
    type Membership = Membership;
    type MembershipEdit = openraft::ChangeMembers<u64, Node>;
    type Payload = Payload;
    type Entry = Entry;
    type AsyncRuntime = Runtime;
    type Responder<T>
        = ProposalResponder<T>
    where
        T: OptionalSend + 'static;
    type Batch<T>
        = InlineBatch<T>
    where
        T: OptionalSend + 'static;
    type ErrorSource = BoxedErrorSource;
}

pub(crate) type LeaderId = leader_id_adv::LeaderId<u64, u64>;
pub(crate) type LogId = openraft::LogId<LeaderId>;
pub(crate) type Vote = openraft::Vote<LeaderId>;
pub(crate) type Membership = openraft::Membership<u64, Node>;
pub(crate) type StoredMembership = openraft::StoredMembership<LeaderId, Membership>;
pub(crate) type Payload = openraft::EntryPayload<Command, Membership>;
pub(crate) type Entry = openraft::Entry<LeaderId, Payload>;
pub(crate) type SnapshotMeta = openraft::SnapshotMeta<LeaderId, Membership>;

/// The payload of a log entry: one encoded proposal or a bundle, which is not decoded until it is applied.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Command {
    /// Log time, stamped by the leader.
    pub(crate) at_ms: u64,
    /// A copy of the origin inside `payload`, which earlier releases need. Zero for a bundle.
    pub(crate) origin: Origin,
    /// An encoded `model::Proposal`, or a [`model::bundle`].
    pub(crate) payload: Bytes,
}

/// Identifies one proposal of one incarnation of one member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Origin {
    pub(crate) member: u64,
    pub(crate) incarnation: u64,
    pub(crate) sequence: u64,
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Origin { member, incarnation, sequence } = self.origin;
        write!(f, "{member}.{incarnation}.{sequence} ({} bytes)", self.payload.len())
    }
}

/// The reason why a proposal did not reach the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rejection {
    /// This member is not the leader, cannot confirm that it is, or was deposed before the entry was
    /// committed.
    NotLeader,
    /// The leader has too many proposals already.
    Overloaded,
}

/// Receives the results of proposals on the leader.
pub(crate) trait Proposer: Send + Sync + 'static {
    /// Reports that a proposal was applied (`None`), or is not known to have reached the log.
    fn completed(&self, sequence: u64, rejection: Option<Rejection>);
}

/// openraft's responder. Reports rejections to the proposers; the state machine completes applied proposals.
pub(crate) struct ProposalResponder<T>(Box<dyn FnOnce(T) + Send + Sync>);

impl ProposalResponder<ClientWriteResult<Types>> {
    pub(crate) fn new(completed: impl FnOnce(Option<Rejection>) + Send + Sync + 'static) -> Self {
        Self(Box::new(|result| completed(result.err().map(|_| Rejection::NotLeader))))
    }
}

impl<T: OptionalSend + 'static> Responder<Types, T> for ProposalResponder<T> {
    fn on_complete(self, result: T) {
        (self.0)(result);
    }
}

/// Returns the index of `id`, or 0 for `None`. Entry 0 is the first membership, so it is never the result of
/// a request.
pub(crate) fn index_of(id: Option<&LogId>) -> u64 {
    id.copied().index().unwrap_or(0)
}
