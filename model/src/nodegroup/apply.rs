//! Creating, updating and deleting node groups. [`change`] merges these requests with each other and with
//! resizes.
//!
//! A group that is being deleted has a size of zero, even if the deletion fails. The next change of any group
//! retries it.

use crate::{
    Change,
    cluster::{Cluster, Status, update::visible},
    command::{NodeGroupCreate, NodeGroupDelete, NodeGroupUpdate},
    context::{Abort, CommandResult, Context, Rejection, check_revision, refuse, require_revision},
    id::{NodeGroupId, OperationId},
    legacy::{self, nodegroup::Work},
    message::Message,
    nodegroup::{
        NodeGroup, ROLE_MASTER,
        change::{self, Edit, Slot, Submission},
        query,
    },
    operation::{self, Kind},
    outcome::{Class, Done},
    quota::{Resource, counter},
    record,
    tables::Fault,
    version::Gate,
};

/// The maximum number of node groups per cluster.
pub const GROUPS: usize = 256;

/// Creates a group.
pub(crate) fn create(context: &mut Context<'_>, command: &NodeGroupCreate) -> CommandResult {
    let spec = &command.group;
    let cluster = visible(context, spec.cluster)?;
    operation::ensure_unused_id(context, command.operation)?;
    validate(context, &cluster, spec)?;
    let slot = slot(context, &cluster)?;
    counter::charge(context, Resource::NodeGroup, &cluster.project_id)?;
    let keeps_ids = context.is_open(Gate::ResolvedIds);
    let group = NodeGroup {
        serial: context.serial(|meta| &mut meta.node_groups),
        revision: context.index,
        is_default: false,
        status: Status::CreateInProgress.into(),
        status_reason: None,
        node_addresses: Vec::new(),
        backend_id: None,
        resolved_image: if keeps_ids { spec.resolved_image.clone() } else { None },
        resolved_flavor: if keeps_ids { spec.resolved_flavor.clone() } else { None },
        created_ms: context.wall_ms,
        updated_ms: None,
        ..spec.clone()
    };
    let edit = Edit { before: None, after: group, resizes: context.is_open(Gate::ReachedSizes) };
    let done = submit(context, &cluster, slot, Kind::NodeGroupCreate, command.operation, edit)?;
    context.warn(&cluster, command.warning.as_deref());
    Ok(done)
}

/// Refuses an invalid or duplicate group.
pub(crate) fn validate(context: &Context<'_>, cluster: &Cluster, spec: &NodeGroup) -> Result<(), Abort> {
    if record::exists::<NodeGroup>(context.tables, spec.id.bytes())? {
        return refuse(
            Class::Conflict,
            "nodegroup-exists",
            Message::Exists { noun: "node group", id: spec.id.uuid() },
        );
    }
    if spec.role == ROLE_MASTER || spec.name.is_empty() {
        return refuse(Class::Invalid, "nodegroup-invalid", Message::GroupInvalid);
    }
    let groups = query::of_cluster(context.tables, cluster.id)?;
    if groups.iter().any(|group| group.name == spec.name) {
        return refuse(
            Class::Conflict,
            "nodegroup-exists",
            Message::GroupNameTaken { group: spec.name.clone() },
        );
    }
    if groups.len() >= GROUPS {
        return refuse(Class::Conflict, "too-many-nodegroups", Message::TooManyGroups { max: GROUPS });
    }
    validate_bounds(spec).map_err(Abort::from)
}

/// Refuses bounds that contradict each other or the size.
fn validate_bounds(group: &NodeGroup) -> Result<(), Rejection> {
    let max = group.max_node_count.filter(|max| *max != 0);
    if group.min_node_count > group.node_count
        || max.is_some_and(|max| max < group.node_count || max < group.min_node_count)
    {
        let message = Message::BoundsInvalid { count: group.node_count, min: group.min_node_count, max };
        return Err(Rejection::new(Class::Conflict, "bounds-invalid", message));
    }
    Ok(())
}

/// Returns the group and its cluster, if they are visible to the actor.
pub(crate) fn find(context: &Context<'_>, id: NodeGroupId) -> Result<(NodeGroup, Cluster), Abort> {
    let missing =
        || Rejection::new(Class::Missing, "nodegroup-missing", format!("node group {id} could not be found"));
    let group = query::by_id(context.tables, id)?.ok_or_else(missing)?;
    let cluster = crate::cluster::query::by_id(context.tables, group.cluster)?;
    match cluster.filter(|cluster| context.scope().sees(&cluster.project_id)) {
        Some(cluster) => Ok((group, cluster)),
        None => Err(missing().into()),
    }
}

