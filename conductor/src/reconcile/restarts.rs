//! Keeps an engine from starting containers again that have ended.
//!
//! This needs no operation: it changes nothing that a user can see, and every poll shows what is left to do.

use drivers_core::{Mark, ObservedContainer};
use model::{id::ClusterId, operation::Subject};

use crate::{error::TaskError, reconcile::poll::PollResult, shared::Shared};

/// The most calls after one poll, so that the worker's operations do not wait for long.
const MAX_CALLS: usize = 16;

/// Calls the engine for the containers that may restart, except those whose subject `is_busy`. Returns
/// whether there were any, which the next poll must then examine again.
pub(super) async fn prevent(
    shared: &Shared,
    cluster: ClusterId,
    epoch: u64,
    seen: &PollResult,
    is_busy: &(dyn Fn(Subject) -> bool + Sync),
) -> Result<bool, TaskError> {
    let mut ended: Vec<&ObservedContainer> =
        seen.containers.iter().flatten().filter(|container| container.may_restart).collect();
    if ended.is_empty() {
        return Ok(false);
    }
    ended.retain(|container| !is_busy(Subject::Container(container.id)));
    let Some(engine) = &seen.connection else { return Ok(true) };
    let Some(proof) = shared.lease.prove(epoch) else { return Ok(true) };
    if shared.epoch_in(&shared.fresh_view().await?, cluster)? != Some(epoch) {
        return Err(TaskError::Stale);
    }
    for container in ended.into_iter().take(MAX_CALLS) {
        // The container keeps the operation that started it, so that a resumed start does not repeat the run.
        let mark = Mark { cluster, epoch, operation: container.operation.unwrap_or_default() };
        match shared.lease.guard(proof, engine.keep_stopped(&mark, container.id)).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => {
                tracing::warn!(%cluster, container = %container.id, %error, "failed to keep a container stopped");
            }
            Err(_) => break,
        }
    }
    Ok(true)
}
