//! Commands: one message for each way in which the state can change.
//!
//! A log entry holds a [`Proposal`]: the actor, the deduplication keys and a command. Random values and times
//! are chosen before it is proposed. The prost tags in these modules are the format on disk and between
//! members: a tag is never reused, and a new command is written only after the cluster version that
//! introduces it is reached (`version`).

use prost::Message;

mod adoption;
mod catalog;
mod cluster;
mod cluster_secrets;
mod container;
mod event;
mod federation;
mod keypair;
mod ledger;
mod member;
mod node;
mod nodegroup;
mod observation;
mod operation;
mod ownership;
mod quota;
mod sink;
mod snapshot;
mod step;
mod template;
pub(crate) mod texts;
mod workload;

pub use adoption::{AdoptionMove, ClusterAdopt};
pub use catalog::{CatalogSet, FleetAdvance, FleetSet, WaveMember};
pub use cluster::{
    ClusterAccess, ClusterChange, ClusterCreate, ClusterCredentials, ClusterDelete, ClusterHeal,
    ClusterHibernation, ClusterProtect, ClusterReset, ClusterResize, ClusterRestore, ClusterResync,
    ClusterRotate, ClusterUpdate, ClusterUpgrade, ClustersDelete, HealthReport,
};
pub use cluster_secrets::{
    CaExpiryWarning, Reencrypted, Rewrapped, SecretsReseal, SecretsRotate, SpecEncrypt,
};
pub use container::{
    ContainerAct, ContainerCreate, ContainerHeal, ContainerRollout, ContainerSession, ContainerUpdate,
};
pub use event::EventsKeep;
pub use federation::{FederationChange, FederationSet};
pub use keypair::{KeyPairCreate, KeyPairDelete};
pub use ledger::{LedgerWrite, ProvisionerSecret, RowChange};
pub use member::{MemberDrain, MemberJoin, MemberRemove, MemberStarted, RaiseVersion};
pub use node::{NodeCreate, NodeDelete, NodeUpdate};
pub use nodegroup::{NodeGroupCreate, NodeGroupDelete, NodeGroupUpdate};
pub use observation::{ContainerObservation, HealthLapse, Lapsed, Observation, Observe, WorkloadObservation};
pub use operation::{Expire, OperationCancel, OperationEnd, OperationPause, OperationRetry};
pub use ownership::{Assign, Assignment, Balance, Pin, Release};
pub use quota::{QuotaDelete, QuotaImport, QuotaSet};
pub use sink::{SinkAdvance, SinkClose, SinkOpen};
pub use snapshot::{SnapshotCreate, SnapshotDelete, SnapshotProgress, SnapshotReport};
pub use step::{DelegatedTrust, StepBegin, StepEnd};
pub use template::{TemplateCreate, TemplateDelete, TemplateImport, TemplateUpdate};
pub use workload::{WorkloadCreate, WorkloadDelete, WorkloadExecute, WorkloadSession, WorkloadUpdate};

/// The payload of a log entry, or one part of a [`crate::bundle`], to which tag 6 belongs.
#[derive(Clone, PartialEq, Message)]
pub struct Proposal {
    /// Identifies the proposal, to deduplicate the member's own retries.
    #[prost(message, optional, tag = "1")]
    pub origin: Option<Origin>,
    /// The caller.
    #[prost(message, optional, tag = "2")]
    pub actor: Option<Actor>,
    /// The client's idempotency key, if it sent one.
    #[prost(message, optional, tag = "3")]
    pub key: Option<IdempotencyKey>,
    /// The proposer's wall clock, in Unix milliseconds. For display only, never for ordering or deadlines.
    #[prost(uint64, tag = "4")]
    pub wall_ms: u64,
    /// The cluster version a member must know to apply this.
    #[prost(uint32, tag = "5")]
    pub min_version: u32,
    /// The command.
    #[prost(
        oneof = "Command",
        tags = "16, 17, 18, 19, 20, 24, 25, 26, 32, 33, 34, 35, 40, 41, 42, 48, 49, 50, 51, 52, 53, 56, 57, \
                58, 60, 61, 62, 63, 64, 65, 66, 67, 68, 69, 70, 72, 73, 74, 75, 76, 80, 81, 82, 83, 84, 85, \
                86, 87, 88, 89, 90, 100, 101, 102, 103, 170, 171, 172, 220, 230, 231, 232, 233, 234, 235, \
                236, 237, 238, 240, 241, 250, 260, 261, 262, 270, 271, 280, 281"
    )]
    pub command: Option<Command>,
}

