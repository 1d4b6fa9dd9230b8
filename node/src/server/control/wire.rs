//! The JSON messages of the control protocol. Field and variant names are part of the released format, in
//! which a cluster is a `bay`.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A request to a running member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "request", deny_unknown_fields)]
pub enum Request {
    /// Report the Raft group's status: [`Report`].
    Status {
        /// The maximum number of clusters to list.
        bays: u32,
    },
    /// Return a template's spec as Protocol Buffers in Base64, for the trial of `jeroboam doctor`.
    Template {
        /// Its name or ID; `None` for the newest public one for Kubernetes.
        template: Option<String>,
    },
    /// Create a join token: [`Invitation`].
    Token {
        /// The token's lifetime, in milliseconds.
        valid_ms: u64,
    },
    /// Make a learner a voter.
    Promote {
        /// The member's number.
        member: u64,
    },
    /// Make a voter a learner.
    Demote {
        /// The member's number.
        member: u64,
    },
    /// Replace a voter with a learner.
    Replace {
        /// The voter.
        old: u64,
        /// The learner.
        new: u64,
    },
    /// Remove a member permanently.
    Remove {
        /// The member's number.
        member: u64,
    },
    /// Record another peer address for a member.
    SetAddress {
        /// The member's number.
        member: u64,
        /// `host:port`.
        peer: String,
    },
    /// Transfer the leadership.
    Transfer {
        /// The new leader; `None` picks the most up-to-date member.
        to: Option<u64>,
    },
    /// Begin or end draining a member.
    Drain {
        /// The member's number.
        member: u64,
        /// `true` to begin, `false` to end.
        draining: bool,
    },
    /// Report the ownership map: [`api::map::Map`].
    Map,
    /// Report the moves that the leader would make: [`api::plan::Planned`].
    Plan {
        /// The scenario to plan for.
        question: Scenario,
        /// The maximum number of moves to list.
        limit: u32,
    },
    /// Start a rebalance and report its moves: [`api::plan::Planned`].
    Rebalance,
    /// Pin a cluster to a member, or unpin it: [`Pinned`].
    Pin {
        /// The cluster's name or ID.
        bay: String,
        /// The member; `None` unpins.
        member: Option<u64>,
    },
    /// List operations: [`OperationRow`]s.
    Operations {
        /// A cluster's name or ID, to list all its operations; `None` lists the open operations of all
        /// clusters.
        cluster: Option<String>,
        /// List only stuck operations.
        stuck: bool,
        /// The maximum number of operations.
        limit: u32,
    },
    /// One operation: [`OperationRow`].
    Operation {
        /// The operation's ID.
        id: String,
    },
    /// Cancel an operation: [`OperationRow`].
    Cancel {
        /// The operation's ID.
        id: String,
    },
    /// Pause an operation after its current batch, or resume it: [`OperationRow`].
    Pause {
        /// The operation's ID.
        id: String,
        /// `true` to pause, `false` to resume.
        paused: bool,
    },
    /// Retry an operation: the new one as an [`OperationRow`].
    Retry {
        /// The operation's ID.
        id: String,
    },
    /// Replace an open operation: the new one as an [`OperationRow`].
    Supersede {
        /// The operation's ID.
        id: String,
        /// The replacement.
        by: Successor,
    },
    /// Delete a cluster even if resources remain: the deletion as an [`OperationRow`].
    ForceDelete {
        /// The cluster's name or ID.
        cluster: String,
    },
    /// Override a cluster's status.
    ResetStatus {
        /// The cluster's name or ID.
        cluster: String,
        /// A Magnum status, such as `UPDATE_COMPLETE`.
        status: String,
        /// The reason to record.
        reason: String,
    },
    /// List orphaned resources: [`Orphans`].
    Orphans {
        /// The maximum number of forced deletions.
        limit: u32,
    },
    /// Report the master keys in use: [`EncryptionStatus`].
    Secrets,
    /// Rewrap all data keys with this member's first master key: [`Rotated`].
    SecretsRotate {
        /// Skip the check that all members have the key.
        unasked: bool,
    },
    /// Return this member's master keys: [`KeyFile`].
    SecretsExport,
    /// Give up the active master key, which no member has: [`Abandoned`].
    SecretsAbandon {
        /// The name of the key that takes its place.
        to: String,
        /// `false` only reports what would be lost.
        confirmed: bool,
    },
    /// List the templates with a label that has become reserved: [`AffectedTemplate`]s.
    AffectedTemplates,
    /// Give clusters new data keys: [`Reencryption`].
    SecretsReseal {
        /// A cluster's name or ID; `None` for all.
        bay: Option<String>,
    },
    /// List a cluster's events: [`EventPage`].
    Events(EventQuery),
    /// Raise the cluster version: [`Finalized`].
    FinalizeUpgrade,
    /// Take a snapshot and purge: [`SnapshotTaken`].
    Snapshot,
    /// Compute a digest of this member's state: [`Digest`](struct@Digest).
    Digest,
    /// Stream a backup. Only the control socket can carry the response.
    Backup,
    /// Fetch a member's Guru Meditation Report and metrics.
    Diagnostics {
        /// The member's number; `None` for the queried member.
        member: Option<u64>,
    },
    /// Reload this member's configuration, as SIGHUP does.
    Reload,
    /// Arm fault points.
    #[cfg(feature = "faults")]
    Fault {
        /// See [`crate::faults`].
        orders: String,
    },
    /// Disarm all fault points.
    #[cfg(feature = "faults")]
    FaultClear,
    /// List the armed fault points.
    #[cfg(feature = "faults")]
    Faults,
}

