//! Collects the output of an accepted command in a container or a pod.
//!
//! A command runs at most once, and only after a reader has connected to the owner. Until it starts, a retry of the request may become
//! that reader: the member that served the first attempt may have died.

use model::{
    Class,
    id::OperationId,
    operation::{Operation, query},
    peer::{ExecuteRequest, method},
};
use prost::Message;

use super::{collected::Executed, fault, owner};
use crate::{
    error::Error,
    rest::call::{Applied, Call},
};

/// Waits for the command that this request, or an earlier one with its idempotency key, has proposed.
pub(crate) async fn collect(call: &Call<'_>, applied: &Applied) -> Result<Executed, Error> {
    let operation = read(call, applied).await?;
    if !applied.replayed {
        return output(call, &operation, applied.index).await;
    }
    ensure_waiting(&operation)?;
    // The command is about to run, so its response can no longer be refused.
    call.memory.commit();
    let executed = output(call, &operation, applied.index).await;
    if executed.is_err() {
        // It may have started for the first attempt meanwhile.
        ensure_waiting(&read(call, applied).await?)?;
    }
    executed
}

async fn read(call: &Call<'_>, applied: &Applied) -> Result<Operation, Error> {
    let reading = if applied.replayed { call.read_newest().await? } else { call.read_after(applied.index).await? };
    let found = applied.operation().map(|id| query::by_id(&*reading.view, OperationId::new(id))).transpose()?.flatten();
    found.ok_or_else(|| if applied.replayed { ran_before() } else { Error::missing("the command was deleted before it started") })
}

fn ensure_waiting(operation: &Operation) -> Result<(), Error> {
    if !operation.steps.is_empty() {
        return Err(ran_before());
    }
    if operation.open() {
        return Ok(());
    }
    let reason = operation.reason.as_deref().unwrap_or(operation.state().word());
    let message = format!("the command with this idempotency key did not run ({reason}); send it with a new key");
    Err(Error::class(Class::Conflict, message).replayed(true))
}

async fn output(call: &Call<'_>, operation: &Operation, index: u64) -> Result<Executed, Error> {
    let request = ExecuteRequest { operation: operation.id, index }.encode_to_vec();
    let stream = owner::stream(call, operation.cluster, method::EXECUTE, &request).await?;
    let collected = owner::collect(call, stream).await?;
    let Some(ended) = &collected.ended else {
        return Err(Error::engine("the output stream was interrupted; the result of the command is unknown"));
    };
    match (ended.exit_code, &ended.reason) {
        (None, Some(reason)) => Err(fault::of(operation.kind(), ended.failure(), reason)),
        (exit_code, _) => Ok(Executed { output: collected.text(), exit_code }),
    }
}

/// Returns the error for a command whose idempotency key has been used.
pub(super) fn ran_before() -> Error {
    Error::class(Class::Conflict, "this command was run before under the same idempotency key; its output is not kept").replayed(true)
}
