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
    let output = async { owner::collect(call, stream?).await }.await;
    if applied.replayed && output.is_err() {
        // The owner refuses a reader if the command has started for the first attempt meanwhile.
        ensure_waiting(&find(&call.read_newest().await?, applied)?)?;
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
    let found = applied
        .operation()
        .map(|id| query::by_id(&*reading.view, OperationId::new(id)))
        .transpose()?
        .flatten();
    found.ok_or_else(|| {
        if applied.replayed {
            requested_before()
        } else {
            Error::missing("the command was deleted before it started")
        }
    })
}

fn ensure_waiting(operation: &Operation) -> Result<(), Error> {
    let reason = operation.reason.as_deref().unwrap_or(operation.state().word());
    Err(match (operation.steps.is_empty(), operation.state()) {
        (true, _) if operation.open() => return Ok(()),
        (true, _) => conflict(format!(
            "the command with this idempotency key did not run ({reason}); send it with a new key"
        )),
        (false, State::Failed) => {
            conflict(format!("the command with this idempotency key failed ({reason})"))
        }
        (false, State::Succeeded) => {
            conflict("this command was run before under the same idempotency key; its output is not kept")
        }
        (false, _) => requested_before(),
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
