//! Rules for at-most-once operations: never start one twice, nor without a caller for its output.

use std::time::Duration;

use model::operation::{Operation, State, StepOutcome};

use crate::reconcile::next::{Facts, Next};

/// Ends an at-most-once operation as unknown if it was started and interrupted.
pub(super) fn interrupted(operation: &Operation) -> Option<Next> {
    let begun = operation
        .steps
        .iter()
        .find(|step| matches!(step.outcome(), StepOutcome::Begun | StepOutcome::Unknown))?;
    if !operation.kind().at_most_once() {
        return None;
    }
    let words = format!(
        "interrupted in epoch {}; it may or may not have run, and is not retried because it runs at most \
         once",
        begun.epoch
    );
    Some(Next::End(State::Unknown, words))
}

/// Waits for a caller to read an execute's output, and fails the operation on timeout.
pub(super) fn uncollected(operation: &Operation, facts: &Facts) -> Next {
    let waited = Duration::from_millis(facts.now_ms.saturating_sub(operation.accepted_ms));
    match facts.collect.saturating_sub(waited) {
        Duration::ZERO => Next::End(State::Failed, "no client connected to read the output".to_owned()),
        left => Next::Wait(left),
    }
}
