//! The prost messages between members. A tag is never reused and unknown fields are skipped, so that
//! different versions interoperate.

use std::collections::BTreeMap;

use bytes::Bytes;
use model::MemberId;
use prost::Message;

use crate::{
    codec::{DecodeError, EntryRecord, LogIdRecord, VoteRecord, decode},
    store::loss::Loss,
    types::{Entry, Rejection, Types},
};

/// Copies a field out of a message, because a slice would pin the connection's whole read buffer.
fn detach(bytes: &Bytes) -> Bytes {
    Bytes::copy_from_slice(bytes)
}

/// Encodes any message.
pub(crate) fn encode(message: &impl Message) -> Bytes {
    Bytes::from(message.encode_to_vec())
}

/// A member's log time, and where it comes from.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct ClockReading {
    #[prost(uint64, tag = "1")]
    pub(crate) at_ms: u64,
    /// The latest term whose leader has set the clock.
    #[prost(uint64, tag = "2")]
    pub(crate) term: u64,
    /// The clock has run without interruption since that leader's own clock set it. Otherwise only an entry
    /// has.
    #[prost(bool, tag = "3")]
    pub(crate) running: bool,
}

/// The [`Loss`] that a member reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub(crate) enum LossKind {
    None = 0,
    Quorum = 1,
    Conflict = 2,
}

impl LossKind {
    pub(crate) const fn of(self, reporter: MemberId) -> Option<Loss> {
        match self {
            Self::None => None,
            Self::Quorum => Some(Loss::Quorum),
            Self::Conflict => Some(Loss::Conflict(reporter)),
        }
    }
}

impl From<Option<Loss>> for LossKind {
    fn from(loss: Option<Loss>) -> Self {
        match loss {
            None => Self::None,
            Some(Loss::Quorum) => Self::Quorum,
            Some(Loss::Conflict(_)) => Self::Conflict,
        }
    }
}

/// A request for a vote, or for a pre-vote.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct VoteRequest {
    #[prost(message, required, tag = "1")]
    vote: VoteRecord,
    #[prost(message, optional, tag = "2")]
    last_log_id: Option<LogIdRecord>,
    #[prost(bool, tag = "3")]
    pub(crate) leadership_transfer: bool,
    /// The sender does not campaign; it wants [`ProbeDetails`].
    #[prost(bool, tag = "4")]
    pub(crate) probe: bool,
    /// In a probe.
    #[prost(enumeration = "LossKind", tag = "5")]
    pub(crate) loss: i32,
    /// In a probe or a pre-vote.
    #[prost(message, optional, tag = "6")]
    pub(crate) clock: Option<ClockReading>,
}

impl From<openraft::raft::VoteRequest<Types>> for VoteRequest {
    fn from(request: openraft::raft::VoteRequest<Types>) -> Self {
        Self {
            vote: request.vote.into(),
            last_log_id: request.last_log_id.map(Into::into),
            leadership_transfer: request.leadership_transfer_from.is_some(),
            ..Self::default()
        }
    }
}

impl From<VoteRequest> for openraft::raft::VoteRequest<Types> {
    fn from(request: VoteRequest) -> Self {
        Self::new(request.vote.into(), request.last_log_id.map(Into::into))
    }
}

/// The response to a vote or pre-vote request.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct VoteResponse {
    #[prost(message, required, tag = "1")]
    vote: VoteRecord,
    #[prost(bool, tag = "2")]
    granted: bool,
    #[prost(message, optional, tag = "3")]
    last_log_id: Option<LogIdRecord>,
    /// Absent from version 0.1.
    #[prost(message, optional, tag = "4")]
    pub(crate) probe: Option<ProbeDetails>,
    /// In the response to a probe or a pre-vote.
    #[prost(message, optional, tag = "5")]
    pub(crate) clock: Option<ClockReading>,
}

/// Facts that help the prober to find out whether its data has gone backwards, and how far.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct ProbeDetails {
    /// The responder's own log or vote may have gone backwards.
    #[prost(bool, tag = "1")]
    pub(crate) repairing: bool,
    /// The prober's latest incarnation in the responder's state.
    #[prost(uint64, tag = "2")]
    pub(crate) incarnation: u64,
    /// From a leader: the last entry that the prober has acknowledged.
    #[prost(uint64, tag = "3")]
    pub(crate) matched: u64,
    /// The responder's membership, encoded as it is stored.
    #[prost(bytes = "bytes", optional, tag = "4")]
    pub(crate) membership: Option<Bytes>,
    /// The last entry that the responder knows to be committed.
    #[prost(message, optional, tag = "5")]
    pub(crate) committed: Option<LogIdRecord>,
    /// The responder can serve requests.
    #[prost(bool, tag = "6")]
    pub(crate) ready: bool,
    /// With `repairing`: the responder does not know yet whether it needs repair.
    #[prost(bool, tag = "7")]
    pub(crate) checking: bool,
    /// With `repairing`: nothing is known to be missing, as in a copied directory.
    #[prost(bool, tag = "8")]
    pub(crate) no_known_loss: bool,
    #[prost(enumeration = "LossKind", tag = "9")]
    pub(crate) loss: i32,
}

