//! Waits for an operation to end.
//!
//! Subscribe to changes before proposing the command, so that none is missed. A change only triggers a new
//! read of the operation. If the wait times out, the operation continues in the background.

use model::{
    Change,
    id::OperationId,
    operation::{Operation, State, query},
};
use raft::{Changed, Changes, Consistency};
use tokio::time::{Instant, timeout_at};

use super::fault;
use crate::{error::Error, rest::call::Call};

/// The result of a wait.
#[derive(Debug)]
pub(crate) enum Ended {
    /// The operation succeeded.
    Done,
    /// The wait timed out; the operation is still running.
    Later,
}

/// Waits until an operation has ended.
///
/// # Errors
/// The operation's failure as an HTTP error; 503 if this member stops.
pub(crate) async fn wait(call: &Call<'_>, mut changes: Changes, id: OperationId) -> Result<Ended, Error> {
    let limit = Instant::now() + call.app.settings.container_timeout;
    loop {
        let reading = call.app.handle.read(Consistency::Stale, limit).await?;
        match query::by_id(&*reading.view, id)? {
            Some(operation) if operation.open() => {}
            Some(operation) => return verdict(&operation),
            None => return Err(Error::missing("the operation and its target no longer exist")),
        }
        drop(reading);
        loop {
            match timeout_at(limit, changes.recv()).await {
                Err(_) => return Ok(Ended::Later),
                Ok(Changed::Closed) => {
                    return Err(Error::busy("this member is stopping; the operation continues"));
                }
                Ok(Changed::Lagged) => break,
                Ok(Changed::Some(committed)) => {
                    let concerns_it =
                        |change: &Change| matches!(change, Change::Operation(other, _) if *other == id);
                    if committed.changes.iter().any(concerns_it) {
                        break;
                    }
                }
            }
        }
    }
}

fn verdict(operation: &Operation) -> Result<Ended, Error> {
    let words = |default: &str| operation.reason.clone().unwrap_or_else(|| default.to_owned());
    match operation.state() {
        State::Open => Ok(Ended::Later),
        State::Succeeded => Ok(Ended::Done),
        State::Superseded => {
            Err(Error::class(model::Class::Conflict, words("the operation was superseded by another one")))
        }
        State::Cancelled => Err(Error::class(model::Class::Conflict, words("the operation was cancelled"))),
        State::Unknown => {
            Err(Error::bad_gateway(words("the operation ran at most once and its result is unknown")))
        }
        State::Failed => {
            Err(fault::of(operation.kind(), operation.failure(), &words("the operation failed")))
        }
    }
}