impl Request {
    /// Returns whether the request targets one specific member, which a client behind a load balancer cannot
    /// choose.
    pub(super) fn targets_one_member(&self) -> bool {
        matches!(
            self,
            Self::Snapshot
                | Self::Digest
                | Self::Reload
                | Self::SecretsExport
                | Self::SecretsAbandon { .. }
                | Self::SecretsRotate { .. }
                | Self::SecretsReseal { .. }
        )
    }
}

/// The operation that supersedes another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Successor {
    /// Resize the same node group to this count.
    Resize(u32),
    /// Delete the cluster.
    Delete,
}

/// The scenario of an ownership plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Scenario {
    /// The current state.
    Now,
    /// A full rebalance.
    Even,
    /// This member has failed.
    Without(u64),
    /// This member is draining.
    Drained(u64),
}

/// The result of pinning or unpinning.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pinned {
    /// The cluster's ID.
    pub bay: String,
    /// The reason why the pin is not in effect yet.
    pub remark: Option<String>,
}

/// A query for a cluster's events.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventQuery {
    /// The cluster's name or ID.
    pub bay: String,
    /// After this event.
    pub after: Option<String>,
    /// Only of this kind; empty: all.
    pub kind: String,
    /// The earliest time, in Unix milliseconds.
    pub since_ms: u64,
    /// The maximum number of events.
    pub limit: u32,
}

/// A response. `Debug` omits the result, which may be a secret.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reply {
    /// The request's result.
    Done(serde_json::Value),
    /// The reason why the request failed.
    Refused(String),
}

impl fmt::Debug for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Done(_) => f.write_str("Done(..)"),
            Self::Refused(reason) => f.debug_tuple("Refused").field(reason).finish(),
        }
    }
}

/// An empty result.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Empty {}

/// A join token for one new member.
#[derive(Clone, Serialize, Deserialize, derive_more::Debug)]
// Omits the token.
#[debug("Invitation({member:?}, {insecure:?}, ..)")]
pub struct Invitation {
    /// The token.
    pub token: String,
    /// The new member's number.
    pub member: u64,
    /// Whether members connect without TLS.
    pub insecure: bool,
}

/// The result of taking a snapshot.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct SnapshotTaken {
    /// The last log index in it.
    pub snapshot: u64,
    /// The last log index that was purged.
    pub purged: u64,
}

/// A digest of all rows of the state: equal on all members at the same index.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Digest {
    /// The log index it was taken at.
    pub index: u64,
    /// The digest, as text.
    pub digest: String,
}

/// The Raft group's status, as one member sees it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Report {
    /// The Raft group's ID.
    pub cluster: String,
    /// The queried member.
    pub asked: u64,
    /// The leader, if known.
    pub leader: Option<u64>,
    /// The current term.
    pub term: u64,
    /// The last entry in the state this was read from.
    pub applied: u64,
    /// The age of that state in milliseconds; `None` if the read was linearizable.
    pub stale_ms: Option<u64>,
    /// The last entry known to be committed.
    pub committed: u64,
    /// The last entry in the snapshot.
    pub snapshot: u64,
    /// The last purged entry.
    pub purged: u64,
    /// The queried member's release.
    pub program: String,
    /// All members.
    pub members: Vec<MemberRow>,
    /// The first clusters, up to the requested limit.
    pub bays: Vec<ClusterRow>,
    /// The total number of clusters.
    pub bays_total: u64,
    /// The progress of an upgrade; `None` from members of version 0.1.
    pub upgrade: Option<UpgradeStatus>,
    /// Why the asked member cannot serve requests; `None` if it can.
    pub unready: Option<String>,
    /// The active alarms, in words.
    #[serde(default)]
    pub alarms: Vec<String>,
    /// The conditions of all members that respond, the most urgent first. They include the alarms. `None`
    /// from members up to 0.3.0.
    pub conditions: Option<Vec<api::Condition>>,
    /// The age of the newest scheduled backup of those members, in seconds.
    pub newest_backup_s: Option<u64>,
    /// The names of the master keys that the asked member has in memory.
    #[serde(default)]
    pub master_keys: Vec<String>,
    /// The sets of voters of which each needs a majority: two in a joint configuration. Empty from older
    /// releases.
    #[serde(default)]
    pub voter_sets: Vec<Vec<u64>>,
}

