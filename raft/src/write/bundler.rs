//! Decides which consecutive proposals of a batch share a log entry; see [`model::bundle`].

use model::{Command, IdempotencyKey, bundle};

/// The most bytes of proposals in a bundle. A larger proposal gains little from one.
const BYTES_MAX: usize = 16 << 10;

/// Hashes of the things that a proposal must not share with another of its entry. Its author computes them,
/// so that the leader need not decode it. A collision costs only an entry.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub(crate) struct Footprint {
    /// Of [`bundle::subject`]. Without one, the proposal stays alone.
    #[prost(fixed32, optional, tag = "1")]
    subject: Option<u32>,
    /// Of the idempotency key. A replay is recognized by an index that differs from its outcome's.
    #[prost(fixed32, optional, tag = "2")]
    key: Option<u32>,
}

impl Footprint {
    pub(crate) fn of(command: &Command, key: Option<&IdempotencyKey>) -> Self {
        Self {
            subject: bundle::subject(command).map(|id| crc32c::crc32c(id)),
            key: key.map(|key| crc32c::crc32c(key.key.as_bytes())),
        }
    }

    fn is_independent_of(self, other: Self) -> bool {
        self.subject.zip(other.subject).is_some_and(|(one, other)| one != other)
            && (self.key.is_none() || self.key != other.key)
    }
}

/// Returns how many of these proposals, each given with its size, go into the next entry: at least one.
pub(super) fn next_entry(proposals: impl Iterator<Item = (Footprint, usize)>) -> usize {
    let mut taken = Vec::with_capacity(bundle::PROPOSALS_MAX);
    let mut bytes = 0;
    for (footprint, size) in proposals.take(bundle::PROPOSALS_MAX) {
        bytes += size;
        if bytes > BYTES_MAX || !taken.iter().all(|other| footprint.is_independent_of(*other)) {
            break;
        }
        taken.push(footprint);
    }
    taken.len().max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_ends_at_a_conflict_or_a_limit() {
        let of = |subject, key| (Footprint { subject: Some(subject), key }, 100);
        let alone = (Footprint::default(), 100);
        let count = |proposals: &[_]| next_entry(proposals.iter().copied());
        assert_eq!(count(&[of(1, None), of(2, None), of(3, Some(1)), of(1, None), of(4, None)]), 3);
        assert_eq!(count(&[of(1, Some(7)), of(2, Some(8)), of(3, Some(7))]), 2);
        assert_eq!(
            (count(&[alone, of(1, None)]), count(&[of(1, None), alone]), count(&[alone, alone])),
            (1, 1, 1)
        );
        for (size, expected) in [(1, bundle::PROPOSALS_MAX), (BYTES_MAX / 2, 2), (BYTES_MAX + 1, 1)] {
            assert_eq!(next_entry((0..100).map(|subject| (of(subject, None).0, size))), expected);
        }
    }
}
