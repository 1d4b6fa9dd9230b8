//! Restores a cluster from a [snapshot](crate::snapshot). All masters are replaced at once, so it needs no
//! quorum and no API.

use crate::{
    cluster::{
        Status,
        create::{accepted, begin, set_group_status, timeout_ms},
        hibernation,
        update::visible,
        upgrade::ensure_idle,
    },
    command::ClusterRestore,
    context::{CommandResult, Context, check_revision, refuse},
    id::OperationId,
    operation::{self, Kind, Operation, Request},
    outcome::Class,
    snapshot::{self, State},
    version::Gate,
};

/// Starts a restore.
pub(crate) fn restore(context: &mut Context<'_>, command: &ClusterRestore) -> CommandResult {
    start(context, command, None)
}

/// Repeats a restore from its beginning.
pub(crate) fn retry(context: &mut Context<'_>, old: &Operation, id: OperationId) -> CommandResult {
    let command = ClusterRestore {
        id: old.cluster,
        expected_revision: 0,
        operation: id,
        snapshot: old.snapshot.unwrap_or_default(),
        zone: old.restore_zone.clone(),
    };
    start(context, &command, Some(old.id))
}

fn start(
    context: &mut Context<'_>,
    command: &ClusterRestore,
    retry_of: Option<OperationId>,
) -> CommandResult {
    let previous = visible(context, command.id)?;
    check_revision(command.expected_revision, previous.revision)?;
    operation::ensure_unused_id(context, command.operation)?;
    let snapshot = snapshot::apply::find(context, previous.id, command.snapshot)?;
    if snapshot.state() != State::Ready {
        return refuse(
            Class::Conflict,
            "snapshot-not-ready",
            format!("snapshot {} is {}", snapshot.id, snapshot.state().word()),
        );
    }
    // The operation may be waiting for the very masters that are lost.
    if previous.status() == Status::UpdateInProgress && context.is_open(Gate::RequestsWithoutApi) {
        let message = format!(
            "cluster {} cannot be changed while its status is UPDATE_IN_PROGRESS; wait for its operation, or \
             cancel that first",
            previous.id
        );
        return refuse(Class::Invalid, "cluster-not-idle", message);
    }
    ensure_idle(&previous)?;
    operation::ensure_capacity(context, &previous)?;
    let cluster = begin(context, &previous, Status::UpdateInProgress, command.operation);
    hibernation::apply::wake_by_restore(context, &cluster);
    set_group_status(context, &cluster, Status::UpdateInProgress, None, |group| group.is_default)?;
    let request =
        Request::new(command.operation, &cluster, Kind::ClusterRestore, timeout_ms(&cluster.wanted));
    let restore_zone = command.zone.clone();
    operation::accept(context, Request { retry_of, snapshot: Some(snapshot.id), restore_zone, ..request })?;
    Ok(accepted(&cluster, command.operation))
}
