//! The messages of the RPCs between members, other than Raft's own.
//!
//! They are neither replicated nor stored, but their prost tags follow the same rules, because two releases
//! talk to each other during an upgrade. The conductor serves all of them. Lease and plan calls go to the
//! leader, [`method::STATUS`] and [`method::STRAYS`] to any member, and the rest to the cluster's owner. Any
//! other member fails those with a retryable "not the owner": look up the owner again and retry.

use prost::Message;

use crate::{
    cluster::{Observed, obstacle::Obstacle},
    container::{ContainerStatus, Serving},
    id::{ClusterId, ContainerId, OperationId, WorkloadId},
    ownership::Reason,
};

pub mod inspection;
pub mod join;
pub mod plan;
pub mod session;

/// RPC method names.
pub mod method {
    /// [`super::GrantRequest`] → [`super::Grant`]; to the leader.
    pub const GRANT: &str = "lease.grant";
    /// [`super::ReleaseRequest`] → nothing; the leader asks the owner to finish or park its step and release
    /// the cluster.
    pub const RELEASE: &str = "ownership.release";
    /// [`super::StatusRequest`] → [`super::OwnershipStatus`]; to any member, about itself.
    pub const STATUS: &str = "ownership.status";
    /// [`super::plan::PlanRequest`] → [`super::plan::PlanResponse`]; to the leader.
    pub const PLAN: &str = "ownership.plan";
    /// Nothing → [`super::plan::PlanResponse`]; to the leader, which also executes the plan.
    pub const REBALANCE: &str = "ownership.rebalance";
    /// Nothing → [`super::OrphanReport`]; to any member, about the endpoints of its drivers.
    pub const STRAYS: &str = "outside.strays";
    /// [`super::ObserveContainerRequest`] → [`super::ObserveContainerResponse`].
    pub const LOOK_CONTAINER: &str = "container.look";
    /// [`super::ObserveClusterRequest`] → [`super::ObserveClusterResponse`].
    pub const LOOK_CLUSTER: &str = "cluster.look";
    /// [`super::ObserveClusterRequest`] → nothing, if the owner has a client for the cluster's engine.
    pub const OWNER_READY: &str = "cluster.ready";
    /// [`super::ObserveClusterRequest`] → [`super::Obstacles`].
    pub const OBSTACLES: &str = "cluster.obstacles";
    /// [`super::ObserveClusterRequest`] → [`crate::cluster::resync::Findings`].
    pub const SURVEY: &str = "cluster.survey";
    /// [`super::ObserveClusterRequest`] → nothing, once the owner has recorded the request.
    pub const RENEW_ADDRESS: &str = "cluster.renew_address";
    /// [`super::ObserveClusterRequest`] → [`super::Dependents`].
    pub const DEPENDENTS: &str = "cluster.dependents";
    /// [`super::ObserveClusterRequest`] → [`super::inspection::Inspection`].
    pub const INSPECT: &str = "cluster.inspect";
    /// [`super::join::JoinRequest`] → [`super::join::JoinResponse`].
    pub const JOIN: &str = "cluster.join";
    /// [`super::TunnelRequest`] → stream of a master's bytes; to any member, which refuses unless it holds a
    /// tunnel of the cluster.
    pub const TUNNEL_OPEN: &str = "tunnel.open";
    /// [`super::TunnelRequest`] → nothing; to the member that has opened the tunnel.
    pub const TUNNEL_WRITE: &str = "tunnel.write";
    /// [`super::LogsRequest`] → stream of [`super::Output`].
    pub const LOGS: &str = "container.logs";
    /// [`super::PodLogsRequest`] → stream of [`super::Output`].
    pub const POD_LOGS: &str = "pod.logs";
    /// [`super::ExecuteRequest`] → stream of [`super::Output`], the last with `ended`.
    pub const EXECUTE: &str = "container.execute";
    /// [`super::session::SessionOpen`] → stream of [`super::Output`], the first empty and the last with
    /// `ended`.
    pub const SESSION_OPEN: &str = "session.open";
    /// [`super::session::SessionInput`] → nothing; to the member that has opened the session.
    pub const SESSION_INPUT: &str = "session.input";
}

/// A member's request to the leader for a lease.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct GrantRequest {
    /// The member's incarnation.
    #[prost(uint64, tag = "1")]
    pub incarnation: u64,
    /// Whether the member is shutting down and should get no more clusters.
    #[prost(bool, tag = "2")]
    pub leaving: bool,
}

