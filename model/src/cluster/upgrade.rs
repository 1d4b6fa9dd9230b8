//! Rolling upgrades to another template, masters first. Additional node groups follow in the same operation,
//! or in operations of their own.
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
        hibernation, master,
        own_labels::{self, OwnLabels},
        protection,
        resize::{ensure_not_deleting, group},
        update::visible,
    },
    command::ClusterUpgrade,
    context::{Abort, CommandResult, Context, check_revision, refuse},
    id::{NodeGroupId, OperationId, TemplateId},
    message::Message,
    node::{self, Node},
    nodegroup::{self, NodeGroup, pace::Pace, removal},
    operation::{self, Kind, Machine, Operation, Request, Rollout},
    outcome::Class,
    record,
    tables::Fault,
    template::{self, Template, TemplateSpec},
    version::{self, Gate, OWN_LABELS},
};

/// The groups that an upgrade includes.
#[derive(Clone, Copy)]
pub(super) struct Selection<'a> {
    /// The one that the request names. The default groups are upgraded together.
    pub(super) named: &'a NodeGroup,
    /// The additional groups that follow the default groups.
    pub(super) further: &'a [NodeGroupId],
}

impl Selection<'_> {
    pub(super) fn includes(&self, group: &NodeGroup) -> bool {
        let follows = group.is_default || (self.further.contains(&group.id) && !group.leaves());
        group.id == self.named.id || (self.named.is_default && follows)
    }
}

/// The groups of an upgrade, and their new template and image.
struct Target<'a> {
    selection: Selection<'a>,
    template: &'a Template,
    resolved_image: Option<String>,
}

impl Target<'_> {
    /// Returns a rollout without nodes. A template that sets the pace does so for the upgrade to it.
    fn rollout(&self, context: &Context<'_>, cluster: &Cluster, batch_max: u32) -> Result<Rollout, Fault> {
        let old = template::query::by_id(context.tables, cluster.template_id)?.unwrap_or_default();
        let mut spec = cluster.wanted.clone();
        relabel(&mut spec, &old.spec, &self.template.spec, false);
        let groups = nodegroup::query::of_cluster(context.tables, cluster.id)?;
        let paces = Pace::of_groups(&spec, groups.iter().filter(|group| self.selection.includes(group)));
        Ok(Rollout { paces, ..Rollout::new(batch_max, Vec::new()) })
    }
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
    let selection = Selection { named: &group, further: &command.further_groups };
    let waiting = machines(context, &cluster, selection)?;
    // Nodes are compared with the target by their image's text, so a name and its ID would count as two
    // images.
    let resolved_image = if group.resolved_image.is_some() { command.resolved_image.clone() } else { None };
    let target = Target { selection, template: &template, resolved_image };
    let done = if cluster.is_asleep() {
        store_asleep(context, &cluster, target)?
    } else {
        let roll = Rollout { waiting, ..target.rollout(context, &cluster, command.max_batch_size)? };
        start(context, &cluster, target, roll, command.operation, None)?
    };
    context.warn(&cluster, command.warning.as_deref());
    Ok(done)
}

/// Upgrades a cluster that has no nodes to replace. That is the way out if its image has been deleted.
fn store_asleep(context: &mut Context<'_>, previous: &Cluster, target: Target<'_>) -> CommandResult {
    let upgrade = Operation {
        template: Some(target.template.id),
        group: Some(target.selection.named.id),
        further_groups: target.selection.further.to_vec(),
        resolved_image: target.resolved_image,
        ..Operation::default()
    };
    let mut cluster = previous.clone();
    record_own_labels(context, &mut cluster)?;
    let mut cluster = commit(context, cluster, &upgrade)?;
    if let Some(hibernation) = &mut cluster.hibernation {
        hibernation.is_upgraded |= target.selection.named.is_default;
    }
    hibernation::apply::store_settings(context, previous, cluster)
}

