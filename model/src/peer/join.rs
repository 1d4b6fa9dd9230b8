//! The requests of booting nodes, which the member that receives them passes to the cluster's owner.

use std::fmt;

use prost::Message;

use crate::id::ClusterId;

/// A node asks for its boot script, or reports the result of its boot.
#[derive(Clone, PartialEq, Message)]
pub struct JoinRequest {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub cluster: ClusterId,
    /// The [digest](crate::ledger::digest) of the token in the node's user data.
    #[prost(string, tag = "2")]
    pub token: String,
    /// The digest of a secret that the node has generated. The first request binds the token to it.
    #[prost(string, tag = "3")]
    pub claim: String,
    /// The version of the image's kubeadm; empty if it has none.
    #[prost(string, tag = "4")]
    pub kubeadm_version: String,
    /// Whether the image's containerd uses systemd's control groups.
    #[prost(bool, tag = "5")]
    pub systemd_cgroups: bool,
    /// Whether the boot has succeeded; `None` asks for the script.
    #[prost(bool, optional, tag = "6")]
    pub succeeded: Option<bool>,
    /// The cause of a failed boot.
    #[prost(string, tag = "7")]
    pub reason: String,
    /// Asks for this part of the snapshot that the node restores.
    #[prost(uint32, optional, tag = "8")]
    pub part: Option<u32>,
    /// The ends of the logs of a failed boot.
    #[prost(string, tag = "9")]
    pub log: String,
}

/// The result of a [`JoinRequest`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub enum JoinOutcome {
    /// The token is unknown, expired, or bound to another node.
    Denied = 0,
    /// The report is recorded, or the script is not ready yet.
    Noted = 1,
    /// The text is the script.
    Script = 2,
    /// The node cannot boot; the text is the reason.
    Unfit = 3,
    /// The data is a part of a snapshot.
    Part = 4,
}

/// The response to a [`JoinRequest`]. `Debug` omits the text, because a script holds keys.
#[derive(Clone, PartialEq, Message)]
#[prost(skip_debug)]
pub struct JoinResponse {
    /// The result.
    #[prost(enumeration = "JoinOutcome", tag = "1")]
    pub outcome: i32,
    /// See [`JoinOutcome`].
    #[prost(string, tag = "2")]
    pub text: String,
    /// See [`JoinOutcome::Part`].
    #[prost(bytes = "vec", tag = "3")]
    pub data: Vec<u8>,
}

impl From<JoinOutcome> for JoinResponse {
    fn from(outcome: JoinOutcome) -> Self {
        Self { outcome: outcome.into(), ..Self::default() }
    }
}

impl fmt::Debug for JoinResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JoinResponse").field("outcome", &self.outcome()).finish_non_exhaustive()
    }
}
