//! The rows that a node's secret opens on the join route.

use std::time::Duration;

use infrastructure::spec::NodeId;
use serde::{Deserialize, Serialize};

use super::slot::Boot;

/// The time for which the node that has redeemed a token can use it.
pub(crate) const TOKEN_LIFETIME: Duration = Duration::from_secs(24 * 3600);
/// The most log entries that the holder of a token can cause, beside its heartbeats. A report of success is
/// always recorded.
pub(crate) const MAX_WRITES: u32 = 100;

/// A row that a node's secret opens.
#[derive(Deserialize)]
#[serde(untagged)]
pub(crate) enum Credential {
    Boot(Token),
    Rotation(Follower),
}

/// The state of one server's join token. The owner's passes only create and delete it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Token {
    pub node: NodeId,
    /// The serial of the server's entry. The token is deleted when that entry is no longer live.
    pub serial: u64,
    pub issued_ms: u64,
    /// The digest of the secret of the node that has redeemed it.
    pub claim: Option<String>,
    pub boot: Boot,
    pub writes: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heartbeat: Option<Heartbeat>,
    /// Whether the successor of a master has [shown](crate::boot::rehearsal) that it runs pods.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_rehearsed: bool,
    /// The ends of the node's logs, if it has failed while the head had [none](super::head::FailedBoot).
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub log: String,
}

/// The last recorded request of a booting node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Heartbeat {
    pub at_ms: u64,
    /// The step that the node was waiting for; empty before its script has reported one.
    pub step: String,
}

/// A node's part in a CA rotation. The owner's calls only create this record, and the node's requests change
/// it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Follower {
    pub node: NodeId,
    /// The operation in which the node has last made a request. The other fields belong to it.
    pub operation: String,
    /// The phase that the node has completed.
    pub followed: String,
    pub failure: Option<String>,
    pub writes: u32,
    /// The digest of the secret that the node has generated for this rotation, and whether a request has
    /// presented another.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claim: Option<String>,
    #[serde(default)]
    pub is_contested: bool,
    /// Whether an [errand](super::errand) has opened the token, so that it gets no files of a rotation.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_only_for_errand: bool,
    /// The start of the last errand that the node has done.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub errand_done: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub errand_failure: Option<String>,
}

impl Follower {
    pub(crate) fn new(node: NodeId, operation: String) -> Self {
        Self {
            node,
            operation,
            followed: String::new(),
            failure: None,
            writes: 0,
            claim: None,
            is_contested: false,
            is_only_for_errand: false,
            errand_done: None,
            errand_failure: None,
        }
    }

    pub(crate) fn failure(&self) -> Option<&str> {
        if self.is_contested {
            return Some(
                "two parties have used its secret, so it has been copied; replace that node, and rotate \
                 again",
            );
        }
        self.failure.as_deref()
    }
}
