//! Routes peer RPCs: the status RPC is handled here, all others by the conductor.

use std::sync::Arc;

use bytes::Bytes;
use model::MemberId;
use raft::{ByteStream, CallHandler, Handle, Refused};
use secrets::Keyring;

use crate::control;

/// The handler of all peer RPCs.
pub struct PeerRouter {
    handle: Handle,
    keyring: Option<Keyring>,
    conductor: Arc<dyn CallHandler>,
}

impl PeerRouter {
    /// Wraps the conductor's handler.
    pub fn new(handle: Handle, keyring: Option<Keyring>, conductor: Arc<dyn CallHandler>) -> Self {
        Self { handle, keyring, conductor }
    }
}

impl std::fmt::Debug for PeerRouter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PeerRouter").finish_non_exhaustive()
    }
}

#[async_trait::async_trait]
impl CallHandler for PeerRouter {
    async fn call(&self, from: MemberId, method: &str, body: Bytes) -> Result<Bytes, Refused> {
        if method == control::METHOD {
            return Ok(control::encode_local_status(&self.handle, self.keyring.as_ref()));
        }
        self.conductor.call(from, method, body).await
    }

    async fn stream(&self, from: MemberId, method: &str, body: Bytes) -> Result<ByteStream<Refused>, Refused> {
        self.conductor.stream(from, method, body).await
    }
}
