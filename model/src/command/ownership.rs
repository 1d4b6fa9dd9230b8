//! Commands for cluster ownership: the leader assigns, an owner releases, and an operator pins or rebalances.

use prost::Message;

use crate::{id::ClusterId, ownership::Reason};

/// Assign clusters to members. The entry's index becomes the epoch of all of them.
#[derive(Clone, PartialEq, Message)]
pub struct Assign {
    /// The assignments.
    #[prost(message, repeated, tag = "1")]
    pub assignments: Vec<Assignment>,
    /// The term in which the leader planned them, or 0 for any. In another term all are skipped, because a
    /// deposed leader does not know which leases its successor has granted.
    #[prost(uint64, tag = "2")]
    pub term: u64,
}

/// Assigns one cluster to one incarnation of a member.
#[derive(Clone, PartialEq, Message)]
pub struct Assignment {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub cluster: ClusterId,
    /// The member.
    #[prost(uint64, tag = "2")]
    pub member: u64,
    /// The member's incarnation; skipped if the member has restarted since.
    #[prost(uint64, tag = "3")]
    pub incarnation: u64,
    /// The epoch the planner saw (0: none); skipped when it has changed since.
    #[prost(uint64, tag = "4")]
    pub expected_epoch: u64,
    /// The reason for the assignment.
    #[prost(enumeration = "Reason", tag = "5")]
    pub reason: i32,
}

/// Release a cluster, after its owner has finished or parked the current step.
#[derive(Clone, PartialEq, Message)]
pub struct Release {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub cluster: ClusterId,
    /// The owner's epoch.
    #[prost(uint64, tag = "2")]
    pub epoch: u64,
    /// The planned move (`Drain`, `Balance` or `Pinned`). Any other value means that the owner is stopping.
    #[prost(enumeration = "Reason", tag = "3")]
    pub reason: i32,
}

/// Pin a cluster to a member. The planner assigns it there whenever the member can serve it, and reports when
/// it cannot.
#[derive(Clone, PartialEq, Message)]
pub struct Pin {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub cluster: ClusterId,
    /// The member; 0 ends the pin.
    #[prost(uint64, tag = "2")]
    pub member: u64,
}

/// Request that clusters be spread as evenly as single moves allow. The request survives leader changes.
#[derive(Clone, PartialEq, Message)]
pub struct Balance {
    /// 0 to request a rebalance. Otherwise the log index of a finished request, which is cleared unless a
    /// newer one has replaced it.
    #[prost(uint64, tag = "1")]
    pub fulfilled: u64,
}
