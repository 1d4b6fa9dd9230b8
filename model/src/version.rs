//! Cluster versions, which let members of different releases apply the same log.
//!
//! The *cluster version* is replicated. A command or field that older releases do not know is written only
//! once the cluster version says that every member knows it; such a proposal carries that number as its
//! `min_version`. Three rules keep members identical:
//!
//! * a member faults on an entry beyond its own [`VERSION`], because guessing would make its state diverge;
//! * all members refuse an entry beyond the *cluster* version, because some member may not know it;
//! * the cluster version is raised only when every member's record shows support for it, and is never
//!   lowered.
//!
//! A change to the behaviour of an existing command (a limit, a refusal, a message, an index row) makes
//! members diverge just as a new command does, but silently. It therefore gets a [`Gate`], and apply keeps
//! the old behaviour until the cluster version opens that gate. The golden logs in `tests/compat` catch a
//! change that has none.

use crate::{
    Change,
    cluster::Cluster,
    command::{Command, Proposal, RaiseVersion},
    context::{CommandResult, Context, Rejection, done, refuse},
    event::EventDraft,
    member::Member,
    message::Message,
    meta::Meta,
    outcome::Class,
    quota, record,
    tables::{Fault, View},
};

/// The newest cluster version this build knows. All changes between two releases share one.
pub const VERSION: u32 = 23;

/// The cluster version from which new clusters reserve resources for the system, open their masters' ports
/// to the workers, and give the Keystone webhook a certificate of its own.
pub const NODE_DEFAULTS: u32 = 23;

/// The cluster version from which a cluster's protection can change at once, and a deletion can include its
/// persistent volumes.
pub const DELETION_OPTIONS: u32 = 23;

/// The cluster version from which every owner can inspect a cluster's workloads for the console.
pub const INSPECTIONS: u32 = 23;

/// The cluster version from which labels set the [pace](crate::nodegroup::pace) of a roll, one upgrade can
/// include all groups, and node labels and taints change in place.
pub const ROLL_OPTIONS: u32 = 23;

/// The cluster version from which a cluster can [hibernate](crate::cluster::hibernation).
pub const HIBERNATION: u32 = 23;

/// The cluster version from which a rotation can replace all keys.
pub const KEY_ROTATION: u32 = 23;

/// The cluster version from which a container has a stop timeout, an update can add volumes, and logs can be
/// streamed to their present end.
pub const CONTAINER_OPTIONS: u32 = 23;

/// The cluster version from which a restore can name a zone.
pub const RESTORE_ZONES: u32 = 23;

/// The cluster version from which clusters and node groups record [their own labels](crate::cluster::own_labels).
pub const OWN_LABELS: u32 = 23;

/// The cluster version from which a cluster's trust can be [deferred](crate::cluster_secrets::DeferredTrust).
pub const DEFERRED_TRUSTS: u32 = 23;

/// The cluster version from which an adopted cluster records [the settings that its old driver has
/// ignored](crate::cluster::adoption::Ignored).
pub const IGNORED_SETTINGS: u32 = 23;

/// The cluster version from which clusters of Magnum are adopted.
pub const ADOPTION: u32 = 22;

/// The cluster version from which drained nodes leave load balancers. An older member would uncordon a node
/// without putting it back.
pub const LEAVES_BALANCERS: u32 = 22;

/// The cluster version from which the containers of every new Swarm cluster have a network of their own.
pub const CONTAINER_NETWORKS: u32 = 21;

/// The cluster version from which pods have sessions.
pub const POD_SESSIONS: u32 = 21;

/// The cluster version from which containers are updated and healed.
pub const ROLLOUTS: u32 = 20;

/// The cluster version from which a cluster's spec has versions of its own, and a node a zone.
pub const VERSIONED_SPECS: u32 = 18;

/// The cluster version of containers that serve, their streams, and encrypted specs.
pub const SERVING: u32 = 15;

