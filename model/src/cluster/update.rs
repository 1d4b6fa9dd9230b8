//! Cluster updates. A new size starts an operation (`resize`); a health report does not.

use crate::{
    Change,
    cluster::{
        Cluster, Observed, Status, query,
        resize::{Target, submit},
    },
    command::{ClusterUpdate, HealthReport},
    context::{Abort, CommandResult, Context, check_revision, refuse},
    event::EventDraft,
    id::ClusterId,
    operation::{self, Kind},
    outcome::{Class, Done},
    record,
};

/// Returns the cluster if it is visible to the actor.
pub(crate) fn visible(context: &Context<'_>, id: ClusterId) -> Result<Cluster, Abort> {
    match query::by_id(context.tables, id)?.filter(|cluster| context.scope().sees(&cluster.project_id)) {
        Some(cluster) => Ok(cluster),
        None => refuse(Class::Missing, "cluster-missing", format!("cluster {id} could not be found")),
    }
}

/// Updates a cluster. A resize to the current size still passes through the usual statuses, so that clients
/// see them.
pub(crate) fn update(context: &mut Context<'_>, command: &ClusterUpdate) -> CommandResult {
    let previous = visible(context, command.id)?;
    check_revision(command.expected_revision, previous.revision)?;
    let mut done =
        Done { object: previous.id.bytes().to_vec(), revision: previous.revision, ..Done::default() };
    if command.node_count.is_none() && command.health.is_none() {
        return Ok(done);
    }
    ensure_changeable(&previous, command.node_count.is_some())?;
    if command.node_count.is_some() {
        operation::ensure_unused_id(context, command.operation)?;
        operation::ensure_capacity(context, &previous)?;
    }
    let mut cluster = previous.clone();
    if let Some(report) = &command.health {
        push_health(context, &mut cluster, report);
    }
    if let Some(node_count) = command.node_count {
        let target = Target {
            kind: Kind::ClusterUpdate,
            group: None,
            node_count,
            named: &[],
            batch_max: 0,
            operation: command.operation,
            retry_of: None,
            rollback: command.rollback,
        };
        return submit(context, &previous, cluster, &target);
    }
    if cluster != previous {
        cluster.revision = context.index;
        cluster.updated_ms = Some(context.wall_ms);
        record::replace(context.tables, Some(&previous), &cluster);
        context.changes.push(Change::Cluster(cluster.id));
        context.event(EventDraft::cluster(&cluster, "updated"));
        done.revision = cluster.revision;
    }
    Ok(done)
}

/// Refuses a change that the cluster's status does not allow.
pub(crate) fn ensure_changeable(cluster: &Cluster, resize: bool) -> Result<(), Abort> {
    let status = cluster.status();
    if status.changeable() || (resize && status == Status::UpdateInProgress) {
        return Ok(());
    }
    let hint = match status {
        Status::CreateFailed => "; retry its operation or delete it",
        Status::DeleteFailed => "; delete it again",
        _ => "",
    };
    let message =
        format!("cluster {} cannot be changed while its status is {}{hint}", cluster.id, status.word());
    refuse(Class::Invalid, "cluster-not-idle", message)
}

fn push_health(context: &Context<'_>, cluster: &mut Cluster, report: &HealthReport) {
    let previous = cluster.observed.clone().unwrap_or_default();
    let mut observed = Observed { health: report.health.or(previous.health), ..previous.clone() };
    if report.has_reason {
        observed.health_reason.clone_from(&report.reason);
    }
    if observed != previous {
        observed.at_ms = context.at_ms;
        cluster.observed = Some(observed);
    }
}