/// The leader asks an owner to hand a cluster over.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct ReleaseRequest {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub cluster: ClusterId,
    /// The owner's epoch. A request for another epoch is ignored.
    #[prost(uint64, tag = "2")]
    pub epoch: u64,
    /// `Drain`, `Balance` or `Pinned`.
    #[prost(enumeration = "Reason", tag = "3")]
    pub reason: i32,
}

/// A lease from the leader. It runs from when the member *sent* its request, and covers the clusters that the
/// state at `index` assigns to the member's incarnation.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct Grant {
    /// The index of a read-index round begun after the request arrived.
    #[prost(uint64, tag = "1")]
    pub index: u64,
    /// The leader's lease duration, in milliseconds. The member uses the shorter of this and its own.
    #[prost(uint64, tag = "2")]
    pub lease_ms: u64,
}

/// Asks a member for its [`OwnershipStatus`].
#[derive(Clone, Copy, PartialEq, Message)]
pub struct StatusRequest {}

/// A member's lease and the clusters that it owns.
#[derive(Clone, PartialEq, Message)]
pub struct OwnershipStatus {
    /// The member.
    #[prost(uint64, tag = "1")]
    pub member: u64,
    /// The member's incarnation.
    #[prost(uint64, tag = "2")]
    pub incarnation: u64,
    /// The remaining lease time, in milliseconds.
    #[prost(uint64, tag = "3")]
    pub lease_left_ms: u64,
    /// The clusters that the member reconciles.
    #[prost(message, repeated, tag = "4")]
    pub clusters: Vec<Owned>,
    /// On the leader: the age of each member's last lease.
    #[prost(message, repeated, tag = "5")]
    pub grants: Vec<Granted>,
}

/// A cluster that a member owns.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct Owned {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub cluster: ClusterId,
    /// The ownership epoch.
    #[prost(uint64, tag = "2")]
    pub epoch: u64,
}

/// The last lease granted to a member.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct Granted {
    /// The member.
    #[prost(uint64, tag = "1")]
    pub member: u64,
    /// The age of the lease, in milliseconds.
    #[prost(uint64, tag = "2")]
    pub ago_ms: u64,
    /// Whether the leader denies the member further leases, because its clusters are being reassigned.
    #[prost(bool, tag = "3")]
    pub suspect: bool,
}

/// The external resources that one member found tagged with a nonexistent cluster.
#[derive(Clone, PartialEq, Message)]
pub struct OrphanReport {
    /// The orphaned resources.
    #[prost(message, repeated, tag = "1")]
    pub things: Vec<Orphan>,
    /// The drivers whose scan failed, each with the reason.
    #[prost(string, repeated, tag = "2")]
    pub unseen: Vec<String>,
}

/// An external resource whose cluster no longer exists.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message)]
pub struct Orphan {
    /// The cluster in the resource's tag.
    #[prost(message, required, tag = "1")]
    pub cluster: ClusterId,
    /// The driver that found it.
    #[prost(string, tag = "2")]
    pub driver: String,
    /// The resource type, such as `network`, `container` or `stack`.
    #[prost(string, tag = "3")]
    pub what: String,
    /// The resource's name in the backend.
    #[prost(string, tag = "4")]
    pub name: String,
    /// The backend's ID.
    #[prost(string, tag = "5")]
    pub id: String,
}

/// The resources that a cluster's own software has created in the cloud.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Dependents {
    /// The persistent volumes of Cinder CSI.
    #[prost(message, repeated, tag = "1")]
    pub volumes: Vec<Dependent>,
    /// The load balancers of Services and Ingresses.
    #[prost(message, repeated, tag = "2")]
    pub load_balancers: Vec<Dependent>,
}

/// One of the [`Dependents`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Dependent {
    /// The cloud's ID.
    #[prost(string, tag = "1")]
    pub id: String,
    /// Its name in the cloud.
    #[prost(string, tag = "2")]
    pub name: String,
}

/// Asks the owner to poll a container now.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct ObserveContainerRequest {
    /// The container.
    #[prost(message, required, tag = "1")]
    pub container: ContainerId,
}

/// The observed state of a container.
#[derive(Clone, PartialEq, Message)]
pub struct ObserveContainerResponse {
    /// Whether the container exists in the engine.
    #[prost(bool, tag = "1")]
    pub exists: bool,
    /// The container's status.
    #[prost(enumeration = "ContainerStatus", tag = "2")]
    pub status: i32,
    /// A human-readable reason.
    #[prost(string, optional, tag = "3")]
    pub reason: Option<String>,
    /// The engine's ID.
    #[prost(string, optional, tag = "4")]
    pub engine_id: Option<String>,
    /// The container's address in the cluster network, while it runs.
    #[prost(string, optional, tag = "5")]
    pub address: Option<String>,
    /// The exit code, if the process has exited.
    #[prost(int64, optional, tag = "6")]
    pub exit_code: Option<i64>,
    /// The state of its replicas, health checks and ports.
    #[prost(message, optional, tag = "240")]
    pub serving: Option<Serving>,
}

