//! How commands talk to a running member.
//!
//! A Unix socket in the data folder, readable by the member's own user only: one JSON request per connection, one JSON answer. Who may
//! write to that folder could do worse already, so there is no further identity. From another machine the same requests come over REST
//! (`POST /v1/jeroboam/control`), with the token of an administrator, in whose name they act.
//!
//! Read `wire` (what can be said), then `desk` (how it is answered), `report` (what `status` shows), `ownership`, `operations`, `keys`, `reseal`, `listen`
//! and `ask` (the two ends of the socket), `remote` (the command's end over REST).

mod ask;
mod desk;
mod keys;
mod listen;
mod operations;
mod ownership;
mod remote;
mod report;
mod reseal;
mod story;
mod wire;

pub use ask::ask;
pub use desk::Desk;
pub use listen::Door;
pub use remote::ask_cloud;
pub use report::{METHOD, own_view};
pub use wire::{
    BayRow, Digest, EventRow, Finalized, KeyRow, LeftRow, MemberRow, Nothing, OperationRow, Orphans, Pinned, Question, Renewed, Reply,
    Report, Request, RollRow, Rotated, Sealing, Snapped, StepRow, Story, StoryOf, Successor, Ticket, TroubleRow, UpgradeStatus,
};

/// The socket's name in the data folder.
const SOCKET: &str = "control.sock";

/// The longest request or answer, in bytes.
const MESSAGE_LIMIT: u64 = 8 << 20;
