//! A member's persistent data: the Raft log, the state, snapshots and the member's identity.
//!
//! From the bottom up:
//! * [`engine`] is the key-value store trait, and [`disk`] the data directory trait. [`rocks`] implements
//!   both on RocksDB. The `sim` feature, which only tests enable, adds an in-memory disk with seeded crashes
//!   and corruption. All code above these traits is the same for both.
//! * [`log`] is the Raft log with its vote and marks, made durable by group commit. [`state`] holds the
//!   applied rows, durable only by flush.
//! * [`snapshot`] builds, sends, receives and installs checkpoints of the state. [`directory`] holds the
//!   identity, and [`format`](mod@format) the on-disk versions. [`Store`] opens all of them together.
//! * [`backup`] is the format of backup files, and [`Restore`] creates a data directory from one.
//!
//! Guarantees to Raft: a write whose [`Flushed`] has resolved survives a power loss. The state survives up to
//! [`State::flushed_applied`], and the log is purged no further. A read returns the bytes that were written,
//! or an error.
//!
//! Deliberately absent: Raft's types (entries, votes and marks are opaque bytes), the meaning of rows
//! (`model`), and any clock.

pub mod backup;
pub mod batch;
mod checksummed;
pub mod conflict;
mod counters;
mod digest;
pub mod directory;
pub mod disk;
pub mod engine;
mod error;
pub mod format;
mod incoming;
mod listing;
mod lock;
pub mod log;
mod mark;
mod overlay;
mod paths;
mod pending;
mod pointer;
mod repair;
mod restore;
pub mod rocks;
mod row_cache;
#[cfg(feature = "sim")]
pub mod sim;
pub mod snapshot;
pub mod state;
mod store;
mod transaction;
mod view;

pub use batch::Batch;
pub use counters::Counters;
pub use directory::{DataDirectory, Expect, Identity};
pub use disk::{Disk, Space};
pub use engine::{Durability, Engine, EngineView, Family, FileEntry, Kind};
pub use error::Error;
pub use format::Format;
pub use incoming::{Incoming, Received};
pub use listing::Listing;
pub use log::Log;
pub use mark::Mark;
pub use pending::{Flushed, Pending};
pub use repair::Repair;
pub use restore::Restore;
pub use rocks::RocksDisk;
#[cfg(feature = "sim")]
pub use sim::{CrashKeeps, Faults, SimDisk};
pub use snapshot::{Snapshot, Snapshots};
pub use state::State;
pub use store::{Store, StoreCounters};
pub use transaction::Transaction;
pub use view::StateView;
