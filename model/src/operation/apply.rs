//! Applies the reports of owners: steps, final states and observations. Each is first fenced by the cluster's
//! current epoch.

use crate::{
    Change,
    cluster::{self, hibernation, observation},
    cluster_secrets,
    command::{DelegatedTrust, Expire, Observation, Observe, OperationEnd, StepBegin, StepEnd},
    context::{Abort, CommandResult, Context, Rejection, refuse},
    event::EventDraft,
    id::OperationId,
    message::Message,
    node,
    operation::{
        FailedAttempt, Failure, Kind, Leftover, MAX_FAILED_ATTEMPTS, MAX_LEFTOVERS, Operation, State, Step,
        StepOutcome, Subject,
        end::{self, End},
        expire, leftover, query, rollout,
    },
    outcome::{Class, Done},
    ownership, record,
    tables::Fault,
    version::Gate,
};

/// The maximum number of steps per operation.
pub const STEP_LIMIT: usize = 256;

/// Returns the operation, if the owner in `epoch` may report on it.
fn find_fenced(context: &Context<'_>, id: OperationId, epoch: u64) -> Result<Operation, Abort> {
    let Some(operation) = query::by_id(context.tables, id)? else {
        return refuse(Class::Missing, "operation-missing", format!("there is no operation {id}"));
    };
    ownership::apply::ensure_current(context.tables, operation.cluster, epoch)?;
    if operation.queued && operation.open() {
        return refuse(
            Class::Conflict,
            "operation-queued",
            format!("operation {id} is queued and has not started"),
        );
    }
    Ok(operation)
}

/// Returns the refusal for a command that needs an open operation.
pub(super) fn already_ended(operation: &Operation) -> Abort {
    let message = format!("operation {} has ended: {}", operation.id, operation.state().word());
    Abort::Refused(Rejection::new(Class::Conflict, "operation-ended", message))
}

/// Returns the outcome for the operation's object.
pub(super) fn done(context: &Context<'_>, operation: &Operation) -> Done {
    Done {
        object: match operation.subject() {
            Subject::Cluster => operation.cluster.bytes().to_vec(),
            Subject::Container(container) => container.bytes().to_vec(),
            Subject::Workload(workload) => workload.bytes().to_vec(),
        },
        revision: context.index,
        operation: operation.id.bytes().to_vec(),
        number: 0,
    }
}

fn record_step(
    context: &mut Context<'_>,
    previous: &Operation,
    operation: &Operation,
    action: &'static str,
    step: &Step,
) {
    record::replace(context.tables, Some(previous), operation);
    context.changes.push(Change::Operation(operation.id, operation.cluster));
    let words = match action {
        "step.begun" => format!("{} {} attempt {}", operation.kind().word(), step.name, step.attempts),
        _ => format!("{} {} {}", operation.kind().word(), step.name, step.outcome().word()),
    };
    context.event(EventDraft::operation(operation, action).step(step).detail(words).epoch(step.epoch));
}

/// Records the intent to call a backend.
pub(crate) fn step_begin(context: &mut Context<'_>, command: &StepBegin) -> CommandResult {
    let previous = find_fenced(context, command.operation, command.epoch)?;
    if !previous.open() {
        return Err(already_ended(&previous));
    }
    let mut operation = previous.clone();
    let known = operation.steps.iter().position(|step| step.name == command.name);
    if known.is_none() && operation.steps.len() >= STEP_LIMIT {
        return refuse(Class::Invalid, "too-many-steps", Message::TooManySteps { max: STEP_LIMIT });
    }
    if command.goes_on {
        return renew_step(context, command, &previous);
    }
    if command.batch {
        rollout::begin(context, &mut operation, &command.name)?;
    }
    let earlier = known.map(|place| operation.steps.remove(place)).unwrap_or_default();
    let step = Step {
        name: command.name.clone(),
        target: command.target.clone(),
        epoch: command.epoch,
        attempts: earlier.attempts.saturating_add(1),
        outcome: StepOutcome::Begun.into(),
        external_id: earlier.external_id,
        reason: None,
        effect_ms: command.effect_ms,
        begun_ms: context.at_ms,
        ended_ms: None,
        failure: Failure::None.into(),
        retry_ms: 0,
        troubles: earlier.troubles,
        begun_wall_ms: context.shown_ms(),
        ended_wall_ms: None,
        progress: None,
    };
    operation.steps.push(step.clone());
    record_step(context, &previous, &operation, "step.begun", &step);
    hibernation::apply::step_begun(context, &operation, &step.name, step.epoch)?;
    Ok(done(context, &operation))
}

