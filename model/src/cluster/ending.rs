//! What the end of an operation means for its cluster: its status word, and at the end of a deletion that it is gone.

use crate::{
    Change,
    cluster::{Cluster, Status, create::set_status, query, resize, rollback, upgrade},
    container,
    context::Context,
    event::Note,
    keypair, node, nodegroup,
    nodegroup::{NodeGroup, change, queue},
    operation::{
        Kind, Operation, State,
        end::{End, supersede},
        history,
    },
    ownership,
    quota::{self, Resource, counter},
    record, safe,
    tables::Fault,
    workload,
};

/// Applies the end of an operation to its cluster, and starts the queued operation or a rollback.
pub(crate) fn ended(context: &mut Context<'_>, operation: &Operation, end: &End) -> Result<(), Fault> {
    if operation.queued {
        return queue::withdraw(context, operation);
    }
    let present = |cluster: &Cluster| cluster.operation == Some(operation.id) || crate::planted!("m17");
    let cluster = query::by_id(context.tables, operation.cluster)?.filter(present);
    let Some(cluster) = cluster else {
        return Ok(());
    };
    if end.state == State::Succeeded && operation.kind() == Kind::ClusterDelete {
        return remove(context, &cluster, operation, end.epoch);
    }
    let Some(queued) = queue::of_cluster(context.tables, &cluster)? else {
        conclude(context, &cluster, operation, end)?;
        return rollback::follow(context, operation);
    };
    // No rollback is needed: the queued operation reconciles all groups, including those whose size is restored here.
    queue::revert(context, &queued)?;
    conclude(context, &cluster, operation, end)?;
    queue::promote(context, &queued, operation)
}

/// Sets the final status, and restores the sizes of a failed resize.
fn conclude(context: &mut Context<'_>, cluster: &Cluster, operation: &Operation, end: &End) -> Result<(), Fault> {
    let succeeded = end.state == State::Succeeded;
    if operation.rollback_of.is_some() {
        let (status, reason) =
            if succeeded { (Status::RollbackComplete, &cluster.status_reason) } else { (Status::RollbackFailed, &end.reason) };
        return settle(context, cluster, operation, status, &End { reason: reason.clone(), ..end.clone() });
    }
    let status = match (operation.kind(), succeeded) {
        (kind, true) if kind.updates() => Status::UpdateComplete,
        (kind, false) if kind.updates() => Status::UpdateFailed,
        (Kind::ClusterDelete, _) => Status::DeleteFailed,
        (_, true) => Status::CreateComplete,
        (_, false) => Status::CreateFailed,
    };
    if status == Status::UpdateFailed {
        change::restore_sizes(context, operation)?;
        if let Some(node_count) = operation.previous_node_count.filter(|_| operation.group_changes.is_empty()) {
            resize::set_node_count(context, cluster, operation.group, node_count)?;
        }
    }
    settle(context, cluster, operation, status, end)
}

/// Gives a cluster and the node groups that the operation was about the status it ended with.
fn settle(context: &mut Context<'_>, previous: &Cluster, operation: &Operation, status: Status, end: &End) -> Result<(), Fault> {
    let earlier_failure = operation.earlier_failure.clone().filter(|_| end.state == State::Succeeded);
    let mut cluster = Cluster {
        revision: context.index,
        status: if earlier_failure.is_some() { Status::UpdateFailed } else { status }.into(),
        status_reason: earlier_failure.or_else(|| end.reason.clone()),
        operation: None,
        queued_operation: None,
        next_template_id: None,
        updated_ms: Some(context.wall_ms),
        ..previous.clone()
    };
    if end.state == State::Succeeded {
        match operation.kind() {
            Kind::ClusterUpgrade => cluster = upgrade::arrived(context, cluster, operation)?,
            Kind::ClusterRotate => {
                cluster.credentials = operation.credentials;
                safe::apply::arrived(context, cluster.id)?;
            }
            Kind::ClusterCredentials => cluster.credentials = operation.credentials,
            _ => {}
        }
    }
    record::replace(context.tables, Some(previous), &cluster);
    context.changes.push(Change::Cluster(cluster.id));
    context.event(Note::cluster(&cluster, "status").of(operation).because(cluster.status_reason.as_deref()).epoch(end.epoch));
    if operation.rollback_of.is_none() && (operation.kind().groups() || !operation.group_changes.is_empty()) {
        return nodegroup::apply::ended(context, &cluster, end.state == State::Succeeded, end.reason.as_deref());
    }
    let groups = nodegroup::query::of_cluster(context.tables, cluster.id)?;
    let target = groups.iter().find(|group| resize::about(operation.group, group));
    let about = |group: &NodeGroup| match operation.kind() {
        Kind::ClusterUpgrade => target.is_some_and(|target| upgrade::about(target, group)),
        _ if !operation.group_changes.is_empty() => operation.group_changes.iter().any(|change| change.group == group.id),
        kind if kind.rolls() => target.is_some_and(|target| target.id == group.id),
        _ => group.status().in_progress(),
    };
    set_status(context, groups.iter().filter(|group| about(group)), status, end.reason.as_deref());
    Ok(())
}

/// A cluster has been deleted outside: now its records go. Its operations outlive it for a while.
fn remove(context: &mut Context<'_>, cluster: &Cluster, operation: &Operation, epoch: u64) -> Result<(), Fault> {
    supersede(context, cluster, "the cluster is gone", |_| true)?;
    for container in container::query::of_cluster(context.tables, cluster.id, &crate::Page::ALL)? {
        record::delete(context.tables, &container);
        counter::release(context.tables, Resource::Container, &container.project_id)?;
        context.changes.push(Change::Container(container.id, cluster.id));
        context.event(Note::container(&container, "deleted").of(operation).epoch(epoch));
    }
    for workload in workload::query::all_of(context.tables, cluster.id)? {
        record::delete(context.tables, &workload);
        counter::release(context.tables, workload.wish.kind().into(), &workload.project_id)?;
        context.changes.push(Change::Workload(workload.id, cluster.id));
        context.event(Note::workload(&workload, "deleted").of(operation).epoch(epoch));
    }
    for node in node::query::of_cluster(context.tables, cluster.id)? {
        record::delete(context.tables, &node);
        context.changes.push(Change::Node(node.id));
    }
    for group in nodegroup::query::of_cluster(context.tables, cluster.id)? {
        nodegroup::apply::remove(context, cluster, &group)?;
    }
    for pair in keypair::query::of_cluster(context.tables, cluster.id)? {
        record::delete(context.tables, &pair);
        counter::release(context.tables, Resource::X509KeyPair, &pair.project_id)?;
        context.event(Note::key_pair(&pair, "deleted").of(operation).epoch(epoch));
    }
    safe::apply::remove(context, cluster.id)?;
    node::removed::forget(context, cluster.id)?;
    // While there is still somebody who owns it.
    context.event(Note::cluster(cluster, "deleted").of(operation).epoch(epoch));
    if let Some(ownership) = ownership::query::of(context.tables, cluster.id)? {
        record::delete(context.tables, &ownership);
    }
    history::outlive(context, cluster.id)?;
    record::delete(context.tables, cluster);
    quota::Usage::less(context.tables, &cluster.project_id)?;
    context.changes.extend([Change::Cluster(cluster.id), Change::Ownership(cluster.id)]);
    Ok(())
}
