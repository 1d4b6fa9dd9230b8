//! Updates a service. The swarm itself replaces its tasks one at a time, and pauses at the first that fails.

use std::sync::Arc;

use bollard::models::{
    ServiceSpec, ServiceSpecUpdateConfig, ServiceSpecUpdateConfigFailureActionEnum as FailureAction,
    ServiceUpdateStatusStateEnum as UpdateState, Task, TaskSpec, TaskState,
};
use drivers_core::{
    DesiredContainer, Error, Mark,
    engine::{Converging, Rollout, SETTLE},
    mark,
};

use super::{
    address::NodeClients,
    exits, network,
    observe::{ObservedService, has_ended, state, version},
    ports,
    services::{self, Change},
    spec,
};
use crate::docker::{self, Client, images};

fn template(observed: &ObservedService) -> Option<&TaskSpec> {
    observed.service.spec.as_ref()?.task_template.as_ref()
}

pub(super) async fn step(
    client: &Arc<Client>,
    clients: &NodeClients,
    mark: &Mark,
    desired: &DesiredContainer,
    rollout: Rollout,
) -> Result<Converging, Error> {
    let (observed, container) = services::find_owned(client, mark.cluster, desired.id).await?;
    services::check_epoch(&observed, &container, mark)?;
    if rollout.only_heals {
        // A service has one template for all its tasks, so a start would spread the failed settings.
        if !rollout.is_proven && version(template(&observed)) != desired.spec.version {
            return Err(Error::State("the container's last update has failed; roll back first".to_owned()));
        }
        let container = if rollout.starts {
            Box::pin(services::change(client, mark, desired.id, Change::Start)).await?
        } else {
            container
        };
        return Ok(Converging::Done(Box::new(container)));
    }
    let count = if rollout.starts { desired.spec.replica_count().into() } else { 0 };
    if !observed.is_by(mark) || observed.replicas() != count {
        check(client, &observed, desired, &container.image, rollout).await?;
        let wanted = target(&observed, mark, desired, count)?;
        services::update(client, &observed, desired.id, wanted, desired.spec.registry.as_ref()).await?;
        return Ok(Converging::Changed);
    }
    if rollout.starts && has_failed(&observed, desired) {
        return Err(failure(client, clients, &observed, desired).await);
    }
    if rollout.starts
        && let Some(reason) = progress(&observed, desired)
    {
        return Ok(Converging::Waiting(reason));
    }
    Ok(Converging::Done(Box::new(container)))
}

/// Refuses an update that would stop a working task in vain.
async fn check(
    client: &Client,
    observed: &ObservedService,
    desired: &DesiredContainer,
    old_image: &str,
    rollout: Rollout,
) -> Result<(), Error> {
    ports::check_room(client, desired).await?;
    let (up, down): (Vec<&Task>, Vec<&Task>) =
        observed.tasks.iter().partition(|task| state(task) == Some(TaskState::RUNNING));
    let is_unfinished = up.iter().any(|task| version(task.spec.as_ref()) != version(template(observed)));
    // The swarm takes the tasks in any order, and not the failed one first.
    if is_unfinished && !down.is_empty() && !rollout.is_proven {
        return Err(Error::State(
            "a replica of an earlier update is not running; roll back first".to_owned(),
        ));
    }
    let engine = client.docker()?;
    let image = docker::spec::image(&desired.spec.image)?;
    if image != old_image && !rollout.is_proven && !images::exists(&engine, &image).await? {
        images::check_access(&engine, &image, desired.spec.registry.as_ref())
            .await
            .map_err(|error| Error::Refused(error.to_string()))?;
    }
    Ok(())
}

