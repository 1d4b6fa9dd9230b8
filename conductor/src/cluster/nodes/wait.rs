//! The time limits of the waits for an engine.
//!
//! A limit counts from the start of the wait in this attempt, so a new owner starts it again. The operation's
//! deadline bounds the total.

use std::time::Duration;

use drivers_core::{DesiredCluster, Error};
use labels::{Label, Labels};
use model::{id::OperationId, operation};
use tokio::time::Instant;

use crate::{deadline, shared::Shared};

/// The interval at which the engine is polled.
const POLL: Duration = Duration::from_secs(2);

/// One wait.
pub(super) struct Wait {
    /// Completes "waiting for".
    pub(super) goal: String,
    label: &'static str,
    /// Zero leaves only the operation's deadline.
    limit: Duration,
    began: Instant,
}

impl Wait {
    pub(super) fn for_drain(desired: &DesiredCluster, goal: String) -> Self {
        Self::new(desired, goal, labels::NODE_DRAIN_TIMEOUT)
    }

    pub(super) fn for_readiness(desired: &DesiredCluster, goal: String) -> Self {
        Self::new(desired, goal, labels::NODE_READY_TIMEOUT)
    }

    fn new(desired: &DesiredCluster, goal: String, label: Label) -> Self {
        // The API rejects other values, but labels cannot be corrected on a cluster that an earlier version
        // accepted.
        let seconds = label.number(&desired.spec.labels).unwrap_or_else(|error| {
            tracing::warn!(
                cluster = %desired.id,
                label = label.name,
                %error,
                "the label is not a number of seconds; using the default"
            );
            label.number(&Labels::new()).unwrap_or_default()
        });
        Self { goal, label: label.name, limit: Duration::from_secs(seconds.into()), began: Instant::now() }
    }

    /// Returns the pause before the next poll. If the time is up, it returns a final error with `reason`.
    pub(super) async fn next_pause(
        &self,
        shared: &Shared,
        operation: OperationId,
        reason: &str,
    ) -> Result<Duration, Error> {
        let waited = self.began.elapsed();
        let limit = if !self.limit.is_zero() && waited >= self.limit {
            self.label
        } else if near_deadline(shared, operation).await {
            "the operation's deadline"
        } else {
            return Ok(POLL);
        };
        Err(Error::State(format!(
            "timed out after {} s ({limit}) waiting for {}: {reason}",
            waited.as_secs(),
            self.goal
        )))
    }
}

/// Reads the deadline anew, because a pause moves it.
async fn near_deadline(shared: &Shared, id: OperationId) -> bool {
    let Ok(view) = shared.view().await else { return false };
    // A poll may make two calls.
    let is_near =
        |operation| deadline::is_near(&operation, shared.handle.now_ms(), drivers_core::limit::LOOK);
    operation::query::by_id(&*view, id).ok().flatten().is_some_and(is_near)
}
