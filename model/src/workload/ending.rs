//! What the end of an operation means for its workload.

use crate::{
    Change,
    context::Context,
    event::Note,
    operation::{Kind, Operation, State, end::End},
    quota::counter,
    record,
    tables::Fault,
    workload::{Workload, WorkloadStatus, query},
};

/// An operation on a workload has ended.
pub(crate) fn ended(context: &mut Context<'_>, operation: &Operation, end: &End) -> Result<(), Fault> {
    let Some(id) = operation.workload else {
        return Ok(());
    };
    let Some(previous) = query::by_id(context.tables, id)? else {
        return Ok(());
    };
    let succeeded = end.state == State::Succeeded;
    if succeeded && operation.kind() == Kind::WorkloadDelete {
        record::delete(context.tables, &previous);
        counter::release(context.tables, previous.wish.kind().into(), &previous.project_id)?;
        context.changes.push(Change::Workload(previous.id, previous.cluster));
        context.event(Note::workload(&previous, "deleted").of(operation).end(end.state).epoch(end.epoch));
        return Ok(());
    }
    let mut workload = previous.clone();
    match (succeeded, end.sighted) {
        (true, true) => {}
        (true, false) => {
            workload.set_status(WorkloadStatus::Pending);
            workload.status_reason = None;
        }
        (false, _) => fail(&mut workload, operation.kind(), end),
    }
    if workload == previous {
        return Ok(());
    }
    workload.revision = context.index;
    workload.updated_ms = Some(context.wall_ms);
    record::replace(context.tables, Some(&previous), &workload);
    context.changes.push(Change::Workload(workload.id, workload.cluster));
    let note = Note::workload(&workload, "status").of(operation).end(end.state);
    context.event(note.because(end.reason.as_deref()).epoch(end.epoch));
    Ok(())
}

/// What could not be made has failed, and what could not be removed, too, unless somebody has just seen it. What could not be changed is as
/// it was, and says why it is not otherwise.
fn fail(workload: &mut Workload, kind: Kind, end: &End) {
    if kind != Kind::WorkloadUpdate && !end.sighted {
        workload.set_status(WorkloadStatus::Failed);
    }
    workload.status_reason.clone_from(&end.reason);
}