fn target(
    observed: &ObservedService,
    mark: &Mark,
    desired: &DesiredContainer,
    count: i64,
) -> Result<ServiceSpec, Error> {
    let mut service = spec::changed(spec::service(mark, desired, None)?, mark, count, false);
    if let Some(old) = template(observed).and_then(|old| old.networks.as_ref()?.first().cloned()) {
        // Scaling after a rename must replace no task.
        let keeps_tasks = version(template(observed)) == desired.spec.version;
        let aliases = if keeps_tasks { old.aliases } else { docker::spec::aliases(&desired.spec.name) };
        network::attach(&mut service, old.target, aliases);
    }
    let old = template(observed).cloned().unwrap_or_default();
    let new = service.task_template.get_or_insert_default();
    // The swarm replaces a task for any difference, so the marks stay those of the creation. A rollback then
    // spares the old tasks.
    new.placement = old.placement;
    new.force_update = old.force_update;
    let old = old.container_spec.unwrap_or_default();
    let new = new.container_spec.get_or_insert_default();
    let mut labels = old.labels.unwrap_or_default();
    labels.remove(mark::VERSION);
    if let Some(version) = new.labels.as_ref().and_then(|labels| labels.get(mark::VERSION)) {
        labels.insert(mark::VERSION.to_owned(), version.clone());
    }
    new.labels = Some(labels);
    new.mounts = old.mounts;
    let settle = i64::try_from(SETTLE.as_nanos()).ok();
    service.update_config = Some(ServiceSpecUpdateConfig {
        parallelism: Some(1),
        delay: settle,
        monitor: settle,
        failure_action: Some(FailureAction::PAUSE),
        ..ServiceSpecUpdateConfig::default()
    });
    Ok(service)
}

/// Returns the tasks that have the spec's version.
fn current<'a>(observed: &'a ObservedService, desired: &DesiredContainer) -> impl Iterator<Item = &'a Task> {
    observed.tasks.iter().filter(|task| version(task.spec.as_ref()) == desired.spec.version)
}

fn update_state(observed: &ObservedService) -> Option<UpdateState> {
    observed.service.update_status.as_ref()?.state
}

fn has_failed(observed: &ObservedService, desired: &DesiredContainer) -> bool {
    let has = |wanted| current(observed, desired).any(|task| state(task) == Some(wanted));
    // The swarm also pauses for a job that has ended well.
    let is_finished_job = !desired.spec.serves() && has(TaskState::COMPLETE);
    has(TaskState::FAILED)
        || has(TaskState::REJECTED)
        || (update_state(observed) == Some(UpdateState::PAUSED) && !is_finished_job)
}

/// The swarm's own message names only the task's ID, and it may have restarted the replica since.
async fn failure(
    client: &Arc<Client>,
    clients: &NodeClients,
    observed: &ObservedService,
    desired: &DesiredContainer,
) -> Error {
    let is_culprit = |task: &&Task| has_ended(task) && version(task.spec.as_ref()) == desired.spec.version;
    let mut replicas = observed.histories.iter().zip(1..);
    let culprit = replicas.find_map(|(history, number)| Some((history.iter().rfind(is_culprit)?, number)));
    let Some((task, number)) = culprit else {
        let message = observed.service.update_status.as_ref().and_then(|update| update.message.as_deref());
        return Error::State(format!("a replica has failed: {}", message.unwrap_or_default()));
    };
    let reason =
        exits::kill_reason(client, clients, task).await.or_else(|| task.status.as_ref()?.err.clone());
    Error::State(format!(
        "replica {number} of {} has failed: {}",
        observed.count(),
        reason.as_deref().unwrap_or("ended with exit status 0")
    ))
}

/// Returns the reason to wait, if there is one.
fn progress(observed: &ObservedService, desired: &DesiredContainer) -> Option<String> {
    let ready = current(observed, desired)
        .filter(|task| matches!(state(task), Some(TaskState::RUNNING | TaskState::COMPLETE)))
        .count();
    let count = desired.spec.replica_count();
    let is_done = u32::try_from(ready) == Ok(count) && update_state(observed) != Some(UpdateState::UPDATING);
    (!is_done).then(|| format!("{ready} of {count} replicas are up to date"))
}
