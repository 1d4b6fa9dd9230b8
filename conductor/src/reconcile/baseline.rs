//! Lets a poll skip the comparison with the records, if neither side has changed since the last one.
//!
//! The comparison scans the cluster's node groups, operations, nodes, containers and workloads. Its cost
//! grows with the cluster, and with the state of the whole Raft group. After a comparison without a
//! difference, an idle worker keeps a hash of the engine's responses. A later poll makes the same calls, and
//! is done if their hash is equal.
//!
//! A change of the records wakes the worker, which drops the baseline. In case that wake-up is lost, a
//! baseline lasts only [`POLLS`] polls.

use model::cluster::Cluster;

/// Consecutive polls that may skip the comparison.
const POLLS: u8 = 9;

/// The last poll that agreed with the records.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Baseline {
    /// The revision of the cluster's record.
    revision: u64,
    digest: u64,
    polls_left: u8,
}

impl Baseline {
    pub(crate) const fn new(cluster: &Cluster, digest: u64) -> Self {
        Self { revision: cluster.revision, digest, polls_left: POLLS }
    }

    /// Whether the cluster's own record is unchanged. The wake-up for a change may still be on its way.
    pub(crate) const fn applies_to(self, cluster: &Cluster) -> bool {
        self.revision == cluster.revision
    }

    /// Whether a poll with this digest got the same responses.
    pub(crate) fn matches(self, digest: Option<u64>) -> bool {
        digest == Some(self.digest)
    }

    /// Counts a poll that matched; `None` if the next one must compare the records.
    pub(crate) fn after_poll(self) -> Option<Self> {
        (self.polls_left > 1).then(|| Self { polls_left: self.polls_left - 1, ..self })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_baseline_needs_the_same_record_and_responses_and_expires() {
        let cluster = |revision| Cluster { revision, ..Cluster::default() };
        let baseline = Baseline::new(&cluster(7), 42);
        assert_eq!([7, 8].map(|revision| baseline.applies_to(&cluster(revision))), [true, false]);
        assert_eq!([Some(42), Some(43), None].map(|digest| baseline.matches(digest)), [true, false, false]);
        assert_eq!(
            std::iter::successors(Some(baseline), |baseline| baseline.after_poll()).take(100).count(),
            9
        );
    }
}