impl From<openraft::raft::VoteResponse<Types>> for VoteResponse {
    fn from(response: openraft::raft::VoteResponse<Types>) -> Self {
        Self {
            vote: response.vote.into(),
            granted: response.vote_granted,
            last_log_id: response.last_log_id.map(Into::into),
            ..Self::default()
        }
    }
}

impl From<VoteResponse> for openraft::raft::VoteResponse<Types> {
    fn from(response: VoteResponse) -> Self {
        Self {
            vote: response.vote.into(),
            vote_granted: response.granted,
            last_log_id: response.last_log_id.map(Into::into),
        }
    }
}

/// Entries for a follower.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct AppendRequest {
    #[prost(message, required, tag = "1")]
    vote: VoteRecord,
    #[prost(message, optional, tag = "2")]
    previous: Option<LogIdRecord>,
    #[prost(message, repeated, tag = "3")]
    entries: Vec<EntryRecord>,
    #[prost(message, optional, tag = "4")]
    committed: Option<LogIdRecord>,
    /// Milliseconds since a quorum acknowledged the sender.
    #[prost(uint64, tag = "5")]
    pub(crate) quorum_age_ms: u64,
    /// In a heartbeat: how long the previous one took, in microseconds.
    #[prost(uint64, optional, tag = "6")]
    pub(crate) round_trip_us: Option<u64>,
    /// Some voter is low on disk space.
    #[prost(bool, tag = "7")]
    pub(crate) space_alarm: bool,
    /// In a heartbeat: the leader's log time.
    #[prost(message, optional, tag = "8")]
    pub(crate) clock: Option<ClockReading>,
}

impl From<openraft::raft::AppendEntriesRequest<Types>> for AppendRequest {
    fn from(request: openraft::raft::AppendEntriesRequest<Types>) -> Self {
        Self {
            vote: request.vote.into(),
            previous: request.prev_log_id.map(Into::into),
            entries: request.entries.into_iter().map(Into::into).collect(),
            committed: request.leader_commit.map(Into::into),
            ..Self::default()
        }
    }
}

impl TryFrom<AppendRequest> for openraft::raft::AppendEntriesRequest<Types> {
    type Error = DecodeError;

    fn try_from(request: AppendRequest) -> Result<Self, DecodeError> {
        let mut entries = Vec::with_capacity(request.entries.len());
        for mut record in request.entries {
            if let Some(command) = &mut record.command {
                command.payload = detach(&command.payload);
            }
            entries.push(Entry::try_from(record)?);
        }
        Ok(Self {
            vote: request.vote.into(),
            prev_log_id: request.previous.map(Into::into),
            entries,
            leader_commit: request.committed.map(Into::into),
        })
    }
}

/// The response to one append, single or in a stream.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct AppendResponse {
    #[prost(enumeration = "Appended", tag = "1")]
    result: i32,
    /// The matched entry on success, or the conflicting one.
    #[prost(message, optional, tag = "2")]
    log_id: Option<LogIdRecord>,
    /// The higher vote.
    #[prost(message, optional, tag = "3")]
    vote: Option<VoteRecord>,
    /// The follower is low on disk space.
    #[prost(bool, tag = "4")]
    pub(crate) low_space: bool,
}

/// The result of an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub(crate) enum Appended {
    /// All entries are in the follower's log.
    Success = 0,
    /// Only some entries are in the follower's log.
    Partial = 1,
    /// The previous entry is missing or differs.
    Conflict = 2,
    /// The follower has seen a higher vote.
    HigherVote = 3,
}

impl AppendResponse {
    /// Returns whether the responder accepts the sender as its leader.
    pub(crate) fn follows(&self) -> bool {
        matches!(self.result(), Appended::Success | Appended::Partial | Appended::Conflict)
    }
}

type AppendResult = openraft::raft::AppendResult<Types>;
type AppendError = openraft::raft::AppendError<Types>;

