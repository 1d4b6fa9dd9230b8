//! Engine calls for operations on containers and workloads.

use std::sync::Arc;

use drivers_core::{
    DesiredWorkload, Engine, Error, Mark, ObservedContainer, ObservedWorkload, Progress, WorkloadName,
};
use model::{
    command::{ContainerObservation, WorkloadObservation},
    container::Container,
    operation::{Kind, Operation},
    workload::Workload,
};

use crate::{
    reconcile::{effect::Effect, pacer::Pacer},
    shared::Shared,
    workload::{
        encryption, rollout,
        volumes::{ATTACH, ContainerHost, REMOVE},
    },
};

/// Makes one call for a step on a container.
pub(crate) async fn call_container(
    home: &ContainerHost<'_>,
    mark: &Mark,
    step: &str,
    operation: &Operation,
    container: &Container,
    pacer: &mut Pacer<'_>,
) -> Result<Effect, Error> {
    let id = container.id;
    let engine = home.engine;
    match step {
        ATTACH => return home.attach(mark, container).await,
        REMOVE => return home.remove(mark, container).await,
        _ => {}
    }
    let mut notes = rollout::Notes::new();
    if matches!(operation.kind(), Kind::ContainerStart | Kind::ContainerReboot) {
        rollout::restore(home, mark, container, pacer, &mut notes).await?;
    }
    let seen = match operation.kind() {
        kind @ (Kind::ContainerUpdate | Kind::ContainerHeal) => {
            Box::pin(rollout::converge(home, mark, kind, container, pacer, &mut notes)).await?
        }
        Kind::ContainerCreate => {
            let decrypted = encryption::decrypted(home.shared, container).await?;
            match home.with_volumes(mark, &decrypted).await? {
                Progress::Done(desired) => engine.create(mark, &desired).await?,
                Progress::Working { poll_after } => return Ok(Effect::again_after(poll_after)),
            }
        }
        Kind::ContainerStart => engine.start(mark, id).await?,
        Kind::ContainerStop => engine.stop(mark, id).await?,
        Kind::ContainerPause => engine.pause(mark, id).await?,
        Kind::ContainerUnpause => engine.unpause(mark, id).await?,
        Kind::ContainerReboot => engine.reboot(mark, id).await?,
        Kind::ContainerDelete => {
            engine.remove(mark, id).await?;
            return Ok(Effect::default());
        }
        kind => return Err(Error::Refused(format!("{} does not change a container", kind.word()))),
    };
    let seen = container_observation(container, &seen);
    let reason = (!notes.is_empty()).then(|| Vec::from_iter(notes).join("; "));
    Ok(Effect { external_id: seen.engine_id.clone(), seen: Some(seen), reason, ..Effect::default() })
}

/// Converts an observed container to its report.
pub(crate) fn container_observation(record: &Container, seen: &ObservedContainer) -> ContainerObservation {
    let seen = seen.clone().with_record(record).bounded();
    ContainerObservation {
        id: seen.id,
        status: seen.status.into(),
        reason: seen.reason,
        engine_id: Some(seen.external_id),
        exit_code: seen.exit_code,
        serving: seen.serving,
    }
}

/// Makes one call for an operation on a workload.
pub(crate) async fn call_workload(
    shared: &Shared,
    engine: &Arc<dyn Engine>,
    mark: &Mark,
    operation: &Operation,
    workload: &Workload,
) -> Result<Effect, Error> {
    let name = WorkloadName::from(&workload.spec);
    if operation.kind() == Kind::WorkloadDelete {
        return Ok(engine.withdraw(mark, workload.id, &name).await?.into());
    }
    let decrypted = encryption::decrypted(shared, workload).await?;
    let desired = DesiredWorkload::read(&decrypted)?;
    match engine.apply(mark, &desired).await? {
        Progress::Done(seen) => {
            let seen = workload_observation(&seen);
            Ok(Effect { external_id: seen.engine_id.clone(), workload: Some(seen), ..Effect::default() })
        }
        Progress::Working { poll_after } => Ok(Effect::again_after(poll_after)),
    }
}

/// Converts an observed workload to its report.
pub(crate) fn workload_observation(seen: &ObservedWorkload) -> WorkloadObservation {
    let seen = seen.clone().bounded();
    WorkloadObservation {
        id: seen.id,
        status: seen.status.into(),
        reason: seen.reason,
        engine_id: Some(seen.external_id),
        host: seen.host,
        address: seen.address,
        replicas: seen.replicas,
        ready: seen.ready,
    }
}
