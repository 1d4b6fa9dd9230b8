//! The inputs of a step on a cluster.

use drivers_core::Provisioned;
use model::{
    View, cluster,
    cluster_secrets::{self, ClusterSecrets, Trustor},
    node::{self, Node},
    nodegroup,
    operation::{self, Kind, Machine, Operation, Rollout},
    snapshot::{self, Snapshot},
    tables::Fault,
    template::{self, Template, TemplateSpec},
};

use crate::reconcile::cluster_view;

/// Inputs of a call besides the spec, read from the state after the intent was recorded.
#[derive(Clone, Debug, Default)]
pub(crate) struct Job {
    /// The nodes in the current batch.
    pub(super) batch: Vec<Machine>,
    /// The nodes of later batches.
    pub(super) waiting: Vec<Machine>,
    pub(super) is_first_batch: bool,
    /// A rollout without nodes, which has the sizes of the batches.
    pub(super) sizes: Rollout,
    /// The records of all nodes, if the operation may change nodes.
    pub(super) recorded: Vec<Node>,
    /// The recorded endpoint, if the operation may change nodes.
    pub(super) provisioned: Option<Provisioned>,
    /// The target template of an upgrade.
    pub(super) to: Option<TemplateSpec>,
    /// Whether it is a change to another number of masters.
    pub(super) changes_master_count: bool,
    /// Whether it stops all nodes.
    pub(super) hibernates: bool,
    /// Whether the cluster has got another template in its sleep.
    pub(super) was_upgraded_asleep: bool,
    /// The source of a restore or of a wake-up, or the one that a hibernation has taken.
    pub(super) snapshot: Option<Snapshot>,
    /// The zone that a restore names.
    pub(super) restore_zone: Option<String>,
    /// Whether a deletion includes the persistent volumes.
    pub(super) deletes_volumes: bool,
    /// Whether a CA rotation includes all other keys.
    pub(super) rotates_all_keys: bool,
    /// The generation of a rotation's credentials.
    pub(super) credentials: u64,
    /// The requester's token and the trustee's password, for creating a trust.
    pub(super) trustor: Option<Trustor>,
    /// Whether all members know deferred trusts.
    pub(super) may_defer_trust: bool,
    /// The cluster's secrets, if the operation involves its trusts.
    pub(super) cluster_secrets: Option<ClusterSecrets>,
}

impl Job {
    pub(super) fn has_deferred_trust(&self) -> bool {
        self.cluster_secrets.as_ref().is_some_and(|secrets| secrets.deferred_trust.is_some())
    }

    /// Returns the nodes of a batch that get their successors before they go.
    pub(super) fn surging<'a>(&self, batch: &'a [Machine]) -> &'a [Machine] {
        let count = batch.first().map_or(0, |first| self.sizes.surge_size(&first.group));
        batch.get(..count).unwrap_or(batch)
    }

    /// Reads the inputs of `operation` from `view`.
    pub(crate) fn read(view: &(impl View + ?Sized), operation: &Operation) -> Result<Self, Fault> {
        let Some(operation) = operation::query::by_id(view, operation.id)? else {
            return Ok(Self::default());
        };
        let to = match operation.template {
            Some(id) => template::query::by_id(view, id)?,
            None => None,
        };
        let trusts = operation.returns || passes_trust(operation.kind()) || changes_labels(operation.kind());
        let cluster_secrets =
            if trusts { cluster_secrets::query::of(view, operation.cluster)? } else { None };
        let changes_nodes = operation.kind().rolls();
        let cluster = if changes_nodes { cluster::query::by_id(view, operation.cluster)? } else { None };
        let recorded =
            if changes_nodes { node::query::of_cluster(view, operation.cluster)? } else { Vec::new() };
        let changes_master_count = match &operation.target {
            Some(target) => {
                let groups = nodegroup::query::of_cluster(view, operation.cluster)?;
                target.master_count != nodegroup::query::counts(&groups).masters
            }
            None => false,
        };
        let snapshot = match operation.snapshot {
            Some(id) => snapshot::by_id(view, operation.cluster, id)?,
            None => None,
        };
        let hibernates = operation.kind() == Kind::ClusterHibernate;
        let hibernation = cluster.as_ref().and_then(|cluster| cluster.hibernation.as_ref());
        let roll = operation.roll.unwrap_or_default();
        Ok(Self {
            hibernates,
            was_upgraded_asleep: hibernation.is_some_and(|hibernation| hibernation.is_upgraded),
            is_first_batch: roll.batches == 1,
            sizes: Rollout { paces: roll.paces, ..Rollout::new(roll.batch_max, Vec::new()) },
            batch: roll.batch,
            waiting: roll.waiting,
            recorded,
            provisioned: cluster.as_ref().and_then(cluster_view::provisioned),
            to: to.map(|Template { spec, .. }| TemplateSpec {
                image_id: operation.resolved_image.unwrap_or(spec.image_id),
                ..spec
            }),
            changes_master_count,
            snapshot,
            restore_zone: operation.restore_zone,
            deletes_volumes: operation.deletes_volumes,
            rotates_all_keys: operation.all_keys.is_some(),
            credentials: operation.credentials,
            trustor: operation.trustor,
            may_defer_trust: trusts && model::meta::cluster_version(view)? >= model::version::DEFERRED_TRUSTS,
            cluster_secrets,
        })
    }
}

/// Whether operations of this kind can turn on an add-on, and so need a trust that was deferred.
pub(crate) fn changes_labels(kind: Kind) -> bool {
    matches!(kind, Kind::ClusterUpgrade | Kind::ClusterChange | Kind::ClusterWake)
}

/// Whether operations of this kind pass the cluster's trust to its nodes.
pub(super) fn passes_trust(kind: Kind) -> bool {
    matches!(kind, Kind::ClusterCreate | Kind::ClusterCredentials)
}