/// The cluster version beside the one that the asked member supports.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct UpgradeStatus {
    /// The cluster version in force.
    pub cluster_version: u32,
    /// The newest one that the asked member supports.
    pub supported_version: u32,
    /// The members that do not support it yet.
    pub outdated_members: Vec<u64>,
}

/// The result of finalizing an upgrade.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Finalized {
    /// The cluster version before the request.
    pub previous_version: u32,
    /// The cluster version now.
    pub cluster_version: u32,
}

/// One member in a [`Report`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberRow {
    /// Its number.
    pub number: u64,
    /// Its name.
    pub name: String,
    /// Failure zone.
    pub zone: String,
    /// leader, follower, candidate, learner.
    pub role: String,
    /// Whether it votes.
    pub voter: bool,
    /// Whether it responded.
    pub reachable: bool,
    /// The last entry it applied.
    pub applied: Option<u64>,
    /// The number of entries by which it trails the most up-to-date member.
    pub lag: Option<u64>,
    /// The number of clusters that it owns.
    pub bays: u64,
    /// Whether it is draining.
    pub draining: bool,
    /// Its REST API address.
    pub api_address: String,
    /// Its peer address.
    pub peer_address: String,
    /// The number of times that it has started.
    pub incarnation: u64,
    /// Its enabled drivers.
    pub drivers: Vec<String>,
    /// Its release.
    pub program: String,
    /// Its clock's lead over the queried member's, in milliseconds; `None` if not reported.
    pub ahead_ms: Option<i64>,
    /// Why it cannot serve requests; `None` if it can, or did not say.
    pub unready: Option<String>,
}

/// One cluster in a [`Report`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterRow {
    /// Its id.
    pub id: String,
    /// Its name.
    pub name: String,
    /// Its project.
    pub project: String,
    /// The engine.
    pub coe: String,
    /// The provisioner.
    pub driver: String,
    /// Its Magnum status.
    pub phase: String,
    /// Whether the status is a failure.
    pub failed: bool,
    /// The owning member.
    pub owner: Option<u64>,
    /// The ownership epoch.
    pub epoch: Option<u64>,
    /// The reason for the status.
    pub reason: Option<String>,
}

/// Backend resources that no cluster owns.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Orphans {
    /// Forced deletions that left resources behind.
    pub left: Vec<OperationRow>,
    /// Resources tagged with unknown clusters.
    pub outside: api::orphans::Outside,
}

/// The progress of a rollout.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RolloutRow {
    /// The maximum number of nodes out of service at once; 0 for no limit.
    pub max_batch_size: u32,
    /// Whether the rollout is paused.
    pub paused: bool,
    /// The number of finished nodes.
    pub done: u32,
    /// The names of the nodes in the current batch.
    pub batch: Vec<String>,
    /// The number of waiting nodes.
    pub waiting: usize,
}

/// One operation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OperationRow {
    /// Its id.
    pub id: String,
    /// Its rollout, if it works on nodes.
    #[serde(default)]
    pub roll: Option<RolloutRow>,
    /// Its kind, such as `cluster.create`.
    pub kind: String,
    /// Its state, such as `OPEN`.
    pub state: String,
    /// The reason why it is stuck, if it is.
    pub stuck: Option<String>,
    /// Its cluster's id.
    pub cluster: String,
    /// Its cluster's name; empty if the cluster is deleted.
    pub name: String,
    /// The container that it acts on.
    pub container: Option<String>,
    /// The requesting user.
    pub user: String,
    /// Project of its cluster.
    pub project: String,
    /// The request's ID.
    pub request: String,
    /// The time since it was accepted, in milliseconds.
    pub age_ms: u64,
    /// Its duration in milliseconds; `None` while it is open.
    pub took_ms: Option<u64>,
    /// The time until its deadline, in milliseconds; 0 once that has passed.
    pub left_ms: u64,
    /// The number of attempts across its steps.
    pub attempts: u32,
    /// The time until the next attempt, in milliseconds.
    pub retry_in_ms: Option<u64>,
    /// The reason for its outcome, or its last error.
    pub reason: Option<String>,
    /// The kind of that failure.
    pub failure: Option<String>,
    /// The operation that it retries.
    pub retry_of: Option<String>,
    /// Its steps.
    pub steps: Vec<StepRow>,
    /// The resources that it left behind.
    pub left: Vec<LeftoverRow>,
}

