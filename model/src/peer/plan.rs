//! Messages for planning and rebalancing. They go to the leader, because only it knows which members have a
//! lease.

use prost::Message;

use crate::{id::ClusterId, ownership::Reason};

/// Asks the leader for a plan without executing it.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct PlanRequest {
    /// The scenario.
    #[prost(enumeration = "Question", tag = "1")]
    pub question: i32,
    /// The member that the scenario concerns.
    #[prost(uint64, tag = "2")]
    pub member: u64,
    /// The maximum number of moves listed. The totals include all of them.
    #[prost(uint32, tag = "3")]
    pub limit: u32,
}

/// The scenario of a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum Question {
    /// The current situation.
    Now = 0,
    /// A rebalance, as even as single moves allow.
    Even = 1,
    /// The member fails.
    Without = 2,
    /// The member is drained.
    Drained = 3,
}

/// An ownership plan.
#[derive(Clone, PartialEq, Message)]
pub struct PlanResponse {
    /// The plan as text.
    #[prost(string, tag = "1")]
    pub text: String,
    /// The moves: immediate assignments first, then handovers.
    #[prost(message, repeated, tag = "2")]
    pub moves: Vec<PlannedMove>,
    /// The total number of moves.
    #[prost(uint64, tag = "3")]
    pub total: u64,
    /// The members before and after.
    #[prost(message, repeated, tag = "4")]
    pub seats: Vec<PlannedLoad>,
    /// Clusters that no member can take.
    #[prost(message, repeated, tag = "5")]
    pub stuck: Vec<PlanNote>,
    /// Pins that cannot be honoured.
    #[prost(message, repeated, tag = "6")]
    pub unmet: Vec<PlanNote>,
}

/// One move.
#[derive(Clone, PartialEq, Message)]
pub struct PlannedMove {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub cluster: ClusterId,
    /// The cluster's name.
    #[prost(string, tag = "2")]
    pub name: String,
    /// The current owner, or 0.
    #[prost(uint64, tag = "3")]
    pub from: u64,
    /// The new owner.
    #[prost(uint64, tag = "4")]
    pub to: u64,
    /// The reason for the move.
    #[prost(enumeration = "Reason", tag = "5")]
    pub reason: i32,
    /// A sentence that explains the move and the choice of member.
    #[prost(string, tag = "6")]
    pub why: String,
    /// Whether its owner is asked to hand it over; otherwise it is assigned at once.
    #[prost(bool, tag = "7")]
    pub handover: bool,
}

/// A member's load before and after a plan.
#[derive(Clone, PartialEq, Message)]
pub struct PlannedLoad {
    /// The member's number.
    #[prost(uint64, tag = "1")]
    pub member: u64,
    /// The member's zone.
    #[prost(string, tag = "2")]
    pub zone: String,
    /// The member's effective weight.
    #[prost(uint64, tag = "3")]
    pub weight: u64,
    /// Empty, `drains`, `silent` or `lost`.
    #[prost(string, tag = "4")]
    pub state: String,
    /// The current number of clusters.
    #[prost(uint64, tag = "5")]
    pub clusters_before: u64,
    /// The number of clusters after the plan.
    #[prost(uint64, tag = "6")]
    pub clusters_after: u64,
    /// The current load.
    #[prost(uint64, tag = "7")]
    pub work_before: u64,
    /// The load after the plan.
    #[prost(uint64, tag = "8")]
    pub work_after: u64,
}

/// A note on one cluster in a plan.
#[derive(Clone, PartialEq, Message)]
pub struct PlanNote {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub cluster: ClusterId,
    /// The cluster's name.
    #[prost(string, tag = "2")]
    pub name: String,
    /// The explanation.
    #[prost(string, tag = "3")]
    pub why: String,
}
