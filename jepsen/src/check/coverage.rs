//! Checks that a run injected enough faults under enough load to be meaningful.
//!
//! Each counter has a minimum. Missing one makes the verdict *unknown*, never true.

use super::Operation;
use crate::Verdict;

/// A counter with the least it must reach.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Counter {
    /// The counter's name.
    pub name: String,
    /// The observed count.
    pub count: u64,
    /// The required minimum.
    pub least: u64,
}

/// The counters of a run.
#[derive(Clone, Debug, Default)]
pub struct Coverage {
    counters: Vec<Counter>,
}

impl Coverage {
    /// Adds a counter.
    #[must_use]
    pub fn with(mut self, name: impl Into<String>, count: u64, least: u64) -> Self {
        self.counters.push(Counter { name: name.into(), count, least });
        self
    }

    /// Returns the counters in the order in which they were added.
    pub fn counters(&self) -> &[Counter] {
        &self.counters
    }

    /// Returns true if every counter has reached its minimum, otherwise unknown.
    pub fn verdict(&self) -> Verdict {
        Verdict::enough(self.counters.iter().all(|one| one.count >= one.least))
    }
}

/// Counts the operations in flight at a time. A fault that hits none tests nothing.
pub fn in_flight(operations: &[Operation], time: u64) -> u64 {
    operations.iter().filter(|one| (one.began..one.ended).contains(&time)).count() as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_counter_below_its_minimum_makes_the_run_unknown() {
        let coverage = Coverage::default().with("kills", 3, 3);
        assert_eq!(coverage.verdict(), Verdict::True);
        let coverage = coverage.with("snapshots installed", 0, 1);
        assert_eq!(coverage.verdict(), Verdict::Unknown);
        assert_eq!(coverage.verdict().and(Verdict::False), Verdict::False);
    }
}
