//! Queries for sinks.

use crate::{
    meta::Meta,
    record,
    sink::Sink,
    tables::{Fault, View},
};

/// Returns a sink by name.
pub fn by_name(view: &(impl View + ?Sized), name: &str) -> Result<Option<Sink>, Fault> {
    record::get(view, name.as_bytes())
}

/// Returns all sinks, by name.
pub fn all(view: &(impl View + ?Sized)) -> Result<Vec<Sink>, Fault> {
    record::all(view)
}

/// Returns the number of events not yet delivered to a sink.
pub fn lag(meta: &Meta, sink: &Sink) -> u64 {
    meta.event_serial.saturating_sub(sink.serial)
}
