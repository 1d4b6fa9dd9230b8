//! The wording of messages below [`Gate::PlainMessages`](crate::version::Gate). These texts are replicated
//! state: never edit them.

use crate::message::Message;

/// Returns the text of `message` at cluster versions 4 to 7.
#[expect(clippy::too_many_lines, reason = "one arm per message")]
pub(crate) fn text(message: &Message) -> String {
    match message {
        Message::Text(text) => text.clone(),
        Message::Exists { noun, id } => format!("there is a {noun} {id} already"),
        Message::RevisionChanged { current, expected } => {
            format!("it has changed: its revision is {current}, not {expected}; read it again")
        }
        Message::VersionNotRaised { needed, current } => {
            format!("this needs cluster version {needed}, it is {current}; raise it first")
        }
        Message::VersionLower { current } => format!("the cluster version is {current} and never comes down"),
        Message::NulCharacter => {
            "a name, or the id of a project, holds a zero character; leave it out".to_owned()
        }
        Message::OutcomeEvicted => "this request was sent again after its answer had been forgotten; nobody \
                                    can tell whether it was carried out"
            .to_owned(),
        Message::ProposerRemoved { member } => format!("member {member} was removed and may propose nothing"),
        Message::StaleIncarnation { member, incarnation } => {
            format!("member {member} has started again since: incarnation {incarnation}")
        }
        Message::ClusterAlreadyCreated { cluster, status } => {
            format!("cluster {cluster} is not to be made again: its status is {status}")
        }
        Message::TemplateHidden { template } => {
            format!("template {template} is hidden; no cluster can be made from it")
        }
        Message::ClusterQuotaExceeded { limit } => {
            format!("the project may have {limit} clusters and has them")
        }
        Message::NodeNotInCluster { cluster, node } => format!("cluster {cluster} has no machine {node}"),
        Message::NodeNotDue { node } => format!("machine {node} is not to be replaced now"),
        Message::NoNodeToReplace { operation } => {
            format!("operation {operation} has no machine left to replace")
        }
        Message::HealGroupMissing { group } => format!("node group {group} of the machine is not there"),
        Message::ResetForbidden => "only an administrator sets a status by hand".to_owned(),
        Message::ResetStatusInvalid { allowed } => format!("a status is set to one of {allowed}"),
        Message::GroupDeleting { group } => {
            format!("node group {group} is to go; delete it again, or make another one")
        }
        Message::MastersFixed => "the number of masters is fixed when a cluster is made".to_owned(),
        Message::RotationCasMissing => {
            "a rotation brings one authority for each purpose of the engine, with its key".to_owned()
        }
        Message::TlsDisabled => "the cluster works without TLS: it has no authority whose certificate could \
                                 be replaced"
            .to_owned(),
        Message::BatchSizeZero => "max_batch_size is at least 1".to_owned(),
        Message::CoeMismatch { cluster, template } => {
            format!("a cluster of the coe {cluster} cannot be led to a template of the coe {template}")
        }
        Message::DataKeyMissing => {
            "secrets are sealed under a data key that a key of the members wraps".to_owned()
        }
        Message::DataKeyChanged => {
            "the cluster has another data key by now; seal it under that one".to_owned()
        }
        Message::EncryptionKeyMismatch { active, used } => {
            format!(
                "the data keys of new clusters are wrapped by the members' key {active}, not by {used}; \
                 wrap it by that one"
            )
        }
        Message::CasMissing => {
            "a cluster has one authority for each purpose of its engine, with its key".to_owned()
        }
        Message::TrustorIncomplete => {
            "a trust is lent with a token, and with a password for its trustee".to_owned()
        }
        Message::EncryptionKeyChanged { expected, active } => {
            format!(
                "the members' key was {expected} and is {active} by now: somebody else replaces it; see: \
                 jeroboam secrets status"
            )
        }
        Message::RewrapInvalid { max } => {
            format!("data keys are wrapped by the key that is named, {max} at a time at most")
        }
        Message::SecretsChanged => "its secrets or the members' key have changed meanwhile".to_owned(),
        Message::CaWarningStale => "it was warned, or its secrets have changed meanwhile".to_owned(),
        Message::CaExpiring { when } => {
            format!(
                "its certificate authority {when}, with all that it has signed: rotate it, or move to \
                 another cluster"
            )
        }
        Message::PrivateKeyWithoutDataKey => {
            "a private key comes sealed, with the data key under which it is".to_owned()
        }
        Message::ContainerCoeUnsupported { coe } => {
            format!("containers need a cluster of swarm, swarm-mode or mesos, this one is {coe}")
        }
        Message::VolumeInUse { volume, container } => {
            format!("the volume {volume} is lent to container {container}")
        }
        Message::VolumesImmutable => {
            "the volumes of a container are decided when it is made; make another one".to_owned()
        }
        Message::ContainerAlreadyCreated { container } => format!("container {container} has been made"),
        Message::ContainerActionUnknown => {
            "a container can be started, stopped, paused, unpaused, rebooted, deleted, executed in".to_owned()
        }
        Message::CommandMissing => "an execute needs a command".to_owned(),
        Message::CinderVolumeNamed => "the volumes of this cluster are Cinder's, and each is one \
                                       container's: leave the name out"
            .to_owned(),
        Message::VolumeIdWithOptions => {
            "a volume that is named by its id has its size and its type: leave both out".to_owned()
        }
        Message::CinderVolumeSizeMissing => "the volumes of this cluster are Cinder's: each needs a size in \
                                             gigabytes, or the id of one that is there"
            .to_owned(),
        Message::VolumeIdUnsupported => "an id is that of a volume of Cinder, which the machines of a \
                                         cluster get where its template has the volume_driver cinder: leave \
                                         it out"
            .to_owned(),
        Message::VolumeTypeUnsupported => {
            "the volumes of this cluster are its engine's own, which have no type: leave it out".to_owned()
        }
        Message::VolumeIdInvalid { id } => {
            format!("{id:?} is not the id of a volume: 32 hexadecimal digits in small letters, with dashes")
        }
        Message::RetentionInvalid { min, max } => format!("from {min} to {max} events can be kept"),
        Message::TooManyFederationMembers { max } => format!("a federation has {max} members at most"),
        Message::NodeManaged { node } => {
            format!("node {node} is a machine of a cluster and changes with it only")
        }
        Message::GroupInvalid => "a further node group has a name and is not of masters".to_owned(),
        Message::GroupNameTaken { group } => format!("the cluster has a node group {group} already"),
        Message::TooManyGroups { max } => format!("a cluster has {max} node groups at most"),
        Message::DefaultGroup { group } => {
            format!("node group {group} came with the cluster and goes with it only")
        }
        Message::OperationExists { operation } => format!("there is an operation {operation} already"),
        Message::TooManyOperations { max, cluster } => {
            format!("{max} operations of cluster {cluster} wait already")
        }
        Message::TooManySteps { max } => format!("an operation has {max} steps at most"),
        Message::StepNotOpen { operation, step } => {
            format!("operation {operation} is at no step {step} of this epoch")
        }
        Message::StepOutcomeInvalid => "a step ends as done, failed or unknown".to_owned(),
        Message::FinalStateInvalid => "an owner ends an operation as succeeded, failed or unknown".to_owned(),
        Message::LeftoversWithoutForce => {
            "only a forced deletion ends and leaves something behind".to_owned()
        }
        Message::ForeignObservation => {
            "a report carries sightings of its own cluster and epoch only".to_owned()
        }
        Message::DeletionNotCancellable { operation } => {
            format!(
                "operation {operation} is a deletion: what it has removed does not come back, so it is not \
                 called off"
            )
        }
        Message::NotPausable { kind } => {
            format!("{kind} does not go batch by batch, so it cannot be paused; cancel it instead")
        }
        Message::OperationStillOpen { operation } => {
            format!("operation {operation} has not ended; it goes on by itself")
        }
        Message::ExecuteNotRetryable => {
            "the output of an execute goes to who asked for it; ask for a new one".to_owned()
        }
        Message::TrustorMissing => "a trust is lent to the cluster first, which takes the token of a user \
                                    of its project: let one ask for it again over REST"
            .to_owned(),
        Message::NewerOperation { newer } => {
            format!("operation {newer} came after it; only the last operation on a thing is done again")
        }
        Message::NoRollout { operation } => format!("operation {operation} does not work on machines"),
        Message::TooManyUnavailable { operation } => {
            format!("too many machines are out of service already for another batch of operation {operation}")
        }
        Message::RolloutFinished { operation } => format!("operation {operation} is done with its machines"),
        Message::StaleEpoch { epoch, cluster } => {
            format!(
                "epoch {epoch} of cluster {cluster} is over: somebody else owns it, or nobody, or it is gone"
            )
        }
        Message::SinkNameInvalid { max } => {
            format!("a sink's name is 1 to {max} letters, digits, '-', '_' and '.'")
        }
        Message::SinkLeaderChanged => "another leader delivers by now".to_owned(),
        Message::SinkCursorMoved { sink, cursor } => format!("the cursor of {sink} is {cursor} by now"),
        Message::SinkCursorInvalid => "a cursor moves forward, and not beyond the log".to_owned(),
        Message::SinkClosed { undelivered } => format!("{undelivered} events were not given to it"),
        Message::TemplateInUse => "clusters use this template: only its name, its tags, hidden, or public \
                                   from false to true may change, one of them at a time"
            .to_owned(),
        Message::WorkloadCoeUnsupported { coe } => {
            format!(
                "pods, services and replication controllers need a cluster of kubernetes or mesos, this one \
                 is {coe}"
            )
        }
        Message::WorkloadNameTaken { noun, name, namespace, workload } => {
            format!("there is a {noun} {name} in the namespace {namespace} already: {workload}")
        }
        Message::ManifestTooLarge { max } => format!("a manifest has {max} bytes at most"),
        Message::WorkloadRenamed { workload } => {
            format!("workload {workload} keeps its kind, its namespace and its name")
        }
        Message::NotAPod { noun } => format!("a {noun} runs nothing by itself"),
        Message::MountPathInvalid { path, max } => format!(
            "the mount_path {path:?} of a volume must be an absolute path below the root, without empty \
             parts, . and .., of {max} bytes at most"
        ),
        Message::VolumeNameInvalid { name, max } => {
            format!(
                "the name {name:?} of a volume must begin with a letter or a digit and go on with these, _, \
                 . and -, {max} at most"
            )
        }
        Message::ResizeOutOfBounds { group, count, min, max } => {
            let most = max.map_or_else(|| "any number of".to_owned(), |max| format!("at most {max}"));
            format!("node group {group} has at least {min} and {most} nodes, not {count}")
        }
        Message::BoundsInvalid { count, min, max } => {
            let most = max.map_or_else(|| "no upper bound".to_owned(), |max| format!("at most {max}"));
            format!("{count} nodes do not lie within the bounds: at least {min}, {most}")
        }
        Message::Leftovers { count: 1 } => "forced: 1 thing was left outside".to_owned(),
        Message::Leftovers { count } => format!("forced: {count} things were left outside"),
    }
}
