//! The messages of interactive commands in containers and pods.

use prost::Message;

use crate::id::{ContainerId, WorkloadId};

/// Names a session. Only requests with all its values reach it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message)]
pub struct SessionKey {
    /// A random UUID.
    #[prost(string, tag = "1")]
    pub id: String,
    /// The container; nil in a pod.
    #[prost(message, required, tag = "2")]
    pub container: ContainerId,
    /// The user who has opened it.
    #[prost(string, tag = "3")]
    pub user_id: String,
    /// The pod.
    #[prost(message, optional, tag = "4")]
    pub pod: Option<WorkloadId>,
}

/// The size of a terminal, in characters.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct TerminalSize {
    /// The height.
    #[prost(uint32, tag = "1")]
    pub rows: u32,
    /// The width.
    #[prost(uint32, tag = "2")]
    pub columns: u32,
}

/// Asks the owner to start a command. The session ends with the stream of its output.
#[derive(Clone, PartialEq, Message)]
pub struct SessionOpen {
    /// The new session.
    #[prost(message, required, tag = "1")]
    pub key: SessionKey,
    /// The command line.
    #[prost(string, tag = "2")]
    pub command: String,
    /// The replica, from 0.
    #[prost(uint32, tag = "3")]
    pub replica: u32,
    /// The size of its terminal; `None` runs it without one.
    #[prost(message, optional, tag = "4")]
    pub terminal: Option<TerminalSize>,
    /// The value of `TERM`, with a terminal.
    #[prost(string, tag = "5")]
    pub term: String,
    /// The container of a pod; the first by default.
    #[prost(string, optional, tag = "6")]
    pub pod_container: Option<String>,
    /// Whether a pod's command gets no standard input. Kubernetes before 1.30 cannot close one.
    #[prost(bool, tag = "7")]
    pub no_input: bool,
}

/// Input for a session. Repeating it has no further effect.
#[derive(Clone, PartialEq, Message)]
pub struct SessionInput {
    /// The session.
    #[prost(message, required, tag = "1")]
    pub key: SessionKey,
    /// The number of bytes of all earlier input.
    #[prost(uint64, tag = "2")]
    pub offset: u64,
    /// The next bytes of standard input.
    #[prost(bytes = "vec", tag = "3")]
    pub data: Vec<u8>,
    /// Whether standard input ends after them.
    #[prost(bool, tag = "4")]
    pub close: bool,
    /// A new size of the terminal.
    #[prost(message, optional, tag = "5")]
    pub terminal: Option<TerminalSize>,
}
