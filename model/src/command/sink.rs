//! Commands for event sinks.

use prost::Message;

/// Start retaining events for a sink, from the oldest stored one. Does nothing if the sink exists.
#[derive(Clone, PartialEq, Message)]
pub struct SinkOpen {
    /// The sink's name: letters, digits, `-`, `_`, `.`; 64 at most.
    #[prost(string, tag = "1")]
    pub name: String,
}

/// Record that the leader has delivered events to a sink.
#[derive(Clone, PartialEq, Message)]
pub struct SinkAdvance {
    /// The sink.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The term of the delivery, or 0 for any. Refused in another term, because another leader delivers then.
    #[prost(uint64, tag = "2")]
    pub term: u64,
    /// The cursor before the delivery; refused if it has moved.
    #[prost(uint64, tag = "3")]
    pub from: u64,
    /// The log index up to which all events are delivered.
    #[prost(uint64, tag = "4")]
    pub to: u64,
    /// The number of records that the sink accepted for those events.
    #[prost(uint64, tag = "5")]
    pub records: u64,
}

/// Remove a sink and stop retaining events for it.
#[derive(Clone, PartialEq, Message)]
pub struct SinkClose {
    /// The sink.
    #[prost(string, tag = "1")]
    pub name: String,
}
