//! Cluster deletion. Unless the cluster is [protected](super::protection), it is accepted in any status, and
//! supersedes all open operations.
//!
//! A *forced* deletion always ends within [`FORCE_TIMEOUT_MS`], and reports the resources that it could not
//! delete.

use super::adoption::{Need, guard};
use crate::{
    Change,
    cluster::{
        Cluster, Status,
        create::{accepted, begin, set_group_status, timeout_ms},
        protection,
        update::visible,
    },
    cluster_secrets,
    command::{ClusterDelete, ClustersDelete},
    container::{self, Container, Wanted},
    context::{Abort, CommandResult, Context, check_revision, refuse},
    event::EventDraft,
    id::OperationId,
    operation::{self, FORCE_TIMEOUT_MS, Kind, Operation, Request, end::supersede},
    outcome::{Class, Done},
    record, snapshot,
    tables::Fault,
    workload,
};

/// Deletes a cluster. If a deletion is already open, returns that operation.
pub(crate) fn delete(context: &mut Context<'_>, command: &ClusterDelete) -> CommandResult {
    protection::ensure_unprotected(context, &visible(context, command.id)?)?;
    delete_as(context, command, None)
}

/// Deletes several clusters and returns how many are now being deleted. A refused deletion changes nothing
/// and does not block the others.
pub(crate) fn delete_many(context: &mut Context<'_>, command: &ClustersDelete) -> CommandResult {
    let mut number = 0;
    for one in &command.deletes {
        let result = guard::ensure(context, one.id, Need::Deletion).and_then(|()| delete(context, one));
        match result {
            Ok(_) => number += 1,
            Err(Abort::Refused(_)) => {}
            Err(fault @ Abort::Fault(_)) => return Err(fault),
        }
    }
    Ok(Done { revision: context.index, number, ..Done::default() })
}

/// Deletes a cluster whether or not it is protected, optionally as the retry of an earlier deletion.
pub(crate) fn delete_as(
    context: &mut Context<'_>,
    command: &ClusterDelete,
    retry_of: Option<OperationId>,
) -> CommandResult {
    let previous = visible(context, command.id)?;
    if let Some(running) = operation::query::open_deletion(context.tables, command.id)? {
        if command.deletes_volumes && !running.deletes_volumes {
            let message = "the cluster is already being deleted, without its persistent volumes; the \
                           operation names them when it ends";
            return refuse(Class::Conflict, "deletion-final", message);
        }
        if command.force && !running.force {
            force_running(context, &running);
        }
        return Ok(accepted(&previous, running.id));
    }
    check_revision(command.expected_revision, previous.revision)?;
    operation::ensure_unused_id(context, command.operation)?;
    supersede(context, &previous, "the cluster is being deleted", |_| true)?;
    let cluster = begin(context, &previous, Status::DeleteInProgress, command.operation);
    set_group_status(context, &cluster, Status::DeleteInProgress, None, |_| true)?;
    mark_containers_deleting(context, &cluster)?;
    snapshot::apply::delete_all(context, cluster.id)?;
    for workload in workload::query::all_of(context.tables, cluster.id)? {
        workload::apply::mark_deleting(context, &workload);
    }
    let timeout_ms = if command.force { FORCE_TIMEOUT_MS } else { timeout_ms(&cluster.wanted) };
    let returns = cluster_secrets::query::trustees(context.tables, cluster.id)? > 0;
    let request = Request::new(command.operation, &cluster, Kind::ClusterDelete, timeout_ms);
    let ClusterDelete { force, deletes_volumes, .. } = *command;
    operation::accept(context, Request { retry_of, force, deletes_volumes, returns, ..request })?;
    Ok(accepted(&cluster, command.operation))
}

/// Turns an open deletion into a forced one.
fn force_running(context: &mut Context<'_>, running: &Operation) {
    let soon = operation::deadline_ms(context, FORCE_TIMEOUT_MS);
    let operation = Operation { force: true, deadline_ms: running.deadline_ms.min(soon), ..running.clone() };
    record::replace(context.tables, Some(running), &operation);
    context.changes.push(Change::Operation(operation.id, operation.cluster));
    context.event(EventDraft::operation(&operation, "forced"));
}

fn mark_containers_deleting(context: &mut Context<'_>, cluster: &Cluster) -> Result<(), Fault> {
    for previous in container::query::of_cluster(context.tables, cluster.id, &crate::Page::ALL)? {
        if previous.wanted() != Wanted::Deleted {
            let container = Container {
                revision: context.index,
                wanted: Wanted::Deleted.into(),
                updated_ms: Some(context.wall_ms),
                ..previous.clone()
            };
            record::replace(context.tables, Some(&previous), &container);
            context.changes.push(Change::Container(container.id, cluster.id));
        }
    }
    Ok(())
}
