//! Rolling upgrades to another template, masters first. Additional node groups are upgraded afterwards, one
//! by one.
//!
//! The cluster keeps its old template until the upgrade succeeds, and references both so that neither can be
//! deleted. Labels inherited from the old template take the new template's values; the cluster's
//! [own labels](super::own_labels) stay.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    catalog,
    cluster::{
        Cluster, ClusterSpec, Status,
        create::{accepted, begin, set_group_status, timeout_ms},
        master,
        own_labels::{self, OwnLabels},
        resize::{ensure_not_deleting, group},
        update::visible,
    },
    command::ClusterUpgrade,
    context::{Abort, CommandResult, Context, check_revision, refuse},
    id::{OperationId, TemplateId},
    message::Message,
    node,
    nodegroup::{self, NodeGroup, removal},
    operation::{self, Kind, Machine, Operation, Request, Rollout},
    outcome::Class,
    record,
    tables::Fault,
    template::{self, Template, TemplateSpec},
    version::{self, Gate, OWN_LABELS},
};

/// The group that an upgrade names, and its new template and image.
struct Target<'a> {
    group: &'a NodeGroup,
    template: TemplateId,
    resolved_image: Option<String>,
}

/// Starts an upgrade.
pub(crate) fn upgrade(context: &mut Context<'_>, command: &ClusterUpgrade) -> CommandResult {
    let cluster = visible(context, command.id)?;
    check_revision(command.expected_revision, cluster.revision)?;
    operation::ensure_unused_id(context, command.operation)?;
    if command.max_batch_size == 0 {
        return refuse(Class::Invalid, "batch-empty", Message::BatchSizeZero);
    }
    let group = group(context, &cluster, command.group)?;
    let template = validate(context, &cluster, &group, command.template)?;
    if template.id != cluster.template_id {
        catalog::apply::ensure_not_expired(context, template.id)?;
    }
    let waiting = machines(context, &cluster, &group)?;
    // Nodes are compared with the target by their image's text, so a name and its ID would count as two
    // images.
    let resolved_image = if group.resolved_image.is_some() { command.resolved_image.clone() } else { None };
    let target = Target { group: &group, template: template.id, resolved_image };
    let roll = Rollout::new(command.max_batch_size, waiting);
    let done = start(context, &cluster, target, roll, command.operation, None)?;
    context.warn(&cluster, command.warning.as_deref());
    Ok(done)
}

/// Resumes an unfinished upgrade, starting with the interrupted batch.
pub(crate) fn retry(context: &mut Context<'_>, old: &Operation, id: OperationId) -> CommandResult {
    let cluster = visible(context, old.cluster)?;
    let group = group(context, &cluster, old.group)?;
    let template = validate(context, &cluster, &group, old.template.unwrap_or(cluster.template_id))?;
    let roll = old.roll.clone().unwrap_or_default();
    let waiting = if context.is_open(Gate::SurplusNodes) {
        remaining(context, &cluster, &roll, |other| is_target(&group, other))?
    } else {
        roll.resume()
    };
    let target = Target { group: &group, template: template.id, resolved_image: old.resolved_image.clone() };
    start(context, &cluster, target, Rollout::new(roll.batch_max, waiting), id, Some(old.id))
}

/// Returns the nodes that the retry of `roll` works on.
///
/// The failed attempt may have left unready nodes that it does not list: a master's new server, or a worker
/// beyond the group's size. They count as unavailable, so no batch would ever start unless they are part of
/// the rollout.
pub(super) fn remaining(
    context: &Context<'_>,
    cluster: &Cluster,
    roll: &Rollout,
    includes: impl Fn(&NodeGroup) -> bool,
) -> Result<Vec<Machine>, Fault> {
    let nodes = node::query::of_cluster(context.tables, cluster.id)?;
    let groups = nodegroup::query::of_cluster(context.tables, cluster.id)?;
    let mut machines = Vec::new();
    for machine in roll.resume() {
        machines.push(master::successor(&machine, &nodes).unwrap_or(machine));
    }
    for group in groups.iter().filter(|group| includes(group)) {
        let surplus = removal::failed_surplus(group, &nodes);
        machines.extend(surplus.into_iter().filter_map(Machine::of));
    }
    let mut listed = BTreeSet::new();
    machines.retain(|machine| listed.insert(machine.external_id.clone()));
    Ok(machines)
}

/// Validates the upgrade and returns the target template.
fn validate(
    context: &Context<'_>,
    cluster: &Cluster,
    group: &NodeGroup,
    id: TemplateId,
) -> Result<Template, Abort> {
    let found = template::query::by_id(context.tables, id)?;
    let Some(template) = found.filter(|template| template::query::visible(template, context.scope())) else {
        return refuse(Class::Missing, "template-missing", format!("template {id} could not be found"));
    };
    if template.spec.coe != cluster.coe {
        let message =
            Message::CoeMismatch { cluster: cluster.coe.clone(), template: template.spec.coe.clone() };
        return refuse(Class::Invalid, "coe-different", message);
    }
    if !group.is_default && id != cluster.template_id {
        let message = format!(
            "node group {} can be upgraded to the template of its cluster only; upgrade the cluster first",
            group.name
        );
        return refuse(Class::Conflict, "template-different", message);
    }
    ensure_idle(cluster)?;
    ensure_not_deleting(group)?;
    operation::ensure_capacity(context, cluster)?;
    Ok(template)
}

