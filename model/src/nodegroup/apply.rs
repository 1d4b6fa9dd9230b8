//! Creating, updating and deleting node groups. [`change`] merges these requests with each other and with resizes.
//!
//! A group that is being deleted has a size of zero, even if the deletion fails. The next change of any group retries it.

use crate::{
    Change,
    cluster::{Cluster, Status, update::visible},
    command::{NodeGroupCreate, NodeGroupDelete, NodeGroupUpdate},
    context::{Answer, Context, Stop, made_from, refuse, still_at},
    id::{NodeGroupId, OperationId},
    legacy::{self, nodegroup::Work},
    nodegroup::{
        NodeGroup, ROLE_MASTER,
        change::{self, Edit, Slot, Submission},
        query,
    },
    operation::{self, Kind},
    outcome::{Class, Done, Refusal},
    quota::{Resource, counter},
    record,
    tables::Fault,
    version::Gate,
};

/// How many node groups a cluster may have.
pub const GROUPS: usize = 256;

/// Makes a group.
pub(crate) fn create(context: &mut Context<'_>, command: &NodeGroupCreate) -> Answer {
    let wish = &command.group;
    let cluster = visible(context, wish.cluster)?;
    operation::free(context, command.operation)?;
    allowed(context, &cluster, wish)?;
    let slot = slot(context, &cluster)?;
    counter::charge(context, Resource::NodeGroup, &cluster.project_id)?;
    let group = NodeGroup {
        serial: context.serial(|meta| &mut meta.node_groups),
        revision: context.index,
        is_default: false,
        status: Status::CreateInProgress.into(),
        status_reason: None,
        node_addresses: Vec::new(),
        created_ms: context.wall_ms,
        updated_ms: None,
        ..wish.clone()
    };
    let edit = Edit { before: None, after: group, resizes: false };
    let done = submit(context, &cluster, slot, (Kind::NodeGroupCreate, command.operation), edit)?;
    context.warn(&cluster, command.warning.as_deref());
    Ok(done)
}

/// Refuses a group that cannot be.
fn allowed(context: &Context<'_>, cluster: &Cluster, wish: &NodeGroup) -> Result<(), Stop> {
    if record::exists::<NodeGroup>(context.tables, wish.id.bytes())? {
        return refuse(Class::Conflict, "nodegroup-exists", format!("there is a node group {} already", wish.id));
    }
    if wish.role == ROLE_MASTER || wish.name.is_empty() {
        return refuse(Class::Invalid, "nodegroup-invalid", "a further node group has a name and is not of masters");
    }
    let groups = query::of_cluster(context.tables, cluster.id)?;
    if groups.iter().any(|group| group.name == wish.name) {
        return refuse(Class::Conflict, "nodegroup-exists", format!("the cluster has a node group {} already", wish.name));
    }
    if groups.len() >= GROUPS {
        return refuse(Class::Conflict, "too-many-nodegroups", format!("a cluster has {GROUPS} node groups at most"));
    }
    sound(wish).map_err(Stop::from)
}

/// Refuses bounds that do not go together, or not with the size.
fn sound(group: &NodeGroup) -> Result<(), Refusal> {
    let max = group.max_node_count.filter(|max| *max != 0);
    if group.min_node_count > group.node_count || max.is_some_and(|max| max < group.node_count || max < group.min_node_count) {
        let most = max.map_or_else(|| "no upper bound".to_owned(), |max| format!("at most {max}"));
        let message = format!("{} nodes do not lie within the bounds: at least {}, {most}", group.node_count, group.min_node_count);
        return Err(Refusal::new(Class::Conflict, "bounds-invalid", message));
    }
    Ok(())
}

/// The group and its cluster, if the asking one sees them.
pub(crate) fn find(context: &Context<'_>, id: NodeGroupId) -> Result<(NodeGroup, Cluster), Stop> {
    let missing = || Refusal::new(Class::Missing, "nodegroup-missing", format!("node group {id} could not be found"));
    let group = query::by_id(context.tables, id)?.ok_or_else(missing)?;
    let cluster = crate::cluster::query::by_id(context.tables, group.cluster)?;
    match cluster.filter(|cluster| context.scope().sees(&cluster.project_id)) {
        Some(cluster) => Ok((group, cluster)),
        None => Err(missing().into()),
    }
}

