//! Applies the end of an operation to its container.

use crate::{
    Change,
    container::{Container, ContainerStatus, Wanted, query},
    context::Context,
    event::EventDraft,
    operation::{self, Kind, Operation, State, end::End},
    quota::{Resource, counter},
    record,
    tables::Fault,
};

/// Updates or deletes the container of an operation that has ended.
pub(crate) fn apply(context: &mut Context<'_>, operation: &Operation, end: &End) -> Result<(), Fault> {
    let Some(id) = operation.container else {
        return Ok(());
    };
    let Some(previous) = query::by_id(context.tables, id)? else {
        return Ok(());
    };
    let succeeded = end.state == State::Succeeded;
    if succeeded && operation.kind() == Kind::ContainerDelete {
        record::delete(context.tables, &previous);
        counter::release(context.tables, Resource::Container, &previous.project_id)?;
        context.changes.push(Change::Container(previous.id, previous.cluster));
        let draft = EventDraft::container(&previous, "deleted").of(operation).end(end.state);
        context.event(draft.epoch(end.epoch));
        return Ok(());
    }
    let mut container = previous.clone();
    if succeeded {
        if operation.kind() == Kind::ContainerUpdate {
            container.settled_version = container.spec.version;
            container.rollout = None;
            container.reserved_ports.clear();
        }
        if !end.observed {
            assume_status(&mut container, operation.kind());
        }
    } else {
        fail(context, &mut container, operation, end)?;
    }
    if container == previous {
        return Ok(());
    }
    container.revision = context.index;
    container.updated_ms = Some(context.wall_ms);
    record::replace(context.tables, Some(&previous), &container);
    context.changes.push(Change::Container(container.id, container.cluster));
    let draft = EventDraft::container(&container, "status").of(operation).end(end.state);
    context.event(draft.because(end.reason.as_deref()).epoch(end.epoch));
    Ok(())
}

/// Sets the status that a successful operation implies, when the report has no observation.
fn assume_status(container: &mut Container, kind: Kind) {
    let status = match kind {
        Kind::ContainerCreate | Kind::ContainerStop => ContainerStatus::Stopped,
        Kind::ContainerStart | Kind::ContainerUnpause | Kind::ContainerReboot => ContainerStatus::Running,
        Kind::ContainerPause => ContainerStatus::Paused,
        _ => return,
    };
    container.set_status(status);
    container.status_reason = None;
}

/// Applies a failure. A failed creation or deletion sets the status `Error`, and a deletion stays desired.
/// After any other failure, the current status becomes the desired one, unless more actions are queued.
fn fail(
    context: &Context<'_>,
    container: &mut Container,
    operation: &Operation,
    end: &End,
) -> Result<(), Fault> {
    match operation.kind() {
        Kind::ContainerExecute | Kind::ContainerHeal => return Ok(()),
        Kind::ContainerUpdate => {
            container.rollout_failure = Some(end.reason.clone().unwrap_or_default());
            return Ok(());
        }
        Kind::ContainerCreate => container.set_status(ContainerStatus::Error),
        Kind::ContainerDelete if !end.observed => container.set_status(ContainerStatus::Error),
        _ => {}
    }
    container.status_reason.clone_from(&end.reason);
    if matches!(container.wanted(), Wanted::Deleted | Wanted::Created)
        || operation::query::is_changing(context, container)?
    {
        return Ok(());
    }
    match container.status() {
        ContainerStatus::Running => container.set_wanted(Wanted::Running),
        ContainerStatus::Stopped => container.set_wanted(Wanted::Stopped),
        ContainerStatus::Paused => container.set_wanted(Wanted::Paused),
        ContainerStatus::Unknown | ContainerStatus::Error => {}
    }
    Ok(())
}
