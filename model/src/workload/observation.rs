//! Applies an owner's observation of a workload. The caller has checked the epoch.

use crate::{
    Change,
    cluster::Cluster,
    command::WorkloadObservation,
    context::Context,
    event::EventDraft,
    record,
    tables::Fault,
    workload::{Workload, WorkloadStatus, query},
};

/// Stores the observation and returns whether it changed anything.
pub(crate) fn apply(
    context: &mut Context<'_>,
    cluster: &Cluster,
    seen: &WorkloadObservation,
    epoch: u64,
) -> Result<bool, Fault> {
    let previous = query::by_id(context.tables, seen.id)?.filter(|workload| workload.cluster == cluster.id);
    let Some(previous) = previous else {
        return Ok(false);
    };
    let mut workload = Workload {
        status_reason: seen.reason.clone(),
        host: seen.host.clone(),
        address: seen.address.clone(),
        replicas: seen.replicas,
        ready: seen.ready,
        ..previous.clone()
    };
    workload.set_status(WorkloadStatus::try_from(seen.status).unwrap_or(WorkloadStatus::Unknown));
    if seen.engine_id.is_some() {
        workload.engine_id.clone_from(&seen.engine_id);
    }
    if workload == previous {
        return Ok(false);
    }
    workload.revision = context.index;
    workload.updated_ms = Some(context.wall_ms);
    record::replace(context.tables, Some(&previous), &workload);
    context.changes.push(Change::Workload(workload.id, workload.cluster));
    // The ready count changes with every pod, so only a new status emits an event.
    if workload.status != previous.status {
        let draft = EventDraft::workload(&workload, "observed");
        context.event(draft.because(workload.status_reason.as_deref()).epoch(epoch));
    }
    Ok(true)
}
