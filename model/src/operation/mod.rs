//! Operations: accepted changes to a cluster, a container or a workload, made up of steps.
//!
//! Intent precedes effect. Before a backend call, its step is recorded under the owner's epoch, with the
//! resource's deterministic name and how long the call may take effect. The next owner resumes an open step:
//! it looks for the name before it creates, and waits out the effect time of steps that are not
//! create-or-adopt. An operation reaches exactly one final state.
//!
//! Every operation has a deadline in log time, so none stays in progress forever. Every failure is
//! recoverable: `retry` repeats it as a new operation, `cluster::delete` supersedes everything, and an
//! administrator can reset a status (`cluster::reset`) or force a deletion, which always ends and lists its
//! leftovers.

use prost::Message;

use crate::{
    cluster::change::Target,
    cluster_secrets::Trustor,
    id::{ClusterId, ContainerId, NodeGroupId, OperationId, SnapshotId, TemplateId, WorkloadId},
    nodegroup::change::GroupChange,
    record::{Index, Record},
    tables::table,
};

mod accept;
pub mod apply;
pub mod blocked;
pub(crate) mod cancel;
pub(crate) mod end;
mod expire;
mod failure;
pub(crate) mod history;
pub(crate) mod leftover;
pub(crate) mod pause;
pub mod query;
pub(crate) mod retry;
pub mod rollout;
pub mod stuck;

pub use accept::{LONGEST_MS, OPEN_LIMIT};
pub(crate) use accept::{Request, accept, deadline_ms, ensure_capacity, ensure_unused_id};

pub use failure::{Failure, Outlook};
pub use leftover::{FORCE_TIMEOUT_MS, Leftover, MAX_LEFTOVERS};
pub use rollout::{Machine, Pick, Rollout};

