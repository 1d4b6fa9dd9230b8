//! Quorum arithmetic.

use std::collections::BTreeSet;

/// Returns whether `acks` holds a majority of each set of voters.
pub(crate) fn majority(voters: &[BTreeSet<u64>], acks: &BTreeSet<u64>) -> bool {
    voters.iter().all(|set| set.intersection(acks).count() * 2 > set.len())
}
