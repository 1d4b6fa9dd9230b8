//! Backup files: all rows of the state at one log index, in one stream that does not depend on the engine.
//!
//! ```text
//! file   = "JEROBOAM BACKUP\n" version(u32) header rows* trailer
//! frame  = kind(u8) length(u32) payload crc32c(u32)        the checksum covers kind, length and payload
//! rows   = a frame with a DEFLATE stream of (length(u32) key length(u32) value)*, in key order
//! ```
//!
//! Numbers are big-endian, and the header and the trailer are prost messages. The checksums find damaged
//! bytes. The trailer holds the number of rows and their [digest](crate::StateView::digest), which find lost,
//! repeated and reordered frames. Writing and reading hold one frame in memory.

mod frame;
mod reader;
mod writer;

use prost::Message;

pub use reader::Reader;
pub use writer::write;

/// The version of the file format that this build writes. Later builds must keep reading it.
pub const VERSION: u32 = 1;

const MAGIC: &[u8; 16] = b"JEROBOAM BACKUP\n";

/// The origin of a backup.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Header {
    /// The id of the Raft group.
    #[prost(string, tag = "1")]
    pub group: String,
    /// The member that wrote the backup.
    #[prost(uint64, tag = "2")]
    pub member: u64,
    /// The last log entry that the rows include.
    #[prost(uint64, tag = "3")]
    pub index: u64,
    /// The cluster version of the rows.
    #[prost(uint32, tag = "4")]
    pub cluster_version: u32,
    /// Wall-clock time at which the backup began, in Unix milliseconds.
    #[prost(uint64, tag = "5")]
    pub created_ms: u64,
    /// The version of the program that wrote the backup.
    #[prost(string, tag = "6")]
    pub program: String,
    /// The name of the active master key; empty if no secret was ever stored.
    #[prost(string, tag = "7")]
    pub master_key: String,
    /// The last member number that the Raft group had assigned.
    #[prost(uint64, tag = "8")]
    pub last_member: u64,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct Trailer {
    #[prost(uint64, tag = "1")]
    rows: u64,
    #[prost(bytes = "vec", tag = "2")]
    digest: Vec<u8>,
}

/// The description of a complete backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Summary {
    /// Its origin.
    pub header: Header,
    /// The number of rows.
    pub rows: u64,
    /// The length of the file.
    pub bytes: u64,
    /// The [digest](crate::StateView::digest) of the rows.
    pub digest: [u8; 32],
}
