//! Routes peer RPCs: the status and diagnostics RPCs are handled here, all others by the conductor.

use std::sync::{Arc, Weak};

use bytes::Bytes;
use model::MemberId;
use raft::{ByteStream, CallHandler, Refused};

use crate::server::{
    conditions::{self, Conditions},
    diagnostics::{self, Diagnostics},
};

/// The handler of all peer RPCs.
#[derive(derive_more::Debug)]
#[debug("PeerRouter(..)")]
pub struct PeerRouter {
    conductor: Arc<dyn CallHandler>,
    diagnostics: Weak<Diagnostics>,
    conditions: Conditions,
}

impl PeerRouter {
    /// Wraps the conductor's handler.
    pub(crate) fn new(
        conductor: Arc<dyn CallHandler>,
        diagnostics: Weak<Diagnostics>,
        conditions: Conditions,
    ) -> Self {
        Self { conductor, diagnostics, conditions }
    }
}

#[async_trait::async_trait]
impl CallHandler for PeerRouter {
    async fn call(&self, from: MemberId, method: &str, body: Bytes) -> Result<Bytes, Refused> {
        if method == conditions::METHOD {
            return Ok(self.conditions.encode_status());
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