/// An operation as stored.
#[derive(Clone, PartialEq, Message)]
pub struct Operation {
    /// The operation's ID.
    #[prost(message, required, tag = "1")]
    pub id: OperationId,
    /// The cluster.
    #[prost(message, required, tag = "2")]
    pub cluster: ClusterId,
    /// The target container, if any.
    #[prost(message, optional, tag = "3")]
    pub container: Option<ContainerId>,
    /// The kind of change.
    #[prost(enumeration = "Kind", tag = "4")]
    pub kind: i32,
    /// The operation's state.
    #[prost(enumeration = "State", tag = "5")]
    pub state: i32,
    /// The operation's steps in the order in which they were begun.
    #[prost(message, repeated, tag = "6")]
    pub steps: Vec<Step>,
    /// The deadline, in milliseconds of log time.
    #[prost(uint64, tag = "7")]
    pub deadline_ms: u64,
    /// The reason for the final state.
    #[prost(string, optional, tag = "8")]
    pub reason: Option<String>,
    /// Log index at which it was accepted: operations of a cluster run in this order.
    #[prost(uint64, tag = "9")]
    pub accepted: u64,
    /// Log time of acceptance, in milliseconds.
    #[prost(uint64, tag = "10")]
    pub accepted_ms: u64,
    /// Log time of its end, in milliseconds.
    #[prost(uint64, optional, tag = "11")]
    pub ended_ms: Option<u64>,
    /// The client's request ID.
    #[prost(string, tag = "12")]
    pub request_id: String,
    /// The requesting user's project.
    #[prost(string, tag = "13")]
    pub project_id: String,
    /// The requesting user.
    #[prost(string, tag = "14")]
    pub user_id: String,
    /// The command line of an execute.
    #[prost(string, optional, tag = "15")]
    pub command: Option<String>,
    /// Position among operations accepted by the same entry.
    #[prost(uint32, tag = "16")]
    pub part: u32,
    /// For a resize: the group's previous size, which is restored on failure.
    #[prost(uint32, optional, tag = "17")]
    pub previous_node_count: Option<u32>,
    /// The expiry after the cluster's deletion, in milliseconds of log time; 0 while the cluster exists.
    #[prost(uint64, tag = "18")]
    pub forget_ms: u64,
    /// The operation that this one retries.
    #[prost(message, optional, tag = "50")]
    pub retry_of: Option<OperationId>,
    /// For a resize: the requested size.
    #[prost(uint32, optional, tag = "51")]
    pub node_count: Option<u32>,
    /// For a cluster deletion: whether it ends even if resources remain.
    #[prost(bool, tag = "52")]
    pub force: bool,
    /// The resources that a forced deletion left behind, at most [`MAX_LEFTOVERS`].
    #[prost(message, repeated, tag = "53")]
    pub left: Vec<Leftover>,
    /// The cluster's project, which can see the operation even after the cluster is deleted.
    #[prost(string, tag = "54")]
    pub owner_id: String,
    /// The kind of failure.
    #[prost(enumeration = "Failure", tag = "55")]
    pub failure: i32,
    /// For a cluster update: the ID of the rollback that starts if it fails.
    #[prost(message, optional, tag = "56")]
    pub rollback: Option<OperationId>,
    /// The failed operation that this one rolls back.
    #[prost(message, optional, tag = "57")]
    pub rollback_of: Option<OperationId>,
    /// The progress of an operation that runs in batches.
    #[prost(message, optional, tag = "80")]
    pub roll: Option<Rollout>,
    /// For an upgrade: the target template.
    #[prost(message, optional, tag = "81")]
    pub template: Option<TemplateId>,
    /// The target node group, if any. A resize without one targets `default-worker`.
    #[prost(message, optional, tag = "82")]
    pub group: Option<NodeGroupId>,
    /// For a rotation: the number of the new credentials. A cluster's first credentials are number 0.
    #[prost(uint64, tag = "83")]
    pub credentials: u64,
    /// The target workload, if any.
    #[prost(message, optional, tag = "100")]
    pub workload: Option<WorkloadId>,
    /// For an execute in a pod: the container; the first by default.
    #[prost(string, optional, tag = "101")]
    pub pod_container: Option<String>,
    /// The credentials for the trust that the operation creates first. Removed once the trust exists, and
    /// wiped when the operation ends.
    #[prost(message, optional, tag = "120")]
    pub trustor: Option<Trustor>,
    /// Whether the operation revokes Keystone trusts when it ends: all of them on cluster deletion, the
    /// previous one on credential rotation.
    #[prost(bool, tag = "121")]
    pub returns: bool,
    /// The node groups that it creates, changes, resizes or deletes, including those of the operations that
    /// it superseded.
    #[prost(message, repeated, tag = "180")]
    pub group_changes: Vec<GroupChange>,
    /// Whether it waits for the cluster's running operation.
    #[prost(bool, tag = "181")]
    pub queued: bool,
    /// The error of the operation that this one was queued behind. The cluster reports it even if this
    /// operation succeeds.
    #[prost(string, optional, tag = "182")]
    pub earlier_failure: Option<String>,
    /// Wall-clock time of acceptance, for display. Absent before cluster version 11, like all wall-clock
    /// times of an operation.
    #[prost(uint64, optional, tag = "200")]
    pub accepted_wall_ms: Option<u64>,
    /// Wall-clock time of its end.
    #[prost(uint64, optional, tag = "201")]
    pub ended_wall_ms: Option<u64>,
    /// The ID behind the image of an upgrade's template.
    #[prost(string, optional, tag = "210")]
    pub resolved_image: Option<String>,
    /// For a change: the spec that the cluster gets if it succeeds.
    #[prost(message, optional, boxed, tag = "230")]
    pub target: Option<Box<Target>>,
    /// The snapshot that a restore or a wake-up reads, or that a hibernation takes.
    #[prost(message, optional, tag = "231")]
    pub snapshot: Option<SnapshotId>,
    /// For a restore: the availability zone of the new masters, if the user has chosen one.
    #[prost(string, optional, tag = "232")]
    pub restore_zone: Option<String>,
    /// For a cluster deletion: whether the persistent volumes go too.
    #[prost(bool, tag = "280")]
    pub deletes_volumes: bool,
    /// For an upgrade of the default groups: the additional groups that follow them.
    #[prost(message, repeated, tag = "281")]
    pub further_groups: Vec<NodeGroupId>,
    /// For a CA rotation: set if the cluster's other keys are replaced too.
    #[prost(message, optional, tag = "282")]
    pub all_keys: Option<crate::cluster::rotate::AllKeys>,
}

/// The state to which a restore brings a cluster.
#[derive(Clone, Copy, Debug)]
pub struct RestoreTarget<'a> {
    /// The source of its data.
    pub snapshot: &'a crate::snapshot::Snapshot,
    /// See [`Operation::restore_zone`].
    pub zone: Option<&'a str>,
}

/// The object of an operation. Operations on the same object run in sequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// The cluster itself.
    Cluster,
    /// One of its containers.
    Container(ContainerId),
    /// One of its workloads.
    Workload(WorkloadId),
}

