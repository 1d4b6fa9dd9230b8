//! The control protocol between the command line and a running member.
//!
//! Locally it uses a Unix socket in the data directory, with one JSON request and one JSON response per
//! connection. Only the member's user can open the socket; that user can already modify the data, so there is
//! no further authentication. Remote commands send the same requests to `POST /v1/jeroboam/control` and act
//! as the administrator whose token they carry.
//!
//! `wire` defines the messages and `handler` dispatches them. `listen` and `client` are the two ends of the
//! socket, and `remote` is the REST client.

mod client;
mod events;
mod handler;
mod health;
mod keys;
mod labels;
mod listen;
mod operations;
mod ownership;
mod reencrypt;
mod remote;
mod report;
mod template;
mod wire;

pub use client::call;
pub(crate) use client::{decode_reply, has_socket, send};
pub use handler::ControlHandler;
pub use listen::ControlSocket;
pub use remote::call_cloud;
pub use wire::{
    Abandoned, AffectedTemplate, ClusterRow, Digest, Empty, EncryptionStatus, EventPage, EventQuery,
    EventRow, FailedAttemptRow, Finalized, Invitation, KeyFile, KeyRow, LeftoverRow, MemberRow, OperationRow,
    Orphans, Pinned, Reencryption, Reply, Report, Request, RolloutRow, Rotated, Scenario, SnapshotTaken,
    StepRow, Successor, UpgradeStatus,
};

/// The socket's file name in the data directory.
pub(crate) const SOCKET: &str = "control.sock";

/// The maximum size of a request or response, in bytes.
const MESSAGE_LIMIT: u64 = 8 << 20;
pub use health::Health;