/// Asks the owner to poll a cluster now.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct ObserveClusterRequest {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub cluster: ClusterId,
}

/// The observed state of a cluster.
#[derive(Clone, PartialEq, Message)]
pub struct ObserveClusterResponse {
    /// The state as it would be stored.
    #[prost(message, required, tag = "1")]
    pub observed: Observed,
}

/// The reasons why a cluster cannot be changed now.
#[derive(Clone, PartialEq, Message)]
pub struct Obstacles {
    /// The obstacles.
    #[prost(message, repeated, tag = "1")]
    pub obstacles: Vec<Obstacle>,
}

/// Asks the owner to stream a container's logs.
#[derive(Clone, PartialEq, Message)]
pub struct LogsRequest {
    /// The container.
    #[prost(message, required, tag = "1")]
    pub container: ContainerId,
    /// Whether to omit standard output.
    #[prost(bool, tag = "2")]
    pub no_stdout: bool,
    /// Whether to omit standard error.
    #[prost(bool, tag = "3")]
    pub no_stderr: bool,
    /// Whether to prefix each line with its time.
    #[prost(bool, tag = "4")]
    pub timestamps: bool,
    /// Whether to stream until the container exits or the stream is dropped.
    #[prost(bool, tag = "5")]
    pub follow: bool,
    /// The number of lines from the end; all if absent.
    #[prost(uint32, optional, tag = "6")]
    pub tail: Option<u32>,
    /// Omits lines before this Unix time, in seconds.
    #[prost(uint32, optional, tag = "7")]
    pub since: Option<u32>,
    /// The replica, from 0.
    #[prost(uint32, tag = "240")]
    pub replica: u32,
    /// Whether the stream has a first and a last message although it does not follow.
    #[prost(bool, tag = "280")]
    pub is_relayed: bool,
}

/// Asks the owner to stream the logs of one container of a pod.
#[derive(Clone, PartialEq, Message)]
pub struct PodLogsRequest {
    /// The pod.
    #[prost(message, required, tag = "1")]
    pub workload: WorkloadId,
    /// The container; the first by default.
    #[prost(string, optional, tag = "2")]
    pub container: Option<String>,
}

/// Asks the owner to run an accepted execute operation and stream its output. Without this call within 15
/// seconds of acceptance, the operation fails without running.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct ExecuteRequest {
    /// The operation.
    #[prost(message, required, tag = "1")]
    pub operation: OperationId,
    /// The log index at which the operation was accepted. The owner waits until it has applied that index.
    #[prost(uint64, tag = "2")]
    pub index: u64,
}

/// A chunk of an output stream.
#[derive(Clone, PartialEq, Message)]
pub struct Output {
    /// Bytes, both streams interleaved.
    #[prost(bytes = "bytes", tag = "1")]
    pub data: bytes::Bytes,
    /// Set in the last message: the result of a command, the end of followed logs, or the engine's error for
    /// any stream.
    #[prost(message, optional, tag = "2")]
    pub ended: Option<Ended>,
    /// Whether the bytes are from standard error. Only sessions tell.
    #[prost(bool, tag = "240")]
    pub stderr: bool,
}

/// The result of an execute, or the error that ended a stream.
#[derive(Clone, PartialEq, Message)]
pub struct Ended {
    /// The command's exit code, if the engine reports one.
    #[prost(int64, optional, tag = "1")]
    pub exit_code: Option<i64>,
    /// The error message.
    #[prost(string, optional, tag = "2")]
    pub reason: Option<String>,
    /// The kind of failure.
    #[prost(enumeration = "crate::operation::Failure", tag = "50")]
    pub failure: i32,
}

/// An owner uses a tunnel that a cluster's master has opened to another member.
#[derive(Clone, PartialEq, Message)]
pub struct TunnelRequest {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub cluster: ClusterId,
    /// A random number by which the owner names the connection.
    #[prost(uint64, tag = "2")]
    pub connection: u64,
    /// The bytes to write.
    #[prost(bytes = "vec", tag = "3")]
    pub data: Vec<u8>,
}