impl Operation {
    /// Returns the operation's object.
    pub fn subject(&self) -> Subject {
        match (self.container, self.workload) {
            (Some(container), _) => Subject::Container(container),
            (None, Some(workload)) => Subject::Workload(workload),
            (None, None) => Subject::Cluster,
        }
    }
    /// Returns whether the operation has not ended.
    pub fn open(&self) -> bool {
        self.state() == State::Open
    }
    /// Returns the number of attempts that count against the retry budget. Each batch has its own budget.
    pub fn attempts(&self) -> u32 {
        self.begun().saturating_sub(self.roll.as_ref().map_or(0, |roll| roll.spent))
    }
    /// Returns the total number of attempts of all steps.
    fn begun(&self) -> u32 {
        self.steps.iter().fold(0, |sum, step| sum.saturating_add(step.attempts))
    }
    /// Returns whether a user has paused the operation.
    pub fn paused(&self) -> bool {
        self.roll.as_ref().is_some_and(|roll| roll.paused)
    }
    /// Returns the most recent failed attempt.
    pub fn last_failed_attempt(&self) -> Option<&FailedAttempt> {
        self.steps.iter().filter_map(|step| step.troubles.last()).max_by_key(|trouble| trouble.at_ms)
    }
    /// Returns the end of the current backoff, in milliseconds of log time; 0 if there is none.
    pub fn retry_ms(&self) -> u64 {
        self.steps.iter().map(|step| step.retry_ms).max().unwrap_or_default()
    }
    /// Returns the step that was begun and not ended, if any.
    pub fn open_step(&self) -> Option<&Step> {
        self.steps.iter().rev().find(|step| step.outcome() == StepOutcome::Begun)
    }
}

/// The kind of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum Kind {
    /// Creates a cluster.
    ClusterCreate = 0,
    /// Updates a cluster.
    ClusterUpdate = 1,
    /// Removes a cluster.
    ClusterDelete = 2,
    /// Creates a container (without starting it).
    ContainerCreate = 3,
    /// Starts a container.
    ContainerStart = 4,
    /// Stops a container.
    ContainerStop = 5,
    /// Pauses a container.
    ContainerPause = 6,
    /// Unpauses a container.
    ContainerUnpause = 7,
    /// Restarts a container, at most once.
    ContainerReboot = 8,
    /// Deletes a container.
    ContainerDelete = 9,
    /// Runs a command in a container, at most once.
    ContainerExecute = 10,
    /// Resizes a node group, optionally removing named nodes.
    ClusterResize = 11,
    /// Upgrades a cluster's nodes to another template, in batches.
    ClusterUpgrade = 12,
    /// Rotates a cluster's CAs and credentials.
    ClusterRotate = 13,
    /// Replaces a node that has failed.
    ClusterHeal = 14,
    /// Gives a cluster another spec, and replaces the nodes that differ from it.
    ClusterChange = 15,
    /// Replaces all masters with ones that start from a snapshot.
    ClusterRestore = 16,
    /// Brings a container's replicas in line with its spec, one at a time.
    ContainerUpdate = 17,
    /// Creates a container's lost replicas again.
    ContainerHeal = 18,
    /// Deletes all servers of a cluster, and keeps its state.
    ClusterHibernate = 19,
    /// Gives a hibernated cluster new servers.
    ClusterWake = 20,
    /// Creates a node group.
    NodeGroupCreate = 80,
    /// Updates a node group.
    NodeGroupUpdate = 81,
    /// Removes a node group with its nodes.
    NodeGroupDelete = 82,
    /// Rotates a cluster's credentials, keeping its CAs.
    ClusterCredentials = 83,
    /// Creates a workload.
    WorkloadCreate = 100,
    /// Applies a new manifest to a workload.
    WorkloadUpdate = 101,
    /// Deletes a workload.
    WorkloadDelete = 102,
    /// Runs a command in one of a pod's containers: at most once.
    WorkloadExecute = 103,
}

