//! Routes peer RPCs: the status and diagnostics RPCs are handled here, all others by the conductor.

use std::sync::{Arc, Weak};

use bytes::Bytes;
use model::MemberId;
use raft::{ByteStream, CallHandler, Handle, Refused};

use crate::server::{
    alarms::Alarms,
    control,
    diagnostics::{self, Diagnostics},
};

/// The handler of all peer RPCs.
#[derive(derive_more::Debug)]
#[debug("PeerRouter(..)")]
pub struct PeerRouter {
    handle: Handle,
    conductor: Arc<dyn CallHandler>,
    diagnostics: Weak<Diagnostics>,
    alarms: Alarms,
}

impl PeerRouter {
    /// Wraps the conductor's handler.
    pub(crate) fn new(
        handle: Handle,
        conductor: Arc<dyn CallHandler>,
        diagnostics: Weak<Diagnostics>,
        alarms: Alarms,
    ) -> Self {
        Self { handle, conductor, diagnostics, alarms }
    }
}

#[async_trait::async_trait]
impl CallHandler for PeerRouter {
    async fn call(&self, from: MemberId, method: &str, body: Bytes) -> Result<Bytes, Refused> {
        if method == control::METHOD {
            let alarms = self.alarms.check(&self.handle).into_iter().filter_map(|(_, message)| message);
            return Ok(control::encode_local_status(&self.handle, self.alarms.keyring.as_ref(), alarms));
        }
        if method == diagnostics::METHOD {
            return diagnostics::respond(&self.diagnostics).await;
        }
        self.conductor.call(from, method, body).await
    }

    fn is_urgent(&self, method: &str) -> bool {
        self.conductor.is_urgent(method)
    }

    async fn stream(
        &self,
        from: MemberId,
        method: &str,
        body: Bytes,
    ) -> Result<ByteStream<Refused>, Refused> {
        self.conductor.stream(from, method, body).await
    }
}
