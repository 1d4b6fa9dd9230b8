//! Members: the Jeroboam processes that form the Raft group.

use prost::Message;

pub(crate) mod apply;
pub mod query;

use crate::{id::MemberId, record::Record, tables::table};

/// A member's replicated record. Raft itself tracks whether it votes.
#[derive(Clone, PartialEq, Message)]
pub struct Member {
    /// The member's number, given by the replicated counter; never used twice.
    #[prost(uint64, tag = "1")]
    pub number: u64,
    /// A display name.
    #[prost(string, tag = "2")]
    pub name: String,
    /// `host:port` on which other members reach it.
    #[prost(string, tag = "3")]
    pub peer_address: String,
    /// `host:port` or URL on which clients reach its REST API.
    #[prost(string, tag = "4")]
    pub api_address: String,
    /// The current incarnation, incremented at every start.
    #[prost(uint64, tag = "5")]
    pub incarnation: u64,
    /// The names of the member's enabled drivers.
    #[prost(string, repeated, tag = "6")]
    pub drivers: Vec<String>,
    /// Whether the balancer should move its clusters away.
    #[prost(bool, tag = "7")]
    pub draining: bool,
    /// The newest cluster version that the member supports.
    #[prost(uint32, tag = "8")]
    pub version_max: u32,
    /// Failure zone, may be empty.
    #[prost(string, tag = "9")]
    pub zone: String,
    /// The relative share of work; the default is 100.
    #[prost(uint32, tag = "10")]
    pub weight: u32,
    /// Wall-clock time of joining, in Unix milliseconds.
    #[prost(uint64, tag = "11")]
    pub joined_ms: u64,
    /// The program's version text.
    #[prost(string, tag = "12")]
    pub program: String,
    /// Wall-clock time of the last start, in Unix milliseconds.
    #[prost(uint64, tag = "13")]
    pub started_ms: u64,
    /// Whether the member has the encryption key for cluster secrets.
    #[prost(bool, tag = "140")]
    pub opens_secrets: bool,
}

/// The prefix of the name in a record that reserves a member number for a join token.
pub const INVITATION: &str = "joining";

impl Member {
    /// Returns whether this record only reserves a number: no process has announced its start under it.
    pub fn is_invitation(&self) -> bool {
        self.incarnation == 0 && self.name.split_once(':').is_some_and(|(prefix, _)| prefix == INVITATION)
    }

    /// Returns the member's number as an ID.
    pub fn id(&self) -> MemberId {
        MemberId(self.number)
    }
}

impl Record for Member {
    const TABLE: u8 = table::MEMBER;
    fn key(&self) -> Vec<u8> {
        self.number.to_be_bytes().to_vec()
    }
}