/// Renews the intent of a step that calls a slow backend repeatedly, because each call may take effect for
/// `effect_ms`.
fn renew_step(context: &mut Context<'_>, command: &StepBegin, previous: &Operation) -> CommandResult {
    let mut operation = previous.clone();
    let step = operation
        .steps
        .iter_mut()
        .find(|step| step.name == command.name && step.outcome() == StepOutcome::Begun);
    let Some(step) = step.filter(|step| step.epoch == command.epoch) else {
        let message = Message::StepNotOpen { operation: previous.id, step: command.name.clone() };
        return refuse(Class::Conflict, "step-not-open", message);
    };
    step.begun_ms = context.at_ms;
    step.begun_wall_ms = context.shown_ms();
    step.effect_ms = command.effect_ms;
    let has_news = command.progress.is_some() && command.progress != step.progress;
    let advanced = if has_news && context.is_open(Gate::StepProgress) {
        step.progress.clone_from(&command.progress);
        Some(step.clone())
    } else {
        None
    };
    record::replace(context.tables, Some(previous), &operation);
    context.changes.push(Change::Operation(operation.id, operation.cluster));
    if let Some(step) = advanced {
        let progress = step.progress.as_deref().unwrap_or_default();
        let draft = EventDraft::operation(&operation, "step.progress").step(&step);
        context.event(draft.because(Some(progress)).detail(progress).epoch(step.epoch));
    }
    Ok(done(context, &operation))
}

/// Records the result of a backend call.
///
/// A step of a superseded or timed-out operation may still be ended, because its successor needs to know that
/// the call is over. The operation keeps its final state.
pub(crate) fn step_end(context: &mut Context<'_>, command: &StepEnd) -> CommandResult {
    let previous = find_fenced(context, command.operation, command.epoch)?;
    validate_observation(&previous, command.epoch, command.seen.as_ref())?;
    let ends = command.ends.map(final_state).transpose()?;
    validate_leftovers(&previous, command, ends)?;
    let outcome = match StepOutcome::try_from(command.outcome) {
        Ok(outcome) if outcome != StepOutcome::Begun => outcome,
        _ => return refuse(Class::Invalid, "outcome-invalid", Message::StepOutcomeInvalid),
    };
    let mut operation = previous.clone();
    let Some(step) = operation.steps.iter_mut().find(|step| step.name == command.name) else {
        return refuse(
            Class::Missing,
            "step-missing",
            format!("operation {} has not begun a step {}", previous.id, command.name),
        );
    };
    if step.outcome() != StepOutcome::Begun && step.outcome() != outcome {
        return refuse(
            Class::Conflict,
            "step-ended",
            format!("step {} has ended: {}", step.name, step.outcome().word()),
        );
    }
    let first = step.outcome() == StepOutcome::Begun;
    step.set_outcome(outcome);
    step.progress = None;
    step.reason.clone_from(&command.reason);
    step.ended_ms = Some(context.at_ms);
    step.ended_wall_ms = context.shown_ms();
    if first && outcome != StepOutcome::Done {
        record_failure(context.at_ms, step, command);
    }
    if command.external_id.is_some() {
        step.external_id.clone_from(&command.external_id);
    }
    if first && outcome == StepOutcome::Done {
        if previous.open() {
            let batch = rollout::complete(&mut operation, &command.name);
            if !batch.is_empty() && context.is_open(Gate::TimeoutPerBatch) {
                rollout::restart_timeout(context, &mut operation)?;
            }
            hibernation::apply::step_done(context, &operation, &command.name)?;
            if operation.kind() != Kind::ClusterUpgrade {
                node::removed::confirm(context, operation.cluster, &batch, command.epoch)?;
            }
        }
        update_trust(context, &mut operation, command.delegated.as_ref())?;
    }
    let Some(step) = operation.steps.iter().find(|step| step.name == command.name) else {
        return Ok(done(context, &previous));
    };
    let step = Step { epoch: command.epoch, ..step.clone() };
    record_step(context, &previous, &operation, "step.ended", &step);
    let observed = apply_observation(context, &operation, command.seen.as_ref())?;
    if let Some(state) = ends.filter(|_| operation.open()) {
        let left = collect_leftovers(context, &operation, command)?;
        let reason = leftover::summary(context, &left).or_else(|| command.reason.clone());
        let failure = command.failure();
        end::end(context, &operation, End { state, failure, reason, epoch: command.epoch, observed, left })?;
    }
    Ok(done(context, &operation))
}

/// Stores the trust that a finished step created, which wipes the token, or activates the trust that it
/// installed on the nodes. The latter applies even if the operation has just timed out, so that the next
/// trust does not reuse the active trustee's name.
fn update_trust(
    context: &mut Context<'_>,
    operation: &mut Operation,
    delegated: Option<&DelegatedTrust>,
) -> Result<(), Fault> {
    match delegated {
        Some(delegated) if operation.open() => {
            cluster_secrets::apply::delegated(context, operation.cluster, operation.trustor.take(), delegated)
        }
        None if operation.kind() == Kind::ClusterCredentials => {
            cluster_secrets::apply::activate_trust(context, operation.cluster)
        }
        _ => Ok(()),
    }
}

