//! Detects open operations that make no progress.
//!
//! The result is for display only. A stuck operation ends at its deadline like any other.

use crate::{
    operation::{Operation, StepOutcome},
    ownership,
    tables::{Fault, View},
};

/// The time without progress before an operation counts as stuck: one minute of log time, in milliseconds.
const GRACE_MS: u64 = 60 * 1000;

/// The time that an operation may wait for its first step: five minutes of log time, in milliseconds.
const QUEUE_MS: u64 = 5 * GRACE_MS;

/// The number of attempts that still counts as normal.
const ATTEMPTS: u32 = 4;

/// The reason why an open operation makes no progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stuck {
    /// The deadline has passed, but the operation is still open.
    Overdue,
    /// The cluster has no owner.
    NoOwner,
    /// The backend calls keep failing.
    Failing,
    /// The result of a call is overdue.
    Silent,
    /// No step has started for a long time.
    Waiting,
}

impl Stuck {
    /// Returns the description that the API and CLI show.
    pub fn words(self) -> &'static str {
        match self {
            Self::Overdue => "over its deadline",
            Self::NoOwner => "no owner",
            Self::Failing => "fails again and again",
            Self::Silent => "no answer",
            Self::Waiting => "not begun",
        }
    }
}

/// Returns why an operation is stuck at log time `now_ms`, or `None` if it is progressing or has ended.
pub fn stuck(
    view: &(impl View + ?Sized),
    operation: &Operation,
    now_ms: u64,
) -> Result<Option<Stuck>, Fault> {
    let since = |then: u64| now_ms.saturating_sub(then);
    if !operation.open() {
        return Ok(None);
    }
    if operation.deadline_ms != 0 && since(operation.deadline_ms) > GRACE_MS {
        return Ok(Some(Stuck::Overdue));
    }
    let ownership = ownership::query::of(view, operation.cluster)?;
    let unowned =
        ownership.as_ref().is_none_or(|row| row.owner().is_none() && since(row.since_ms) > GRACE_MS);
    if unowned && since(operation.accepted_ms) > GRACE_MS {
        return Ok(Some(Stuck::NoOwner));
    }
    if operation.queued || (operation.paused() && operation.open_step().is_none()) {
        return Ok(None);
    }
    let Some(step) = operation.steps.last() else {
        return Ok((since(operation.accepted_ms) > QUEUE_MS).then_some(Stuck::Waiting));
    };
    if step.outcome() == StepOutcome::Begun && since(step.begun_ms.saturating_add(step.effect_ms)) > GRACE_MS
    {
        return Ok(Some(Stuck::Silent));
    }
    let failing = step.outcome() != StepOutcome::Done && operation.attempts() > ATTEMPTS;
    Ok(failing.then_some(Stuck::Failing))
}
