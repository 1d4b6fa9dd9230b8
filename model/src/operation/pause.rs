//! Pauses an operation between two batches.
//!
//! A batch that has started is finished, so no node stays half done. The timeout is suspended during the
//! pause, but the operation still ends a day after its acceptance, so that no status stays in progress
//! forever.

use crate::{
    Change,
    command::OperationPause,
    context::{CommandResult, Context, refuse},
    event::EventDraft,
    message::Message,
    operation::{
        Kind, LONGEST_MS, Operation, Rollout,
        apply::{already_ended, done},
        cancel::visible,
    },
    outcome::Class,
    record,
};

/// Pauses or resumes an operation. Idempotent.
pub(crate) fn pause(context: &mut Context<'_>, command: &OperationPause) -> CommandResult {
    let previous = visible(context, command.operation)?;
    if !previous.open() {
        return Err(already_ended(&previous));
    }
    if previous.queued {
        let message = format!(
            "operation {} is queued and cannot be paused before it starts; cancel it instead",
            previous.id
        );
        return refuse(Class::Invalid, "operation-unpausable", message);
    }
    let roll = match &previous.roll {
        Some(roll) if previous.kind() != Kind::ClusterHeal => roll,
        _ => {
            let message = Message::NotPausable { kind: previous.kind().word() };
            return refuse(Class::Invalid, "operation-unpausable", message);
        }
    };
    if roll.paused == command.paused {
        return Ok(done(context, &previous));
    }
    let last = previous.accepted_ms.saturating_add(LONGEST_MS);
    let left_ms = if command.paused { previous.deadline_ms.saturating_sub(context.at_ms) } else { 0 };
    let deadline_ms =
        if command.paused { last } else { context.at_ms.saturating_add(roll.left_ms).min(last) };
    let operation = Operation {
        roll: Some(Rollout { paused: command.paused, left_ms, ..roll.clone() }),
        deadline_ms,
        ..previous.clone()
    };
    record::replace(context.tables, Some(&previous), &operation);
    context.changes.push(Change::Operation(operation.id, operation.cluster));
    context.event(EventDraft::operation(&operation, if command.paused { "paused" } else { "resumed" }));
    Ok(done(context, &operation))
}