/// Changes a group. One that is as it is to be already is left alone.
pub(crate) fn update(context: &mut Context<'_>, command: &NodeGroupUpdate) -> Answer {
    let wish = &command.group;
    let (previous, cluster) = find(context, wish.id)?;
    made_from(command.expected_revision, previous.revision)?;
    let group = NodeGroup {
        min_node_count: wish.min_node_count,
        max_node_count: wish.max_node_count,
        node_labels: wish.node_labels.clone(),
        node_taints: wish.node_taints.clone(),
        ..previous.clone()
    };
    if group == previous {
        return Ok(done(&previous, previous.revision, None));
    }
    sound(&group)?;
    if !(group.status().changeable() || group.status() == Status::UpdateInProgress) {
        let message = format!("node group {} cannot be changed while its status is {}", group.name, group.status().word());
        return refuse(Class::Invalid, "nodegroup-not-idle", message);
    }
    let slot = slot(context, &cluster)?;
    operation::free(context, command.operation)?;
    let edit = Edit { before: Some(previous), after: group, resizes: false };
    let done = submit(context, &cluster, slot, (Kind::NodeGroupUpdate, command.operation), edit)?;
    context.warn(&cluster, command.warning.as_deref());
    Ok(done)
}

/// Removes a group. Asked again while it is being removed, it answers with the same operation.
pub(crate) fn delete(context: &mut Context<'_>, command: &NodeGroupDelete) -> Answer {
    let (previous, cluster) = find(context, command.id)?;
    if previous.status() == Status::DeleteInProgress {
        return Ok(done(&previous, previous.revision, cluster.queued_operation.or(cluster.operation)));
    }
    still_at(command.expected_revision, previous.revision)?;
    if previous.is_default {
        let message = format!("node group {} came with the cluster and goes with it only", previous.name);
        return refuse(Class::Invalid, "nodegroup-default", message);
    }
    let slot = slot(context, &cluster)?;
    operation::free(context, command.operation)?;
    let edit = Edit { after: condemn(&previous), before: Some(previous), resizes: false };
    submit(context, &cluster, slot, (Kind::NodeGroupDelete, command.operation), edit)
}

pub(crate) fn store(context: &mut Context<'_>, previous: &NodeGroup, group: NodeGroup) {
    let group = NodeGroup { revision: context.index, updated_ms: Some(context.wall_ms), ..group };
    record::replace(context.tables, Some(previous), &group);
}

/// The group, marked for deletion.
pub(crate) fn condemn(group: &NodeGroup) -> NodeGroup {
    NodeGroup { status: Status::DeleteInProgress.into(), status_reason: None, node_count: 0, min_node_count: 0, ..group.clone() }
}

pub(crate) fn done(group: &NodeGroup, revision: u64, operation: Option<OperationId>) -> Done {
    let operation = operation.map(|id| id.bytes().to_vec()).unwrap_or_default();
    Done { object: group.id.bytes().to_vec(), revision, operation, number: group.serial }
}

/// Refuses a change that the cluster cannot take now, and otherwise says where it runs.
fn slot(context: &Context<'_>, cluster: &Cluster) -> Result<Slot, Stop> {
    if context.is_open(Gate::MergedGroupChanges) {
        return Slot::find(context, cluster, None);
    }
    Ok(Slot { earlier: legacy::nodegroup::gives_way(context, cluster)?, queued: false })
}

/// Stores a changed group and accepts its operation.
fn submit(context: &mut Context<'_>, cluster: &Cluster, slot: Slot, (kind, operation): (Kind, OperationId), edit: Edit) -> Answer {
    let group = edit.after.clone();
    if !context.is_open(Gate::MergedGroupChanges) {
        let work = Work { kind, group: group.id, operation, retry_of: None };
        return legacy::nodegroup::submit(context, cluster, slot.earlier, &work, edit);
    }
    change::submit(context, cluster, slot, Submission { edits: vec![edit], ..Submission::new(operation, kind, Some(group.id)) })?;
    Ok(done(&group, context.index, Some(operation)))
}

/// Work on groups has ended: each group that was in progress ends as its own status says.
pub(crate) fn ended(context: &mut Context<'_>, cluster: &Cluster, succeeded: bool, reason: Option<&str>) -> Result<(), Fault> {
    for previous in query::of_cluster(context.tables, cluster.id)?.iter().filter(|group| group.status().in_progress()) {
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
        store(context, previous, NodeGroup { status: status.into(), status_reason: reason.map(str::to_owned), ..previous.clone() });
    }
    context.changes.push(Change::Cluster(cluster.id));
    Ok(())
}

/// Deletes the record of a group of `cluster`.
pub(crate) fn remove(context: &mut Context<'_>, cluster: &Cluster, group: &NodeGroup) -> Result<(), Fault> {
    record::delete(context.tables, group);
    if group.is_default { Ok(()) } else { counter::release(context.tables, Resource::NodeGroup, &cluster.project_id) }
}
