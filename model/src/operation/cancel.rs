//! Cancels operations. The effects of a running backend call are handled as after any other interruption.

use crate::{
    command::OperationCancel,
    context::{Abort, CommandResult, Context, refuse},
    id::OperationId,
    message::Message,
    nodegroup::change::GroupChange,
    operation::{
        Operation, State,
        apply::{already_ended, done},
        end::{self, End},
        query,
    },
    outcome::Class,
};

/// Returns the operation, if the actor can see its cluster, container or workload.
pub(super) fn visible(context: &Context<'_>, id: OperationId) -> Result<Operation, Abort> {
    match query::by_id(context.tables, id)? {
        Some(operation) if query::is_visible(context.tables, &operation, context.scope())? => Ok(operation),
        _ => refuse(Class::Missing, "operation-missing", format!("operation {id} could not be found")),
    }
}

/// Cancels an operation. Idempotent.
pub(crate) fn cancel(context: &mut Context<'_>, command: &OperationCancel) -> CommandResult {
    let operation = visible(context, command.operation)?;
    match operation.state() {
        State::Open => {}
        State::Cancelled => return Ok(done(context, &operation)),
        _ => return Err(already_ended(&operation)),
    }
    let has_queued_deletion = operation.queued && operation.group_changes.iter().any(GroupChange::deletes);
    if operation.kind().removes() || has_queued_deletion {
        let message = Message::DeletionNotCancellable { operation: operation.id };
        return refuse(Class::Conflict, "deletion-final", message);
    }
    let reason = Some("cancelled on request".to_owned());
    end::end(context, &operation, End { state: State::Cancelled, reason, ..End::default() })?;
    Ok(done(context, &operation))
}
