//! Ends an operation, exactly once, and updates its object in the same entry.

use crate::{
    Change, cluster,
    cluster::Cluster,
    cluster_secrets::Trustor,
    container,
    context::Context,
    event::EventDraft,
    operation::{Failure, Leftover, Operation, State, StepOutcome, Subject, query},
    record,
    tables::Fault,
    workload,
};

/// The result of an operation.
#[derive(Clone, Debug, Default)]
pub(crate) struct End {
    /// The final state.
    pub(crate) state: State,
    pub(crate) failure: Failure,
    pub(crate) reason: Option<String>,
    /// The reporting owner's epoch; 0 if a timeout or another command ended the operation.
    pub(crate) epoch: u64,
    /// Whether the same entry carried an observation of the container or workload.
    pub(crate) observed: bool,
    /// The resources that a forced deletion leaves behind.
    pub(crate) left: Vec<Leftover>,
}

/// Ends an operation and updates its object.
pub(crate) fn end(context: &mut Context<'_>, previous: &Operation, end: End) -> Result<(), Fault> {
    let operation = close(context, previous, &end)?;
    match operation.subject() {
        Subject::Cluster => cluster::completion::apply(context, &operation, &end),
        Subject::Container(_) => container::completion::apply(context, &operation, &end),
        // An execute does not change the pod's record.
        Subject::Workload(_) if operation.kind().executes() => Ok(()),
        Subject::Workload(_) => workload::completion::apply(context, &operation, &end),
    }
}

/// Ends the open operations that match `which` as superseded. Their successor updates their objects.
pub(crate) fn supersede(
    context: &mut Context<'_>,
    cluster: &Cluster,
    reason: &str,
    which: impl Fn(&Operation) -> bool,
) -> Result<(), Fault> {
    for operation in query::open(context.tables, cluster.id)? {
        if which(&operation) {
            let end = End { state: State::Superseded, reason: Some(reason.to_owned()), ..End::default() };
            close(context, &operation, &end)?;
        }
    }
    Ok(())
}

/// Ends an operation without updating its object, which is left to the caller.
pub(crate) fn close(context: &mut Context<'_>, previous: &Operation, end: &End) -> Result<Operation, Fault> {
    let mut operation = previous.clone();
    operation.set_state(end.state);
    if end.state != State::Succeeded {
        operation.set_failure(end.failure);
    }
    operation.reason.clone_from(&end.reason);
    operation.ended_ms = Some(context.at_ms);
    operation.ended_wall_ms = context.shown_ms();
    operation.left.clone_from(&end.left);
    // Wipe the token: a retry brings its own.
    if let Some(trustor) = &mut operation.trustor {
        *trustor = Trustor::default();
    }
    if end.epoch != 0 {
        // An operation that its owner ends must have no open step.
        for step in operation.steps.iter_mut().filter(|step| step.outcome() == StepOutcome::Begun) {
            step.set_outcome(StepOutcome::Unknown);
            step.ended_ms = Some(context.at_ms);
            step.ended_wall_ms = context.shown_ms();
        }
    }
    record::replace(context.tables, Some(previous), &operation);
    context.changes.push(Change::Operation(operation.id, operation.cluster));
    let words =
        [operation.kind().word(), end.state.word(), end.reason.as_deref().unwrap_or_default()].join(" ");
    let draft = EventDraft::operation(&operation, "ended").end(end.state).because(end.reason.as_deref());
    context.event(draft.detail(words.trim_end()).epoch(end.epoch));
    Ok(operation)
}
