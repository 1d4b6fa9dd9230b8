//! In-doubt calls: backend calls that got no response and may still take effect.
//!
//! A worker learns of earlier owners' calls from the steps in the log. They were sent before the worker
//! started, because by then the sender had died, released the cluster or lost its lease. The worker's own
//! calls are in doubt when they were dropped or timed out.
//!
//! A call stays in doubt for as long as the backend may need to finish it ([`residual`]), and never longer
//! than its intent declared. That bound is in log time and so the same for every owner: a wait that restarted
//! with each owner would never end while owners keep changing.

use std::time::Duration;

use drivers_core::limit;
use model::operation::{Kind, Operation, Step, StepOutcome};

/// Added to every wait, so that it ends strictly after the last possible effect.
pub const SLACK: Duration = Duration::from_millis(10);

/// Returns how long a call may still take effect after its sender stopped: the backend's `tail`, plus a
/// container's grace period for a stop, a reboot or an update.
pub fn residual(kind: Kind, tail: Duration) -> Duration {
    match kind {
        Kind::ContainerStop | Kind::ContainerReboot | Kind::ContainerUpdate => tail + limit::GRACE,
        _ => tail,
    }
}

/// Whether any call of this step may have gone without a response.
///
/// A recorded outcome says nothing about earlier attempts. (`Bug::WaitForOpenStepsOnly` in the model.)
fn in_doubt(step: &Step) -> bool {
    step.attempts > 1 || matches!(step.outcome(), StepOutcome::Begun | StepOutcome::Unknown)
}

/// Returns how much longer a step's calls may take effect, according to the log.
///
/// A last call without a response may act for as long as its intent declared. If it got a response, only
/// earlier attempts are in doubt, and those were sent before the last one began.
fn by_log(kind: Kind, step: &Step, tail: Duration, now_ms: u64) -> Duration {
    let answered = !matches!(step.outcome(), StepOutcome::Begun | StepOutcome::Unknown);
    let residual_ms = u64::try_from(residual(kind, tail).as_millis()).unwrap_or(u64::MAX);
    let acts_ms = if answered { residual_ms.min(step.effect_ms) } else { step.effect_ms };
    Duration::from_millis(step.begun_ms.saturating_add(acts_ms).saturating_sub(now_ms))
}

/// Returns how long these operations' calls from before a worker started stay in doubt. `age` is the worker's
/// age, `now_ms` log time.
pub fn of_steps<'a>(
    operations: impl IntoIterator<Item = &'a Operation>,
    tail: Duration,
    age: Duration,
    now_ms: u64,
) -> Duration {
    let steps = operations
        .into_iter()
        .flat_map(|operation| operation.steps.iter().map(|step| (operation.kind(), step)));
    let left = steps.filter(|(_, step)| in_doubt(step)).map(|(kind, step)| {
        let by_tail = residual(kind, tail).saturating_sub(age);
        by_tail.min(by_log(kind, step, tail, now_ms))
    });
    left.max().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    const TAIL: Duration = Duration::from_secs(10);

    const NOW_MS: u64 = 1_000_000;

    /// A step that was begun just now and may take effect for a minute.
    fn operation(kind: Kind, attempts: u32, outcome: StepOutcome) -> Operation {
        let step = Step {
            attempts,
            outcome: outcome.into(),
            begun_ms: NOW_MS,
            effect_ms: 60_000,
            ..Step::default()
        };
        Operation { kind: kind.into(), steps: vec![step], ..Operation::default() }
    }

    fn left(operation: &Operation, age: Duration, now_ms: u64) -> Duration {
        of_steps([operation], TAIL, age, now_ms)
    }

    #[test]
    fn completed_call_is_not_in_doubt() {
        assert_eq!(
            left(&operation(Kind::ContainerCreate, 1, StepOutcome::Done), Duration::ZERO, NOW_MS),
            Duration::ZERO
        );
        assert_eq!(
            left(&operation(Kind::ContainerCreate, 1, StepOutcome::Failed), Duration::ZERO, NOW_MS),
            Duration::ZERO
        );
    }

    #[test]
    fn open_step_is_in_doubt_and_a_stop_for_longer() {
        let open = operation(Kind::ContainerCreate, 1, StepOutcome::Begun);
        assert_eq!(left(&open, Duration::ZERO, NOW_MS), TAIL);
        assert_eq!(left(&open, Duration::from_secs(4), NOW_MS + 4_000), TAIL - Duration::from_secs(4));
        assert_eq!(
            left(&operation(Kind::ContainerStop, 1, StepOutcome::Unknown), Duration::ZERO, NOW_MS),
            TAIL + limit::GRACE
        );
    }

    #[test]
    fn resumed_step_stays_in_doubt_without_extension() {
        let again = operation(Kind::ContainerCreate, 2, StepOutcome::Done);
        assert_eq!(left(&again, Duration::ZERO, NOW_MS), TAIL);
        assert_eq!(left(&again, Duration::ZERO, NOW_MS + 4_000), TAIL - Duration::from_secs(4));
        assert_eq!(left(&again, Duration::ZERO, NOW_MS + 10_000), Duration::ZERO);
        let open = operation(Kind::ContainerCreate, 2, StepOutcome::Begun);
        assert_eq!(
            left(&open, Duration::ZERO, NOW_MS + 10_000),
            TAIL,
            "its last call may have been sent just now"
        );
    }

    #[test]
    fn wait_equals_the_recorded_intent() {
        let open = operation(Kind::ContainerCreate, 2, StepOutcome::Begun);
        assert_eq!(left(&open, Duration::ZERO, NOW_MS + 57_000), Duration::from_secs(3));
        assert_eq!(left(&open, Duration::ZERO, NOW_MS + 60_000), Duration::ZERO);
    }
}
