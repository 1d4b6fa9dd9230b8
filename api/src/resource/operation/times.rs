//! Converts an operation's log times to wall-clock times.
//!
//! Log time stands still while no member runs, so the two drift apart. A record has the wall-clock time of
//! each past event. Times that lie ahead are derived from the nearest such event, or from the present.
//! Records from before cluster version 11 show their log time.

use model::operation::Operation;
use raft::Handle;

/// The two clocks differ by this much without any downtime, because different members read them at different
/// moments.
const NOISE_MS: u64 = 1_000;

/// One moment on both clocks.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Moment {
    pub(crate) log_ms: u64,
    pub(crate) wall_ms: u64,
}

impl Moment {
    pub(crate) fn now(handle: &Handle) -> Self {
        Self { log_ms: handle.now_ms(), wall_ms: handle.platform().wall.now_ms() }
    }

    pub(crate) fn stored(log_ms: u64, wall_ms: Option<u64>) -> Self {
        Self { log_ms, wall_ms: wall_ms.unwrap_or(log_ms) }
    }

    /// Returns the wall-clock time of `log_ms`, assuming no downtime between it and this moment.
    pub(crate) const fn project(self, log_ms: u64) -> u64 {
        self.wall_ms.saturating_add(log_ms).saturating_sub(self.log_ms)
    }

    /// Returns the wall-clock time of a later event. Another member's clock may have dated it before this
    /// moment.
    pub(crate) fn later(self, log_ms: u64, wall_ms: Option<u64>) -> u64 {
        wall_ms.filter(|wall_ms| *wall_ms >= self.wall_ms).unwrap_or_else(|| self.project(log_ms))
    }
}

pub(crate) fn accepted(operation: &Operation) -> Moment {
    Moment::stored(operation.accepted_ms, operation.accepted_wall_ms)
}

pub(crate) fn ended_ms(operation: &Operation) -> Option<u64> {
    operation.ended_ms.map(|ended| accepted(operation).later(ended, operation.ended_wall_ms))
}

/// Returns the deadline. That of an open operation moves by the downtime since its acceptance, and is
/// otherwise equal in every response.
pub(crate) fn deadline_ms(operation: &Operation, now: Moment) -> u64 {
    let planned = accepted(operation).project(operation.deadline_ms);
    let expected = now.project(operation.deadline_ms);
    if operation.open() && operation.accepted_wall_ms.is_some() && expected.abs_diff(planned) > NOISE_MS {
        expected
    } else {
        planned
    }
}

#[cfg(test)]
mod tests {
    use model::operation::State;

    use super::*;

    fn open() -> Operation {
        Operation {
            state: State::Open.into(),
            accepted_ms: 1_000,
            accepted_wall_ms: Some(50_000),
            deadline_ms: 61_000,
            ..Operation::default()
        }
    }

    #[test]
    fn the_deadline_is_stable_and_moves_only_with_downtime() {
        let deadline = |log_ms, wall_ms| deadline_ms(&open(), Moment { log_ms, wall_ms });
        assert_eq!(
            [deadline(1_000, 50_003), deadline(9_000, 57_990), deadline(9_000, 88_000)],
            [110_000, 110_000, 140_000]
        );
        let ended = Operation { state: State::Failed.into(), ..open() };
        assert_eq!(deadline_ms(&ended, Moment { log_ms: 9_000, wall_ms: 88_000 }), 110_000);
    }

    #[test]
    fn an_operation_never_ends_before_it_was_accepted() {
        let ended = |ended_wall_ms| ended_ms(&Operation { ended_ms: Some(3_000), ended_wall_ms, ..open() });
        assert_eq!([Some(90_000), Some(7), None].map(ended), [90_000, 52_000, 52_000].map(Some));
    }

    #[test]
    fn older_records_show_their_log_time() {
        let old = Operation { accepted_wall_ms: None, ended_ms: Some(3_000), ..open() };
        assert_eq!((accepted(&old).wall_ms, ended_ms(&old)), (1_000, Some(3_000)));
        assert_eq!(deadline_ms(&old, Moment { log_ms: 9_000, wall_ms: 88_000 }), 61_000);
    }
}