/// Updates a group. Does nothing if no field changes.
pub(crate) fn update(context: &mut Context<'_>, command: &NodeGroupUpdate) -> CommandResult {
    let spec = &command.group;
    let (previous, cluster) = find(context, spec.id)?;
    require_revision(command.expected_revision, previous.revision)?;
    let group = NodeGroup {
        min_node_count: spec.min_node_count,
        max_node_count: spec.max_node_count,
        node_labels: spec.node_labels.clone(),
        node_taints: spec.node_taints.clone(),
        ..previous.clone()
    };
    if group == previous {
        return Ok(done(&previous, previous.revision, None));
    }
    validate_bounds(&group)?;
    if !(group.status().changeable() || group.status() == Status::UpdateInProgress) {
        let message = format!(
            "node group {} cannot be changed while its status is {}",
            group.name,
            group.status().word()
        );
        return refuse(Class::Invalid, "nodegroup-not-idle", message);
    }
    let slot = slot(context, &cluster)?;
    operation::ensure_unused_id(context, command.operation)?;
    let edit = Edit { before: Some(previous), after: group, resizes: false };
    let done = submit(context, &cluster, slot, Kind::NodeGroupUpdate, command.operation, edit)?;
    context.warn(&cluster, command.warning.as_deref());
    Ok(done)
}

/// Deletes a group. If it is already being deleted, returns that operation.
pub(crate) fn delete(context: &mut Context<'_>, command: &NodeGroupDelete) -> CommandResult {
    let (previous, cluster) = find(context, command.id)?;
    if previous.status() == Status::DeleteInProgress {
        return Ok(done(&previous, previous.revision, cluster.queued_operation.or(cluster.operation)));
    }
    check_revision(command.expected_revision, previous.revision)?;
    if previous.is_default {
        let message = Message::DefaultGroup { group: previous.name.clone() };
        return refuse(Class::Invalid, "nodegroup-default", message);
    }
    let slot = slot(context, &cluster)?;
    operation::ensure_unused_id(context, command.operation)?;
    let edit = Edit { after: mark_deleting(&previous), before: Some(previous), resizes: false };
    submit(context, &cluster, slot, Kind::NodeGroupDelete, command.operation, edit)
}

pub(crate) fn store(context: &mut Context<'_>, previous: &NodeGroup, group: NodeGroup) {
    let group = NodeGroup { revision: context.index, updated_ms: Some(context.wall_ms), ..group };
    record::replace(context.tables, Some(previous), &group);
}

/// Returns the group, marked for deletion.
pub(crate) fn mark_deleting(group: &NodeGroup) -> NodeGroup {
    NodeGroup {
        status: Status::DeleteInProgress.into(),
        status_reason: None,
        node_count: 0,
        min_node_count: 0,
        ..group.clone()
    }
}

pub(crate) fn done(group: &NodeGroup, revision: u64, operation: Option<OperationId>) -> Done {
    let operation = operation.map(|id| id.bytes().to_vec()).unwrap_or_default();
    Done { object: group.id.bytes().to_vec(), revision, operation, number: group.serial }
}

/// Refuses a change that the cluster cannot take now, and otherwise says where it runs.
fn slot(context: &Context<'_>, cluster: &Cluster) -> Result<Slot, Abort> {
    if context.is_open(Gate::MergedGroupChanges) {
        return Slot::find(context, cluster, None);
    }
    Ok(Slot { earlier: legacy::nodegroup::gives_way(context, cluster)?, queued: false })
}

/// Stores a changed group and accepts its operation.
fn submit(
    context: &mut Context<'_>,
    cluster: &Cluster,
    slot: Slot,
    kind: Kind,
    operation: OperationId,
    edit: Edit,
) -> CommandResult {
    let group = edit.after.clone();
    if !context.is_open(Gate::MergedGroupChanges) {
        let work = Work { kind, group: group.id, operation, retry_of: None };
        return legacy::nodegroup::submit(context, cluster, slot.earlier, &work, edit);
    }
    let submission = Submission { edits: vec![edit], ..Submission::new(operation, kind, Some(group.id)) };
    change::submit(context, cluster, slot, submission)?;
    Ok(done(&group, context.index, Some(operation)))
}

/// Gives each group that is in progress its final status, or removes it after a successful deletion.
pub(crate) fn finish_changes(
    context: &mut Context<'_>,
    cluster: &Cluster,
    succeeded: bool,
    reason: Option<&str>,
) -> Result<(), Fault> {
    let groups = query::of_cluster(context.tables, cluster.id)?;
    for previous in groups.iter().filter(|group| group.status().in_progress()) {
        let status = match (previous.status(), succeeded) {
            (Status::DeleteInProgress, true) => {
                remove(context, cluster, previous)?;
                continue;
            }
            (Status::DeleteInProgress, false) => Status::DeleteFailed,
            (Status::CreateInProgress, true) => Status::CreateComplete,
            (Status::CreateInProgress, false) => Status::CreateFailed,
            (_, true) => Status::UpdateComplete,
            (_, false) => Status::UpdateFailed,
        };
        let group =
            NodeGroup { status: status.into(), status_reason: reason.map(str::to_owned), ..previous.clone() };
        store(context, previous, group);
    }
    context.changes.push(Change::Cluster(cluster.id));
    Ok(())
}

/// Deletes the record of a group of `cluster`.
pub(crate) fn remove(context: &mut Context<'_>, cluster: &Cluster, group: &NodeGroup) -> Result<(), Fault> {
    record::delete(context.tables, group);
    if group.is_default {
        Ok(())
    } else {
        counter::release(context.tables, Resource::NodeGroup, &cluster.project_id)
    }
}
