//! Changes to a running cluster: its flavors, its labels, the definition of a node group, or its number of
//! masters.
//!
//! The cluster keeps its spec until the change succeeds, so that healing and resizing never spread a spec
//! that has failed. Only the running operation sees the [`Target`]. The driver has selected the nodes that
//! differ from it, so a change back to the stored spec undoes one that has failed halfway.

use prost::Message;

use crate::{
    cluster::{
        Cluster, ClusterSpec, Status,
        create::{accepted, begin, set_group_status, timeout_ms},
        hibernation, protection,
        resolved::ResolvedIds,
        update::visible,
        upgrade::{ensure_idle, remaining},
    },
    command::ClusterChange,
    context::{CommandResult, Context, refuse, require_revision},
    id::OperationId,
    message,
    nodegroup::{self, NodeGroup, ROLE_MASTER, pace::Pace},
    operation::{self, Kind, Operation, Request, Rollout},
    outcome::Class,
    tables::Fault,
};

/// The key in a cluster's health that tells of nodes which differ from its settings.
pub const DIVERGENCE: &str = "warning.nodes";

/// Returns whether the owner has found nodes of an unfinished change or upgrade. The status tells that only
/// until the next operation.
pub fn has_diverged(cluster: &Cluster) -> bool {
    cluster.observed.as_ref().is_some_and(|observed| observed.health_reason.contains_key(DIVERGENCE))
}

/// Returns whether a change or an upgrade may have stopped halfway.
pub fn is_unfinished(cluster: &Cluster) -> bool {
    cluster.status() == Status::UpdateFailed || has_diverged(cluster)
}

/// The spec that a change asks for.
#[derive(Clone, PartialEq, Message)]
pub struct Target {
    /// Only its labels, their origin and version, and its flavors are used.
    #[prost(message, required, tag = "1")]
    pub spec: ClusterSpec,
    /// Only its flavors are used.
    #[prost(message, required, tag = "2")]
    pub resolved: ResolvedIds,
    /// The number of masters.
    #[prost(uint32, tag = "3")]
    pub master_count: u32,
    /// A group with other node labels and taints or, unless it is a default group, another flavor, image and
    /// labels.
    #[prost(message, optional, tag = "4")]
    pub group: Option<NodeGroup>,
}

impl Target {
    /// Returns the target that changes nothing.
    pub fn of(cluster: &Cluster, groups: &[NodeGroup]) -> Self {
        let spec = cluster.wanted.clone();
        let resolved = cluster.resolved.as_deref().cloned().unwrap_or_default();
        Self { spec, resolved, master_count: nodegroup::query::counts(groups).masters, group: None }
    }

    /// Edits the records of a cluster and its groups.
    pub fn apply(&self, cluster: &mut Cluster, groups: &mut [NodeGroup]) {
        let ClusterSpec { labels, own_labels, label_version, flavor_id, master_flavor_id, .. } =
            self.spec.clone();
        cluster.wanted = ClusterSpec {
            labels,
            own_labels,
            label_version,
            flavor_id,
            master_flavor_id,
            ..cluster.wanted.clone()
        };
        let ResolvedIds { flavor, master_flavor, .. } = self.resolved.clone();
        let resolved =
            ResolvedIds { flavor, master_flavor, ..cluster.resolved.as_deref().cloned().unwrap_or_default() };
        cluster.resolved = (resolved != ResolvedIds::default()).then(|| Box::new(resolved));
        for group in &mut *groups {
            if let Some(new) = self.group.clone().filter(|new| new.id == group.id) {
                let NodeGroup {
                    node_labels,
                    node_taints,
                    labels,
                    own_labels,
                    flavor_id,
                    resolved_flavor,
                    image_id,
                    resolved_image,
                    ..
                } = new;
                *group = NodeGroup { node_labels, node_taints, ..group.clone() };
                if !group.is_default {
                    *group = NodeGroup {
                        labels,
                        own_labels,
                        flavor_id,
                        resolved_flavor,
                        image_id,
                        resolved_image,
                        ..group.clone()
                    };
                }
            }
            if group.is_default {
                group.labels.clone_from(&self.spec.labels);
                (group.flavor_id, group.resolved_flavor) = if group.role == ROLE_MASTER {
                    group.node_count = self.master_count;
                    (self.spec.master_flavor_id.clone(), self.resolved.master_flavor.clone())
                } else {
                    (self.spec.flavor_id.clone(), self.resolved.flavor.clone())
                };
            }
        }
        if let Some(adoption) = &mut cluster.adoption {
            adoption.follow_labels(&cluster.wanted, groups);
        }
    }
}

