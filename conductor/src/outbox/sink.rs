//! The interface of an event sink.

use std::fmt::Debug;

use async_trait::async_trait;
use model::event::Event;

/// An external destination for events.
#[async_trait]
pub trait Sink: Debug + Send + Sync {
    /// Returns the sink's name, which must be unique and the same on all members.
    fn name(&self) -> &str;

    /// Delivers events in log order and returns the number of records written. `Ok` means that they are
    /// durable.
    ///
    /// Called again with the same events after an error, and by the next leader after a failover. Cancel
    /// safe.
    ///
    /// # Errors
    /// Fails unless all events were certainly accepted. They are then delivered again after a backoff.
    async fn take(&self, events: &[Event]) -> Result<u64, SinkError>;
}

/// The reason why a delivery failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct SinkError(pub String);
