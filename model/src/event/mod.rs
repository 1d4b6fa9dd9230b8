//! The event log. The entry that makes a change also writes its event, so every change has one and none is
//! spurious.
//!
//! An event's key is its log index and its position in the entry. Watches use it as their cursor, and
//! receivers to detect duplicate deliveries. Apply drops the oldest events beyond a configured number, later
//! if a [`crate::sink`] has not received them (`retention`).

use prost::Message;

mod draft;
pub mod query;
pub(crate) mod retention;

pub(crate) use draft::EventDraft;
pub use retention::{BACKLOG, BOUNDS, RETENTION, bounds};

use crate::{
    id::{ClusterId, ContainerId, OperationId},
    record::{Index, Record, joined},
    tables::table,
};

/// One event.
#[derive(Clone, PartialEq, Message)]
pub struct Event {
    /// Log index of the entry that caused it.
    #[prost(uint64, tag = "1")]
    pub index: u64,
    /// Position among the events of that entry.
    #[prost(uint32, tag = "2")]
    pub part: u32,
    /// The object type: `template`, `cluster`, `container`, `pod`, `service`, `rc`, `keypair`, `federation`,
    /// `node`, `member`, `ownership`, `operation`, `secrets`.
    #[prost(string, tag = "3")]
    pub object: String,
    /// The object's ID as text.
    #[prost(string, tag = "4")]
    pub id: String,
    /// The action, such as `created`, `updated`, `deleted`, `assigned`, `step.begun`.
    #[prost(string, tag = "5")]
    pub action: String,
    /// The cluster it belongs to, if any.
    #[prost(message, optional, tag = "6")]
    pub cluster: Option<ClusterId>,
    /// The project that may see it; empty for operators only.
    #[prost(string, tag = "7")]
    pub project_id: String,
    /// The requesting user, if any.
    #[prost(string, tag = "8")]
    pub user_id: String,
    /// The client's request ID, if there was one.
    #[prost(string, tag = "9")]
    pub request_id: String,
    /// A short detail, such as a status, a reason or an owner.
    #[prost(string, tag = "10")]
    pub detail: String,
    /// Wall-clock time, in Unix milliseconds.
    #[prost(uint64, tag = "11")]
    pub at_ms: u64,
    /// Epoch of the owner that reported it; 0 when no owner did.
    #[prost(uint64, tag = "12")]
    pub epoch: u64,
    /// The member that reported it, or that an assignment is about; 0 when no owner did.
    #[prost(uint64, tag = "60")]
    pub member: u64,
    /// The operation it belongs to.
    #[prost(message, optional, tag = "61")]
    pub operation: Option<OperationId>,
    /// The operation's kind, such as `cluster.create`.
    #[prost(string, tag = "62")]
    pub kind: String,
    /// The step of the operation.
    #[prost(string, tag = "63")]
    pub step: String,
    /// The step's attempt number.
    #[prost(uint32, tag = "64")]
    pub attempt: u32,
    /// The outcome.
    #[prost(enumeration = "Verdict", tag = "65")]
    pub verdict: i32,
    /// A human-readable reason.
    #[prost(string, optional, tag = "66")]
    pub reason: Option<String>,
    /// The object's name.
    #[prost(string, tag = "67")]
    pub name: String,
    /// A gapless sequence number, with which receivers detect missing events.
    #[prost(uint64, tag = "68")]
    pub serial: u64,
    /// The container that the operation is about.
    #[prost(message, optional, tag = "69")]
    pub container: Option<ContainerId>,
    /// The requesting user's project.
    #[prost(string, tag = "70")]
    pub user_project_id: String,
    /// The client's global request ID, if it sent one. Set only on the events of the request's own entry.
    #[prost(string, tag = "90")]
    pub global_request_id: String,
}

impl Event {
    /// Returns the event's permanent ID: its position in the log.
    pub fn place(&self) -> String {
        format!("{}:{}", self.index, self.part)
    }
}

/// The outcome of an event, in audit terms.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum Verdict {
    /// The event has no outcome.
    None = 0,
    /// The action has started.
    Pending = 1,
    /// The action succeeded.
    Success = 2,
    /// The action failed.
    Failure = 3,
    /// The outcome is not known.
    Unknown = 4,
}

impl Verdict {
    /// Returns the display name.
    pub fn word(self) -> &'static str {
        match self {
            Self::None => "",
            Self::Pending => "pending",
            Self::Success => "success",
            Self::Failure => "failure",
            Self::Unknown => "unknown",
        }
    }
}

impl Record for Event {
    const TABLE: u8 = table::EVENT;
    fn key(&self) -> Vec<u8> {
        joined([&self.index.to_be_bytes(), &self.part.to_be_bytes()])
    }
    // `retention::EventKeys` must have every field that is used here.
    fn indexes(&self) -> Vec<(Index, Vec<u8>)> {
        match self.cluster {
            Some(cluster) => vec![(Index::EventByCluster, cluster.bytes().to_vec())],
            None => Vec::new(),
        }
    }
}
