//! Containers as swarm services, which have no replicas while they are stopped.

use std::time::Duration;

use bollard::{
    models::{Service, ServiceSpec, Task, TaskState as State},
    query_parameters::{ListServicesOptionsBuilder, ListTasksOptionsBuilder, UpdateServiceOptionsBuilder},
};
use drivers_core::{DesiredContainer, Error, Mark, ObservedContainer, limit};
use model::{
    container::{ContainerStatus, RegistryLogin},
    id::{ClusterId, ContainerId},
};
use tokio::time::Instant;

use super::{observe::ObservedService, ports, spec};
use crate::docker::{CallError, Client, images, name};

/// Attempts after name conflicts, before the create fails as busy.
const MAX_ATTEMPTS: u32 = 15;
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Backoff for a change that outlasts a call.
const RETRY_AFTER: Duration = Duration::from_secs(2);
/// The part of a call's timeout that is reserved for its last request.
pub(super) const LAST_REQUEST_RESERVE: Duration = Duration::from_secs(8);

/// A requested state change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    Start,
    Stop,
    Reboot,
}

impl Change {
    /// Returns the timeout of the whole call.
    pub(super) fn limit(self) -> Duration {
        if self == Self::Start { limit::CHANGE } else { limit::STOP }
    }
}

/// The next action for a service.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Next {
    /// The target state is reached.
    Done,
    /// Request the change.
    Request,
    /// Poll again shortly.
    Wait,
    /// The target state is unreachable, for this reason.
    Failed(String),
}

/// Decides the next action. The service's labels show whether this mark has already requested the change, so
/// it is requested once. A new owner that resumes the operation does not repeat a restart either.
fn next(observed: &ObservedService, mark: &Mark, change: Change) -> Next {
    if change == Change::Stop {
        return match (observed.replicas(), observed.alive()) {
            (0, false) => Next::Done,
            (0, true) => Next::Wait,
            _ => Next::Request,
        };
    }
    let asked = if change == Change::Reboot { observed.is_by(mark) } else { observed.is_of(mark) };
    let own = asked && observed.replicas() > 0;
    let (status, reason) = observed.status();
    match observed.current() {
        Some(State::RUNNING) if own || (change == Change::Start && observed.replicas() > 0) => Next::Done,
        _ if !own => Next::Request,
        Some(State::COMPLETE) => Next::Done,
        Some(State::FAILED | State::REJECTED) if status == ContainerStatus::Error => {
            Next::Failed(reason.unwrap_or_default())
        }
        Some(State::FAILED) => Next::Done,
        _ => Next::Wait,
    }
}

/// Returns a container's service, if it exists. Fails if a service of that name lacks our labels.
pub(super) async fn inspect(
    client: &Client,
    id: ContainerId,
) -> Result<Option<(ObservedService, ObservedContainer)>, Error> {
    let name = name::container(id);
    let docker = client.docker()?;
    let service = match docker.inspect_service(&name, None).await.map_err(CallError::from) {
        Ok(service) => service,
        Err(CallError::Response(404, _)) => return Ok(None),
        Err(failure) => return Err(manager_error(failure)),
    };
    let tasks = tasks(client, service.id.as_deref()).await?;
    let observed = ObservedService::of(service, &tasks);
    match observed.container().filter(|container| container.id == id) {
        Some(mut container) => {
            ports::locate(client, vec![&mut container]).await?;
            Ok(Some((observed, container)))
        }
        None => Err(Error::Refused(format!(
            "swarm service {name} already exists and was not created by Jeroboam"
        ))),
    }
}

/// Classifies a failed call to a manager. An engine that is not a manager responds 503 to all swarm requests.
pub(super) fn manager_error(failure: CallError) -> Error {
    match failure {
        CallError::Response(503, message) => Error::Broken(message),
        failure => failure.into(),
    }
}

