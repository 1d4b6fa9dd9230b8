//! Commands for the members of the Raft group, and for the cluster version.

use prost::Message;

use crate::member::Member;

/// Add a member. Its number is the outcome's `number`.
#[derive(Clone, PartialEq, Message)]
pub struct MemberJoin {
    /// The member's record, except `number`, which apply assigns.
    #[prost(message, required, tag = "1")]
    pub member: Member,
}

/// Record that a member has started.
#[derive(Clone, PartialEq, Message)]
pub struct MemberStarted {
    /// The member's current record, identified by `number`. Refused if its incarnation is older than the
    /// stored one.
    #[prost(message, required, tag = "1")]
    pub member: Member,
}

/// Begin or end draining.
#[derive(Clone, PartialEq, Message)]
pub struct MemberDrain {
    /// The member.
    #[prost(uint64, tag = "1")]
    pub member: u64,
    /// True begins, false ends.
    #[prost(bool, tag = "2")]
    pub draining: bool,
}

/// Remove a member permanently. Its clusters lose their owner, and its stored outcomes are dropped.
#[derive(Clone, PartialEq, Message)]
pub struct MemberRemove {
    /// The member.
    #[prost(uint64, tag = "1")]
    pub member: u64,
}

/// Raise the cluster version; refused while a member supports less.
#[derive(Clone, PartialEq, Message)]
pub struct RaiseVersion {
    /// The new version.
    #[prost(uint32, tag = "1")]
    pub version: u32,
}
