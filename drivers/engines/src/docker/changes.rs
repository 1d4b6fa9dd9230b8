//! Container state changes: inspect, act by Docker's ID, inspect again.

use bollard::{
    errors::Error as Failure,
    query_parameters::{RestartContainerOptionsBuilder, StopContainerOptionsBuilder},
};
use drivers_core::{Error, Mark, ObservedContainer, limit};
use futures::future::join_all;
use model::{container::ContainerStatus, id::ContainerId};

use crate::docker::{
    client::{CallError, Client},
    containers,
    replicas::{self, Replica},
};

/// Parts of the messages for a `user` that the image cannot provide. Docker sends them with the status 500.
const UNKNOWN_USER: [&str; 3] =
    ["unable to find user", "unable to find group", "uids and gids must be in range"];

/// Parts of the messages for a port that another program on the host has.
const PORT_IN_USE: [&str; 2] = ["address already in use", "port is already allocated"];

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
    let replicas = containers::owned_replicas(client, mark.cluster, id)
        .await?
        .into_iter()
        .filter(|replica| !replica.is_staged);
    let changes = Vec::from_iter(replicas.map(|replica| apply_to(client, replica, change)));
    let all = join_all(changes).await.into_iter().collect::<Result<_, _>>()?;
    replicas::combine(all).ok_or_else(|| containers::gone(id, 0))
}

/// Applies the change unless the replica is already in the target state.
pub(super) async fn apply_to(client: &Client, before: Replica, change: Change) -> Result<Replica, Error> {
    if change.is_reached(before.observed.status) {
        return Ok(before);
    }
    let find = || containers::find_owned(client, before.observed.cluster, before.observed.id, before.index);
    let outcome = act(&client.docker()?, &before.observed.external_id, change).await.map_err(CallError::from);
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

async fn act(docker: &bollard::Docker, external_id: &str, change: Change) -> Result<(), Failure> {
    let grace = i32::try_from(limit::GRACE.as_secs()).unwrap_or(i32::MAX);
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
