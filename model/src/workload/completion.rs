//! Applies the end of an operation to its workload.

use crate::{
    Change,
    context::Context,
    event::EventDraft,
    operation::{self, Failure, Kind, Operation, State, end::End},
    quota::counter,
    record,
    tables::Fault,
    version::Gate,
    workload::{Workload, WorkloadStatus, query},
};

/// Updates or deletes the workload of an operation that has ended.
pub(crate) fn apply(context: &mut Context<'_>, operation: &Operation, end: &End) -> Result<(), Fault> {
    let Some(id) = operation.workload else {
        return Ok(());
    };
    let Some(previous) = query::by_id(context.tables, id)? else {
        return Ok(());
    };
    let succeeded = end.state == State::Succeeded;
    let is_deleted = succeeded && operation.kind() == Kind::WorkloadDelete;
    if is_deleted || is_refused(context, &previous, operation, end)? {
        record::delete(context.tables, &previous);
        counter::release(context.tables, previous.spec.kind().into(), &previous.project_id)?;
        context.changes.push(Change::Workload(previous.id, previous.cluster));
        let draft = if succeeded {
            EventDraft::workload(&previous, "deleted").of(operation).end(end.state)
        } else {
            EventDraft::workload(&previous, "refused")
                .of(operation)
                .end(end.state)
                .because(end.reason.as_deref())
        };
        context.event(draft.epoch(end.epoch));
        return Ok(());
    }
    let mut workload = previous.clone();
    if !succeeded {
        fail(&mut workload, operation.kind(), end);
    } else if !end.observed {
        workload.set_status(WorkloadStatus::Pending);
        workload.status_reason = None;
    }
    if workload == previous {
        return Ok(());
    }
    workload.revision = context.index;
    workload.updated_ms = Some(context.wall_ms);
    record::replace(context.tables, Some(&previous), &workload);
    context.changes.push(Change::Workload(workload.id, workload.cluster));
    let draft = EventDraft::workload(&workload, "status").of(operation).end(end.state);
    context.event(draft.because(end.reason.as_deref()).epoch(end.epoch));
    Ok(())
}

/// Returns whether the engine has refused to create the workload, and no other operation waits for it. Its
/// name must then be free again.
fn is_refused(
    context: &Context<'_>,
    workload: &Workload,
    operation: &Operation,
    end: &End,
) -> Result<bool, Fault> {
    let is_refusal = operation.kind() == Kind::WorkloadCreate
        && end.state == State::Failed
        && end.failure == Failure::Refused;
    if !is_refusal || workload.engine_id.is_some() || !context.is_open(Gate::RefusedWorkloadsAreDeleted) {
        return Ok(false);
    }
    let open = operation::query::open(context.tables, workload.cluster)?;
    Ok(open.iter().all(|other| other.workload != Some(workload.id)))
}

/// Applies a failure. A failed creation or deletion sets the status `Failed`, unless the report has an
/// observation. A failed update sets only the reason.
fn fail(workload: &mut Workload, kind: Kind, end: &End) {
    if kind != Kind::WorkloadUpdate && !end.observed {
        workload.set_status(WorkloadStatus::Failed);
    }
    workload.status_reason.clone_from(&end.reason);
}
