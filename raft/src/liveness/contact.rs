//! Tracks how stale a follower's state may be: the age of the leader's newest commit index that this member
//! has applied.

use std::{
    sync::{Mutex, PoisonError},
    time::Duration,
};

use tokio::time::Instant;

#[derive(Clone, Copy, Debug)]
struct CommitReport {
    committed: u64,
    at: Instant,
}

#[derive(Debug, Default)]
struct Reports {
    /// The newest report known to be covered by the applied state.
    covered: Option<CommitReport>,
    /// The oldest report that was not covered when last checked.
    uncovered: Option<CommitReport>,
    /// The newest report.
    newest: Option<CommitReport>,
}

/// The commit indexes recently reported by the leader.
#[derive(Debug, Default)]
pub(crate) struct Contact(Mutex<Reports>);

impl Contact {
    /// Records that the commit index was `committed` as of `age` ago. `applied` is the local applied index.
    pub(crate) fn record(&self, committed: u64, applied: u64, age: Duration) {
        let Some(at) = Instant::now().checked_sub(age) else { return };
        let report = CommitReport { committed, at };
        let mut reports = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if reports.newest.is_some_and(|newest| newest.at > at) {
            return;
        }
        reports.advance(applied);
        reports.newest = Some(report);
        if applied >= committed {
            reports.covered = Some(report);
        } else if reports.uncovered.is_none() {
            reports.uncovered = Some(report);
        }
    }

    /// Returns the maximum staleness of a state applied up to `applied`.
    pub(crate) fn age(&self, applied: u64) -> Option<Duration> {
        let mut reports = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        reports.advance(applied);
        reports.covered.map(|report| report.at.elapsed())
    }

    /// Returns the time since the leader's last report.
    pub(crate) fn silence(&self) -> Option<Duration> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).newest.map(|report| report.at.elapsed())
    }
}

impl Reports {
    fn advance(&mut self, applied: u64) {
        if let Some(uncovered) = self.uncovered
            && applied >= uncovered.committed
        {
            self.covered = Some(uncovered);
            self.uncovered = None;
        }
        if let Some(newest) = self.newest
            && applied >= newest.committed
        {
            self.covered = Some(newest);
            self.uncovered = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn age_counts_from_the_last_applied_leader_contact() {
        let contact = Contact::default();
        assert_eq!(contact.age(0), None);
        contact.record(5, 5, Duration::ZERO);
        tokio::time::advance(Duration::from_millis(100)).await;
        contact.record(9, 5, Duration::ZERO);
        contact.record(3, 5, Duration::from_secs(1));
        tokio::time::advance(Duration::from_millis(10)).await;
        assert_eq!(contact.age(5), Some(Duration::from_millis(110)));
        assert_eq!(contact.age(9), Some(Duration::from_millis(10)));
        assert_eq!(contact.silence(), Some(Duration::from_millis(10)));
    }
}
