//! The command for event retention. Events have no command of their own: the entry that causes one writes it.

use prost::Message;

/// Set the event retention.
#[derive(Clone, PartialEq, Message)]
pub struct EventsKeep {
    /// The minimum number of events to keep.
    #[prost(uint64, tag = "1")]
    pub keep: u64,
    /// The number of additional events to keep for sinks that lag.
    #[prost(uint64, tag = "2")]
    pub backlog: u64,
}
