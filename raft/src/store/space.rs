//! The space alarm: refuses creates before a disk is full.
//!
//! All members store the same data, so their disks fill together, and a member with a full disk cannot even
//! log a deletion. While any voter is low on space, all refuse the commands that make the state grow. The
//! alarm travels with heartbeats and their responses, not through the log: it needs no disk space, and ends
//! by itself. No quorum needs a learner, so its disk raises no alarm.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use model::{Command, command::FederationChange};
use storage::Space;
use tokio::time::Instant;

/// A report of another member counts for this long.
const REPORT: Duration = Duration::from_secs(3);

/// The alarm as this member knows it.
#[derive(Debug, Default)]
pub(crate) struct SpaceAlarm {
    low: AtomicBool,
    measurement: Mutex<Option<(Space, u64)>>,
    reports: Mutex<Reports>,
}

#[derive(Debug, Default)]
struct Reports {
    /// Whether this member is a learner.
    learner: bool,
    voters: BTreeSet<u64>,
    /// When the leader last said that the alarm is raised.
    leader: Option<Instant>,
    /// When each follower last said that it is low on space.
    followers: BTreeMap<u64, Instant>,
}

impl SpaceAlarm {
    /// Takes a measurement of this member's disk.
    pub(crate) fn measured(&self, space: Space, reserve: u64) {
        let reserve = reserve.min(space.total / 2);
        *self.measurement.lock().unwrap_or_else(PoisonError::into_inner) = Some((space, reserve));
        let was_low = self.is_low();
        // The margin keeps the alarm from flapping.
        let needed = if was_low { reserve + reserve / 8 } else { reserve };
        let low = space.available < needed;
        self.low.store(low, Ordering::Relaxed);
        match (was_low, low) {
            (false, true) => {
                tracing::error!(
                    space.available,
                    reserve,
                    "space alarm: the disk is nearly full; if this member votes, creates are refused"
                )
            }
            (true, false) => tracing::warn!(space.available, "space alarm cleared: the disk has room again"),
            _ => {}
        }
    }

    /// The last measurement, and the reserve that applied to it.
    pub(crate) fn measurement(&self) -> Option<(Space, u64)> {
        *self.measurement.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether this member's own disk is nearly full.
    pub(crate) fn is_low(&self) -> bool {
        self.low.load(Ordering::Relaxed)
    }

    fn reports(&self) -> MutexGuard<'_, Reports> {
        self.reports.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes the voters of a new membership.
    pub(crate) fn set_voters(&self, own: u64, voters: BTreeSet<u64>) {
        let mut reports = self.reports();
        reports.followers.retain(|_, at| at.elapsed() < REPORT);
        reports.learner = !voters.contains(&own);
        reports.voters = voters;
    }

    /// Records that the leader has raised the alarm.
    pub(crate) fn raised_by_leader(&self) {
        self.reports().leader = Some(Instant::now());
    }

    /// Records that a member that follows this one is low on space.
    pub(crate) fn follower_is_low(&self, member: u64) {
        self.reports().followers.insert(member, Instant::now());
    }

    /// Whether a member that follows this one is low on space.
    pub(crate) fn is_low_on(&self, member: u64) -> bool {
        self.reports().followers.get(&member).is_some_and(|at| at.elapsed() < REPORT)
    }

    pub(crate) fn is_raised(&self) -> bool {
        let reports = self.reports();
        let voters =
            reports.followers.iter().filter(|(member, _)| reports.voters.contains(member)).map(|(_, at)| at);
        (self.is_low() && !reports.learner) || voters.chain(&reports.leader).any(|at| at.elapsed() < REPORT)
    }
}

/// Whether a user can make the state grow with this command. Deletions, operators' commands and the reports
/// of running operations go on.
pub(crate) fn grows(command: &Command) -> bool {
    match command {
        Command::FederationSet(set) => set.change() != FederationChange::Delete,
        Command::TemplateCreate(_)
        | Command::TemplateImport(_)
        | Command::TemplateUpdate(_)
        | Command::ClusterCreate(_)
        | Command::ClusterUpdate(_)
        | Command::NodeGroupCreate(_)
        | Command::NodeGroupUpdate(_)
        | Command::NodeCreate(_)
        | Command::NodeUpdate(_)
        | Command::ContainerCreate(_)
        | Command::ContainerUpdate(_)
        | Command::WorkloadCreate(_)
        | Command::WorkloadUpdate(_)
        | Command::KeyPairCreate(_) => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_alarm_clears_only_with_a_margin_and_fits_small_disks() {
        let alarm = SpaceAlarm::default();
        let raised = |available, total| {
            alarm.measured(Space { available, total }, 800);
            alarm.is_raised()
        };
        assert_eq!(
            [800, 799, 899, 900].map(|available| raised(available, 10_000)),
            [false, true, true, false]
        );
        assert_eq!([300, 299].map(|available| raised(available, 600)), [false, true]);
    }

    #[tokio::test(start_paused = true)]
    async fn only_voters_raise_the_alarm() {
        let leader = SpaceAlarm::default();
        let learner = SpaceAlarm::default();
        learner.measured(Space { available: 1, total: 10_000 }, 800);
        leader.follower_is_low(4);
        for (voters, raised) in [([1, 2, 3], false), ([1, 2, 4], true)] {
            leader.set_voters(1, voters.into());
            learner.set_voters(4, voters.into());
            assert_eq!((leader.is_raised(), learner.is_raised()), (raised, raised));
        }
        tokio::time::advance(REPORT).await;
        assert!(!leader.is_raised() && !leader.is_low_on(4));
    }
}
