//! The audit sinks of the conductor's outbox.
//!
//! `api::audit` builds the records; a sink acknowledges them only once they are stored. Sinks have no queue
//! of their own, because undelivered events stay in the replicated state.

mod file;
mod webhook;

use std::sync::Arc;

use conductor::outbox::{Sink, SinkError};
use model::event::Event;
use uuid::Uuid;

use crate::{
    Error,
    base::{
        config,
        last_error::{LastError, Reported},
    },
};

/// Creates the configured sinks. `group` is the Raft group's ID.
pub(crate) fn sinks(
    config: &config::Audit,
    member: &str,
    group: Uuid,
    reported: &Reported,
) -> Result<Vec<Arc<dyn Sink>>, Error> {
    let encoder = RecordEncoder { group, publisher: member.to_owned() };
    let mut sinks: Vec<Arc<dyn Sink>> = Vec::new();
    if let Some(file) = &config.file {
        sinks.push(Watched::wrap(file::File::new(file.clone(), encoder.clone()), &reported.audit_file));
    }
    if let Some(webhook) = &config.webhook {
        sinks.push(Watched::wrap(webhook::Webhook::new(webhook.clone(), encoder)?, &reported.audit_webhook));
    }
    Ok(sinks)
}

/// A sink whose failures become a condition.
#[derive(Debug)]
struct Watched<S> {
    sink: S,
    error: LastError,
}

impl<S: Sink + 'static> Watched<S> {
    fn wrap(sink: S, error: &LastError) -> Arc<dyn Sink> {
        Arc::new(Self { sink, error: error.clone() })
    }
}

#[async_trait::async_trait]
impl<S: Sink> Sink for Watched<S> {
    fn name(&self) -> &str {
        self.sink.name()
    }

    async fn take(&self, events: &[Event]) -> Result<u64, SinkError> {
        let taken = self.sink.take(events).await;
        self.error.set(taken.as_ref().err().map(ToString::to_string));
        taken
    }
}

/// Encodes events as audit records.
#[derive(Clone, Debug)]
struct RecordEncoder {
    group: Uuid,
    publisher: String,
}

impl RecordEncoder {
    /// Returns one line of JSON for each event that has an audit record.
    fn lines(&self, events: &[Event]) -> Result<Vec<String>, SinkError> {
        let records =
            events.iter().filter_map(|event| api::audit::record(event, self.group, &self.publisher));
        records
            .map(|record| serde_json::to_string(&record).map_err(|error| SinkError(error.to_string())))
            .collect()
    }
}