/// Identifies one proposal of one incarnation of a member.
#[derive(Clone, PartialEq, Message)]
pub struct Origin {
    /// The member.
    #[prost(uint64, tag = "1")]
    pub member: u64,
    /// The member's incarnation.
    #[prost(uint64, tag = "2")]
    pub incarnation: u64,
    /// The proposal's number within the incarnation, from 1.
    #[prost(uint64, tag = "3")]
    pub sequence: u64,
}

/// The caller on whose behalf a command runs.
#[derive(Clone, PartialEq, Message)]
pub struct Actor {
    /// Keystone project.
    #[prost(string, tag = "1")]
    pub project_id: String,
    /// Keystone user.
    #[prost(string, tag = "2")]
    pub user_id: String,
    /// The request's ID, `req-<uuid>`.
    #[prost(string, tag = "3")]
    pub request_id: String,
    /// Whether the policy lets this command see and change other projects' objects.
    #[prost(bool, tag = "4")]
    pub all_projects: bool,
    /// The client's global request ID; empty if it sent none.
    #[prost(string, tag = "90")]
    pub global_request_id: String,
    /// The limit for the resource that the command creates, if the project has no quota for it. `None`:
    /// unlimited. Ignored by all members below cluster version 6, so it may be written at any version.
    #[prost(uint32, optional, tag = "91")]
    pub default_quota: Option<u32>,
}

/// A client's idempotency key, with the digest of its request.
#[derive(Clone, PartialEq, Message)]
pub struct IdempotencyKey {
    /// The key as sent, at most 255 bytes; scoped to (project, user).
    #[prost(string, tag = "1")]
    pub key: String,
    /// SHA-256 over method, path, query and body.
    #[prost(bytes = "vec", tag = "2")]
    pub digest: Vec<u8>,
}