/// Starts a change.
pub(crate) fn change(context: &mut Context<'_>, command: ClusterChange) -> CommandResult {
    let ClusterChange { id, expected_revision, operation, target, nodes, max_batch_size, warning } = command;
    let cluster = visible(context, id)?;
    require_revision(expected_revision, cluster.revision)?;
    operation::ensure_unused_id(context, operation)?;
    if max_batch_size == 0 {
        return refuse(Class::Invalid, "batch-empty", message::Message::BatchSizeZero);
    }
    if target.master_count.is_multiple_of(2) {
        return refuse(Class::Invalid, "masters-even", "the number of masters must be odd");
    }
    if cluster.is_asleep() {
        let done = store_asleep(context, &cluster, &target)?;
        context.warn(&cluster, warning.as_deref());
        return Ok(done);
    }
    let protection = target.spec.labels.get(protection::LABEL).cloned();
    let done = start(context, &cluster, target, &Rollout::new(max_batch_size, nodes), (operation, None))?;
    protection::store(context, &visible(context, id)?, protection.as_ref())?;
    context.warn(&cluster, warning.as_deref());
    Ok(done)
}

/// Changes a cluster that has no nodes to replace.
fn store_asleep(context: &mut Context<'_>, previous: &Cluster, target: &Target) -> CommandResult {
    let groups = nodegroup::query::of_cluster(context.tables, previous.id)?;
    if target.master_count != nodegroup::query::counts(&groups).masters {
        let message = "the number of masters of a hibernated cluster cannot change; wake it first";
        return refuse(Class::Conflict, "cluster-hibernated", message);
    }
    let mut cluster = previous.clone();
    store_groups(context, &mut cluster, target)?;
    hibernation::apply::store_settings(context, previous, cluster)
}

/// Resumes an unfinished change, starting with the interrupted batch.
pub(crate) fn retry(context: &mut Context<'_>, old: &Operation, id: OperationId) -> CommandResult {
    let cluster = visible(context, old.cluster)?;
    start(
        context,
        &cluster,
        old.target.clone().unwrap_or_default(),
        &old.roll.clone().unwrap_or_default(),
        (id, Some(old.id)),
    )
}

fn start(
    context: &mut Context<'_>,
    previous: &Cluster,
    target: Box<Target>,
    roll: &Rollout,
    (id, retry_of): (OperationId, Option<OperationId>),
) -> CommandResult {
    ensure_idle(previous)?;
    operation::ensure_capacity(context, previous)?;
    let nodes = roll.resume();
    let includes = |group: &NodeGroup| {
        let is_named = target.group.as_ref().map_or(group.is_default, |named| named.id == group.id);
        !group.leaves() && (is_named || nodes.iter().any(|node| node.group == group.name))
    };
    let groups = nodegroup::query::of_cluster(context.tables, previous.id)?;
    if !groups.iter().any(includes) {
        return refuse(
            Class::Missing,
            "nodegroup-missing",
            "the cluster has no such node group, or it is being deleted",
        );
    }
    let waiting = remaining(context, previous, roll, includes)?;
    // A change that sets the pace has that pace itself.
    let (mut changed, mut changed_groups) = (previous.clone(), groups.clone());
    target.apply(&mut changed, &mut changed_groups);
    let paces = Pace::of_groups(&changed.wanted, changed_groups.iter().filter(|group| includes(group)));
    let roll = Rollout { paces, ..Rollout::new(roll.batch_max, waiting) };
    let cluster = begin(context, previous, Status::UpdateInProgress, id);
    set_group_status(context, &cluster, Status::UpdateInProgress, None, includes)?;
    let request = Request::new(id, &cluster, Kind::ClusterChange, timeout_ms(&cluster.wanted));
    operation::accept(context, Request { retry_of, roll: Some(roll), target: Some(target), ..request })?;
    Ok(accepted(&cluster, id))
}

/// Stores the groups of a change that has succeeded, and edits the cluster.
pub(super) fn commit(
    context: &mut Context<'_>,
    cluster: &mut Cluster,
    operation: &Operation,
) -> Result<(), Fault> {
    let Some(target) = &operation.target else { return Ok(()) };
    let protection = cluster.wanted.labels.get(protection::LABEL).cloned();
    store_groups(context, cluster, target)?;
    protection::set(context, cluster, protection.as_ref())
}

/// Applies a target to a cluster, and stores its groups.
fn store_groups(context: &mut Context<'_>, cluster: &mut Cluster, target: &Target) -> Result<(), Fault> {
    let before = nodegroup::query::of_cluster(context.tables, cluster.id)?;
    let mut after = before.clone();
    target.apply(cluster, &mut after);
    for (previous, group) in before.iter().zip(after).filter(|(previous, group)| *previous != group) {
        nodegroup::apply::store(context, previous, group);
    }
    Ok(())
}
