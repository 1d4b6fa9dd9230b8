//! The result that backend calls hand back to a step.

use std::time::Duration;

use drivers_core::{Progress, Provisioned};
use model::{
    command::{ContainerObservation, DelegatedTrust, WorkloadObservation},
    node::Node,
};

/// The result of a successful backend call.
#[derive(Clone, Debug, Default)]
pub(crate) struct Effect {
    /// The backend's ID of the resource.
    pub(crate) external_id: Option<String>,
    /// The container's observed status.
    pub(crate) seen: Option<ContainerObservation>,
    /// The workload's observed status.
    pub(crate) workload: Option<WorkloadObservation>,
    /// A note for the operation's reason.
    pub(crate) reason: Option<String>,
    /// The exit code of an execute.
    pub(crate) exit_code: Option<i64>,
    /// The backend has not finished: call again after this time.
    pub(crate) again: Option<Duration>,
    /// The cluster's provisioning result.
    pub(crate) provisioned: Option<Box<Provisioned>>,
    /// All nodes of the cluster, after a batch.
    pub(crate) nodes: Option<Vec<Node>>,
    /// The trust that was created for the cluster.
    pub(crate) delegated: Option<DelegatedTrust>,
}

impl Effect {
    /// The result of a call that has not finished, and is repeated after `pause`.
    pub(crate) fn again_after(pause: Duration) -> Self {
        Self { again: Some(pause), ..Self::default() }
    }
}

impl From<Progress<()>> for Effect {
    fn from(progress: Progress<()>) -> Self {
        match progress {
            Progress::Done(()) => Self::default(),
            Progress::Working { poll_after } => Self::again_after(poll_after),
        }
    }
}
