//! Consensus: orders commands in a replicated log and applies them on every member of the Raft group.
//!
//! Wraps openraft, its storage and its transport in one cloneable [`Handle`]. No openraft type is public, and
//! everything stored or sent uses this crate's own prost encoding.
//!
//! # Layout
//! * `write`: pending writes, forwarding to the leader, proposals.
//! * `read`: linearizable reads through read-index rounds.
//! * [`membership`]: joining, membership changes, removal and upgrades.
//! * `store`: openraft's log store and state machine, compaction, integrity checks and repair.
//! * `transport`: gRPC and TLS between members.
//! * `liveness`: election and heartbeat timers, readiness.
//! * [`backup`]: online backups and their restore.
//!
//! # The write path
//! [`Handle::write`] tags the command with its *origin* (member, incarnation, sequence number), adds it to
//! the pending writes and wakes the dispatcher. On the leader, the dispatcher proposes it; on a follower, it
//! forwards it in a batch over a single stream. The leader sends no result back. **Every member applies every
//! entry, so the originating member recognizes the origin and completes the write**, as soon as its own state
//! shows it. The stream returns only rejections. After a leader change all pending writes are proposed again,
//! and the origin window in `model::apply` deduplicates them.
//!
//! # Invariants
//! * An append or a vote is acknowledged only after the log's `Flushed` future has resolved.
//! * The state's marks (applied id, membership) are in the same batch as its rows. The log is purged only up
//!   to the *flushed* state.
//! * A linearizable read joins only a read-index round that was not sent yet when the read arrived.
//! * A storage failure, an unknown command or a fatal openraft error stops the member with a reason
//!   ([`Member::fatal`]); nothing panics.
//! * A member whose log or vote may have gone backwards neither votes nor follows until its peers have
//!   bounded the loss (`store::repair`).
//! * A member never gives up an entry that it knows to be committed (`store::conflict`).
//! * Log time never goes back: apply takes the greater of the entry's timestamp and the previous one.
//! * Every connection names the Raft group and the target member. Both ends check them, and with TLS the
//!   certificate proves them.
//!
//! Deliberately absent: lease-based reads, wall clocks in any decision, membership changes that no operator
//! or joining member began.

mod addresses;
pub mod backup;
pub mod boot;
mod codec;
mod counters;
mod error;
pub mod handle;
mod liveness;
mod member_core;
pub mod membership;
pub mod platform;
mod quorum;
mod read;
mod recovery;
pub mod settings;
mod shared;
pub mod status;
mod store;
mod tasks;
mod transport;
mod types;
mod write;

pub use addresses::Addresses;
pub use boot::{Boot, Member, bootstrap, join, restart};
pub use error::Error;
pub use handle::Handle;
pub use liveness::{leadership::Leadership, readiness::Unready};
pub use membership::{JoinToken, upgrade::Upgrade};
pub use model::MemberId;
pub use read::request::{Consistency, Reading};
pub use recovery::{Recovered, last_term, leads_alone_before, recorded_addresses, recover};
pub use settings::Settings;
pub use status::{DiskStatus, LogEntry, PeerStatus, Role, Status};
pub use store::{
    changes::{self, Changed, Changes, Committed},
    loss::Loss,
};
#[doc(hidden)]
pub use transport::handler as answer;
pub use transport::raw::RawCodec;
pub use transport::{
    handler::{ByteStream, CallHandler, Refused},
    tls::{self, PeerTls},
};
pub use write::request::{Write, Written};
