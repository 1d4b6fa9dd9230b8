//! Applies the end of an operation to its cluster: sets the final status, or removes the records after a
//! deletion.

use crate::{
    Change,
    cluster::{
        Cluster, Status, change, create::set_status, hibernation, query, resize, rollback, rotate, upgrade,
    },
    cluster_secrets, container,
    context::Context,
    event::EventDraft,
    keypair, ledger, node, nodegroup,
    nodegroup::{NodeGroup, queue, sizes},
    operation::{
        Kind, Operation, State,
        end::{End, supersede},
        history,
    },
    ownership,
    quota::{self, Resource, counter},
    record, snapshot,
    tables::Fault,
    version::Gate,
    workload,
};

/// Applies the end of an operation to its cluster, and starts the queued operation or a rollback.
pub(crate) fn apply(context: &mut Context<'_>, operation: &Operation, end: &End) -> Result<(), Fault> {
    if operation.queued {
        return queue::withdraw(context, operation);
    }
    let present = |cluster: &Cluster| cluster.operation == Some(operation.id);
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
    // No rollback is needed: the queued operation reconciles all groups, including those whose size is
    // restored here.
    queue::revert(context, &queued)?;
    conclude(context, &cluster, operation, end)?;
    queue::promote(context, &queued, operation)
}

/// Sets the final status, and the sizes after a failed resize.
fn conclude(
    context: &mut Context<'_>,
    cluster: &Cluster,
    operation: &Operation,
    end: &End,
) -> Result<(), Fault> {
    let succeeded = end.state == State::Succeeded;
    if operation.rollback_of.is_some() {
        if !succeeded {
            return set_final_status(context, cluster, operation, Status::RollbackFailed, end);
        }
        // The cluster keeps the reason of the failure that caused the rollback.
        let end = End { reason: cluster.status_reason.clone(), ..end.clone() };
        return set_final_status(context, cluster, operation, Status::RollbackComplete, &end);
    }
    let status = match (operation.kind(), succeeded) {
        (kind, true) if kind.updates() => Status::UpdateComplete,
        (kind, false) if kind.updates() => Status::UpdateFailed,
        (Kind::ClusterDelete, _) => Status::DeleteFailed,
        (_, true) => Status::CreateComplete,
        (_, false) => Status::CreateFailed,
    };
    if status == Status::UpdateFailed {
        sizes::settle(context, operation)?;
        // An operation from below cluster version 7 records only the size of its own group.
        if operation.group_changes.is_empty()
            && let Some(node_count) = operation.previous_node_count
        {
            resize::set_node_count(context, cluster, operation.group, node_count)?;
        }
    }
    set_final_status(context, cluster, operation, status, end)
}

/// Sets the final status of the cluster and of the node groups that the operation changed.
fn set_final_status(
    context: &mut Context<'_>,
    previous: &Cluster,
    operation: &Operation,
    status: Status,
    end: &End,
) -> Result<(), Fault> {
    let succeeded = end.state == State::Succeeded;
    let earlier_failure = if succeeded { operation.earlier_failure.clone() } else { None };
    let cluster_status = if earlier_failure.is_some() { Status::UpdateFailed } else { status };
    let mut cluster = Cluster {
        revision: context.index,
        status: cluster_status.into(),
        status_reason: earlier_failure.or_else(|| end.reason.clone()),
        operation: None,
        queued_operation: None,
        next_template_id: None,
        updated_ms: Some(context.wall_ms),
        ..previous.clone()
    };
    hibernation::apply::operation_ended(
        &mut cluster,
        succeeded && operation.kind() == Kind::ClusterHibernate,
    );
    if succeeded {
        match operation.kind() {
            Kind::ClusterUpgrade => cluster = upgrade::commit(context, cluster, operation)?,
            Kind::ClusterChange => change::commit(context, &mut cluster, operation)?,
            Kind::ClusterRotate => rotate::commit(context, &mut cluster, operation)?,
            Kind::ClusterCredentials => {
                cluster.credentials = operation.credentials;
                // The nodes act as this user now, so the rules that only the creator passes must apply to
                // them too.
                if operation.project_id == cluster.project_id && context.is_open(Gate::RotationChangesUser) {
                    cluster.user_id.clone_from(&operation.user_id);
                }
            }
            _ => {}
        }
    }
    record::replace(context.tables, Some(previous), &cluster);
    context.changes.push(Change::Cluster(cluster.id));
    let draft = EventDraft::cluster(&cluster, "status").of(operation);
    context.event(draft.because(cluster.status_reason.as_deref()).epoch(end.epoch));
    if operation.rollback_of.is_none() && (operation.kind().groups() || !operation.group_changes.is_empty()) {
        return nodegroup::apply::finish_changes(context, &cluster, succeeded, end.reason.as_deref());
    }
    let groups = nodegroup::query::of_cluster(context.tables, cluster.id)?;
    let target = groups.iter().find(|group| resize::is_target(operation.group, group));
    let is_target = |group: &NodeGroup| match operation.kind() {
        Kind::ClusterUpgrade => target.is_some_and(|named| {
            upgrade::Selection { named, further: &operation.further_groups }.includes(group)
        }),
        Kind::ClusterChange | Kind::ClusterRestore | Kind::ClusterHibernate | Kind::ClusterWake => {
            group.status().in_progress()
        }
        _ if !operation.group_changes.is_empty() => {
            operation.group_changes.iter().any(|change| change.group == group.id)
        }
        kind if kind.rolls() => target.is_some_and(|target| target.id == group.id),
        _ => group.status().in_progress(),
    };
    set_status(context, groups.iter().filter(|group| is_target(group)), status, end.reason.as_deref());
    Ok(())
}

/// Removes the records of a cluster whose resources are deleted. Its operations are retained for a while.
fn remove(
    context: &mut Context<'_>,
    cluster: &Cluster,
    operation: &Operation,
    epoch: u64,
) -> Result<(), Fault> {
    supersede(context, cluster, "the cluster is gone", |_| true)?;
    for container in container::query::of_cluster(context.tables, cluster.id, &crate::Page::ALL)? {
        record::delete(context.tables, &container);
        counter::release(context.tables, Resource::Container, &container.project_id)?;
        context.changes.push(Change::Container(container.id, cluster.id));
        context.event(EventDraft::container(&container, "deleted").of(operation).epoch(epoch));
    }
    for workload in workload::query::all_of(context.tables, cluster.id)? {
        record::delete(context.tables, &workload);
        counter::release(context.tables, workload.spec.kind().into(), &workload.project_id)?;
        context.changes.push(Change::Workload(workload.id, cluster.id));
        context.event(EventDraft::workload(&workload, "deleted").of(operation).epoch(epoch));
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
        context.event(EventDraft::key_pair(&pair, "deleted").of(operation).epoch(epoch));
    }
    cluster_secrets::apply::remove(context, cluster.id)?;
    ledger::remove(context, cluster.id)?;
    snapshot::apply::forget(context, cluster.id)?;
    node::removed::forget(context, cluster.id)?;
    // Write the event before the ownership row is deleted, so that it names the owner.
    context.event(EventDraft::cluster(cluster, "deleted").of(operation).epoch(epoch));
    if let Some(ownership) = ownership::query::of(context.tables, cluster.id)? {
        record::delete(context.tables, &ownership);
    }
    history::retain_after_deletion(context, cluster.id)?;
    record::delete(context.tables, cluster);
    quota::Usage::decrement(context.tables, &cluster.project_id)?;
    context.changes.extend([Change::Cluster(cluster.id), Change::Ownership(cluster.id)]);
    Ok(())
}
