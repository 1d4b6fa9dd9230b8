//! Container state changes: inspect, act by Docker's ID, inspect again.

use bollard::{
    errors::Error as Failure,
    query_parameters::{RestartContainerOptionsBuilder, StopContainerOptionsBuilder},
};
use model::{container::ContainerStatus, id::ContainerId};

use crate::{
    docker::{
        client::{CallError, Client},
        containers,
    },
    error::Error,
    limit,
    mark::Mark,
    observed::ObservedContainer,
};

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

/// Applies the change unless the container is already in the target state, and returns the container afterwards.
pub(crate) async fn apply(client: &Client, mark: &Mark, id: ContainerId, change: Change) -> Result<ObservedContainer, Error> {
    let before = containers::find_owned(client, mark, id).await?;
    if change.is_reached(before.status) {
        return Ok(before);
    }
    let outcome = act(&client.docker()?, &before.external_id, change).await.map_err(CallError::from);
    model::fault_point!("docker::container::acted", Err(Error::Timeout("the answer was lost".to_owned())));
    // An error response is not conclusive: a concurrent caller may have been faster, and a 404 may refer to the container, its network or
    // its program.
    let Err(failure) = outcome else { return containers::find_owned(client, mark, id).await };
    if let CallError::Error(error) = failure {
        return Err(error);
    }
    let after = containers::find_owned(client, mark, id).await?;
    if change.is_reached(after.status) {
        return Ok(after);
    }
    Err(match failure {
        // Engines differ in the status code for a change that the container's state forbids.
        CallError::Response(_, message) if !change.is_allowed_from(after.status) => Error::State(message),
        CallError::Response(404, message) => Error::Refused(message),
        failure => failure.into(),
    })
}

async fn act(docker: &bollard::Docker, external_id: &str, change: Change) -> Result<(), Failure> {
    let grace = i32::try_from(limit::GRACE.as_secs()).unwrap_or(i32::MAX);
    match change {
        Change::Start => docker.start_container(external_id, None).await,
        Change::Stop => docker.stop_container(external_id, Some(StopContainerOptionsBuilder::new().t(grace).build())).await,
        Change::Pause => docker.pause_container(external_id).await,
        Change::Unpause => docker.unpause_container(external_id).await,
        Change::Reboot => docker.restart_container(external_id, Some(RestartContainerOptionsBuilder::new().t(grace).build())).await,
    }
}