/// Refuses a cluster that has an operation in progress or was never created.
pub(crate) fn ensure_idle(cluster: &Cluster) -> Result<(), Abort> {
    let status = cluster.status();
    if status.changeable() {
        return Ok(());
    }
    let message = format!("cluster {} cannot be changed while its status is {}", cluster.id, status.word());
    refuse(Class::Invalid, "cluster-not-idle", message)
}

/// Returns whether an upgrade of `target` includes `group`. The default groups are upgraded together.
pub(super) fn is_target(target: &NodeGroup, group: &NodeGroup) -> bool {
    group.id == target.id || (target.is_default && group.is_default)
}

/// Returns the nodes of an upgrade, masters first.
fn machines(context: &Context<'_>, cluster: &Cluster, target: &NodeGroup) -> Result<Vec<Machine>, Fault> {
    let groups = nodegroup::query::of_cluster(context.tables, cluster.id)?;
    let ours = |name: &str| groups.iter().any(|group| group.name == name && is_target(target, group));
    let nodes = node::query::of_cluster(context.tables, cluster.id)?;
    let mut machines: Vec<Machine> =
        nodes.iter().filter_map(Machine::of).filter(|machine| ours(&machine.group)).collect();
    machines.sort_by_key(|machine| !machine.master);
    Ok(machines)
}

fn start(
    context: &mut Context<'_>,
    previous: &Cluster,
    target: Target<'_>,
    roll: Rollout,
    id: OperationId,
    retry_of: Option<OperationId>,
) -> CommandResult {
    let Target { group, template, resolved_image } = target;
    let begun = begin(context, previous, Status::UpdateInProgress, id);
    let mut cluster = Cluster { next_template_id: Some(template), ..begun.clone() };
    if cluster.wanted.own_labels.is_none() && version::of(&context.meta) >= OWN_LABELS {
        let old = template::query::by_id(context.tables, cluster.template_id)?.unwrap_or_default();
        cluster.wanted.own_labels = Some(Box::new(OwnLabels::infer(&cluster.wanted, &old.spec)));
    }
    record::replace(context.tables, Some(&begun), &cluster);
    set_group_status(context, &cluster, Status::UpdateInProgress, None, |other| is_target(group, other))?;
    let request = Request {
        retry_of,
        group: Some(group.id),
        template: Some(template),
        resolved_image,
        roll: Some(roll),
        ..Request::new(id, &cluster, Kind::ClusterUpgrade, timeout_ms(&cluster.wanted))
    };
    operation::accept(context, request)?;
    Ok(accepted(&cluster, id))
}

/// Applies a successful upgrade to the node groups, and returns the updated cluster.
pub(super) fn commit(
    context: &mut Context<'_>,
    cluster: Cluster,
    operation: &Operation,
) -> Result<Cluster, Fault> {
    let Some(id) = operation.template else { return Ok(cluster) };
    let Some(new) = template::query::by_id(context.tables, id)? else { return Ok(cluster) };
    let old = template::query::by_id(context.tables, cluster.template_id)?;
    let old = old.map(|template| template.spec).unwrap_or_default();
    let groups = nodegroup::query::of_cluster(context.tables, cluster.id)?;
    let target = groups.iter().find(|group| Some(group.id) == operation.group);
    let sets_version = context.is_open(Gate::UpgradedKubeTag);
    for previous in &groups {
        if !target.is_some_and(|target| is_target(target, previous)) {
            continue;
        }
        let mut group = NodeGroup {
            revision: context.index,
            image_id: Some(new.spec.image_id.clone()),
            ..previous.clone()
        };
        group.resolved_image.clone_from(&operation.resolved_image);
        let own = cluster.wanted.own_labels.as_deref();
        if group.is_default || own.is_none() {
            relabel_with(&mut group.labels, own, &old, &new.spec, sets_version);
        } else {
            // It has inherited from the cluster, not from the template.
            own_labels::follow_version(&mut group.labels, &new.spec);
        }
        record::replace(context.tables, Some(previous), &group);
    }
    let mut cluster = Cluster { template_id: new.id, ..cluster };
    let masters = target.is_some_and(|target| target.is_default);
    relabel(&mut cluster.wanted, &old, &new.spec, sets_version && masters);
    if let Some(adoption) = &mut cluster.adoption {
        adoption.follow_upgrade(&cluster.wanted, &nodegroup::query::of_cluster(context.tables, cluster.id)?);
    }
    if masters && let Some(resolved) = &mut cluster.resolved {
        resolved.image.clone_from(&operation.resolved_image);
    }
    Ok(cluster)
}

/// Gives a cluster the labels that it has after an upgrade. `sets_version` tells that the masters are
/// upgraded.
pub fn relabel(spec: &mut ClusterSpec, old: &TemplateSpec, new: &TemplateSpec, sets_version: bool) {
    relabel_with(&mut spec.labels, spec.own_labels.as_deref(), old, new, sets_version);
}

fn relabel_with(
    labels: &mut BTreeMap<String, String>,
    own: Option<&OwnLabels>,
    old: &TemplateSpec,
    new: &TemplateSpec,
    sets_version: bool,
) {
    own_labels::follow_template(labels, own, old, new);
    if sets_version {
        own_labels::follow_version(labels, new);
    }
}