/// The cluster version of an empty state, and the lowest that this build writes. Older builds were never
/// released; they stop with an error at the first entry of this version.
pub const FIRST: u32 = 4;

/// A change to the behaviour of apply that takes effect with a cluster version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Gate {
    /// The record of an unused join token does not keep the cluster version from being raised.
    InvitationsDoNotBlockRaise,
    /// Quotas limit every [`quota::Resource`], not only clusters.
    QuotasForAllResources,
    /// Resizes and node group changes are merged or queued ([`crate::nodegroup::change`]), and removed nodes
    /// are remembered.
    MergedGroupChanges,
    /// Commands may carry a warning, which becomes an event.
    Warnings,
    /// Refusals, events and reasons use the wording of the `message` module instead of that of
    /// `legacy::message`.
    PlainMessages,
    /// Node groups store their own backend ID, and `default-worker` may be created with an upper bound.
    Autoscaling,
    /// Auto-healing also covers clusters whose labels name Magnum's auto-healer.
    HealingWithoutAgent,
    /// A master can be replaced ([`crate::cluster::master`]), by auto-healing or by a resize that names it.
    MasterReplacement,
    /// Healing and the retry of an upgrade recognize failed nodes beyond their group's size.
    SurplusNodes,
    /// Operations, steps and assignments store the wall-clock time beside the log time.
    WallClockTimes,
    /// Clusters, node groups and upgrades store the IDs of the cloud resources that they name
    /// ([`crate::cluster::resolved`]).
    ResolvedIds,
    /// A running step stores its progress.
    StepProgress,
    /// Each finished batch restarts the timeout of its operation.
    TimeoutPerBatch,
    /// A failed change leaves its groups at the size that they have reached, and a failed creation is not
    /// repeated by other changes.
    ReachedSizes,
    /// An upgrade replaces the label `kube_tag` even if the user has set it.
    UpgradedKubeTag,
    /// The user who rotates a cluster's credentials becomes its `user_id`.
    RotationChangesUser,
    /// Containers store their exit code, and the state of their replicas, health checks and ports.
    ContainerDetails,
    /// A workload that the engine refuses to create is deleted.
    RefusedWorkloadsAreDeleted,
    /// The reason of an overdue operation says what it was waiting for.
    TimeoutsKeepTheirCause,
    /// One project neither halts nor delays a fleet upgrade, a cluster remembers its former trusts, and new
    /// clusters are told from old ones ([`Coverage`]).
    TenantIsolation,
    /// An entry may hold a [`crate::bundle`] of proposals.
    Bundles,
    /// New idempotency keys are listed in their project's queue instead of two indexes.
    KeyQueues,
    /// A paused container can be updated.
    PausedUpdates,
    /// A container keeps its former host ports until its update has succeeded.
    ReservedPorts,
    /// The event of an observation has a container's reason, or names the node that is not ready.
    ObservedReasons,
    /// An open execute does not count as a pending change of its container.
    ConcurrentExecutes,
    /// A dead master can be replaced while others are dead too, as long as etcd has its quorum.
    SeveralDeadMasters,
    /// A user can replace a master although an expired CA fails the polls, and refusals name the way to a
    /// restore.
    RequestsWithoutApi,
    /// A container on Mesos can publish ports, and its volumes are refused at the request.
    PortsOnMesos,
    /// A held cluster can be committed, as one must be that a backup from before its commit has brought back.
    CommitOfHeld,
    /// A label [protects](crate::cluster::protection) a cluster against deletion.
    DeletionProtection,
}