/// Lists the tasks of one service, or all tasks. Filtering by several services would fail entirely if one of
/// them was just removed.
async fn tasks(client: &Client, service: Option<&str>) -> Result<Vec<Task>, Error> {
    let filter = service
        .map(|service| std::collections::HashMap::from([("service".to_owned(), vec![service.to_owned()])]));
    let options = filter.map(|filter| ListTasksOptionsBuilder::new().filters(&filter).build());
    match client.docker()?.list_tasks(options).await.map_err(CallError::from) {
        Ok(tasks) => Ok(tasks),
        Err(CallError::Response(404, _)) => Ok(Vec::new()),
        Err(failure) => Err(manager_error(failure)),
    }
}

async fn services(
    client: &Client,
    filter: &std::collections::HashMap<String, Vec<String>>,
) -> Result<Vec<Service>, Error> {
    let options = ListServicesOptionsBuilder::new().filters(filter).build();
    client.docker()?.list_services(Some(options)).await.map_err(|failure| manager_error(failure.into()))
}

/// Lists a cluster's containers, ordered by ID.
pub(super) async fn list(
    client: &Client,
    cluster: ClusterId,
) -> Result<Vec<(ObservedService, ObservedContainer)>, Error> {
    let services = services(client, &name::of_cluster(cluster)).await?;
    if services.len() > limit::CONTAINERS {
        return Err(Error::Broken(format!(
            "cannot list the cluster's {} containers: the limit is {}",
            services.len(),
            limit::CONTAINERS
        )));
    }
    let tasks = if services.is_empty() { Vec::new() } else { tasks(client, None).await? };
    let mut observed = Vec::new();
    for service in services {
        let service = ObservedService::of(service, &tasks);
        if let Some(container) = service.container()
            && container.cluster == cluster
        {
            observed.push((service, container));
        }
    }
    observed.sort_by_key(|(_, container)| container.id);
    ports::locate(client, observed.iter_mut().map(|(_, container)| container).collect()).await?;
    Ok(observed)
}

/// Returns the error for a missing container.
pub(super) fn gone(id: ContainerId) -> Error {
    Error::Gone(format!("the swarm has no service {}", name::container(id)))
}

/// Returns the container. Fails unless it exists and belongs to the cluster.
pub(super) async fn find_owned(
    client: &Client,
    cluster: ClusterId,
    id: ContainerId,
) -> Result<(ObservedService, ObservedContainer), Error> {
    let (observed, container) = inspect(client, id).await?.ok_or_else(|| gone(id))?;
    check_owner(cluster, &container)?;
    Ok((observed, container))
}

fn check_owner(cluster: ClusterId, container: &ObservedContainer) -> Result<(), Error> {
    if container.cluster == cluster {
        return Ok(());
    }
    Err(Error::Refused(format!(
        "the container {} belongs to the cluster {}",
        container.id, container.cluster
    )))
}

/// Fails if a newer owner has changed the service.
pub(super) fn check_epoch(
    observed: &ObservedService,
    container: &ObservedContainer,
    mark: &Mark,
) -> Result<(), Error> {
    if observed.epoch() <= mark.epoch {
        return Ok(());
    }
    let id = container.id;
    let epoch = observed.epoch();
    Err(Error::Refused(format!(
        "the container {id} was changed under the epoch {epoch}, which is newer than {}",
        mark.epoch
    )))
}

/// Creates or adopts a container. The unique name decides races: after a conflict, the loser adopts the
/// winner's service.
pub(super) async fn create(
    client: &Client,
    mark: &Mark,
    desired: &DesiredContainer,
    definition: &ServiceSpec,
) -> Result<ObservedContainer, Error> {
    for _ in 0..MAX_ATTEMPTS {
        if let Some((_, container)) = inspect(client, desired.id).await? {
            check_owner(mark.cluster, &container)?;
            return Ok(container);
        }
        ports::check_room(client, desired).await?;
        // Nodes pull only at a start, and then keep trying.
        if let Some(login) = &desired.spec.registry {
            let docker = client.docker()?;
            let image = crate::docker::spec::image(&desired.spec.image)?;
            images::check_access(&docker, &image, Some(login)).await?;
        }
        let credentials = desired.spec.registry.as_ref().map(images::credentials);
        match client.docker()?.create_service(definition.clone(), credentials).await.map_err(CallError::from)
        {
            Ok(_) => {}
            // The name is taken by a service that is not visible yet, or any more.
            Err(CallError::Response(409, _)) => tokio::time::sleep(POLL_INTERVAL).await,
            Err(failure) => return Err(manager_error(failure)),
        }
    }
    Err(Error::Busy {
        reason: format!(
            "the name of container {} is in use by a container that is being created or removed",
            desired.id
        ),
        retry_after: RETRY_AFTER,
    })
}