/// One step of an [`OperationRow`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepRow {
    /// Its name.
    pub name: String,
    /// The name of the backend resource that it acts on.
    pub target: String,
    /// Its outcome.
    pub outcome: String,
    /// The number of attempts.
    pub attempts: u32,
    /// The epoch of the last attempt.
    pub epoch: u64,
    /// The backend's own id.
    pub external_id: Option<String>,
    /// The time since the last attempt began, in milliseconds.
    pub age_ms: u64,
    /// The failed attempts, oldest first.
    pub troubles: Vec<FailedAttemptRow>,
}

/// A failed attempt.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedAttemptRow {
    /// The attempt's number.
    pub attempt: u32,
    /// The time since it failed, in milliseconds.
    pub age_ms: u64,
    /// The kind of failure.
    pub failure: String,
    /// The backend's error message.
    pub reason: String,
}

/// A resource that a forced deletion left behind.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeftoverRow {
    /// Its type.
    pub what: String,
    /// Its name in the backend.
    pub name: String,
    /// The backend's own id.
    pub id: String,
}

/// The master keys in use.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EncryptionStatus {
    /// Every key that wraps a data key or that a member has.
    pub keys: Vec<KeyRow>,
    /// Members that did not respond.
    pub silent: Vec<u64>,
    /// Members without any key.
    pub keyless: Vec<u64>,
}

/// One master key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyRow {
    /// Its name.
    pub key: String,
    /// The number of data keys that it wraps.
    pub data_keys: u64,
    /// Whether it wraps new data keys.
    pub wraps: bool,
    /// The members that have it.
    pub members: Vec<u64>,
}

/// A member's master keys.
#[derive(Clone, Serialize, Deserialize, derive_more::Debug)]
#[debug("KeyFile({path:?}, ..)")]
pub struct KeyFile {
    /// The file that it has read them from; `None` for Barbican.
    pub path: Option<std::path::PathBuf>,
    /// The contents of a file with these keys.
    pub text: String,
}

/// The result of giving up a master key.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Abandoned {
    /// The lost key.
    pub from: String,
    /// The new key.
    pub to: String,
    /// The number of clusters whose secrets only the lost key opens.
    pub total: u64,
    /// The first of them, each with its ID, name and project.
    pub clusters: Vec<String>,
}

/// A template with a label whose name was the user's own in an earlier release.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AffectedTemplate {
    /// Its ID.
    pub id: String,
    /// Its name.
    pub name: String,
    /// Its project.
    pub project: String,
    /// The label's name.
    pub label: String,
    /// Whether new clusters refuse the value, if their driver honours the label.
    pub is_invalid: bool,
}

/// The result of a master key rotation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rotated {
    /// The previous key; empty if there was none.
    pub from: String,
    /// The new key.
    pub to: String,
    /// The number of rewrapped data keys.
    pub data_keys: u64,
}

/// The result of a data key rotation.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Reencryption {
    /// The number of clusters with a new data key.
    pub bays: u64,
    /// The clusters that failed, each with the reason.
    pub kept: Vec<String>,
}

/// One page of a cluster's events.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct EventPage {
    /// The cluster's ID.
    pub bay: String,
    /// The cluster's name, if known.
    pub name: String,
    /// Its events, in order.
    pub events: Vec<EventRow>,
    /// The cursor of the next page, if there may be one.
    pub more: Option<String>,
}

/// One event in a [`EventPage`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventRow {
    /// Its ID: the log index and its position in that entry.
    pub id: String,
    /// Wall clock, milliseconds since 1970.
    pub at_ms: u64,
    /// The object's type.
    pub object: String,
    /// The action, such as `created`.
    pub action: String,
    /// The object's id.
    pub object_id: String,
    /// The object's name.
    pub name: String,
    /// An action-specific detail.
    pub detail: String,
    /// pending, success, failure, unknown, or empty.
    pub verdict: String,
    /// The reason for the outcome.
    pub reason: Option<String>,
    /// The operation it belongs to.
    pub operation: Option<String>,
    /// The operation's kind.
    pub kind: String,
    /// The step's name.
    pub step: String,
    /// The attempt's number.
    pub attempt: u32,
    /// The requesting user.
    pub user: String,
    /// The request's ID.
    pub request: String,
    /// The member that reported it, or that an assignment is about; 0: none.
    pub member: u64,
    /// The ownership epoch; 0: none.
    pub epoch: u64,
}