impl Gate {
    /// Returns whether the new behaviour applies at this cluster version.
    pub const fn is_open(self, cluster_version: u32) -> bool {
        let since = match self {
            Self::InvitationsDoNotBlockRaise => 5,
            Self::QuotasForAllResources => 6,
            Self::MergedGroupChanges | Self::Warnings => 7,
            Self::PlainMessages => 8,
            Self::Autoscaling | Self::HealingWithoutAgent | Self::MasterReplacement | Self::SurplusNodes => 9,
            Self::WallClockTimes => 11,
            Self::ResolvedIds
            | Self::StepProgress
            | Self::TimeoutPerBatch
            | Self::ReachedSizes
            | Self::UpgradedKubeTag
            | Self::RotationChangesUser => 12,
            Self::ContainerDetails | Self::RefusedWorkloadsAreDeleted => SERVING,
            Self::TimeoutsKeepTheirCause | Self::TenantIsolation => 16,
            Self::Bundles | Self::KeyQueues => crate::bundle::SINCE,
            Self::PausedUpdates | Self::ReservedPorts | Self::ObservedReasons | Self::ConcurrentExecutes => {
                21
            }
            Self::SeveralDeadMasters
            | Self::RequestsWithoutApi
            | Self::PortsOnMesos
            | Self::CommitOfHeld
            | Self::DeletionProtection => 23,
        };
        cluster_version >= since
    }
}

/// The clusters to which a restriction applies that came with cluster version 16.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Coverage {
    /// Those that were created at that version or later.
    #[default]
    New,
    /// All clusters.
    All,
    /// No cluster.
    None,
}

impl Coverage {
    /// Whether the restriction applies to this cluster.
    pub fn includes(self, view: &(impl View + ?Sized), cluster: &Cluster) -> Result<bool, Fault> {
        let is_new =
            |meta: Meta| Gate::TenantIsolation.is_open(of(&meta)) && cluster.serial > meta.old_clusters;
        Ok(self == Self::All || (self == Self::New && is_new(Meta::read(view)?)))
    }
}

/// Returns the cluster version recorded in `meta`.
pub fn of(meta: &Meta) -> u32 {
    meta.version.max(FIRST)
}

/// Returns the cluster version that a command needs, for its proposal's `min_version`.
pub fn needed(command: &Command) -> u32 {
    match command {
        Command::TemplateImport(_) | Command::QuotaImport(_) => 10,
        Command::LedgerWrite(_) => 13,
        Command::ClusterCreate(command) if command.spec.own_labels.is_some() => {
            OWN_LABELS.max(command.spec.label_version)
        }
        Command::NodeGroupCreate(command) if command.group.own_labels.is_some() => OWN_LABELS,
        Command::ClusterCreate(command) if command.spec.label_version > 0 => command.spec.label_version,
        Command::ClusterChange(command) if command.target.spec.label_version > 0 => {
            command.target.spec.label_version
        }
        Command::ClusterRotate(command) if command.all_keys.is_some() => KEY_ROTATION,
        Command::ClusterHibernation(_) => HIBERNATION,
        Command::ClusterProtect(_) => DELETION_OPTIONS,
        Command::ClusterDelete(command) if command.deletes_volumes => DELETION_OPTIONS,
        Command::ClustersDelete(command) if command.deletes.iter().any(|one| one.deletes_volumes) => {
            DELETION_OPTIONS
        }
        Command::ClusterUpgrade(command) if !command.further_groups.is_empty() => ROLL_OPTIONS,
        Command::ClusterRestore(command) if command.zone.is_some() => RESTORE_ZONES,
        Command::ClusterChange(_)
        | Command::ClusterRestore(_)
        | Command::ClusterAccess(_)
        | Command::SnapshotCreate(_)
        | Command::SnapshotDelete(_)
        | Command::SnapshotReport(_)
        | Command::CatalogSet(_)
        | Command::FleetSet(_)
        | Command::FleetAdvance(_) => 14,
        Command::ContainerCreate(command) if command.spec.stop_timeout_s.is_some() => CONTAINER_OPTIONS,
        Command::ContainerRollout(command) if command.target.spec.stop_timeout_s.is_some() => {
            CONTAINER_OPTIONS
        }
        Command::ContainerRollout(_) | Command::ContainerHeal(_) => ROLLOUTS,
        Command::ContainerCreate(command) if command.spec.has_process_settings() => ROLLOUTS,
        Command::ContainerCreate(command) if command.spec.is_extended() => SERVING,
        Command::ContainerUpdate(command) if command.spec.is_extended() => SERVING,
        Command::WorkloadCreate(command) if command.spec.envelope.is_some() => SERVING,
        Command::WorkloadUpdate(command) if command.spec.envelope.is_some() => SERVING,
        Command::SpecEncrypt(_) | Command::ContainerSession(_) => SERVING,
        Command::WorkloadSession(_) => POD_SESSIONS,
        Command::ClusterResync(_) => 16,
        Command::ClusterAdopt(command) => {
            let ignores =
                command.cluster.adoption.as_ref().is_some_and(|adoption| adoption.ignored.is_some());
            command.cluster.wanted.label_version.max(if ignores { IGNORED_SETTINGS } else { ADOPTION })
        }
        Command::AdoptionMove(_) => ADOPTION,
        _ => FIRST,
    }
}