impl Kind {
    /// Returns the display name, such as `container.start`.
    pub fn word(self) -> &'static str {
        match self {
            Self::ClusterCreate => "cluster.create",
            Self::ClusterUpdate => "cluster.update",
            Self::ClusterDelete => "cluster.delete",
            Self::ContainerCreate => "container.create",
            Self::ContainerStart => "container.start",
            Self::ContainerStop => "container.stop",
            Self::ContainerPause => "container.pause",
            Self::ContainerUnpause => "container.unpause",
            Self::ContainerReboot => "container.reboot",
            Self::ContainerDelete => "container.delete",
            Self::ContainerExecute => "container.execute",
            Self::ContainerUpdate => "container.update",
            Self::ContainerHeal => "container.heal",
            Self::ClusterResize => "cluster.resize",
            Self::ClusterUpgrade => "cluster.upgrade",
            Self::ClusterRotate => "cluster.rotate",
            Self::ClusterHeal => "cluster.heal",
            Self::ClusterChange => "cluster.change",
            Self::ClusterRestore => "cluster.restore",
            Self::ClusterHibernate => "cluster.hibernate",
            Self::ClusterWake => "cluster.wake",
            Self::NodeGroupCreate => "nodegroup.create",
            Self::NodeGroupUpdate => "nodegroup.update",
            Self::NodeGroupDelete => "nodegroup.delete",
            Self::ClusterCredentials => "cluster.credentials",
            Self::WorkloadCreate => "workload.create",
            Self::WorkloadUpdate => "workload.update",
            Self::WorkloadDelete => "workload.delete",
            Self::WorkloadExecute => "workload.execute",
        }
    }
    /// Returns whether this kind modifies an existing cluster, and so shows as `UPDATE_*`.
    pub fn updates(self) -> bool {
        self.rolls() || self.renews()
    }
    /// Returns whether this kind resizes a node group.
    pub fn resizes(self) -> bool {
        matches!(self, Self::ClusterUpdate | Self::ClusterResize)
    }
    /// Returns whether this kind creates, updates or deletes a node group.
    pub fn groups(self) -> bool {
        matches!(self, Self::NodeGroupCreate | Self::NodeGroupUpdate | Self::NodeGroupDelete)
    }
    /// Returns whether this kind rotates credentials.
    pub fn renews(self) -> bool {
        matches!(self, Self::ClusterRotate | Self::ClusterCredentials)
    }
    /// Returns whether this kind reconciles node groups with their specs.
    pub fn leads(self) -> bool {
        self.resizes() || self.groups()
    }
    /// Returns whether this kind may process nodes in batches.
    pub fn rolls(self) -> bool {
        self.leads()
            || self.concerns_hibernation()
            || matches!(
                self,
                Self::ClusterUpgrade | Self::ClusterHeal | Self::ClusterChange | Self::ClusterRestore
            )
    }
    /// Returns whether this kind hibernates or wakes a cluster.
    pub fn concerns_hibernation(self) -> bool {
        matches!(self, Self::ClusterHibernate | Self::ClusterWake)
    }
    /// Returns whether this kind is a deletion, which cannot be undone and so cannot be cancelled.
    pub fn removes(self) -> bool {
        matches!(
            self,
            Self::ClusterDelete | Self::ContainerDelete | Self::NodeGroupDelete | Self::WorkloadDelete
        )
    }
    /// Returns whether this kind runs a command and streams its output to the caller.
    pub fn executes(self) -> bool {
        matches!(self, Self::ContainerExecute | Self::WorkloadExecute)
    }
    /// Returns whether this kind must run at most once, so that an interrupted step ends as unknown instead
    /// of being repeated.
    pub fn at_most_once(self) -> bool {
        matches!(self, Self::ContainerReboot) || self.executes()
    }
}

/// The state of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum State {
    /// Accepted, not ended.
    Open = 0,
    /// Done.
    Succeeded = 1,
    /// Failed, with a reason.
    Failed = 2,
    /// Replaced by a later operation.
    Superseded = 3,
    /// An at-most-once operation whose outcome is not known.
    Unknown = 4,
    /// Cancelled by a user.
    Cancelled = 5,
}

impl State {
    /// Returns the display name.
    pub fn word(self) -> &'static str {
        match self {
            Self::Open => "OPEN",
            Self::Succeeded => "SUCCEEDED",
            Self::Failed => "FAILED",
            Self::Superseded => "SUPERSEDED",
            Self::Unknown => "UNKNOWN",
            Self::Cancelled => "CANCELLED",
        }
    }
}

