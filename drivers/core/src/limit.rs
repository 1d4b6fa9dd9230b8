//! Timeouts and size limits of driver calls.
//!
//! A call that exceeds its timeout fails with [`Error::Timeout`]. That cancels nothing in the backend, so a
//! step's intent declares the longer [`effect`] duration. Dropping a call early also leaves its outcome
//! unknown.

use std::time::Duration;

use model::operation::Kind;

use crate::error::Error;

/// Timeout for reading an endpoint, a container or a list.
pub const LOOK: Duration = Duration::from_secs(10);
/// The time between SIGTERM and SIGKILL when a container is stopped.
pub const GRACE: Duration = Duration::from_secs(10);
/// The most that a container can ask for instead.
const LONGEST_GRACE: Duration = Duration::from_secs(model::container::serving::MAX_STOP_TIMEOUT_S as u64);
/// Timeout for pulling an image.
pub const PULL: Duration = Duration::from_secs(300);
/// Timeout for creating a container, including the pull.
pub const CREATE: Duration = Duration::from_secs(30 + PULL.as_secs());
/// Timeout for starting, pausing or unpausing a container, for applying a workload, and for one round of a
/// drain.
pub const CHANGE: Duration = Duration::from_secs(30);
/// Timeout for stopping or restarting a container, including the grace period.
pub const STOP: Duration = Duration::from_secs(20 + GRACE.as_secs());
/// Timeout for removing a container, a workload or an engine's node.
pub const REMOVE: Duration = Duration::from_secs(30);
/// Timeout for opening a log or exec stream.
pub const OPEN: Duration = Duration::from_secs(10);
/// The longest run time of an executed command.
pub const EXECUTE: Duration = Duration::from_secs(300);
/// Idle timeout of a log stream without `follow`.
pub const SILENCE: Duration = Duration::from_secs(30);
/// Idle timeout of a watch, because a quiet engine cannot be told from a dead connection.
pub const QUIET: Duration = Duration::from_secs(300);
/// Timeout for one provisioner call. Longer work returns [`Progress::Working`](crate::Progress::Working).
pub const PROVISION: Duration = Duration::from_secs(60);

/// Timeout for taking or deleting a snapshot.
pub const SNAPSHOT: Duration = Duration::from_secs(1800);
/// The time that a backend may need to finish a request that its client has abandoned.
const TAIL: Duration = Duration::from_secs(15);

/// The size in bytes at which exec output is truncated.
pub const EXECUTE_BYTES: u64 = model::defaults::EXECUTE_BYTES;
/// The most containers of a cluster that one poll returns.
pub const CONTAINERS: usize = 10_000;
/// The most workloads of a cluster that one poll returns.
pub const WORKLOADS: usize = 10_000;

/// Returns the longest timeout of any call that an operation of this kind makes.
pub const fn call(kind: Kind) -> Duration {
    match kind {
        Kind::ClusterCreate
        | Kind::ClusterUpdate
        | Kind::ClusterDelete
        | Kind::ClusterResize
        | Kind::ClusterUpgrade
        | Kind::ClusterRotate
        | Kind::ClusterHeal
        | Kind::ClusterChange
        | Kind::ClusterRestore
        | Kind::ClusterHibernate
        | Kind::ClusterWake
        | Kind::ClusterCredentials
        | Kind::NodeGroupCreate
        | Kind::NodeGroupUpdate
        | Kind::NodeGroupDelete => PROVISION,
        Kind::ContainerCreate | Kind::ContainerUpdate | Kind::ContainerHeal => CREATE,
        Kind::ContainerStart | Kind::ContainerPause | Kind::ContainerUnpause => CHANGE,
        Kind::ContainerStop | Kind::ContainerReboot => STOP.saturating_add(LONGEST_GRACE),
        Kind::ContainerDelete => REMOVE,
        Kind::ContainerExecute | Kind::WorkloadExecute => EXECUTE,
        Kind::WorkloadCreate | Kind::WorkloadUpdate => CHANGE,
        Kind::WorkloadDelete => REMOVE,
    }
}

/// Returns how long after its start a call of such an operation may still take effect.
pub const fn effect(kind: Kind) -> Duration {
    call(kind).saturating_add(TAIL)
}

/// Runs calls to the cloud with a timeout. `what` names the action in the error.
pub async fn with_timeout<T>(
    limit: Duration,
    what: &str,
    call: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    match tokio::time::timeout(limit, call).await {
        Ok(result) => result,
        Err(_) => Err(Error::Timeout(format!("the cloud did not {what} within {} s", limit.as_secs()))),
    }
}