/// Records a failed attempt and the time of the next one.
fn record_failure(at_ms: u64, step: &mut Step, command: &StepEnd) {
    step.set_failure(command.failure());
    step.retry_ms = if command.pause_ms == 0 { 0 } else { at_ms.saturating_add(command.pause_ms) };
    step.troubles.push(FailedAttempt {
        at_ms,
        wall_ms: step.ended_wall_ms,
        attempt: step.attempts,
        epoch: command.epoch,
        failure: step.failure,
        reason: command.reason.clone().unwrap_or_default(),
    });
    let surplus = step.troubles.len().saturating_sub(MAX_FAILED_ATTEMPTS);
    step.troubles.drain(..surplus);
}

/// Ends an operation on its owner's report.
pub(crate) fn end(context: &mut Context<'_>, command: &OperationEnd) -> CommandResult {
    let operation = find_fenced(context, command.operation, command.epoch)?;
    validate_observation(&operation, command.epoch, command.seen.as_ref())?;
    let state = final_state(command.state)?;
    if operation.open() {
        let observed = apply_observation(context, &operation, command.seen.as_ref())?;
        let reason = command.reason.clone();
        let failure = command.failure();
        let result = End { state, failure, reason, epoch: command.epoch, observed, ..End::default() };
        end::end(context, &operation, result)?;
    } else if operation.state() != state {
        return Err(already_ended(&operation));
    }
    Ok(done(context, &operation))
}

/// Parses a final state that an owner may report.
fn final_state(state: i32) -> Result<State, Rejection> {
    match State::try_from(state) {
        Ok(state @ (State::Succeeded | State::Failed | State::Unknown)) => Ok(state),
        _ => Err(Rejection::new(Class::Invalid, "state-invalid", Message::FinalStateInvalid)),
    }
}

/// Refuses a report with leftovers that does not end a forced deletion.
fn validate_leftovers(
    operation: &Operation,
    command: &StepEnd,
    ends: Option<State>,
) -> Result<(), Rejection> {
    let leaves = command.leftovers_unknown || !command.left.is_empty();
    if leaves && !(operation.force && ends == Some(State::Succeeded)) {
        return Err(Rejection::new(Class::Invalid, "left-unforced", Message::LeftoversWithoutForce));
    }
    Ok(())
}

/// Returns the leftovers that the owner reports, completed from the records if it could not list them.
/// Trustees always come from the records.
fn collect_leftovers(
    context: &Context<'_>,
    operation: &Operation,
    command: &StepEnd,
) -> Result<Vec<Leftover>, Fault> {
    if command.leftovers_unknown
        && let Some(cluster) = cluster::query::by_id(context.tables, operation.cluster)?
    {
        let recorded = leftover::recorded(context, &cluster, command.returned)?;
        return Ok(command.left.iter().cloned().chain(recorded).take(MAX_LEFTOVERS).collect());
    }
    let gives_up = operation.force
        && command.ends == Some(i32::from(State::Succeeded))
        && command.outcome() != StepOutcome::Done;
    let trustees = if gives_up && !command.returned {
        leftover::trustees(context, operation.cluster)?
    } else {
        Vec::new()
    };
    Ok(trustees.into_iter().chain(command.left.iter().cloned()).take(MAX_LEFTOVERS).collect())
}

/// Refuses an observation for another cluster or epoch than the report's.
fn validate_observation(
    operation: &Operation,
    epoch: u64,
    seen: Option<&Observation>,
) -> Result<(), Rejection> {
    if seen.is_none_or(|seen| seen.cluster == operation.cluster && seen.epoch == epoch) {
        return Ok(());
    }
    Err(Rejection::new(Class::Invalid, "sighting-foreign", Message::ForeignObservation))
}

/// Applies a report's observation, and returns whether it includes the operation's container or workload.
fn apply_observation(
    context: &mut Context<'_>,
    operation: &Operation,
    seen: Option<&Observation>,
) -> Result<bool, Fault> {
    let Some(seen) = seen else {
        return Ok(false);
    };
    observation::apply(context, seen)?;
    Ok(match operation.subject() {
        Subject::Cluster => false,
        Subject::Container(id) => seen.containers.iter().any(|container| container.id == id),
        Subject::Workload(id) => seen.workloads.iter().any(|workload| workload.id == id),
    })
}

/// Applies observations, skipping stale ones. The outcome's `number` counts those that changed something.
pub(crate) fn observe(context: &mut Context<'_>, command: &Observe) -> CommandResult {
    let mut number = 0;
    for seen in &command.observations {
        if ownership::query::is_current(context.tables, seen.cluster, seen.epoch)?
            && observation::apply(context, seen)?
        {
            number += 1;
        }
    }
    Ok(Done { number, revision: context.index, ..Done::default() })
}

/// Expires overdue items. The outcome's `number` counts them.
pub(crate) fn expire(context: &mut Context<'_>, command: &Expire) -> CommandResult {
    let limit = usize::try_from(command.limit).unwrap_or(usize::MAX);
    let number = u64::try_from(expire::expire(context, limit)?).unwrap_or(u64::MAX);
    Ok(Done { number, revision: context.index, ..Done::default() })
}
