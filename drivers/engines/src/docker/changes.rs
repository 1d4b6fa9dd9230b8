//! Container state changes: inspect, act by Docker's ID, inspect again.

use std::time::Duration;

use bollard::{
    errors::Error as Failure,
    query_parameters::{
        KillContainerOptionsBuilder, RestartContainerOptionsBuilder, StopContainerOptionsBuilder,
    },
};
use drivers_core::{Error, Mark, ObservedContainer, limit};
use futures::future::join_all;
use model::{container::ContainerStatus, id::ContainerId};
use tokio::time::{Instant, sleep};

use crate::docker::{
    client::{CallError, Client, with_timeout},
    containers,
    replicas::{self, Replica},
};

/// Parts of the messages for a `user` that the image cannot provide. Docker sends them with the status 500.
const UNKNOWN_USER: [&str; 3] =
    ["unable to find user", "unable to find group", "uids and gids must be in range"];

/// Parts of the messages for a port that another program on the host has.
const PORT_IN_USE: [&str; 2] = ["address already in use", "port is already allocated"];

/// The pause between two looks at a replica that is stopping.
const STOP_POLL: Duration = Duration::from_millis(250);

/// A requested state change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    Start,
    Stop,
    Pause,
    Unpause,
    Reboot,
}

impl Change {
    const fn stops(self) -> bool {
        matches!(self, Self::Stop | Self::Reboot)
    }

    const fn action(self) -> &'static str {
        match self {
            Self::Start => "start the container",
            Self::Stop => "stop the container",
            Self::Pause => "pause the container",
            Self::Unpause => "unpause the container",
            Self::Reboot => "restart the container",
        }
    }

    /// Returns whether a container in this state accepts the change.
    fn is_allowed_from(self, status: ContainerStatus) -> bool {
        match self {
            Self::Start => status != ContainerStatus::Paused,
            Self::Pause => status == ContainerStatus::Running,
            Self::Unpause => status == ContainerStatus::Paused,
            Self::Stop | Self::Reboot => true,
        }
    }
    /// Returns whether this is the target state. A reboot has none.
    fn is_reached(self, status: ContainerStatus) -> bool {
        match self {
            Self::Start | Self::Unpause => status == ContainerStatus::Running,
            Self::Stop => status == ContainerStatus::Stopped,
            Self::Pause => status == ContainerStatus::Paused,
            Self::Reboot => false,
        }
    }
}

/// Applies the change to all replicas, and returns the container afterwards. One that fails does not keep the
/// others from changing.
pub(crate) async fn apply(
    client: &Client,
    mark: &Mark,
    id: ContainerId,
    change: Change,
) -> Result<ObservedContainer, Error> {
    let began = Instant::now();
    let mut limit = if change.stops() { limit::STOP } else { limit::CHANGE };
    let mut replicas =
        with_timeout(limit, change.action(), containers::owned_replicas(client, mark.cluster, id)).await?;
    replicas.retain(|replica| !replica.is_staged);
    if change.stops() {
        limit += replicas
            .iter()
            .map(|replica| replica.grace.saturating_sub(limit::GRACE))
            .max()
            .unwrap_or_default();
    }
    let changes = Vec::from_iter(replicas.into_iter().map(|replica| apply_to(client, replica, change)));
    let changed = async { join_all(changes).await.into_iter().collect::<Result<_, _>>() };
    let all = with_timeout(limit.saturating_sub(began.elapsed()), change.action(), changed).await?;
    replicas::combine(all).ok_or_else(|| containers::gone(id, 0))
}

/// Gives a replica a longer grace period than usual, and returns the time that Docker is still to give it.
///
/// The wait is here and not in Docker, so that no call of a former owner acts later than [`limit::GRACE`].
async fn await_exit(client: &Client, replica: &Replica) -> Result<Duration, Error> {
    if replica.grace <= limit::GRACE || replica.observed.status != ContainerStatus::Running {
        return Ok(replica.grace.min(limit::GRACE));
    }
    let end = Instant::now() + replica.grace;
    let ObservedContainer { cluster, id, external_id, .. } = &replica.observed;
    let options =
        KillContainerOptionsBuilder::new().signal(replica.stop_signal.as_deref().unwrap_or("SIGTERM"));
    match client.docker()?.kill_container(external_id, Some(options.build())).await.map_err(CallError::from) {
        // It has ended meanwhile.
        Ok(()) | Err(CallError::Response(404 | 409, _)) => {}
        Err(failure) => return Err(failure.into()),
    }
    while Instant::now() < end {
        let now = containers::find_owned(client, *cluster, *id, replica.index).await?;
        if now.observed.status != ContainerStatus::Running || now.started != replica.started {
            // An engine that has restarted it must be as gentle with the new process.
            return Ok(limit::GRACE);
        }
        sleep(STOP_POLL).await;
    }
    Ok(Duration::ZERO)
}

/// Applies the change unless the replica is already in the target state.
pub(super) async fn apply_to(client: &Client, before: Replica, change: Change) -> Result<Replica, Error> {
    if change.is_reached(before.observed.status) {
        return Ok(before);
    }
    let find = || containers::find_owned(client, before.observed.cluster, before.observed.id, before.index);
    let grace = if change.stops() { await_exit(client, &before).await? } else { Duration::ZERO };
    let outcome =
        act(&client.docker()?, &before.observed.external_id, change, grace).await.map_err(CallError::from);
    model::fault_point!("docker::container::acted", Err(Error::Timeout("the answer was lost".to_owned())));
    // An error response is not conclusive: a concurrent caller may have been faster, and a 404 may refer to
    // the container, its network or its program.
    let Err(failure) = outcome else { return find().await };
    if let CallError::Error(error) = failure {
        return Err(error);
    }
    let after = find().await?;
    if change.is_reached(after.observed.status) {
        return Ok(after);
    }
    Err(match failure {
        // Engines differ in the status code for a change that the container's state forbids.
        CallError::Response(_, message) if !change.is_allowed_from(after.observed.status) => {
            Error::State(message)
        }
        CallError::Response(404, message) => Error::Refused(message),
        // Retries would only hide the conflict.
        CallError::Response(_, message) if PORT_IN_USE.iter().any(|part| message.contains(part)) => {
            Error::State(message)
        }
        CallError::Response(_, message) if UNKNOWN_USER.iter().any(|part| message.contains(part)) => {
            Error::Refused(message)
        }
        failure => failure.into(),
    })
}

async fn act(
    docker: &bollard::Docker,
    external_id: &str,
    change: Change,
    grace: Duration,
) -> Result<(), Failure> {
    let grace = i32::try_from(grace.as_secs()).unwrap_or(i32::MAX);
    match change {
        Change::Start => docker.start_container(external_id, None).await.map(drop),
        Change::Stop => {
            let options = StopContainerOptionsBuilder::new().t(grace).build();
            docker.stop_container(external_id, Some(options)).await.map(drop)
        }
        Change::Pause => docker.pause_container(external_id).await,
        Change::Unpause => docker.unpause_container(external_id).await,
        Change::Reboot => {
            let options = RestartContainerOptionsBuilder::new().t(grace).build();
            docker.restart_container(external_id, Some(options)).await
        }
    }
}