/// One step of an operation: the intent to call a backend, and the result.
#[derive(Clone, PartialEq, Message)]
pub struct Step {
    /// The step's name, such as `network.create`; unique in its operation.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The deterministic name of the external resource.
    #[prost(string, tag = "2")]
    pub target: String,
    /// The epoch under which it was last begun.
    #[prost(uint64, tag = "3")]
    pub epoch: u64,
    /// The number of attempts.
    #[prost(uint32, tag = "4")]
    pub attempts: u32,
    /// The outcome of the last attempt.
    #[prost(enumeration = "StepOutcome", tag = "5")]
    pub outcome: i32,
    /// The external resource's ID.
    #[prost(string, optional, tag = "6")]
    pub external_id: Option<String>,
    /// A human-readable reason.
    #[prost(string, optional, tag = "7")]
    pub reason: Option<String>,
    /// The time after `begun_ms` during which the call may take effect, in milliseconds.
    #[prost(uint64, tag = "8")]
    pub effect_ms: u64,
    /// The start of the last attempt, in milliseconds of log time.
    #[prost(uint64, tag = "9")]
    pub begun_ms: u64,
    /// Log time of its end, in milliseconds.
    #[prost(uint64, optional, tag = "10")]
    pub ended_ms: Option<u64>,
    /// The kind of failure of the last attempt.
    #[prost(enumeration = "Failure", tag = "50")]
    pub failure: i32,
    /// The earliest next attempt, by any owner, in milliseconds of log time; 0 for no backoff.
    #[prost(uint64, tag = "51")]
    pub retry_ms: u64,
    /// The last [`MAX_FAILED_ATTEMPTS`] failed attempts.
    #[prost(message, repeated, tag = "52")]
    pub troubles: Vec<FailedAttempt>,
    /// Wall-clock time of `begun_ms`.
    #[prost(uint64, optional, tag = "60")]
    pub begun_wall_ms: Option<u64>,
    /// Wall-clock time of its end.
    #[prost(uint64, optional, tag = "61")]
    pub ended_wall_ms: Option<u64>,
    /// Says why the running attempt has not finished yet, once its owner has reported that.
    #[prost(string, optional, tag = "70")]
    pub progress: Option<String>,
}

/// The number of failed attempts that a step keeps.
pub const MAX_FAILED_ATTEMPTS: usize = 8;

/// A failed attempt of a step.
#[derive(Clone, PartialEq, Message)]
pub struct FailedAttempt {
    /// Log time at which it was reported, in milliseconds.
    #[prost(uint64, tag = "1")]
    pub at_ms: u64,
    /// The attempt number, from 1.
    #[prost(uint32, tag = "2")]
    pub attempt: u32,
    /// The owner's epoch.
    #[prost(uint64, tag = "3")]
    pub epoch: u64,
    /// The kind of failure.
    #[prost(enumeration = "Failure", tag = "4")]
    pub failure: i32,
    /// The backend's error message.
    #[prost(string, tag = "5")]
    pub reason: String,
    /// Wall-clock time at which it was reported.
    #[prost(uint64, optional, tag = "6")]
    pub wall_ms: Option<u64>,
}

/// The outcome of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum StepOutcome {
    /// Begun; whether it took effect is not known yet.
    Begun = 0,
    /// Done.
    Done = 1,
    /// Failed; the operation may try again.
    Failed = 2,
    /// The outcome is not known.
    Unknown = 3,
}

impl Record for Operation {
    const TABLE: u8 = table::OPERATION;
    fn key(&self) -> Vec<u8> {
        self.id.bytes().to_vec()
    }
    fn indexes(&self) -> Vec<(Index, Vec<u8>)> {
        let order = [self.cluster.bytes().as_slice(), &self.accepted.to_be_bytes(), &self.part.to_be_bytes()]
            .concat();
        let mut rows = vec![(Index::OperationByCluster, order.clone())];
        if self.open() {
            rows.push((Index::OperationOpenByCluster, order));
            if self.deadline_ms != 0 {
                rows.push((Index::OperationByDeadline, self.deadline_ms.to_be_bytes().to_vec()));
            }
        }
        if self.forget_ms != 0 {
            rows.push((Index::OperationByForget, self.forget_ms.to_be_bytes().to_vec()));
        }
        if !self.left.is_empty() {
            rows.push((Index::OperationByLeft, self.accepted.to_be_bytes().to_vec()));
        }
        rows
    }
}

impl Step {
    /// Returns whether the call may still take effect at log time `at_ms`: it has no definite outcome, and
    /// its effect time has not passed.
    pub fn may_still_act(&self, at_ms: u64) -> bool {
        let open = matches!(self.outcome(), StepOutcome::Begun | StepOutcome::Unknown);
        open && self.begun_ms.saturating_add(self.effect_ms) > at_ms
    }
}

impl StepOutcome {
    /// Returns the display name.
    pub fn word(self) -> &'static str {
        match self {
            Self::Begun => "begun",
            Self::Done => "done",
            Self::Failed => "failed",
            Self::Unknown => "unknown",
        }
    }
}
