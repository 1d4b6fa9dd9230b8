//! The outbox: delivers every event to every sink, at least once, from one member at a time.
//!
//! The leader delivers, because leadership is already exclusive and the load is small. It confirms its
//! leadership with a read-index round before each delivery, so a deposed leader stops. Cursor updates carry
//! the term, so apply refuses those of an earlier leader.
//!
//! Each sink has a replicated cursor ([`model::sink`]) that advances only after the sink has accepted the
//! events. If the leader dies in between, its successor delivers them again. Receivers detect duplicates by
//! an event's log position and gaps by its serial number.
//!
//! One batch per sink is in memory; the state retains undelivered events up to a limit. A failing sink is
//! retried indefinitely with exponential backoff and does not delay other sinks.
//!
//! The sinks themselves (audit files, webhooks) are in the `node` crate.

mod deliver;
mod sink;

pub(crate) mod retention;
pub(crate) mod run;

pub use sink::{Sink, SinkError};
