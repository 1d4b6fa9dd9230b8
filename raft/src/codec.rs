//! The encoding of Raft's types, on disk and on the wire.
//!
//! The prost tags below define the format, and a tag is never reused. openraft's own serialization is not
//! used.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use prost::Message;

use crate::{
    addresses::{Addresses, Node},
    types::{Command, Entry, LeaderId, LogId, Membership, Origin, Payload, StoredMembership, Vote},
};

/// A decoding error.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("failed to decode {what}: {reason}")]
pub(crate) struct DecodeError {
    what: &'static str,
    reason: String,
}

impl DecodeError {
    pub(crate) fn new(what: &'static str, reason: impl ToString) -> Self {
        Self { what, reason: reason.to_string() }
    }
}

impl From<DecodeError> for std::io::Error {
    fn from(error: DecodeError) -> Self {
        Self::new(std::io::ErrorKind::InvalidData, error)
    }
}

/// Decodes a message. `what` names it in the error.
pub(crate) fn decode<M: Message + Default>(
    what: &'static str,
    bytes: impl bytes::Buf,
) -> Result<M, DecodeError> {
    M::decode(bytes).map_err(|error| DecodeError::new(what, error))
}

/// `openraft::LogId`.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct LogIdRecord {
    #[prost(uint64, tag = "1")]
    pub(crate) term: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) leader: u64,
    #[prost(uint64, tag = "3")]
    pub(crate) index: u64,
}

impl From<LogId> for LogIdRecord {
    fn from(id: LogId) -> Self {
        Self { term: id.leader_id.term, leader: id.leader_id.node_id, index: id.index }
    }
}

impl From<LogIdRecord> for LogId {
    fn from(record: LogIdRecord) -> Self {
        Self::new(LeaderId { term: record.term, node_id: record.leader }, record.index)
    }
}

/// `openraft::Vote`.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct VoteRecord {
    #[prost(uint64, tag = "1")]
    pub(crate) term: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) member: u64,
    #[prost(bool, tag = "3")]
    pub(crate) committed: bool,
}

impl From<Vote> for VoteRecord {
    fn from(vote: Vote) -> Self {
        Self { term: vote.leader_id.term, member: vote.leader_id.node_id, committed: vote.committed }
    }
}

impl From<VoteRecord> for Vote {
    fn from(record: VoteRecord) -> Self {
        Self {
            leader_id: LeaderId { term: record.term, node_id: record.member },
            committed: record.committed,
        }
    }
}

/// A set of voters.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct VotersRecord {
    #[prost(uint64, repeated, tag = "1")]
    members: Vec<u64>,
}

/// A member in the membership.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct NodeRecord {
    #[prost(string, tag = "1")]
    peer: String,
    #[prost(string, tag = "2")]
    api: String,
    #[prost(string, tag = "3")]
    name: String,
    #[prost(bool, tag = "4")]
    leaving: bool,
}

impl From<&Node> for NodeRecord {
    fn from(node: &Node) -> Self {
        let Addresses { peer, api, name } = node.addresses.clone();
        Self { peer, api, name, leaving: node.leaving }
    }
}

impl From<NodeRecord> for Node {
    fn from(record: NodeRecord) -> Self {
        Self {
            addresses: Addresses { peer: record.peer, api: record.api, name: record.name },
            leaving: record.leaving,
        }
    }
}

/// `openraft::Membership`: one set of voters (two in a joint configuration) and all members' addresses.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct MembershipRecord {
    #[prost(message, repeated, tag = "1")]
    voters: Vec<VotersRecord>,
    #[prost(btree_map = "uint64, message", tag = "2")]
    members: BTreeMap<u64, NodeRecord>,
}

impl From<&Membership> for MembershipRecord {
    fn from(membership: &Membership) -> Self {
        Self {
            voters: membership
                .get_joint_config()
                .iter()
                .map(|set| VotersRecord { members: set.iter().copied().collect() })
                .collect(),
            members: membership.nodes().map(|(id, node)| (*id, node.into())).collect(),
        }
    }
}

