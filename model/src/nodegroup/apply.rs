//! Node groups beside the two that every cluster has are made, changed and removed.
//!
//! Each of these is an operation on the cluster, and there is one of those at a time. But a provisioner leads all groups to what is written of
//! them by one call, so a later work on groups takes the place of an earlier one and goes on with it: clients that ask for several groups
//! at once need not wait. What is still to be done to a group stands in the group's own status; machines that the earlier work had begun to
//! remove are removed by the later one.
//!
//! A group that is to go wants no machines any more, also when its removal has failed: it is removed by the next work on groups, or asked for
//! again.

use crate::{
    Change,
    cluster::{
        Cluster, Status,
        create::{begin, timeout_ms},
        update::visible,
        upgrade::idle,
    },
    command::{NodeGroupCreate, NodeGroupDelete, NodeGroupUpdate},
    context::{Answer, Context, Stop, made_from, refuse, still_at},
    id::{ClusterId, NodeGroupId, OperationId},
    node,
    nodegroup::{NodeGroup, ROLE_MASTER, query},
    operation::{self, Kind, Machine, Operation, Request, Roll, end::supersede},
    outcome::{Class, Done, Refusal},
    quota::{Resource, counter},
    record,
    tables::Fault,
};

/// How many node groups a cluster may have.
pub const GROUPS: usize = 256;

/// Work on a group, all checks passed.
struct Work {
    kind: Kind,
    group: NodeGroupId,
    operation: OperationId,
    retry_of: Option<OperationId>,
}

/// Makes a group.
pub(crate) fn create(context: &mut Context<'_>, command: &NodeGroupCreate) -> Answer {
    let wish = &command.group;
    let cluster = visible(context, wish.cluster)?;
    operation::free(context, command.operation)?;
    allowed(context, &cluster, wish)?;
    let running = gives_way(context, &cluster)?;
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
    record::replace(context.tables, None, &group);
    let work = Work { kind: Kind::NodeGroupCreate, group: group.id, operation: command.operation, retry_of: None };
    start(context, &cluster, running, &work)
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
fn find(context: &Context<'_>, id: NodeGroupId) -> Result<(NodeGroup, Cluster), Stop> {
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
    let running = gives_way(context, &cluster)?;
    operation::free(context, command.operation)?;
    store(context, &previous, group);
    let work = Work { kind: Kind::NodeGroupUpdate, group: previous.id, operation: command.operation, retry_of: None };
    start(context, &cluster, running, &work)
}

/// Removes a group. Asked again while it is being removed, it answers with the same operation.
pub(crate) fn delete(context: &mut Context<'_>, command: &NodeGroupDelete) -> Answer {
    let (previous, cluster) = find(context, command.id)?;
    if previous.status() == Status::DeleteInProgress {
        return Ok(done(&previous, previous.revision, cluster.operation));
    }
    still_at(command.expected_revision, previous.revision)?;
    if previous.is_default {
        let message = format!("node group {} came with the cluster and goes with it only", previous.name);
        return refuse(Class::Invalid, "nodegroup-default", message);
    }
    let running = gives_way(context, &cluster)?;
    operation::free(context, command.operation)?;
    condemn(context, &previous);
    let work = Work { kind: Kind::NodeGroupDelete, group: previous.id, operation: command.operation, retry_of: None };
    start(context, &cluster, running, &work)
}

/// Does again what has failed.
pub(crate) fn again(context: &mut Context<'_>, old: &Operation, id: OperationId) -> Answer {
    let (previous, cluster) = find(context, old.group.unwrap_or_default())?;
    let running = gives_way(context, &cluster)?;
    if old.kind() == Kind::NodeGroupDelete {
        condemn(context, &previous);
    }
    start(context, &cluster, running, &Work { kind: old.kind(), group: previous.id, operation: id, retry_of: Some(old.id) })
}

fn store(context: &mut Context<'_>, previous: &NodeGroup, group: NodeGroup) {
    let group = NodeGroup { revision: context.index, updated_ms: Some(context.wall_ms), ..group };
    record::replace(context.tables, Some(previous), &group);
}

/// The group is to go: it wants nothing any more.
fn condemn(context: &mut Context<'_>, previous: &NodeGroup) {
    let status = Status::DeleteInProgress.into();
    store(context, previous, NodeGroup { status, status_reason: None, node_count: 0, min_node_count: 0, ..previous.clone() });
}

fn done(group: &NodeGroup, revision: u64, operation: Option<OperationId>) -> Done {
    let operation = operation.map(|id| id.bytes().to_vec()).unwrap_or_default();
    Done { object: group.id.bytes().to_vec(), revision, operation, number: group.serial }
}

/// The work on groups that runs, if one does; anything else that runs does not give way.
fn gives_way(context: &Context<'_>, cluster: &Cluster) -> Result<Option<Operation>, Stop> {
    operation::room(context, cluster)?;
    let running = cluster.operation.map(|id| operation::query::by_id(context.tables, id)).transpose()?.flatten();
    match running.filter(|running| running.kind().groups()) {
        Some(running) => Ok(Some(running)),
        None => idle(cluster).map(|()| None),
    }
}

/// Begins work on groups; what runs gives way, and what had failed is tried again.
fn start(context: &mut Context<'_>, previous: &Cluster, running: Option<Operation>, work: &Work) -> Answer {
    supersede(context, previous, "a later work on node groups took its place and goes on with it", |other| {
        Some(other.id) == previous.operation
    })?;
    let cluster = begin(context, previous, Status::UpdateInProgress, work.operation);
    take_up(context, cluster.id, work.group)?;
    let waiting = leaving(context, cluster.id, running)?;
    let request = Request {
        retry_of: work.retry_of,
        group: Some(work.group),
        roll: (!waiting.is_empty()).then(|| Roll::new(0, waiting)),
        ..Request::new(work.operation, &cluster, work.kind, timeout_ms(&cluster.wanted))
    };
    operation::accept(context, request)?;
    let group = query::by_id(context.tables, work.group)?.unwrap_or_default();
    Ok(done(&group, context.index, Some(work.operation)))
}

/// Groups whose making or removal has failed are in progress again, because the call that comes leads all of them; and so is `target`.
fn take_up(context: &mut Context<'_>, cluster: ClusterId, target: NodeGroupId) -> Result<(), Fault> {
    for previous in &query::of_cluster(context.tables, cluster)? {
        let status = match previous.status() {
            Status::DeleteFailed if !previous.is_default => {
                condemn(context, previous);
                continue;
            }
            Status::CreateFailed if !previous.is_default => Status::CreateInProgress,
            status if previous.id == target && !status.in_progress() => Status::UpdateInProgress,
            _ => continue,
        };
        store(context, previous, NodeGroup { status: status.into(), status_reason: None, ..previous.clone() });
    }
    Ok(())
}

/// The machines that go: those that the work before had to remove, and all of groups that are to go.
fn leaving(context: &Context<'_>, cluster: ClusterId, running: Option<Operation>) -> Result<Vec<Machine>, Fault> {
    let groups = query::of_cluster(context.tables, cluster)?;
    let going = |name: &str| groups.iter().any(|group| group.name == name && group.status() == Status::DeleteInProgress);
    let mut leaving = running.and_then(|running| running.roll).map(|roll| roll.resume()).unwrap_or_default();
    for node in node::query::of_cluster(context.tables, cluster)? {
        let machine = Machine::of(&node).filter(|machine| going(&machine.group) && !leaving.iter().any(|other| other.is(&node)));
        leaving.extend(machine);
    }
    Ok(leaving)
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
