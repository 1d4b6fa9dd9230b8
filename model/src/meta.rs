//! Global metadata: log time, counters, the cluster version and event retention.
//!
//! Every entry changes some of these values, so they share one row that is read once and written once per
//! entry. Counters only increase, so serials and member numbers are never reused.

use prost::Message;

use crate::{
    command::Origin,
    record::{self, Record},
    tables::{Fault, View, table},
};

/// The metadata row.
#[derive(Clone, PartialEq, Message)]
pub struct Meta {
    /// Log time: the greatest time stamped into an entry so far, in milliseconds.
    #[prost(uint64, tag = "1")]
    pub at_ms: u64,
    /// The replicated cluster version; 0 in an empty state means `version::FIRST`.
    #[prost(uint32, tag = "2")]
    pub version: u32,
    /// The last member number assigned.
    #[prost(uint64, tag = "3")]
    pub members: u64,
    /// The last template serial assigned.
    #[prost(uint64, tag = "4")]
    pub templates: u64,
    /// The last cluster serial assigned.
    #[prost(uint64, tag = "5")]
    pub clusters: u64,
    /// The last node group serial assigned.
    #[prost(uint64, tag = "6")]
    pub node_groups: u64,
    /// The last node serial assigned.
    #[prost(uint64, tag = "7")]
    pub nodes: u64,
    /// The last container serial assigned.
    #[prost(uint64, tag = "8")]
    pub containers: u64,
    /// The last quota serial assigned.
    #[prost(uint64, tag = "9")]
    pub quotas: u64,
    /// The number of stored events.
    #[prost(uint64, tag = "10")]
    pub events: u64,
    /// The highest log index of a dropped event; 0 if none was dropped.
    #[prost(uint64, tag = "11")]
    pub event_floor: u64,
    /// All idempotency keys that expire before this time are deleted. The scan for expired keys starts here.
    #[prost(uint64, tag = "12")]
    pub key_floor_ms: u64,
    /// The minimum number of events to keep; 0 for the default. See `event::retention`.
    #[prost(uint64, tag = "60")]
    pub event_keep: u64,
    /// The number of additional events kept for sinks that lag; 0 for the default.
    #[prost(uint64, tag = "61")]
    pub event_backlog: u64,
    /// Serial of the last event.
    #[prost(uint64, tag = "62")]
    pub event_serial: u64,
    /// The lowest cursor of all sinks; `None` without sinks.
    #[prost(uint64, optional, tag = "63")]
    pub sinks_low: Option<u64>,
    /// The log index of the pending rebalance request; 0 if there is none.
    #[prost(uint64, tag = "70")]
    pub balance_spec: u64,
    /// The ID of the encryption key that wraps the data keys of new clusters; empty until the first secret is
    /// stored.
    #[prost(string, tag = "71")]
    pub wrapped_by: String,
    /// The last key pair serial assigned.
    #[prost(uint64, tag = "72")]
    pub key_pairs: u64,
    /// The last federation serial assigned.
    #[prost(uint64, tag = "80")]
    pub federations: u64,
    /// The last workload serial assigned.
    #[prost(uint64, tag = "100")]
    pub workloads: u64,
    /// The latest proposal of each member, ordered by member. See `idempotency::origin`.
    #[prost(message, repeated, tag = "180")]
    pub latest: Vec<Origin>,
    /// Entries and files from up to this log index may have specs in plain text that are now encrypted or
    /// deleted; 0 if there are none.
    #[prost(uint64, tag = "240")]
    pub plaintext_until: u64,
    /// The last cluster serial that was assigned below cluster version 16.
    #[prost(uint64, tag = "250")]
    pub old_clusters: u64,
}

/// The key of the row within its table.
const KEY: &[u8] = b".";

impl Record for Meta {
    const TABLE: u8 = table::META;
    fn key(&self) -> Vec<u8> {
        KEY.to_vec()
    }
}

impl Meta {
    /// Reads the row; all fields are zero in an empty state.
    pub fn read(view: &(impl View + ?Sized)) -> Result<Self, Fault> {
        Ok(record::get(view, KEY)?.unwrap_or_default())
    }
}

/// Increments a counter and returns the new value.
pub(crate) fn next(counter: &mut u64) -> u64 {
    *counter = counter.saturating_add(1);
    *counter
}

/// Returns the log time: the greatest timestamp of any applied entry, in milliseconds.
pub fn log_time(view: &(impl View + ?Sized)) -> Result<u64, Fault> {
    Ok(Meta::read(view)?.at_ms)
}

/// Returns the log index of the pending rebalance request, or 0.
pub fn balance_spec(view: &(impl View + ?Sized)) -> Result<u64, Fault> {
    Ok(Meta::read(view)?.balance_spec)
}

/// Returns the replicated cluster version of a state.
pub fn cluster_version(view: &(impl View + ?Sized)) -> Result<u32, Fault> {
    Ok(crate::version::of(&Meta::read(view)?))
}
