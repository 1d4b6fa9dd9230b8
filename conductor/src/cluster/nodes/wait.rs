//! The time limits of the waits for an engine.
//!
//! A limit counts from the start of the wait in this attempt, so a new owner starts it again. The operation's deadline bounds the total.

use std::time::Duration;

use drivers::{DesiredCluster, Error};
use model::{id::OperationId, operation};
use tokio::time::Instant;

use crate::{deadline, shared::Shared};

/// The label that limits a drain, and its default in seconds.
const DRAIN: (&str, u32) = ("node_drain_timeout", 600);
/// The label that limits the wait for nodes or the API to become ready, and its default in seconds.
const READINESS: (&str, u32) = ("node_ready_timeout", 900);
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
        Self::new(desired, goal, DRAIN)
    }

    pub(super) fn for_readiness(desired: &DesiredCluster, goal: String) -> Self {
        Self::new(desired, goal, READINESS)
    }

    fn new(desired: &DesiredCluster, goal: String, (label, default): (&'static str, u32)) -> Self {
        let value = desired.spec.labels.get(label).map(|value| value.trim()).filter(|value| !value.is_empty());
        // The API rejects other values, but labels cannot be corrected on a cluster that an earlier version accepted.
        let seconds = value.map_or(Ok(default), str::parse).unwrap_or_else(|error| {
            tracing::warn!(cluster = %desired.id, label, %error, "the label is not a number of seconds; using the default");
            default
        });
        Self { goal, label, limit: Duration::from_secs(seconds.into()), began: Instant::now() }
    }

    /// Returns the pause before the next poll. If the time is up, it returns a final error with `reason`.
    pub(super) async fn next_pause(&self, shared: &Shared, operation: OperationId, reason: &str) -> Result<Duration, Error> {
        let waited = self.began.elapsed();
        let limit = if !self.limit.is_zero() && waited >= self.limit {
            self.label
        } else if near_deadline(shared, operation).await {
            "the operation's deadline"
        } else {
            return Ok(POLL);
        };
        Err(Error::State(format!("timed out after {} s ({limit}) waiting for {}: {reason}", waited.as_secs(), self.goal)))
    }
}

/// Reads the deadline anew, because a pause moves it.
async fn near_deadline(shared: &Shared, id: OperationId) -> bool {
    let Ok(view) = shared.view().await else { return false };
    // A poll may make two calls.
    let is_near = |operation| deadline::is_near(&operation, shared.handle.now_ms(), drivers::limit::LOOK);
    operation::query::by_id(&*view, id).ok().flatten().is_some_and(is_near)
}