/// Faults if the state or the entry needs a newer build.
pub(crate) fn supported(index: u64, meta: &Meta, proposal: &Proposal) -> Result<(), Fault> {
    let needed = of(meta).max(proposal.min_version);
    if needed > VERSION {
        return Err(Fault::TooNew { index, needed, supported: VERSION });
    }
    if proposal.command.is_none() {
        // prost drops unknown fields, so a command from a newer build decodes as `None`.
        return Err(Fault::TooNew { index, needed: needed.max(VERSION + 1), supported: VERSION });
    }
    Ok(())
}

/// Refuses a proposal that needs a higher cluster version.
pub(crate) fn ensure_raised(meta: &Meta, min_version: u32) -> Result<(), Rejection> {
    if min_version > of(meta) {
        let message = Message::VersionNotRaised { needed: min_version, current: of(meta) };
        return Err(Rejection::new(Class::Conflict, "version-not-raised", message));
    }
    Ok(())
}

/// Raises the cluster version.
pub(crate) fn raise(context: &mut Context<'_>, command: &RaiseVersion) -> CommandResult {
    let present = of(&context.meta);
    if command.version == present {
        return done(context.index);
    }
    if command.version < present {
        return refuse(Class::Conflict, "version-lower", Message::VersionLower { current: present });
    }
    let skip_invitations = Gate::InvitationsDoNotBlockRaise.is_open(present);
    for member in record::all::<Member>(context.tables)? {
        if member.version_max < command.version && !(skip_invitations && member.is_invitation()) {
            let message = format!(
                "member {} supports cluster version {} only; upgrade it first",
                member.number, member.version_max
            );
            return refuse(Class::Conflict, "member-too-old", message);
        }
    }
    if command.version > VERSION {
        return Err(
            Fault::TooNew { index: context.index, needed: command.version, supported: VERSION }.into()
        );
    }
    if Gate::QuotasForAllResources.is_open(command.version) && !Gate::QuotasForAllResources.is_open(present) {
        quota::counter::initialize(context.tables)?;
    }
    let had_specs = context.meta.containers > 0 || context.meta.workloads > 0;
    if (present + 1..=command.version).contains(&SERVING) && had_specs && !context.meta.wrapped_by.is_empty()
    {
        context.meta.plaintext_until = context.index;
    }
    if Gate::TenantIsolation.is_open(command.version) && !Gate::TenantIsolation.is_open(present) {
        context.meta.old_clusters = context.meta.clusters;
    }
    context.meta.version = command.version;
    context.changes.push(Change::Version);
    context.event(EventDraft::operators("version", command.version.to_string(), "raised"));
    done(context.index)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_above_the_cluster_version_is_refused_by_all_members() {
        let meta = Meta { version: FIRST, ..Meta::default() };
        assert!(ensure_raised(&meta, FIRST).is_ok());
        assert_eq!(
            ensure_raised(&meta, FIRST + 1).map_err(|refusal| refusal.code),
            Err("version-not-raised")
        );
        assert_eq!(of(&Meta::default()), FIRST);
    }
}
