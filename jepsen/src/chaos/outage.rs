//! Measures an outage: the longest time without an acknowledged write, counted from the fault.
//!
//! After kill -9 of the leader, that is the time until the new leader's first write. After a graceful stop,
//! the gap starts a little after the signal. Measuring to the first acknowledgement after the fault would
//! understate both.

use itertools::Itertools;

use crate::{
    check::{Operation, Outcome},
    history::Verb,
};

/// Returns the sorted times of all acknowledged creates.
pub fn acknowledged(operations: &[Operation]) -> Vec<u64> {
    operations
        .iter()
        .filter(|one| one.f == Verb::Create && one.outcome == Outcome::Ok)
        .map(|one| one.ended)
        .sorted_unstable()
        .collect()
}

/// Returns the longest gap between the sorted `moments` within `from..=to`, counting both bounds as moments.
pub fn longest(moments: &[u64], from: u64, to: u64) -> u64 {
    let first = moments.partition_point(|moment| *moment < from);
    let within = moments.iter().skip(first).copied().take_while(|moment| *moment < to);
    [from]
        .into_iter()
        .chain(within)
        .chain([to])
        .tuple_windows()
        .map(|(last, next)| next.saturating_sub(last))
        .max()
        .unwrap_or(0)
}

/// Counts the moments between `from` and `to`.
pub fn count(moments: &[u64], from: u64, to: u64) -> u64 {
    let first = moments.partition_point(|moment| *moment < from);
    let end = moments.partition_point(|moment| *moment < to);
    end.saturating_sub(first) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_gap_is_counted_from_the_fault_and_to_the_end() {
        assert_eq!(longest(&[1, 2, 3, 60, 61], 10, 70), 50);
        assert_eq!(longest(&[12, 40, 42], 10, 50), 28);
        assert_eq!(longest(&[], 10, 50), 40);
        assert_eq!(count(&[1, 12, 40, 60], 10, 50), 2);
    }
}
