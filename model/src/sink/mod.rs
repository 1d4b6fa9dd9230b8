//! Event sinks: external destinations (a file, a webhook) that receive every event at least once.
//!
//! Only a cursor per sink is replicated: the log index up to which all events are delivered. The leader
//! delivers and then advances the cursor; if it fails in between, its successor delivers again. Receivers
//! detect duplicates by the event's position in the log.
//!
//! Events are retained for the slowest sink up to a bound (see [`crate::event`]); beyond it they are counted
//! as lost. A sink's address and secret are member configuration, and deliberately not replicated.

use prost::Message;

pub(crate) mod apply;
pub mod query;

use crate::{record::Record, tables::table};

/// The maximum number of sinks.
pub const SINKS: usize = 16;

/// The maximum length of a sink's name.
pub const NAME_MAX: usize = 64;

/// A sink as stored.
#[derive(Clone, PartialEq, Message)]
pub struct Sink {
    /// The sink's name.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The log index up to which all events are delivered.
    #[prost(uint64, tag = "2")]
    pub cursor: u64,
    /// The serial of the last event at or below the cursor, from which the lag is computed.
    #[prost(uint64, tag = "3")]
    pub serial: u64,
    /// The number of records delivered.
    #[prost(uint64, tag = "4")]
    pub records: u64,
    /// The number of events dropped before delivery.
    #[prost(uint64, tag = "5")]
    pub lost: u64,
    /// The time the sink was opened, in Unix milliseconds.
    #[prost(uint64, tag = "6")]
    pub opened_ms: u64,
}

impl Record for Sink {
    const TABLE: u8 = table::SINK;
    fn key(&self) -> Vec<u8> {
        self.name.as_bytes().to_vec()
    }
}