impl From<AppendResult> for AppendResponse {
    fn from(result: AppendResult) -> Self {
        match result {
            Ok(matched) => {
                Self { result: Appended::Success.into(), log_id: matched.map(Into::into), ..Self::default() }
            }
            Err(AppendError::Conflict { log_id: at, hint: _ }) => {
                Self { result: Appended::Conflict.into(), log_id: Some(at.into()), ..Self::default() }
            }
            Err(AppendError::HigherVote(vote)) => {
                Self { result: Appended::HigherVote.into(), vote: Some(vote.into()), ..Self::default() }
            }
        }
    }
}

impl AppendResponse {
    /// Converts to an item of openraft's append stream.
    pub(crate) fn into_stream_result(self) -> Result<AppendResult, DecodeError> {
        match (self.result(), self.log_id, self.vote) {
            (Appended::Success | Appended::Partial, matched, _) => Ok(Ok(matched.map(Into::into))),
            (Appended::Conflict, Some(at), _) => {
                Ok(Err(AppendError::Conflict { log_id: at.into(), hint: None }))
            }
            (Appended::HigherVote, _, Some(vote)) => Ok(Err(AppendError::HigherVote(vote.into()))),
            (Appended::Conflict, None, _) => Err(DecodeError::new("append response", "no log id")),
            (Appended::HigherVote, _, None) => Err(DecodeError::new("append response", "no vote")),
        }
    }
}

/// The leader wants `to` to take over.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct TransferRequest {
    #[prost(message, required, tag = "1")]
    vote: VoteRecord,
    #[prost(uint64, tag = "2")]
    to: u64,
    #[prost(message, optional, tag = "3")]
    last_log_id: Option<LogIdRecord>,
}

type Transfer = openraft::raft::TransferLeaderRequest<Types>;

impl From<Transfer> for TransferRequest {
    fn from(request: Transfer) -> Self {
        Self {
            vote: (*request.from_leader()).into(),
            to: *request.to_node_id(),
            last_log_id: request.last_log_id().copied().map(Into::into),
        }
    }
}

impl From<TransferRequest> for Transfer {
    fn from(request: TransferRequest) -> Self {
        Self::new(request.vote.into(), request.to, request.last_log_id.map(Into::into))
    }
}

/// The response to a leadership transfer.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct TransferResponse {
    /// The receiver's vote, if it has changed.
    #[prost(message, optional, tag = "1")]
    pub(crate) other_vote: Option<VoteRecord>,
    /// The receiver's log does not reach far enough yet.
    #[prost(bool, tag = "2")]
    pub(crate) behind: bool,
    /// The receiver's last entry.
    #[prost(message, optional, tag = "3")]
    pub(crate) last_log_id: Option<LogIdRecord>,
}

/// A part of a snapshot: first the header, then the chunks of its files in order.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct SnapshotPart {
    #[prost(message, optional, tag = "1")]
    pub(crate) header: Option<SnapshotHeader>,
    #[prost(message, optional, tag = "2")]
    pub(crate) chunk: Option<SnapshotChunk>,
}

/// The first message of a snapshot transfer.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct SnapshotHeader {
    #[prost(message, required, tag = "1")]
    pub(crate) vote: VoteRecord,
    /// The encoded `storage::Listing`, which includes the applied index and the membership.
    #[prost(bytes = "bytes", tag = "2")]
    pub(crate) listing: Bytes,
}

/// Bytes of one file.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct SnapshotChunk {
    #[prost(string, tag = "1")]
    pub(crate) file: String,
    #[prost(uint64, tag = "2")]
    pub(crate) offset: u64,
    #[prost(bytes = "bytes", tag = "3")]
    pub(crate) bytes: Bytes,
    /// CRC-32C of `bytes`.
    #[prost(fixed32, tag = "4")]
    pub(crate) crc32c: u32,
}

/// Sent when the snapshot is installed, or rejected because of its vote.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct SnapshotResponse {
    #[prost(message, required, tag = "1")]
    pub(crate) vote: VoteRecord,
}

/// Commands that a follower forwards to the leader. Tags 3 and 4 are reserved.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct ForwardRequest {
    #[prost(uint64, tag = "1")]
    pub(crate) incarnation: u64,
    #[prost(message, repeated, tag = "2")]
    pub(crate) commands: Vec<ForwardCommand>,
}

/// One command.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct ForwardCommand {
    #[prost(uint64, tag = "1")]
    pub(crate) sequence: u64,
    #[prost(bytes = "bytes", tag = "2")]
    pub(crate) payload: Bytes,
    /// Empty from earlier releases.
    #[prost(message, required, tag = "3")]
    pub(crate) footprint: crate::write::bundler::Footprint,
}

/// The forwarded commands that did *not* reach the log. Tag 2 is reserved.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct ForwardResponse {
    #[prost(message, repeated, tag = "1")]
    pub(crate) rejections: Vec<ForwardRejection>,
}