impl TryFrom<MembershipRecord> for Membership {
    type Error = DecodeError;

    fn try_from(record: MembershipRecord) -> Result<Self, DecodeError> {
        let voters: Vec<BTreeSet<u64>> =
            record.voters.into_iter().map(|set| set.members.into_iter().collect()).collect();
        let members: BTreeMap<u64, Node> =
            record.members.into_iter().map(|(id, node)| (id, node.into())).collect();
        if voters.is_empty() && members.is_empty() {
            return Ok(Self::default());
        }
        Self::new(voters, members).map_err(|error| DecodeError::new("membership", error))
    }
}

/// `openraft::StoredMembership`. Tag 3 belongs to [`crate::store::history`].
#[derive(Clone, PartialEq, Message)]
pub(crate) struct StoredMembershipRecord {
    #[prost(message, optional, tag = "1")]
    log_id: Option<LogIdRecord>,
    #[prost(message, required, tag = "2")]
    membership: MembershipRecord,
}

impl From<&StoredMembership> for StoredMembershipRecord {
    fn from(stored: &StoredMembership) -> Self {
        Self { log_id: (*stored.log_id()).map(Into::into), membership: stored.membership().into() }
    }
}

impl TryFrom<StoredMembershipRecord> for StoredMembership {
    type Error = DecodeError;

    fn try_from(record: StoredMembershipRecord) -> Result<Self, DecodeError> {
        Ok(Self::new(record.log_id.map(Into::into), record.membership.try_into()?))
    }
}

/// One command.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct CommandRecord {
    #[prost(uint64, tag = "1")]
    pub(crate) at_ms: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) member: u64,
    #[prost(uint64, tag = "3")]
    pub(crate) incarnation: u64,
    #[prost(uint64, tag = "4")]
    pub(crate) sequence: u64,
    #[prost(bytes = "bytes", tag = "5")]
    pub(crate) payload: Bytes,
}

/// `openraft::Entry`: a command, a membership, or neither (the blank entry of a new leader).
#[derive(Clone, PartialEq, Message)]
pub(crate) struct EntryRecord {
    #[prost(message, required, tag = "1")]
    pub(crate) log_id: LogIdRecord,
    #[prost(message, optional, tag = "2")]
    pub(crate) command: Option<CommandRecord>,
    #[prost(message, optional, tag = "3")]
    pub(crate) membership: Option<MembershipRecord>,
}

impl From<Entry> for EntryRecord {
    fn from(entry: Entry) -> Self {
        let mut record = Self { log_id: entry.log_id.into(), command: None, membership: None };
        match entry.payload {
            Payload::Blank => {}
            Payload::Normal(Command { at_ms, origin: Origin { member, incarnation, sequence }, payload }) => {
                record.command = Some(CommandRecord { at_ms, member, incarnation, sequence, payload });
            }
            Payload::Membership(membership) => record.membership = Some((&membership).into()),
        }
        record
    }
}

impl TryFrom<EntryRecord> for Entry {
    type Error = DecodeError;

    fn try_from(record: EntryRecord) -> Result<Self, DecodeError> {
        let payload = match (record.command, record.membership) {
            (None, None) => Payload::Blank,
            (Some(CommandRecord { at_ms, member, incarnation, sequence, payload }), None) => {
                Payload::Normal(Command { at_ms, origin: Origin { member, incarnation, sequence }, payload })
            }
            (None, Some(membership)) => Payload::Membership(membership.try_into()?),
            (Some(_), Some(_)) => return Err(DecodeError::new("entry", "both a command and a membership")),
        };
        Ok(Self { log_id: record.log_id.into(), payload })
    }
}

