//! Deletion protection, which a label turns on.
//!
//! Unlike other labels, it changes at once and with every driver: a cluster whose creation has failed could
//! otherwise never be deleted. Only a request for it turns it off. The end of a change or of an upgrade does
//! not, although it brings labels of its own.

use crate::{
    Change,
    cluster::{Cluster, ClusterSpec, Status, single_label, update::visible},
    command::ClusterProtect,
    context::{Abort, CommandResult, Context, check_revision, done_to, refuse},
    defaults,
    event::EventDraft,
    outcome::Class,
    record,
    tables::Fault,
    version::Gate,
};

/// The label.
pub const LABEL: &str = "deletion_protection";

/// Whether the label is on. It has an effect once [`Gate::DeletionProtection`] is open.
pub fn is_requested(spec: &ClusterSpec) -> bool {
    spec.labels.get(LABEL).and_then(|text| defaults::boolean(text.trim())) == Some(true)
}

/// Whether the cluster's deletion has begun, after which nothing protects it.
pub fn is_being_deleted(cluster: &Cluster) -> bool {
    matches!(cluster.status(), Status::DeleteInProgress | Status::DeleteFailed)
}

/// Returns the reason why a cluster must not be deleted at this cluster version.
pub fn refusal(cluster: &Cluster, cluster_version: u32) -> Option<String> {
    // A deletion that has begun before the label had an effect must be able to end.
    let is_protected = Gate::DeletionProtection.is_open(cluster_version)
        && is_requested(&cluster.wanted)
        && !is_being_deleted(cluster);
    is_protected.then(|| {
        format!(
            "cluster {} is protected against deletion; to delete it, first set its label {LABEL} to false",
            cluster.wanted.name
        )
    })
}

/// Refuses a cluster that is protected.
pub(super) fn ensure_unprotected(context: &Context<'_>, cluster: &Cluster) -> Result<(), Abort> {
    match refusal(cluster, crate::version::of(&context.meta)) {
        Some(message) => refuse(Class::Conflict, "cluster-protected", message),
        None => Ok(()),
    }
}

/// Sets or removes the label, without an operation.
pub(crate) fn protect(context: &mut Context<'_>, command: &ClusterProtect) -> CommandResult {
    let previous = visible(context, command.id)?;
    check_revision(command.expected_revision, previous.revision)?;
    if is_being_deleted(&previous) {
        let message = format!("the deletion of cluster {} has begun, and cannot be stopped", previous.id);
        return refuse(Class::Conflict, "deletion-final", message);
    }
    let cluster = store(context, &previous, command.value.as_ref())?;
    done_to(cluster.id.bytes(), cluster.revision)
}

/// Stores a cluster with this value of the label, and returns it.
pub(super) fn store(
    context: &mut Context<'_>,
    previous: &Cluster,
    value: Option<&String>,
) -> Result<Cluster, Fault> {
    let mut cluster = previous.clone();
    set(context, &mut cluster, value)?;
    if cluster == *previous {
        return Ok(cluster);
    }
    cluster.revision = context.index;
    cluster.updated_ms = Some(context.wall_ms);
    record::replace(context.tables, Some(previous), &cluster);
    context.changes.push(Change::Cluster(cluster.id));
    let state = if is_requested(&cluster.wanted) { "on" } else { "off" };
    context.event(EventDraft::cluster(&cluster, "updated").detail(format!("deletion protection is {state}")));
    Ok(cluster)
}

/// Edits a cluster's label, and stores the copies that its default groups have.
pub(super) fn set(
    context: &mut Context<'_>,
    cluster: &mut Cluster,
    value: Option<&String>,
) -> Result<(), Fault> {
    if !context.is_open(Gate::DeletionProtection) {
        return Ok(());
    }
    single_label::set(context, cluster, LABEL, value)
}
