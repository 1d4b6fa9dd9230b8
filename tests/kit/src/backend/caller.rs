//! The identity of a caller, parsed from the request headers.

use std::sync::Arc;

use hyper::HeaderMap;
use serde::Serialize;

use crate::shared_str;

/// The caller headers of one call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Caller {
    /// The member's number.
    pub member: u64,
    /// The member's incarnation.
    pub incarnation: u64,
    /// The cluster acted for.
    #[serde(serialize_with = "shared_str::serialize")]
    pub cluster: Arc<str>,
    /// The epoch of ownership.
    pub epoch: u64,
    /// The operation; `None` for polls outside any operation.
    #[serde(serialize_with = "shared_str::optional::serialize")]
    pub operation: Option<Arc<str>>,
    /// The step, or the purpose of a poll.
    #[serde(serialize_with = "shared_str::serialize")]
    pub step: Arc<str>,
}

impl Caller {
    /// Reads the headers; `None` when one that must be there is not.
    pub fn read(headers: &HeaderMap) -> Option<Self> {
        let text = |name: &str| headers.get(name)?.to_str().ok().map(Arc::<str>::from);
        let number = |name: &str| text(name)?.parse().ok();
        Some(Self {
            member: number("jeroboam-member")?,
            incarnation: number("jeroboam-incarnation")?,
            cluster: text("jeroboam-cluster")?,
            epoch: number("jeroboam-epoch")?,
            operation: text("jeroboam-operation"),
            step: text("jeroboam-step")?,
        })
    }
}