/// The apply position, stored in the same batch as the state's rows.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct AppliedRecord {
    /// The last applied entry.
    #[prost(message, optional, tag = "1")]
    pub(crate) log_id: Option<LogIdRecord>,
    /// Log time: the greatest seen in any applied entry.
    #[prost(uint64, tag = "2")]
    pub(crate) at_ms: u64,
}

/// Encodes an id for the log's marks.
pub(crate) fn encode_log_id(id: LogId) -> Bytes {
    Bytes::from(LogIdRecord::from(id).encode_to_vec())
}

/// Decodes the result of [`encode_log_id`].
pub(crate) fn decode_log_id(bytes: &[u8]) -> Result<LogId, DecodeError> {
    decode::<LogIdRecord>("log id", bytes).map(Into::into)
}

/// Encodes an entry for the log.
pub(crate) fn encode_entry(entry: Entry) -> Bytes {
    Bytes::from(EntryRecord::from(entry).encode_to_vec())
}

/// Decodes a log entry. Its payload is a slice of `bytes`.
pub(crate) fn decode_entry(bytes: Bytes) -> Result<Entry, DecodeError> {
    decode::<EntryRecord>("log entry", bytes)?.try_into()
}

/// Decodes a stored membership. `None` gives the empty membership.
pub(crate) fn decode_membership(bytes: Option<&[u8]>) -> Result<StoredMembership, DecodeError> {
    let Some(bytes) = bytes else { return Ok(StoredMembership::default()) };
    decode::<StoredMembershipRecord>("membership", bytes)?.try_into()
}

/// Encodes a stored membership.
pub(crate) fn encode_membership(stored: &StoredMembership) -> Bytes {
    Bytes::from(StoredMembershipRecord::from(stored).encode_to_vec())
}

/// Decodes the applied mark. `None` means that nothing was applied yet.
pub(crate) fn decode_applied(bytes: Option<&[u8]>) -> Result<AppliedRecord, DecodeError> {
    let Some(bytes) = bytes else { return Ok(AppliedRecord::default()) };
    decode("applied mark", bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(index: u64) -> LogId {
        LogId::new(LeaderId { term: 3, node_id: 2 }, index)
    }

    #[test]
    fn entries_round_trip() {
        let addresses = Addresses {
            peer: String::from("10.0.0.1:7000"),
            api: String::from("http://x"),
            name: String::from("one"),
        };
        let nodes = BTreeMap::from([
            (1, Node { addresses: addresses.clone(), leaving: true }),
            (2, addresses.clone().into()),
            (3, addresses.into()),
        ]);
        let joint = Membership::new(vec![BTreeSet::from([1, 2]), BTreeSet::from([2])], nodes).unwrap();
        let origin = Origin { member: 7, incarnation: 8, sequence: 9 };
        let command = Command { at_ms: 5, origin, payload: Bytes::from_static(b"proposal") };
        for payload in [Payload::Blank, Payload::Normal(command), Payload::Membership(joint)] {
            let entry = Entry { log_id: id(4), payload };
            assert_eq!(decode_entry(encode_entry(entry.clone())).unwrap(), entry);
        }
    }

    #[test]
    fn marks_round_trip() {
        assert_eq!(decode_log_id(&encode_log_id(id(0))).unwrap(), id(0));
        let vote = Vote { leader_id: LeaderId { term: 1, node_id: 1 }, committed: true };
        assert_eq!(Vote::from(VoteRecord::from(vote)), vote);
        let stored = StoredMembership::new(Some(id(0)), Membership::default());
        assert_eq!(decode_membership(Some(&encode_membership(&stored))).unwrap(), stored);
        assert_eq!(decode_membership(None).unwrap(), StoredMembership::default());
    }

    #[test]
    fn damaged_bytes_are_refused() {
        assert!(decode_entry(Bytes::from_static(b"\xff\xff\xff")).is_err());
        assert!(decode_log_id(b"\x0a").is_err());
    }
}
