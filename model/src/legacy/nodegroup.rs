//! Node group changes below [`Gate::MergedGroupChanges`](crate::version::Gate): one supersedes another, and
//! any other running operation, such as a resize, refuses it.

use crate::{
    cluster::{
        Cluster, Status,
        create::{begin, timeout_ms},
        upgrade::ensure_idle,
    },
    context::{Abort, CommandResult, Context},
    id::{ClusterId, NodeGroupId, OperationId},
    node,
    nodegroup::{
        apply::{done, find, mark_deleting, store},
        change::{Edit, resume_failed},
        query,
    },
    operation::{self, Kind, Machine, Operation, Request, Rollout, end::supersede},
    record,
    tables::Fault,
};

/// A change that has passed all checks.
pub(crate) struct Work {
    pub(crate) kind: Kind,
    pub(crate) group: NodeGroupId,
    pub(crate) operation: OperationId,
    pub(crate) retry_of: Option<OperationId>,
}

/// Stores a changed group and starts its operation.
pub(crate) fn submit(
    context: &mut Context<'_>,
    cluster: &Cluster,
    running: Option<Operation>,
    work: &Work,
    edit: Edit,
) -> CommandResult {
    match &edit.before {
        Some(before) => store(context, before, edit.after),
        None => record::replace(context.tables, None, &edit.after),
    }
    start(context, cluster, running, work)
}

/// Retries a failed change.
pub(crate) fn again(context: &mut Context<'_>, old: &Operation, id: OperationId) -> CommandResult {
    let (previous, cluster) = find(context, old.group.unwrap_or_default())?;
    let running = gives_way(context, &cluster)?;
    if old.kind() == Kind::NodeGroupDelete {
        store(context, &previous, mark_deleting(&previous));
    }
    let work = Work { kind: old.kind(), group: previous.id, operation: id, retry_of: Some(old.id) };
    start(context, &cluster, running, &work)
}

/// Returns the running node group change, which a new one supersedes. Refuses if any other operation runs.
pub(crate) fn gives_way(context: &Context<'_>, cluster: &Cluster) -> Result<Option<Operation>, Abort> {
    operation::ensure_capacity(context, cluster)?;
    if let Some(id) = cluster.operation
        && let Some(running) = operation::query::by_id(context.tables, id)?
        && running.kind().groups()
    {
        return Ok(Some(running));
    }
    ensure_idle(cluster)?;
    Ok(None)
}

/// Starts a change. It supersedes the running one and retries failed creations and deletions.
fn start(
    context: &mut Context<'_>,
    previous: &Cluster,
    running: Option<Operation>,
    work: &Work,
) -> CommandResult {
    supersede(
        context,
        previous,
        "a later work on node groups took its place and goes on with it",
        |other| Some(other.id) == previous.operation,
    )?;
    let cluster = begin(context, previous, Status::UpdateInProgress, work.operation);
    resume_failed(context, cluster.id, Some(work.group))?;
    let waiting = leaving(context, cluster.id, running)?;
    let request = Request {
        retry_of: work.retry_of,
        group: Some(work.group),
        roll: (!waiting.is_empty()).then(|| Rollout::new(0, waiting)),
        ..Request::new(work.operation, &cluster, work.kind, timeout_ms(&cluster.wanted))
    };
    operation::accept(context, request)?;
    let group = query::by_id(context.tables, work.group)?.unwrap_or_default();
    Ok(done(&group, context.index, Some(work.operation)))
}

/// Returns the nodes to remove: those left by the superseded change, and all nodes of groups being deleted.
fn leaving(
    context: &Context<'_>,
    cluster: ClusterId,
    running: Option<Operation>,
) -> Result<Vec<Machine>, Fault> {
    let groups = query::of_cluster(context.tables, cluster)?;
    let going = |name: &str| {
        groups.iter().any(|group| group.name == name && group.status() == Status::DeleteInProgress)
    };
    let mut leaving = running.and_then(|running| running.roll).map(|roll| roll.resume()).unwrap_or_default();
    for node in node::query::of_cluster(context.tables, cluster)? {
        if let Some(machine) = Machine::of(&node)
            && going(&machine.group)
            && !leaving.iter().any(|other| other.is(&node))
        {
            leaving.push(machine);
        }
    }
    Ok(leaving)
}