/// Infers the origin of an older cluster's labels, while it still has the template that it has inherited from.
fn record_own_labels(context: &Context<'_>, cluster: &mut Cluster) -> Result<(), Fault> {
    if cluster.wanted.own_labels.is_none() && version::of(&context.meta) >= OWN_LABELS {
        let old = template::query::by_id(context.tables, cluster.template_id)?.unwrap_or_default();
        cluster.wanted.own_labels = Some(Box::new(OwnLabels::infer(&cluster.wanted, &old.spec)));
    }
    Ok(())
}

/// Resumes an unfinished upgrade, starting with the interrupted batch.
pub(crate) fn retry(context: &mut Context<'_>, old: &Operation, id: OperationId) -> CommandResult {
    let cluster = visible(context, old.cluster)?;
    let group = group(context, &cluster, old.group)?;
    let template = validate(context, &cluster, &group, old.template.unwrap_or(cluster.template_id))?;
    let roll = old.roll.clone().unwrap_or_default();
    let selection = Selection { named: &group, further: &old.further_groups };
    let waiting = if context.is_open(Gate::SurplusNodes) {
        remaining(context, &cluster, &roll, |other| selection.includes(other))?
    } else {
        roll.resume()
    };
    let target = Target { selection, template: &template, resolved_image: old.resolved_image.clone() };
    let roll = Rollout { waiting, ..target.rollout(context, &cluster, roll.batch_max)? };
    start(context, &cluster, target, roll, id, Some(old.id))
}

/// Returns the nodes that the retry of `roll` works on.
///
/// The failed attempt may have left unready nodes that it does not list: a master's new server, a worker
/// beyond the group's size, or one that was added after its predecessor had gone. They count as unavailable, so no batch would ever start unless they are part of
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
        if roll.removes_first(&group.name) {
            let is_down = |node: &&Node| node.not_ready && node.group.as_ref() == Some(&group.name);
            machines.extend(nodes.iter().filter(is_down).filter_map(Machine::of));
        }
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

/// Returns the nodes of an upgrade: the masters, the default workers, and then each further group.
fn machines(
    context: &Context<'_>,
    cluster: &Cluster,
    selection: Selection<'_>,
) -> Result<Vec<Machine>, Fault> {
    let mut groups = nodegroup::query::of_cluster(context.tables, cluster.id)?;
    groups.retain(|group| selection.includes(group));
    groups.sort_by_key(|group| !group.is_default);
    let position = |machine: &Machine| groups.iter().position(|group| group.name == machine.group);
    let nodes = node::query::of_cluster(context.tables, cluster.id)?;
    let mut machines: Vec<Machine> =
        nodes.iter().filter_map(Machine::of).filter(|machine| position(machine).is_some()).collect();
    machines.sort_by_key(|machine| if machine.master { None } else { position(machine) });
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
    let Target { selection, template, resolved_image } = target;
    let template = template.id;
    let begun = begin(context, previous, Status::UpdateInProgress, id);
    let mut cluster = Cluster { next_template_id: Some(template), ..begun.clone() };
    record_own_labels(context, &mut cluster)?;
    record::replace(context.tables, Some(&begun), &cluster);
    set_group_status(context, &cluster, Status::UpdateInProgress, None, |group| selection.includes(group))?;
    let request = Request {
        retry_of,
        group: Some(selection.named.id),
        further_groups: selection.further.to_vec(),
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
    let selection = target.map(|named| Selection { named, further: &operation.further_groups });
    for previous in &groups {
        if !selection.is_some_and(|selection| selection.includes(previous)) {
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
    let was_protected = protection::is_requested(&cluster.wanted);
    let protection = cluster.wanted.labels.get(protection::LABEL).cloned();
    relabel(&mut cluster.wanted, &old, &new.spec, sets_version && masters);
    if was_protected {
        protection::set(context, &mut cluster, protection.as_ref())?;
    }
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