/// A change to the state.
#[derive(Clone, PartialEq, prost::Oneof)]
pub enum Command {
    /// Add a member and assign its number.
    #[prost(message, tag = "16")]
    MemberJoin(MemberJoin),
    /// Record a member's new incarnation, addresses and drivers.
    #[prost(message, tag = "17")]
    MemberStarted(MemberStarted),
    /// Begin or end draining a member.
    #[prost(message, tag = "18")]
    MemberDrain(MemberDrain),
    /// Remove a member permanently.
    #[prost(message, tag = "19")]
    MemberRemove(MemberRemove),
    /// Raise the cluster version.
    #[prost(message, tag = "20")]
    RaiseVersion(RaiseVersion),
    /// Assign clusters to members.
    #[prost(message, tag = "24")]
    Assign(Assign),
    /// Release a cluster from its owner.
    #[prost(message, tag = "25")]
    Release(Release),
    /// Pin a cluster to a member, or unpin it.
    #[prost(message, tag = "26")]
    Pin(Pin),
    /// Request a rebalance, or mark it as finished.
    #[prost(message, tag = "70")]
    Balance(Balance),
    /// Create a template.
    #[prost(message, tag = "32")]
    TemplateCreate(TemplateCreate),
    /// Update a template.
    #[prost(message, tag = "33")]
    TemplateUpdate(TemplateUpdate),
    /// Remove a template.
    #[prost(message, tag = "34")]
    TemplateDelete(TemplateDelete),
    /// Create a template with its original owner and timestamps.
    #[prost(message, tag = "35")]
    TemplateImport(TemplateImport),
    /// Create a cluster with its two default node groups and its create operation.
    #[prost(message, tag = "40")]
    ClusterCreate(ClusterCreate),
    /// Update a cluster.
    #[prost(message, tag = "41")]
    ClusterUpdate(ClusterUpdate),
    /// Delete a cluster: supersedes everything.
    #[prost(message, tag = "42")]
    ClusterDelete(ClusterDelete),
    /// Delete several clusters at once.
    #[prost(message, tag = "90")]
    ClustersDelete(ClustersDelete),
    /// Create a classic node row.
    #[prost(message, tag = "48")]
    NodeCreate(NodeCreate),
    /// Update a classic node row.
    #[prost(message, tag = "49")]
    NodeUpdate(NodeUpdate),
    /// Remove a classic node row.
    #[prost(message, tag = "50")]
    NodeDelete(NodeDelete),
    /// Cancel an operation.
    #[prost(message, tag = "51")]
    OperationCancel(OperationCancel),
    /// Retry a failed operation.
    #[prost(message, tag = "52")]
    OperationRetry(OperationRetry),
    /// Reset the status of a stuck cluster.
    #[prost(message, tag = "53")]
    ClusterReset(ClusterReset),
    /// Create a container.
    #[prost(message, tag = "56")]
    ContainerCreate(ContainerCreate),
    /// Update a container's record only.
    #[prost(message, tag = "57")]
    ContainerUpdate(ContainerUpdate),
    /// Start, stop, pause, unpause, reboot, delete or execute.
    #[prost(message, tag = "58")]
    ContainerAct(ContainerAct),
    /// Start retaining events for a sink.
    #[prost(message, tag = "60")]
    SinkOpen(SinkOpen),
    /// Record that events were delivered to a sink.
    #[prost(message, tag = "61")]
    SinkAdvance(SinkAdvance),
    /// Remove a sink.
    #[prost(message, tag = "62")]
    SinkClose(SinkClose),
    /// Set the event retention.
    #[prost(message, tag = "63")]
    EventsKeep(EventsKeep),
    /// Record that an owner is about to call a backend.
    #[prost(message, tag = "64")]
    StepBegin(StepBegin),
    /// Record the result of that call.
    #[prost(message, tag = "65")]
    StepEnd(StepEnd),
    /// End an operation.
    #[prost(message, tag = "66")]
    OperationEnd(OperationEnd),
    /// Record a batch of observations.
    #[prost(message, tag = "67")]
    Observe(Observe),
    /// Expire overdue operations and old idempotency keys.
    #[prost(message, tag = "68")]
    Expire(Expire),
    /// Mark the health of clusters that are no longer polled as unknown.
    #[prost(message, tag = "69")]
    HealthLapse(HealthLapse),
    /// Set a project's quota.
    #[prost(message, tag = "72")]
    QuotaSet(QuotaSet),
    /// Remove a project's quota.
    #[prost(message, tag = "73")]
    QuotaDelete(QuotaDelete),
    /// Create a quota with its original timestamps.
    #[prost(message, tag = "76")]
    QuotaImport(QuotaImport),
    /// Create a key pair.
    #[prost(message, tag = "74")]
    KeyPairCreate(KeyPairCreate),
    /// Remove a key pair.
    #[prost(message, tag = "75")]
    KeyPairDelete(KeyPairDelete),
    /// Resize a node group.
    #[prost(message, tag = "80")]
    ClusterResize(ClusterResize),
    /// Upgrade a cluster to another template.
    #[prost(message, tag = "81")]
    ClusterUpgrade(ClusterUpgrade),
    /// Rotate a cluster's CAs and credentials.
    #[prost(message, tag = "82")]
    ClusterRotate(ClusterRotate),
    /// Replace a failed node.
    #[prost(message, tag = "83")]
    ClusterHeal(ClusterHeal),
    /// Pause or resume an operation between batches.
    #[prost(message, tag = "84")]
    OperationPause(OperationPause),
    /// Create a node group.
    #[prost(message, tag = "85")]
    NodeGroupCreate(NodeGroupCreate),
    /// Update a node group.
    #[prost(message, tag = "86")]
    NodeGroupUpdate(NodeGroupUpdate),
    /// Remove a node group with its nodes.
    #[prost(message, tag = "87")]
    NodeGroupDelete(NodeGroupDelete),
    /// Rotate a cluster's credentials, keeping its CAs.
    #[prost(message, tag = "88")]
    ClusterCredentials(ClusterCredentials),
    /// Create, update or delete a federation.
    #[prost(message, tag = "89")]
    FederationSet(FederationSet),
    /// Create a workload.
    #[prost(message, tag = "100")]
    WorkloadCreate(WorkloadCreate),
    /// Replace a workload's manifest.
    #[prost(message, tag = "101")]
    WorkloadUpdate(WorkloadUpdate),
    /// Delete a workload.
    #[prost(message, tag = "102")]
    WorkloadDelete(WorkloadDelete),
    /// Run a command in a pod.
    #[prost(message, tag = "103")]
    WorkloadExecute(WorkloadExecute),
    /// Rewrap data keys with another encryption key.
    #[prost(message, tag = "170")]
    SecretsRotate(SecretsRotate),
    /// Replace a cluster's data key.
    #[prost(message, tag = "171")]
    SecretsReseal(SecretsReseal),
    /// See [`CaExpiryWarning`].
    #[prost(message, tag = "172")]
    CaExpiryWarning(CaExpiryWarning),
    /// Change a cluster's ledger.
    #[prost(message, tag = "220")]
    LedgerWrite(LedgerWrite),
    /// Change a running cluster.
    #[prost(message, tag = "230")]
    ClusterChange(ClusterChange),
    /// Replace a cluster's state with a snapshot.
    #[prost(message, tag = "231")]
    ClusterRestore(ClusterRestore),
    /// Record that a user has got a short-lived credential.
    #[prost(message, tag = "232")]
    ClusterAccess(ClusterAccess),
    /// Request a snapshot of a cluster's etcd.
    #[prost(message, tag = "233")]
    SnapshotCreate(SnapshotCreate),
    /// Request the deletion of a snapshot.
    #[prost(message, tag = "234")]
    SnapshotDelete(SnapshotDelete),
    /// Record an owner's work on a snapshot.
    #[prost(message, tag = "235")]
    SnapshotReport(SnapshotReport),
    /// Set a template's entry in the version catalog.
    #[prost(message, tag = "236")]
    CatalogSet(CatalogSet),
    /// Start, resume or stop a fleet upgrade.
    #[prost(message, tag = "237")]
    FleetSet(FleetSet),
    /// Count a fleet upgrade's results, and start its next wave.
    #[prost(message, tag = "238")]
    FleetAdvance(FleetAdvance),
    /// Encrypt a stored spec.
    #[prost(message, tag = "240")]
    SpecEncrypt(SpecEncrypt),
    /// Record an interactive command in a container.
    #[prost(message, tag = "241")]
    ContainerSession(ContainerSession),
    /// Bring a cluster's records in line with the cloud.
    #[prost(message, tag = "250")]
    ClusterResync(ClusterResync),
    /// Give a container a new spec, and replace its replicas.
    #[prost(message, tag = "260")]
    ContainerRollout(ContainerRollout),
    /// Create a container's lost replicas again.
    #[prost(message, tag = "261")]
    ContainerHeal(ContainerHeal),
    /// Record an interactive command in a pod.
    #[prost(message, tag = "262")]
    WorkloadSession(WorkloadSession),
    /// Store a running cluster of Magnum.
    #[prost(message, tag = "270")]
    ClusterAdopt(Box<ClusterAdopt>),
    /// Move an adopted cluster to another stage.
    #[prost(message, tag = "271")]
    AdoptionMove(AdoptionMove),
    /// Turn a cluster's deletion protection on or off.
    #[prost(message, tag = "280")]
    ClusterProtect(ClusterProtect),
    /// Hibernate a cluster, or wake it.
    #[prost(message, tag = "281")]
    ClusterHibernation(ClusterHibernation),
}
