//! Converts events into audit records.
//!
//! A record is a CADF activity event in an OpenStack notification envelope, as Magnum's conductor sends it:
//! event type `magnum.<resource>.<action>`, outcome `pending`, `success` or `failure`, and priority `ERROR`
//! on failure. It is a pure function of the event, so every member produces the same id and receivers can
//! deduplicate.
//!
//! Each transition gets one record: acceptance and completion are two. Steps, polls and automatic ownership
//! moves get none. Unlike in Magnum, the cluster is not attached: it may change before delivery, and an audit
//! record must not.

mod cadf;
mod classify;

pub use cadf::Record;

use model::event::Event;
use uuid::Uuid;

/// Returns the audit record for an event, if it has one. `group` is the Raft group's id and `publisher` the
/// member's name.
pub fn record<'a>(event: &'a Event, group: Uuid, publisher: &'a str) -> Option<Record<'a>> {
    classify::classify(event).map(|class| cadf::record(event, class, group, publisher))
}
