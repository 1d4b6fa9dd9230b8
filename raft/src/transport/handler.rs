//! Application RPCs between members: leases, container logs and exec.
//!
//! One handler, registered with [`Handle::serve`](crate::Handle::serve), serves all of them. Methods are
//! strings (`"lease.grant"`) and bodies are the callers' own prost messages. The handler runs on the
//! application runtime, except for urgent methods.

use bytes::Bytes;
use futures::stream::BoxStream;
use model::MemberId;

/// A stream of messages from another member.
pub type ByteStream<E> = BoxStream<'static, Result<Bytes, E>>;

/// The error response to a call.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct Refused {
    /// The error message.
    pub reason: String,
    /// Whether a retry may succeed, for example after a leader change or once a lease is granted.
    pub retryable: bool,
}

impl Refused {
    /// Creates a permanent error.
    pub fn new(reason: impl Into<String>) -> Self {
        Self { reason: reason.into(), retryable: false }
    }
    /// Creates a retryable error.
    pub fn transient(reason: impl Into<String>) -> Self {
        Self { reason: reason.into(), retryable: true }
    }
}

/// Handles calls from other members. A member's calls to itself also arrive here, bypassing the network.
#[async_trait::async_trait]
pub trait CallHandler: Send + Sync + 'static {
    /// Handles a unary call. The future is dropped when the caller's deadline passes.
    async fn call(&self, from: MemberId, method: &str, body: Bytes) -> Result<Bytes, Refused>;
    /// Whether a unary method runs on Raft's runtime, where no request can delay it. Such a method must not
    /// scan, block or compute for long.
    fn is_urgent(&self, _method: &str) -> bool {
        false
    }
    /// Handles a server-streaming call. The stream is dropped when the caller disconnects.
    async fn stream(&self, from: MemberId, method: &str, body: Bytes)
    -> Result<ByteStream<Refused>, Refused>;
}
