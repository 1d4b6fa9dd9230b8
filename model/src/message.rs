//! Messages whose wording depends on the cluster version.
//!
//! The text of a refusal, an event or a status reason is replicated state, so all members must produce the
//! same bytes. `Display` gives the wording from [`Gate::PlainMessages`] on, and [`legacy::message`] the
//! wording before it. Apply must use [`Message::render`], never `Display`. Rewording any message, including a
//! [`Message::Text`], needs a new gate.

use std::fmt;

use uuid::Uuid;

use crate::{
    id::{ClusterId, ContainerId, NodeId, OperationId, TemplateId, WorkloadId},
    legacy,
    meta::Meta,
    version::{self, Gate},
};

/// A message for users, with its arguments. `Text` reads the same at every cluster version.
#[derive(Debug)]
pub(crate) enum Message {
    Text(String),
    Exists { noun: &'static str, id: Uuid },
    RevisionChanged { current: u64, expected: u64 },
    VersionNotRaised { needed: u32, current: u32 },
    VersionLower { current: u32 },
    NulCharacter,
    OutcomeEvicted,
    ProposerRemoved { member: u64 },
    StaleIncarnation { member: u64, incarnation: u64 },
    ClusterAlreadyCreated { cluster: ClusterId, status: &'static str },
    TemplateHidden { template: TemplateId },
    ClusterQuotaExceeded { limit: u32 },
    NodeNotInCluster { cluster: ClusterId, node: NodeId },
    NodeNotDue { node: NodeId },
    NoNodeToReplace { operation: OperationId },
    HealGroupMissing { group: String },
    ResetForbidden,
    ResetStatusInvalid { allowed: String },
    GroupDeleting { group: String },
    MastersFixed,
    RotationCasMissing,
    TlsDisabled,
    BatchSizeZero,
    CoeMismatch { cluster: String, template: String },
    DataKeyMissing,
    DataKeyChanged,
    EncryptionKeyMismatch { active: String, used: String },
    CasMissing,
    TrustorIncomplete,
    EncryptionKeyChanged { expected: String, active: String },
    RewrapInvalid { max: usize },
    SecretsChanged,
    CaWarningStale,
    CaExpiring { when: String },
    PrivateKeyWithoutDataKey,
    ContainerCoeUnsupported { coe: String },
    VolumeInUse { volume: String, container: ContainerId },
    VolumesImmutable,
    ContainerAlreadyCreated { container: ContainerId },
    ContainerActionUnknown,
    CommandMissing,
    CinderVolumeNamed,
    VolumeIdWithOptions,
    CinderVolumeSizeMissing,
    VolumeIdUnsupported,
    VolumeTypeUnsupported,
    VolumeIdInvalid { id: String },
    RetentionInvalid { min: u64, max: u64 },
    TooManyFederationMembers { max: usize },
    NodeManaged { node: NodeId },
    GroupInvalid,
    GroupNameTaken { group: String },
    TooManyGroups { max: usize },
    DefaultGroup { group: String },
    OperationExists { operation: OperationId },
    TooManyOperations { max: usize, cluster: ClusterId },
    TooManySteps { max: usize },
    StepNotOpen { operation: OperationId, step: String },
    StepOutcomeInvalid,
    FinalStateInvalid,
    LeftoversWithoutForce,
    ForeignObservation,
    DeletionNotCancellable { operation: OperationId },
    NotPausable { kind: &'static str },
    OperationStillOpen { operation: OperationId },
    ExecuteNotRetryable,
    TrustorMissing,
    NewerOperation { newer: OperationId },
    NoRollout { operation: OperationId },
    TooManyUnavailable { operation: OperationId },
    RolloutFinished { operation: OperationId },
    StaleEpoch { epoch: u64, cluster: ClusterId },
    SinkNameInvalid { max: usize },
    SinkLeaderChanged,
    SinkCursorMoved { sink: String, cursor: u64 },
    SinkCursorInvalid,
    SinkClosed { undelivered: u64 },
    TemplateInUse,
    WorkloadCoeUnsupported { coe: String },
    WorkloadNameTaken { noun: &'static str, name: String, namespace: String, workload: WorkloadId },
    ManifestTooLarge { max: usize },
    WorkloadRenamed { workload: WorkloadId },
    NotAPod { noun: &'static str },
    MountPathInvalid { path: String, max: usize },
    VolumeNameInvalid { name: String, max: usize },
    ResizeOutOfBounds { group: String, count: u32, min: u32, max: Option<u32> },
    BoundsInvalid { count: u32, min: u32, max: Option<u32> },
    Leftovers { count: usize },
}

impl Message {
    /// Returns the text in the wording of the cluster version in `meta`.
    pub(crate) fn render(&self, meta: &Meta) -> String {
        if Gate::PlainMessages.is_open(version::of(meta)) {
            self.to_string()
        } else {
            legacy::message::text(self)
        }
    }
}

impl From<String> for Message {
    fn from(text: String) -> Self {
        Self::Text(text)
    }
}

impl From<&str> for Message {
    fn from(text: &str) -> Self {
        Self::Text(text.to_owned())
    }
}

impl fmt::Display for Message {
    #[expect(clippy::too_many_lines, reason = "one arm per message")]
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(text) => f.write_str(text),
            Self::Exists { noun, id } => write!(f, "{noun} {id} already exists"),
            Self::RevisionChanged { current, expected } => {
                write!(
                    f,
                    "the object has changed: its revision is {current}, not {expected}; fetch it again and \
                     retry"
                )
            }
            Self::VersionNotRaised { needed, current } => {
                write!(
                    f,
                    "this request needs cluster version {needed}, but it is {current}; run `jeroboam \
                     upgrade finalize`"
                )
            }
            Self::VersionLower { current } => {
                write!(f, "the cluster version is {current} and cannot be lowered")
            }
            Self::NulCharacter => f.write_str("names and project IDs must not contain a NUL character"),
            Self::OutcomeEvicted => f.write_str(
                "the request was resent after its result had expired, so its outcome is unknown; check the \
                 object before retrying",
            ),
            Self::ProposerRemoved { member } => {
                write!(f, "member {member} was removed from the Raft group and cannot propose writes")
            }
            Self::StaleIncarnation { member, incarnation } => {
                write!(f, "member {member} has since restarted as incarnation {incarnation}")
            }
            Self::ClusterAlreadyCreated { cluster, status } => {
                write!(f, "cannot retry the creation of cluster {cluster}: its status is {status}")
            }
            Self::TemplateHidden { template } => {
                write!(f, "cannot create a cluster from template {template}: it is hidden")
            }
            Self::ClusterQuotaExceeded { limit } => {
                write!(
                    f,
                    "quota exceeded for Cluster: the limit is {limit}; delete a cluster or raise the quota"
                )
            }
            Self::NodeNotInCluster { cluster, node } => write!(f, "cluster {cluster} has no node {node}"),
            Self::NodeNotDue { node } => write!(f, "node {node} is not due for replacement"),
            Self::NoNodeToReplace { operation } => {
                write!(f, "cannot retry operation {operation}: it has no node left to replace")
            }
            Self::HealGroupMissing { group } => {
                write!(f, "cannot replace the node: its node group {group} no longer exists")
            }
            Self::ResetForbidden => f.write_str("only an administrator may reset the status of a cluster"),
            Self::ResetStatusInvalid { allowed } => write!(f, "the status must be one of {allowed}"),
            Self::GroupDeleting { group } => {
                write!(
                    f,
                    "node group {group} is marked for deletion; retry the deletion, or create another node \
                     group"
                )
            }
            Self::MastersFixed => {
                f.write_str("the number of masters cannot be changed after the cluster is created")
            }
            Self::RotationCasMissing => {
                f.write_str("a CA rotation needs a certificate and a key for each CA that the COE uses")
            }
            Self::TlsDisabled => f.write_str("cannot rotate the CA: the cluster has TLS disabled"),
            Self::BatchSizeZero => f.write_str("max_batch_size must be at least 1"),
            Self::CoeMismatch { cluster, template } => {
                write!(f, "cannot upgrade: the cluster's COE is {cluster} but the template's is {template}")
            }
            Self::DataKeyMissing => {
                f.write_str("secrets must be encrypted with a data key that is wrapped by the encryption key")
            }
            Self::DataKeyChanged => f.write_str("the cluster's data key has changed; retry the request"),
            Self::EncryptionKeyMismatch { active, used } => {
                write!(
                    f,
                    "the data key is wrapped by encryption key {used}, but the active key is {active}; see \
                     `jeroboam secrets status`"
                )
            }
            Self::CasMissing => {
                f.write_str("a cluster needs a certificate and a key for each CA that its COE uses")
            }
            Self::TrustorIncomplete => f.write_str(
                "creating a Keystone trust needs the trustor's token and a password for the trustee",
            ),
            Self::EncryptionKeyChanged { expected, active } => {
                write!(
                    f,
                    "another rotation changed the encryption key from {expected} to {active}; see `jeroboam \
                     secrets status`"
                )
            }
            Self::RewrapInvalid { max } => {
                write!(
                    f,
                    "a key rotation takes at most {max} data keys at a time, each wrapped by the new \
                     encryption key"
                )
            }
            Self::SecretsChanged => {
                f.write_str("the cluster's secrets or the encryption key changed during re-encryption; retry")
            }
            Self::CaWarningStale => {
                f.write_str("the CA expiry warning was already issued, or the cluster's secrets have changed")
            }
            Self::CaExpiring { when } => write!(
                f,
                "the cluster's CA {when}, which invalidates all certificates that it signed; rotate the CA, \
                 or migrate to a new cluster"
            ),
            Self::PrivateKeyWithoutDataKey => {
                f.write_str("an encrypted private key and its data key must be given together")
            }
            Self::ContainerCoeUnsupported { coe } => {
                write!(
                    f,
                    "containers need a cluster with COE swarm, swarm-mode or mesos, but this one has {coe}"
                )
            }
            Self::VolumeInUse { volume, container } => {
                write!(f, "volume {volume} is in use by container {container}")
            }
            Self::VolumesImmutable => {
                f.write_str("the volumes of a container cannot be changed; create a new container")
            }
            Self::ContainerAlreadyCreated { container } => {
                write!(
                    f,
                    "cannot retry the creation of container {container}: it already exists in the engine"
                )
            }
            Self::ContainerActionUnknown => {
                f.write_str("the action must be one of start, stop, pause, unpause, reboot, delete, execute")
            }
            Self::CommandMissing => f.write_str("execute requires a command"),
            Self::CinderVolumeNamed => f.write_str(
                "this cluster uses Cinder volumes, which containers cannot share by name; omit the name",
            ),
            Self::VolumeIdWithOptions => {
                f.write_str("an existing volume already has a size and a type; omit both when giving an id")
            }
            Self::CinderVolumeSizeMissing => f.write_str(
                "this cluster uses Cinder volumes: give each a size in gigabytes, or the id of an existing \
                 volume",
            ),
            Self::VolumeIdUnsupported => f.write_str(
                "a volume id needs a cluster whose template has volume_driver cinder; omit the id",
            ),
            Self::VolumeTypeUnsupported => {
                f.write_str("this cluster uses the engine's local volumes, which have no type; omit the type")
            }
            Self::VolumeIdInvalid { id } => {
                write!(f, "invalid volume id {id:?}: expected a lowercase UUID with dashes")
            }
            Self::RetentionInvalid { min, max } => {
                write!(f, "the event retention and backlog must each be between {min} and {max}")
            }
            Self::TooManyFederationMembers { max } => {
                write!(f, "a federation may have at most {max} member clusters")
            }
            Self::NodeManaged { node } => {
                write!(
                    f,
                    "node {node} belongs to a cluster and cannot be changed directly; resize or delete the \
                     cluster instead"
                )
            }
            Self::GroupInvalid => {
                f.write_str("a new node group needs a name and cannot have the role master")
            }
            Self::GroupNameTaken { group } => write!(f, "node group {group} already exists in the cluster"),
            Self::TooManyGroups { max } => write!(f, "a cluster may have at most {max} node groups"),
            Self::DefaultGroup { group } => {
                write!(f, "cannot delete default node group {group}; it is deleted with its cluster")
            }
            Self::OperationExists { operation } => write!(f, "operation {operation} already exists"),
            Self::TooManyOperations { max, cluster } => {
                write!(
                    f,
                    "cluster {cluster} already has {max} open operations; retry when some have finished"
                )
            }
            Self::TooManySteps { max } => write!(f, "an operation may have at most {max} steps"),
            Self::StepNotOpen { operation, step } => {
                write!(f, "operation {operation} has no open step {step} in this epoch")
            }
            Self::StepOutcomeInvalid => f.write_str("the outcome of a step must be done, failed or unknown"),
            Self::FinalStateInvalid => {
                f.write_str("the final state of an operation must be succeeded, failed or unknown")
            }
            Self::LeftoversWithoutForce => {
                f.write_str("only a successful forced deletion may report leftover resources")
            }
            Self::ForeignObservation => {
                f.write_str("the observation in a report must be for the same cluster and epoch")
            }
            Self::DeletionNotCancellable { operation } => {
                write!(f, "cannot cancel operation {operation}: a deletion cannot be undone")
            }
            Self::NotPausable { kind } => {
                write!(f, "cannot pause {kind}: it does not run in batches; cancel it instead")
            }
            Self::OperationStillOpen { operation } => {
                write!(f, "cannot retry operation {operation}: it is still in progress")
            }
            Self::ExecuteNotRetryable => f.write_str(
                "cannot retry an execute, because its output goes to the original caller; run the command \
                 again",
            ),
            Self::TrustorMissing => f.write_str(
                "the retry must create a Keystone trust: send it through the REST API as a user of the \
                 cluster's project",
            ),
            Self::NewerOperation { newer } => {
                write!(
                    f,
                    "only the latest operation on an object can be retried, and operation {newer} is newer"
                )
            }
            Self::NoRollout { operation } => write!(f, "operation {operation} does not run in batches"),
            Self::TooManyUnavailable { operation } => {
                write!(
                    f,
                    "cannot start the next batch of operation {operation}: too many nodes are unavailable"
                )
            }
            Self::RolloutFinished { operation } => {
                write!(f, "operation {operation} has no nodes left to process")
            }
            Self::StaleEpoch { epoch, cluster } => {
                write!(
                    f,
                    "epoch {epoch} of cluster {cluster} is stale: the cluster was reassigned, released or \
                     deleted"
                )
            }
            Self::SinkNameInvalid { max } => {
                write!(f, "a sink name must be 1 to {max} letters, digits, '-', '_' or '.'")
            }
            Self::SinkLeaderChanged => f.write_str("the leader changed during the delivery of events"),
            Self::SinkCursorMoved { sink, cursor } => {
                write!(f, "the cursor of sink {sink} has moved to {cursor}")
            }
            Self::SinkCursorInvalid => {
                f.write_str("a sink's cursor must move forward and stay within the log")
            }
            Self::SinkClosed { undelivered } => write!(f, "{undelivered} events were not delivered"),
            Self::TemplateInUse => f.write_str(
                "the template is in use by clusters: only name, tags, hidden, or public (to true) may \
                 change, one per request",
            ),
            Self::WorkloadCoeUnsupported { coe } => {
                write!(
                    f,
                    "pods, services and replication controllers need a cluster with COE kubernetes or \
                     mesos, but this one has {coe}"
                )
            }
            Self::WorkloadNameTaken { noun, name, namespace, workload } => {
                write!(f, "{noun} {name} already exists in namespace {namespace}: {workload}")
            }
            Self::ManifestTooLarge { max } => write!(f, "a manifest may have at most {max} bytes"),
            Self::WorkloadRenamed { workload } => {
                write!(f, "the kind, namespace and name of workload {workload} cannot be changed")
            }
            Self::NotAPod { noun } => write!(f, "cannot run a command in a {noun}; use one of its pods"),
            Self::MountPathInvalid { path, max } => write!(
                f,
                "invalid mount_path {path:?}: expected an absolute path other than /, of at most {max} \
                 bytes, without empty, . or .. components"
            ),
            Self::VolumeNameInvalid { name, max } => write!(
                f,
                "invalid volume name {name:?}: expected at most {max} letters, digits, '_', '.' or '-', \
                 starting with a letter or digit"
            ),
            Self::ResizeOutOfBounds { group, count, min, max } => {
                write!(f, "cannot resize node group {group} to {count} nodes: {}", bounds(*min, *max))
            }
            Self::BoundsInvalid { count, min, max } => {
                write!(f, "node_count {count} is out of bounds: {}", bounds(*min, *max))
            }
            Self::Leftovers { count: 1 } => f.write_str("forced deletion left 1 resource behind"),
            Self::Leftovers { count } => write!(f, "forced deletion left {count} resources behind"),
        }
    }
}

fn bounds(min: u32, max: Option<u32>) -> String {
    match max {
        Some(max) => format!("min_node_count is {min} and max_node_count is {max}"),
        None => format!("min_node_count is {min}"),
    }
}
