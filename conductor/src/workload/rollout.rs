//! Drives an engine through the update of a container, or the creation of its lost replicas.

use std::{collections::BTreeSet, time::Duration};

use drivers_core::{
    DesiredContainer, Error, Mark, ObservedContainer, Progress,
    engine::{Converging, Rollout},
};
use model::{
    container::{Container, ContainerSpec, ContainerStatus, Wanted, query},
    operation::Kind,
};

use super::{encryption, volumes::ContainerHost};
use crate::reconcile::pacer::Pacer;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Bounds the calls to an engine that accepts changes without making them.
const STEP_INTERVAL: Duration = Duration::from_millis(20);

/// The effects of a rollout that its user must hear of.
pub(super) type Notes = BTreeSet<String>;

/// Creates the lost replicas of a container that serves, so that a start can run them.
pub(super) async fn restore(
    home: &ContainerHost<'_>,
    mark: &Mark,
    container: &Container,
    pacer: &mut Pacer<'_>,
    notes: &mut Notes,
) -> Result<(), Error> {
    let count = container.spec.replica_count();
    let is_service = container.spec.serves() && container.engine_id.is_some();
    // An engine may be unable to start its replicas without spreading the failed settings.
    let has_failed =
        container.engine_id.is_some() && !container.is_settled() && container.rollout_failure.is_some();
    if has_failed
        || (is_service && home.engine.container(container.id).await?.is_none_or(|seen| seen.lacks(count)))
    {
        Box::pin(converge(home, mark, Kind::ContainerStart, container, pacer, notes)).await?;
    }
    Ok(())
}

/// Returns when the replicas match the record. The operation's deadline ends it otherwise.
pub(super) async fn converge(
    home: &ContainerHost<'_>,
    mark: &Mark,
    kind: Kind,
    container: &Container,
    pacer: &mut Pacer<'_>,
    notes: &mut Notes,
) -> Result<ObservedContainer, Error> {
    let mut container = encryption::decrypted(home.shared, container).await?;
    let only_heals = kind != Kind::ContainerUpdate;
    let is_proven = container.is_settled();
    let previous = container.spec.previous.take();
    // Healing must not spread an update that has failed.
    if let Some(previous) = previous
        && only_heals
        && !is_proven
    {
        container.spec = ContainerSpec {
            name: container.spec.name.clone(),
            replicas: container.spec.replicas,
            ..*previous
        };
    }
    let desired = desired(home, mark, &container, pacer).await?;
    let pauses = kind == Kind::ContainerUpdate && container.wanted() == Wanted::Paused;
    let starts = kind != Kind::ContainerStart && should_run(home, &container).await?;
    loop {
        let converging =
            home.engine.converge(mark, &desired, Rollout { starts, is_proven, only_heals }).await?;
        let pause = match converging {
            Converging::Done(seen) if pauses && seen.status == ContainerStatus::Running => {
                return match home.engine.pause(mark, seen.id).await {
                    // The engine cannot pause, as the queued request will tell its user.
                    Err(Error::Refused(_)) => Ok(*seen),
                    paused => paused,
                };
            }
            Converging::Done(seen) => return Ok(*seen),
            Converging::Changed => STEP_INTERVAL,
            Converging::Noted(note) => {
                // A container that the engine has never had has lost nothing.
                notes.extend(container.engine_id.is_some().then_some(note));
                STEP_INTERVAL
            }
            Converging::Waiting(_) if starts && !should_run(home, &container).await? => {
                return Err(Error::State(
                    "the container was stopped before all replicas were ready".to_owned(),
                ));
            }
            Converging::Waiting(reason) => {
                pacer.report(&reason).await;
                POLL_INTERVAL
            }
        };
        pacer.called(Some(pause)).await?;
    }
}

async fn desired(
    home: &ContainerHost<'_>,
    mark: &Mark,
    container: &Container,
    pacer: &mut Pacer<'_>,
) -> Result<DesiredContainer, Error> {
    // An engine that keeps the number of replicas also keeps their node and mounts, so a rollback need not
    // depend on the cloud.
    if container.spec.attaches()
        && home.engine.container(container.id).await?.is_some_and(|seen| seen.replicas.is_none())
    {
        return Ok(container.into());
    }
    loop {
        match home.with_volumes(mark, container).await? {
            Progress::Done(desired) => return Ok(desired),
            Progress::Working { poll_after } => pacer.pause(poll_after).await?,
        }
    }
}

/// Reads the record again, so that a queued stop need not wait for health checks.
async fn should_run(home: &ContainerHost<'_>, container: &Container) -> Result<bool, Error> {
    let view = home.shared.view().await.map_err(|error| Error::Broken(error.to_string()))?;
    let current = query::by_id(&*view, container.id).map_err(|fault| Error::Broken(fault.to_string()))?;
    Ok(current.is_some_and(|current| matches!(current.wanted(), Wanted::Running | Wanted::Paused)))
}
