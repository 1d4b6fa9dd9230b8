//! The latest changes of leader in the applied log.
//!
//! A snapshot has no entries that a follower could compare with its own. This history travels with it, and
//! shows where each leader's entries end. It is stored in the membership mark, as a field that older releases
//! skip and drop. Each change is a fact by itself, so the gaps that those releases leave do no harm.

use bytes::Bytes;
use prost::Message;

use crate::{
    codec::{self, DecodeError, LogIdRecord, encode_membership},
    types::{LogId, StoredMembership},
};

/// Changes of leader that are kept.
const KEPT: usize = 128;

/// Two consecutive entries of different leaders.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
struct LeaderChange {
    #[prost(message, required, tag = "1")]
    before: LogIdRecord,
    #[prost(message, required, tag = "2")]
    after: LogIdRecord,
}

/// The changes, oldest first.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct LeaderHistory {
    #[prost(message, repeated, tag = "3")]
    changes: Vec<LeaderChange>,
}

impl LeaderHistory {
    /// Reads the history in a membership mark.
    pub(crate) fn decode_mark(mark: Option<&[u8]>) -> Result<Self, DecodeError> {
        codec::decode("leader history", mark.unwrap_or_default())
    }

    /// Encodes the membership mark. Concatenated protobuf messages decode as one.
    pub(crate) fn encode_mark(&self, membership: &StoredMembership) -> Bytes {
        [&encode_membership(membership)[..], &self.encode_to_vec()].concat().into()
    }

    /// Records that `after` directly follows `before`.
    pub(crate) fn push(&mut self, before: LogId, after: LogId) {
        if self.changes.len() >= KEPT {
            self.changes.remove(0);
        }
        self.changes.push(LeaderChange { before: before.into(), after: after.into() });
    }

    /// Whether the history proves that its log does not hold this entry.
    pub(crate) fn excludes(&self, entry: LogId) -> bool {
        self.changes
            .iter()
            .any(|change| contradicts(change.before.into(), entry) || contradicts(change.after.into(), entry))
    }
}

/// Whether no log can hold both entries: along a log, the leaders' ids never decrease.
pub(crate) fn contradicts(one: LogId, other: LogId) -> bool {
    one.leader_id != other.leader_id && one.leader_id.cmp(&other.leader_id) != one.index.cmp(&other.index)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{codec::decode_membership, types::LeaderId};

    fn id(term: u64, index: u64) -> LogId {
        LogId::new(LeaderId { term, node_id: 1 }, index)
    }

    #[test]
    fn exactly_the_entries_of_other_logs_are_excluded() {
        let log = [id(1, 1), id(1, 2), id(3, 3), id(3, 4), id(3, 5), id(6, 6)];
        let mut history = LeaderHistory::default();
        log.windows(2)
            .filter(|pair| pair[0].leader_id != pair[1].leader_id)
            .for_each(|pair| history.push(pair[0], pair[1]));
        for entry in (1..=7).flat_map(|term| (1..=6).map(move |index| id(term, index))) {
            assert_eq!(history.excludes(entry), !log.contains(&entry), "{entry}");
        }
    }

    #[test]
    fn the_mark_holds_the_membership_and_a_bounded_history() {
        let mut history = LeaderHistory::default();
        (0..500).for_each(|term| history.push(id(term, term), id(term + 1, term + 1)));
        assert_eq!(history.changes.len(), KEPT);
        let membership = StoredMembership::new(Some(id(1, 1)), Default::default());
        let mark = history.encode_mark(&membership);
        assert_eq!(decode_membership(Some(&mark)).unwrap(), membership);
        assert_eq!(LeaderHistory::decode_mark(Some(&mark)).unwrap(), history);
        assert_eq!(
            LeaderHistory::decode_mark(Some(&encode_membership(&membership))).unwrap(),
            LeaderHistory::default()
        );
    }
}
