//! Checks that each bay is polled on schedule, by exactly one member.
//!
//! The poll interval is set to 30 s, plus up to 20 % jitter. Consecutive polls of a bay in one epoch must
//! therefore be 30 to 36 s apart; a new owner's initial listing is extra. Every poll is checked individually,
//! not on average.

use std::{collections::BTreeMap, time::Duration};

use tokio::time::sleep;

use super::{Figure, Figures, Run};
use crate::{backend::journal::Polls, clock::nanos, report::number};

/// The minimum and maximum time between two polls.
const DUE: (Duration, Duration) = (Duration::from_secs(30), Duration::from_secs(36));
/// Tolerance for variations in the delay until a poll reaches the backend.
const JITTER: Duration = Duration::from_millis(250);
/// Tolerance for late polls on a busy machine.
const LATE_TOLERANCE: Duration = Duration::from_secs(6);
/// The counting window: three intervals.
const WINDOW: Duration = Duration::from_secs(108);

/// The result of checking all polls.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct PollReport {
    /// The total number of polls.
    pub(super) polls: usize,
    /// Those that came too early after the one before.
    pub(super) early: usize,
    /// Bays with a late poll, or with none.
    pub(super) late: usize,
    /// The most members that polled one bay.
    pub(super) members: usize,
}

/// Waits three intervals, records the figures and returns the number of polls.
pub(super) async fn measure(run: &Run<'_>, figures: &mut Figures) -> u64 {
    run.backend.begin_window();
    let began = run.backend.now();
    sleep(WINDOW).await;
    let until = run.backend.now();
    let judged = run.backend.look(|world, journal| {
        let bays = world.clusters();
        let none = Polls::default();
        judge(bays.iter().map(|bay| journal.window().get(bay.as_str()).unwrap_or(&none)), began, until)
    });
    figures.put(Figure::Polls, number(judged.polls) / number(run.bays.max(1)), 2);
    figures.put(Figure::Early, number(judged.early), 0);
    figures.put(Figure::Late, number(judged.late), 0);
    figures.put(Figure::Pollers, number(judged.members), 0);
    judged.polls as u64
}

/// Checks the timing of every poll in a window.
pub(super) fn judge<'a>(bays: impl Iterator<Item = &'a Polls>, began: u64, until: u64) -> PollReport {
    let mut judged = PollReport::default();
    let least = nanos(DUE.0.saturating_sub(JITTER));
    let most = nanos(DUE.1 + JITTER + LATE_TOLERANCE);
    for bay in bays {
        judged.polls += bay.polls.len();
        judged.members = judged.members.max(bay.members.len());
        let mut last: BTreeMap<u64, u64> = BTreeMap::new();
        let mut late = false;
        let mut before = began;
        for poll in &bay.polls {
            if let Some(earlier) = last.insert(poll.epoch, poll.at) {
                judged.early += usize::from(poll.at.saturating_sub(earlier) < least);
            }
            late |= poll.at.saturating_sub(before) > most;
            before = poll.at;
        }
        late |= until.saturating_sub(before) > most;
        judged.late += usize::from(late);
    }
    judged
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backend::journal::Poll;

    fn window(polls: &[(u64, u64)]) -> Polls {
        let polls =
            polls.iter().map(|(second, epoch)| Poll { at: second * 1_000_000_000, epoch: *epoch }).collect();
        Polls { polls, members: [1].into() }
    }

    fn judged(polls: &[(u64, u64)]) -> (usize, usize) {
        let judged = judge([window(polls)].iter(), 0, 108_000_000_000);
        (judged.early, judged.late)
    }

    #[test]
    fn one_poll_is_due_per_interval() {
        assert_eq!(judged(&[(5, 1), (36, 1), (70, 1), (105, 1)]), (0, 0));
        assert_eq!(judged(&[(5, 1), (20, 1), (50, 1), (85, 1)]), (1, 0), "twice in an interval");
        assert_eq!(judged(&[(5, 1), (70, 1), (105, 1)]), (0, 1), "an interval without a look");
        assert_eq!(judged(&[]), (0, 1));
        assert_eq!(
            judged(&[(5, 1), (36, 1), (40, 2), (71, 2), (104, 2)]),
            (0, 0),
            "a new owner looks at once"
        );
        assert_eq!(judged(&[(5, 1), (36, 1), (40, 2), (45, 2), (76, 2)]), (1, 0), "but once");
    }
}
