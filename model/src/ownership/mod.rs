//! Cluster ownership: which member reconciles a cluster, and under which epoch.
//!
//! An assignment's epoch is the log index of its entry, so a cluster's epochs only increase and never repeat.
//! The epoch is bound to a member *and its incarnation*, so a restarted member must be assigned again before
//! it acts. Every report of an owner carries the epoch; apply refuses any other.

use prost::Message;

pub(crate) mod apply;
pub mod query;

use crate::{
    id::{ClusterId, MemberId},
    record::{Index, Record},
    tables::table,
};

/// The current assignment of one cluster.
#[derive(Clone, PartialEq, Message)]
pub struct Ownership {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub cluster: ClusterId,
    /// The owning member; 0 if the cluster has no owner.
    #[prost(uint64, tag = "2")]
    pub member: u64,
    /// The owner's incarnation.
    #[prost(uint64, tag = "3")]
    pub incarnation: u64,
    /// The log index of the assignment.
    #[prost(uint64, tag = "4")]
    pub epoch: u64,
    /// The reason for the assignment.
    #[prost(enumeration = "Reason", tag = "5")]
    pub reason: i32,
    /// Log time of the assignment, in milliseconds.
    #[prost(uint64, tag = "6")]
    pub since_ms: u64,
    /// The member that an operator pinned the cluster to, or 0. Survives assignments and releases.
    #[prost(uint64, tag = "7")]
    pub pin: u64,
    /// Wall-clock time of the assignment, for display. Absent before cluster version 11.
    #[prost(uint64, optional, tag = "8")]
    pub since_wall_ms: Option<u64>,
}

impl Ownership {
    /// Returns the member that the cluster is pinned to, if any.
    pub fn pinned(&self) -> Option<MemberId> {
        (self.pin != 0).then_some(MemberId(self.pin))
    }

    /// Returns the owner, if there is one.
    pub fn owner(&self) -> Option<MemberId> {
        (self.member != 0).then_some(MemberId(self.member))
    }
}

impl Record for Ownership {
    const TABLE: u8 = table::OWNERSHIP;
    fn key(&self) -> Vec<u8> {
        self.cluster.bytes().to_vec()
    }
    fn indexes(&self) -> Vec<(Index, Vec<u8>)> {
        vec![(Index::OwnershipByMember, self.member.to_be_bytes().to_vec())]
    }
}

/// The reason for an assignment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum Reason {
    /// The cluster had no owner yet.
    New = 0,
    /// The owner stopped responding.
    Lost = 1,
    /// The owner restarted.
    Restarted = 2,
    /// The owner is draining.
    Drain = 3,
    /// The load was rebalanced.
    Balance = 4,
    /// The owner was removed from the Raft group.
    Removed = 5,
    /// The owner released the cluster.
    Released = 6,
    /// An operator pinned the cluster.
    Pinned = 7,
}

/// Every reason, in the order of their numbers.
pub const REASONS: [Reason; 8] = [
    Reason::New,
    Reason::Lost,
    Reason::Restarted,
    Reason::Drain,
    Reason::Balance,
    Reason::Removed,
    Reason::Released,
    Reason::Pinned,
];

impl Reason {
    /// Returns the display name.
    pub fn word(self) -> &'static str {
        match self {
            Self::New => "new",
            Self::Lost => "lost",
            Self::Restarted => "restarted",
            Self::Drain => "drain",
            Self::Balance => "balance",
            Self::Removed => "removed",
            Self::Released => "released",
            Self::Pinned => "pin",
        }
    }

    /// Returns whether this is a planned move, in which the owner hands the cluster over on request.
    pub fn planned(self) -> bool {
        matches!(self, Self::Drain | Self::Balance | Self::Pinned)
    }
}