/// Applies a state change and returns the container afterwards. If the swarm needs longer than the call, it
/// fails as busy, and a retry keeps waiting.
pub(super) async fn change(
    client: &Client,
    mark: &Mark,
    id: ContainerId,
    change: Change,
) -> Result<ObservedContainer, Error> {
    let end = Instant::now() + change.limit().saturating_sub(LAST_REQUEST_RESERVE);
    loop {
        let (observed, container) = find_owned(client, mark.cluster, id).await?;
        check_epoch(&observed, &container, mark)?;
        let next = next(&observed, mark, change);
        match next {
            Next::Done => return Ok(container),
            Next::Failed(reason) => return Err(Error::Refused(reason)),
            Next::Request => request(client, &observed, mark, id, change).await?,
            Next::Wait => {}
        }
        if Instant::now() >= end {
            let reason =
                container.reason.unwrap_or_else(|| "the swarm is still applying the change".to_owned());
            return Err(Error::Busy { reason, retry_after: RETRY_AFTER });
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn request(
    client: &Client,
    observed: &ObservedService,
    mark: &Mark,
    id: ContainerId,
    change: Change,
) -> Result<(), Error> {
    let replicas = if change == Change::Stop { 0 } else { observed.count().into() };
    let current = observed.service.spec.clone().unwrap_or_default();
    let force_update = change != Change::Stop;
    let wanted = spec::changed(current, mark, replicas, force_update);
    update(client, observed, id, wanted, None).await
}

/// Updates the service at the observed version. A version conflict is `Ok`, and the caller reads the service
/// again.
pub(super) async fn update(
    client: &Client,
    observed: &ObservedService,
    id: ContainerId,
    wanted: ServiceSpec,
    login: Option<&RegistryLogin>,
) -> Result<(), Error> {
    let version = |service: &Service| service.version.as_ref().and_then(|version| version.index);
    let (Some(external_id), Some(read)) = (&observed.service.id, version(&observed.service)) else {
        return Err(Error::Broken(format!(
            "the swarm returned the service {} without a version",
            name::container(id)
        )));
    };
    let number = i32::try_from(read)
        .map_err(|_| Error::Broken(format!("the version {read} of a service is too high")))?;
    let options = UpdateServiceOptionsBuilder::new().version(number).build();
    let docker = client.docker()?;
    let credentials = login.map(images::credentials);
    match docker.update_service(external_id, wanted, options, credentials).await.map_err(CallError::from) {
        Ok(_) => Ok(()),
        Err(CallError::Response(404, _)) => Err(gone(id)),
        Err(failure @ CallError::Response(..)) => {
            let again = docker
                .inspect_service(external_id, None)
                .await
                .map_err(|failure| manager_error(failure.into()))?;
            if version(&again) == Some(read) { Err(manager_error(failure)) } else { Ok(()) }
        }
        Err(failure) => Err(manager_error(failure)),
    }
}

/// Removes the service and waits for its tasks to end. Returns whether volumes may be left. That includes a
/// missing service, because a previous attempt may have stopped before removing them.
pub(super) async fn remove(
    client: &Client,
    mark: &Mark,
    id: ContainerId,
    end: Instant,
) -> Result<bool, Error> {
    let (observed, container) = match find_owned(client, mark.cluster, id).await {
        Ok(found) => found,
        Err(Error::Gone(_)) => return Ok(true),
        Err(error) => return Err(error),
    };
    check_epoch(&observed, &container, mark)?;
    match client.docker()?.delete_service(&container.external_id).await.map_err(CallError::from) {
        Ok(()) | Err(CallError::Response(404, _)) => {}
        Err(failure) => return Err(manager_error(failure)),
    }
    // The name is free at once, but tasks run until their grace period ends.
    while alive(client, &container.external_id).await? {
        if Instant::now() >= end {
            return Err(Error::Busy {
                reason: format!("a task of container {id} is still running"),
                retry_after: RETRY_AFTER,
            });
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(observed.mounts())
}

/// Returns whether a removed service still has running tasks.
async fn alive(client: &Client, service: &str) -> Result<bool, Error> {
    let state = |task: &Task| task.status.as_ref().and_then(|status| status.state);
    let tasks = tasks(client, Some(service)).await?;
    Ok(tasks.iter().any(|task| matches!(state(task), Some(State::RUNNING | State::STARTING))))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn observed(replicas: i64, state: Option<&str>, epoch: u64) -> ObservedService {
        let id = "00000000-0000-0000-0000-000000000001";
        let labels = json!({
            "jeroboam.container": id,
            "jeroboam.cluster": id,
            "jeroboam.epoch": epoch.to_string(),
            "jeroboam.operation": id,
        });
        let desired = json!({
            "Labels": labels,
            "Mode": {"Replicated": {"Replicas": replicas}},
            "TaskTemplate": {"ForceUpdate": 1},
        });
        let service = json!({"ID": "s", "Version": {"Index": 7}, "Spec": desired});
        let status = |state: &str| json!({"State": state, "Err": "no", "ContainerStatus": {"ExitCode": 3}});
        let task = |state: &str| {
            json!({
                "ID": "t",
                "ServiceID": "s",
                "Spec": {"ForceUpdate": 1},
                "Status": status(state),
            })
        };
        let tasks: Vec<Task> =
            state.map(|state| serde_json::from_value(task(state)).unwrap()).into_iter().collect();
        ObservedService::of(serde_json::from_value(service).unwrap(), &tasks)
    }

    #[test]
    fn change_is_requested_once_and_awaited() {
        let mark = Mark { cluster: Default::default(), epoch: 7, operation: uuid::Uuid::from_u128(1).into() };
        for (change, observed, what) in [
            (Change::Start, observed(0, None, 7), Next::Request),
            (Change::Start, observed(1, None, 7), Next::Wait),
            (Change::Start, observed(1, Some("preparing"), 7), Next::Wait),
            (Change::Start, observed(1, Some("running"), 7), Next::Done),
            (Change::Start, observed(1, Some("running"), 3), Next::Done),
            (Change::Start, observed(1, Some("failed"), 7), Next::Done),
            (Change::Start, observed(1, Some("failed"), 3), Next::Request),
            (Change::Start, observed(1, Some("rejected"), 7), Next::Failed("no".to_owned())),
            (Change::Stop, observed(1, Some("running"), 7), Next::Request),
            (Change::Stop, observed(0, Some("running"), 7), Next::Wait),
            (Change::Stop, observed(0, Some("shutdown"), 7), Next::Done),
            (Change::Reboot, observed(1, None, 3), Next::Wait),
            (Change::Reboot, observed(1, Some("running"), 3), Next::Done),
            (Change::Reboot, observed(1, Some("running"), 7), Next::Done),
        ] {
            let container = observed.container().unwrap();
            assert_eq!(next(&observed, &mark, change), what, "{change:?} {observed:?}");
            assert_eq!(check_epoch(&observed, &container, &mark).is_ok(), observed.epoch() <= 7);
        }
        let other = Mark { operation: uuid::Uuid::from_u128(2).into(), ..mark };
        let running = observed(1, Some("running"), 7);
        assert_eq!(next(&running, &other, Change::Reboot), Next::Request, "one restart is not the next one");
    }
}