/// A command that did not get into the log.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct ForwardRejection {
    #[prost(uint64, tag = "1")]
    pub(crate) sequence: u64,
    /// Rejected because of overload, not because the receiver is not the leader.
    #[prost(bool, tag = "2")]
    overloaded: bool,
}

impl ForwardRejection {
    pub(crate) const fn new(sequence: u64, rejection: Rejection) -> Self {
        Self { sequence, overloaded: matches!(rejection, Rejection::Overloaded) }
    }
}

/// Requests a read-index round that begins when this message arrives.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct ReadIndexRequest {
    /// The sender's vote, read after the last of its reads arrived. Absent if it could not be read.
    #[prost(message, optional, tag = "1")]
    pub(crate) vote: Option<VoteRecord>,
}

/// The result of a read-index round.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct ReadIndexResponse {
    /// An index that covers every write acknowledged before the round. Absent if the round failed.
    #[prost(uint64, optional, tag = "1")]
    pub(crate) index: Option<u64>,
}

/// Asks for the state digest at a checkpoint.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct DigestRequest {
    #[prost(uint64, tag = "1")]
    pub(crate) index: u64,
}

/// The digest, if the member has it.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct DigestResponse {
    #[prost(bytes = "bytes", optional, tag = "1")]
    pub(crate) digest: Option<Bytes>,
}

/// An application call.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct CallRequest {
    #[prost(string, tag = "1")]
    pub(crate) method: String,
    #[prost(bytes = "bytes", tag = "2")]
    pub(crate) body: Bytes,
}

/// The response to an application call, or its error.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct CallResponse {
    #[prost(bytes = "bytes", optional, tag = "1")]
    pub(crate) body: Option<Bytes>,
    #[prost(string, tag = "2")]
    pub(crate) refusal: String,
    #[prost(bool, tag = "3")]
    pub(crate) retryable: bool,
}

/// A membership change, sent to the leader.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct ChangeRequest {
    /// Timeout in milliseconds.
    #[prost(uint64, tag = "1")]
    pub(crate) within_ms: u64,
    #[prost(enumeration = "ChangeKind", tag = "2")]
    pub(crate) kind: i32,
    #[prost(uint64, tag = "3")]
    pub(crate) member: u64,
    /// The other member of a replacement.
    #[prost(uint64, tag = "4")]
    pub(crate) other: u64,
    /// Addresses of a learner.
    #[prost(string, tag = "5")]
    pub(crate) peer: String,
    #[prost(string, tag = "6")]
    pub(crate) api: String,
    #[prost(string, tag = "7")]
    pub(crate) name: String,
}

/// Kinds of changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub(crate) enum ChangeKind {
    Unknown = 0,
    AddLearner = 1,
    Promote = 2,
    Demote = 3,
    Remove = 4,
    Replace = 5,
    Transfer = 6,
    SetAddress = 7,
}

/// The response to a membership change or a join request.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct ChangeResponse {
    #[prost(enumeration = "ChangeResult", tag = "1")]
    pub(crate) result: i32,
    /// The error message, unless the change succeeded.
    #[prost(string, tag = "2")]
    pub(crate) reason: String,
    /// For a join that may succeed later: the peer addresses of the members that the responder knows.
    #[prost(btree_map = "uint64, string", tag = "3")]
    pub(crate) members: BTreeMap<u64, String>,
}

/// Results of changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub(crate) enum ChangeResult {
    Unknown = 0,
    Done = 1,
    /// The receiver is not the leader.
    NotLeader = 2,
    /// The change is invalid.
    Refused = 3,
    /// A retry may succeed.
    Later = 4,
}

/// A new member's join request. Has no `Debug`, because it holds the token's secret.
#[derive(Clone, PartialEq, Message)]
#[prost(skip_debug)]
pub(crate) struct JoinRequest {
    /// The token's secret.
    #[prost(bytes = "bytes", tag = "1")]
    pub(crate) secret: Bytes,
    #[prost(string, tag = "2")]
    pub(crate) peer: String,
    #[prost(string, tag = "3")]
    pub(crate) api: String,
    #[prost(string, tag = "4")]
    pub(crate) name: String,
    /// Timeout in milliseconds.
    #[prost(uint64, tag = "5")]
    pub(crate) within_ms: u64,
}

/// Decodes a message of another member.
pub(crate) fn read<M: Message + Default>(what: &'static str, bytes: Bytes) -> Result<M, tonic::Status> {
    decode(what, bytes).map_err(|error| tonic::Status::invalid_argument(error.to_string()))
}
