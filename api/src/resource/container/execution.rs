//! Collects the output of an accepted command in a container or a pod.
//!
//! A command runs at most once, and only after a reader has connected to the owner. Until it starts, a retry
//! of the request may become that reader: the member that served the first attempt may have died.

use model::{
    Class,
    id::OperationId,
    operation::{Operation, State, query},
    peer::{ExecuteRequest, method},
};
use prost::Message;
use raft::Reading;

use super::{collected::Executed, fault, owner};
use crate::{
    error::Error,
    rest::call::{Applied, Call},
};

/// Waits for the command that this request, or an earlier one with its idempotency key, has proposed.
pub(crate) async fn collect(call: &Call<'_>, applied: &Applied) -> Result<Executed, Error> {
    let operation = find(&call.read_after(applied.index).await?, applied)?;
    if applied.replayed {
        ensure_waiting(&operation)?;
        // The command is about to run, so its response can no longer be refused.
        call.memory.commit();
    }
    let request = ExecuteRequest { operation: operation.id, index: applied.index }.encode_to_vec();
    let stream = owner::stream(call, operation.cluster, method::EXECUTE, &request).await;
    let output = match stream {
        Ok(stream) => owner::collect(call, stream).await,
        Err(error) => Err(error),
    };
    if applied.replayed && output.is_err() {
        // The owner refuses a reader if the command has started for the first attempt meanwhile.
        let operation = find(&call.read_newest().await?, applied)?;
        ensure_waiting(&operation)?;
    }
    let output = output?;
    let Some(ended) = &output.ended else {
        return Err(Error::engine("the output stream was interrupted; the result of the command is unknown"));
    };
    match (ended.exit_code, &ended.reason) {
        (None, Some(_)) => Err(fault::of_stream(ended)),
        (exit_code, _) => Ok(output.executed(exit_code)),
    }
}

fn find(reading: &Reading, applied: &Applied) -> Result<Operation, Error> {
    if let Some(id) = applied.operation()
        && let Some(operation) = query::by_id(&*reading.view, OperationId::new(id))?
    {
        return Ok(operation);
    }
    if applied.replayed {
        return Err(requested_before());
    }
    Err(Error::missing("the command was deleted before it started"))
}

fn ensure_waiting(operation: &Operation) -> Result<(), Error> {
    let reason = operation.reason.as_deref().unwrap_or(operation.state().word());
    if operation.steps.is_empty() {
        if operation.open() {
            return Ok(());
        }
        return Err(conflict(format!(
            "the command with this idempotency key did not run ({reason}); send it with a new key"
        )));
    }
    Err(match operation.state() {
        State::Failed => conflict(format!("the command with this idempotency key failed ({reason})")),
        State::Succeeded => {
            conflict("this command was run before under the same idempotency key; its output is not kept")
        }
        _ => requested_before(),
    })
}

/// Returns the error for a command whose idempotency key has been used, with an unknown result.
pub(super) fn requested_before() -> Error {
    conflict(
        "this command was requested before under the same idempotency key, and may have run; its output is \
         not kept",
    )
}

fn conflict(message: impl Into<String>) -> Error {
    Error::class(Class::Conflict, message.into()).replayed(true)
}
