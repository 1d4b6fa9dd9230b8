//! The [`Engine`] trait: a client for a cluster's endpoint.
//!
//! # Contract
//! The module `contract` tests these rules.
//!
//! * A container's external name is derived from its ID, and the engine keeps names unique. `create` looks
//!   the name up first, creates only if it is free, and looks again after a conflict. It adopts a container
//!   with our labels. One without them is an error, and is never adopted or removed.
//! * Start, stop, pause and unpause succeed if the container is already in the target state, and return the
//!   state afterwards. An impossible transition, such as pausing a stopped container or executing in it, is
//!   [`Error::State`] with the engine's message.
//! * Every change resolves our ID to the *engine's ID* by name and labels, and acts on that. User-given names
//!   are only data.
//! * Changing a missing container is [`Error::Gone`]; removing one succeeds.
//! * An anonymous volume belongs to its container and survives restarts and recreation. `remove` removes it,
//!   even if the container is already gone. A named volume belongs to the cluster. A Cinder volume is
//!   attached beforehand (`Volumes::attach_volumes`), and the engine only mounts it.
//! * `reboot` and `execute` are not idempotent, and must not be repeated after [`Error::Timeout`].
//! * All futures are cancel safe, with an unknown outcome as after a timeout. Dropping a stream closes it.
//!
//! # Fencing
//! An engine with compare-and-swap must also compare the stored epoch with the mark's, and reject an older
//! mark. Docker has none, so only leases and timeouts order the epochs there, and safety rests on three
//! facts. Names are unique, so a late create gets 409. Container IDs are never reused, so a late removal hits
//! nothing new. The worker is level-triggered, so it corrects a late stop or start. A new owner lists the
//! existing resources before its first change.
//!
//! Swarm mode fences with the service's version and the epoch label. Marathon has no compare-and-swap: the
//! epoch label is checked right before a change, and a deployment is overridden only if the labels show who
//! started it.
//!
//! # Watches
//! [`Engine::watch`] streams [`Hint`]s that name a resource to poll. Hints may be lost, duplicated or late,
//! so they only bring a periodic poll forward. They carry neither the change nor its author, so our own
//! changes come back too. One stream serves all clusters at an endpoint: it has no [`Caller`](crate::Caller),
//! and the reader filters it. Engines without events keep the default.
//!
//! # Workloads
//! Declarative engines support pods, services and replication controllers ([`workload`](crate::workload)).
//! Kind, namespace and name are unique, but chosen by the user, so only the label with our ID makes an object
//! ours.
//!
//! * `apply` creates, adopts or updates, and is idempotent. An object without our labels, or with another ID,
//!   is an error, and is never adopted or removed.
//! * `apply` returns the state afterwards, which need not have converged. Only an engine that locks objects
//!   during a change returns [`Progress::Working`].
//! * `withdraw` removes the object with our ID, and is working until the engine no longer shows it. If
//!   another object has the name, it succeeds without removing anything.
//! * An object with a newer epoch than the mark's is not touched: [`Error::Refused`].
//! * Logs and exec address one container of a pod, by default the first.
//!
//! # Nodes
//! An engine that [drains](Engine::drains) knows every running node by the provisioner's name.
//!
//! * `drain` cordons the nodes, stores a [`Cordon`] with each, and makes one round of evictions. A node that
//!   the engine does not know is drained, and so is one that is not ready, after one round.
//! * `uncordon` removes the cordon, and leaves a node unschedulable if it was so before the drain.
//! * Neither touches a node that was cordoned under a newer epoch: [`Error::Refused`].
//! * `remove_node` acts on the engine's ID, and succeeds if that is gone.
//!
//! An unsupported call fails with [`Error::Refused`], as the default methods do.

mod nodes;
mod rollout;
mod session;

use std::sync::Arc;

use async_trait::async_trait;
use futures::{future::BoxFuture, stream::BoxStream};
use model::{
    id::{ClusterId, ContainerId, WorkloadId},
    peer::{inspection::Inspection, session::SessionOpen},
};

pub use bytes::Bytes;
pub use nodes::{Cordon, Drain, EngineNode, JoinToken, NodeDrain, NodeReport};
pub use rollout::{Converging, Rollout, SETTLE};
pub use session::{Session, SessionInput, SessionOutput};

#[cfg(doc)]
use crate::limit;
use crate::{
    desired::{DesiredCluster, DesiredContainer},
    error::Error,
    mark::Mark,
    observed::{ObservedContainer, ObservedEngine, Provisioned},
    provision::Progress,
    workload::{DesiredWorkload, ObservedWorkload, WorkloadName},
};

/// A notification that a resource may have changed and should be polled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hint {
    /// The cluster in the resource's labels, or the one that the endpoint belongs to.
    pub cluster: ClusterId,
    /// The resource.
    pub about: About,
}

/// The resource that a [`Hint`] refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum About {
    /// A container.
    Container(ContainerId),
    /// A workload.
    Workload(WorkloadId),
    /// Any of the nodes, or anything else that counts toward the cluster's health.
    Machines,
}

/// An engine's stream of change notifications.
#[derive(derive_more::Debug)]
#[debug("Watch({endpoint:?}, ..)")]
pub struct Watch {
    /// Identifies the stream; equal for all clusters that it serves.
    pub endpoint: String,
    /// Connects when first polled, and ends or fails with the connection. Reopen it then, and after
    /// [`limit::QUIET`] without an item. It does not buffer: unread events apply backpressure to the engine.
    pub hints: BoxStream<'static, Result<Hint, Error>>,
}

/// A client for one cluster's endpoint. The [module documentation](self) has the contract, and [`limit`] the
/// timeouts.
#[async_trait]
pub trait Engine: Send + Sync {
    /// Returns the engine's version, health and nodes. Timeout: [`limit::LOOK`].
    async fn look(&self) -> Result<ObservedEngine, Error>;

    /// Returns the result of a [`look`](Self::look) that has just succeeded, for any cluster at this
    /// endpoint. It makes no call, so it is evidence of a cluster's health only together with a response for
    /// that cluster.
    fn recent_look(&self) -> Option<ObservedEngine> {
        None
    }

    /// Returns a watch that has not connected yet, or `None` if the engine has no events.
    fn watch(&self) -> Option<Watch> {
        None
    }

    /// Reads the nodes' readiness, and returns hints as [`watch`](Self::watch) does, but only about them. The
    /// first comes at once if a node is not ready. Returns `None` unless that costs much less than a poll.
    /// Timeout: [`limit::LOOK`].
    async fn watch_nodes(&self) -> Result<Option<BoxStream<'static, Result<Hint, Error>>>, Error> {
        Ok(None)
    }

    /// Reads all that runs in the cluster, which costs far more than a poll. Returns `None` if only Jeroboam
    /// creates things there. Timeout: [`limit::LOOK`].
    async fn inspect(&self) -> Result<Option<Inspection>, Error> {
        Ok(None)
    }

    /// Returns whether nodes must be drained before they are taken out of service, and removed from the
    /// engine afterwards.
    fn drains(&self) -> bool {
        false
    }

    /// Returns the state of the API and the nodes. Timeout: [`limit::LOOK`].
    async fn node_report(&self) -> Result<NodeReport, Error> {
        self.look().await.map(NodeReport::from)
    }

    /// Cordons nodes and moves their workloads away. Timeout: [`limit::CHANGE`].
    async fn drain(&self, _mark: &Mark, _nodes: &[NodeDrain]) -> Result<Drain, Error> {
        unsupported("draining nodes")
    }

    /// Undoes the cordon of [`drain`](Self::drain). Timeout: [`limit::CHANGE`].
    async fn uncordon(&self, _mark: &Mark, _node: &EngineNode) -> Result<(), Error> {
        unsupported("draining nodes")
    }

    /// Removes a node whose server is gone. Timeout: [`limit::REMOVE`].
    async fn remove_node(&self, _mark: &Mark, _node: &EngineNode) -> Result<(), Error> {
        unsupported("removing nodes")
    }

    /// Lets nodes join with this token for the next minutes. Timeout: [`limit::CHANGE`].
    async fn accept_join_token(&self, _token: &JoinToken) -> Result<(), Error> {
        unsupported("join tokens")
    }

    /// Creates the objects that masters of a newer version need, and that only a first master creates.
    /// Timeout: [`limit::CHANGE`].
    async fn prepare_master_upgrade(&self) -> Result<(), Error> {
        Ok(())
    }

    /// Lists the cluster's containers in any state, ordered by ID, for adoption and the orphan sweep.
    /// Timeout: [`limit::LOOK`].
    async fn containers(&self, _cluster: ClusterId) -> Result<Vec<ObservedContainer>, Error> {
        unsupported("containers")
    }

    /// Returns a container, if it exists. Timeout: [`limit::LOOK`].
    async fn container(&self, _id: ContainerId) -> Result<Option<ObservedContainer>, Error> {
        unsupported("containers")
    }

    /// Chooses the node to which a new container with volumes is pinned, and returns the name by which the
    /// provisioner knows it. `None` means the engine's own node. Timeout: [`limit::LOOK`].
    async fn home(&self, _container: &DesiredContainer) -> Result<Option<String>, Error> {
        Ok(None)
    }

    /// Creates or adopts a container without starting it. Pulls a missing image. Timeout: [`limit::CREATE`].
    async fn create(&self, _mark: &Mark, _container: &DesiredContainer) -> Result<ObservedContainer, Error> {
        unsupported("containers")
    }

    /// Makes the next step that brings a container's replicas in line with its spec, and keeps their volumes.
    /// The step follows from the engine's state alone, so any owner can continue. A new replica that fails is
    /// a final error. Timeout: [`limit::CREATE`].
    async fn converge(
        &self,
        _mark: &Mark,
        _container: &DesiredContainer,
        _rollout: Rollout,
    ) -> Result<Converging, Error> {
        unsupported("updates of containers")
    }

    /// Starts a created or stopped container. Fails for a paused one. Timeout: [`limit::CHANGE`].
    async fn start(&self, _mark: &Mark, _id: ContainerId) -> Result<ObservedContainer, Error> {
        unsupported("start")
    }

    /// Stops a container, with [`limit::GRACE`] between SIGTERM and SIGKILL. Timeout: [`limit::STOP`].
    async fn stop(&self, _mark: &Mark, _id: ContainerId) -> Result<ObservedContainer, Error> {
        unsupported("stop")
    }

    /// Keeps a container that [may restart](ObservedContainer::may_restart) from doing so. Its status stays,
    /// and one that is starting or running is left alone. Timeout: [`limit::LOOK`].
    async fn keep_stopped(&self, _mark: &Mark, _id: ContainerId) -> Result<(), Error> {
        Ok(())
    }

    /// Pauses a running container. Timeout: [`limit::CHANGE`].
    async fn pause(&self, _mark: &Mark, _id: ContainerId) -> Result<ObservedContainer, Error> {
        unsupported("pause")
    }

    /// Resumes a paused container. Timeout: [`limit::CHANGE`].
    async fn unpause(&self, _mark: &Mark, _id: ContainerId) -> Result<ObservedContainer, Error> {
        unsupported("unpause")
    }

    /// Restarts a container. **Not idempotent.** Timeout: [`limit::STOP`].
    async fn reboot(&self, _mark: &Mark, _id: ContainerId) -> Result<ObservedContainer, Error> {
        unsupported("reboot")
    }

    /// Removes a container in any state; a missing one is not an error. Timeout: [`limit::REMOVE`].
    async fn remove(&self, _mark: &Mark, _id: ContainerId) -> Result<(), Error> {
        unsupported("remove")
    }

    /// Streams stdout and stderr, interleaved and without the engine's framing. It is not buffered, so its
    /// reader sets the limits. Timeout for opening: [`limit::OPEN`].
    async fn logs(
        &self,
        _id: ContainerId,
        _options: &LogOptions,
    ) -> Result<BoxStream<'static, Result<Bytes, Error>>, Error> {
        unsupported("logs")
    }

    /// Runs a command line in a running container. **Not idempotent.** Limits: [`limit::OPEN`] for starting,
    /// [`limit::EXECUTE`] for running, and [`limit::EXECUTE_BYTES`] of output.
    async fn execute(&self, _mark: &Mark, _id: ContainerId, _command: &str) -> Result<Execution, Error> {
        unsupported("execute")
    }

    /// Starts an interactive command in a running container. **Not idempotent.** Timeout for starting:
    /// [`limit::OPEN`].
    async fn session(&self, _cluster: ClusterId, _request: &SessionOpen) -> Result<Session, Error> {
        unsupported("interactive commands")
    }

    /// Lists the cluster's workloads, ordered by ID, for adoption and the orphan sweep. Timeout:
    /// [`limit::LOOK`].
    async fn workloads(&self, _cluster: ClusterId) -> Result<Vec<ObservedWorkload>, Error> {
        unsupported("pods, services and replication controllers")
    }

    /// Returns the workload with this name, if it exists and has this ID. Timeout: [`limit::LOOK`].
    async fn workload(
        &self,
        _id: WorkloadId,
        _name: &WorkloadName,
    ) -> Result<Option<ObservedWorkload>, Error> {
        unsupported("pods, services and replication controllers")
    }

    /// Creates, adopts or updates a workload. Timeout: [`limit::CHANGE`].
    async fn apply(
        &self,
        _mark: &Mark,
        workload: &DesiredWorkload,
    ) -> Result<Progress<ObservedWorkload>, Error> {
        unsupported(workload.name.kind.noun())
    }

    /// Deletes a workload; a missing one is not an error. Timeout: [`limit::REMOVE`].
    async fn withdraw(
        &self,
        _mark: &Mark,
        _id: WorkloadId,
        name: &WorkloadName,
    ) -> Result<Progress<()>, Error> {
        unsupported(name.kind.noun())
    }

    /// As [`logs`](Self::logs), for a container of a pod.
    async fn pod_logs(
        &self,
        _name: &WorkloadName,
        _container: Option<&str>,
        _options: &LogOptions,
    ) -> Result<BoxStream<'static, Result<Bytes, Error>>, Error> {
        unsupported("logs of pods")
    }

    /// As [`execute`](Self::execute), for a container of a pod.
    async fn pod_execute(
        &self,
        _mark: &Mark,
        _name: &WorkloadName,
        _container: Option<&str>,
        _command: &str,
    ) -> Result<Execution, Error> {
        unsupported("execute in pods")
    }

    /// As [`session`](Self::session), for a container of a pod.
    async fn pod_session(&self, _name: &WorkloadName, _request: &SessionOpen) -> Result<Session, Error> {
        unsupported("execute in pods")
    }
}

/// Creates the [`Engine`]s of one COE.
pub trait Connector: Send + Sync {
    /// Returns an engine for the cluster's endpoint. It does not connect yet, so it fails only for an
    /// unusable address.
    fn connect(&self, cluster: &DesiredCluster, provisioned: &Provisioned) -> Result<Arc<dyn Engine>, Error>;
}

/// Selects the log lines to return.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogOptions {
    /// Standard output.
    pub stdout: bool,
    /// Standard error.
    pub stderr: bool,
    /// Prefixes each line with its timestamp. The Docker API then yields one chunk per timestamp.
    pub timestamps: bool,
    /// Streams until the container exits or the stream is dropped.
    pub follow: bool,
    /// The number of most recent lines; `None` for all.
    pub tail: Option<u32>,
    /// The earliest time of a line, in Unix seconds.
    pub since: Option<u32>,
    /// The replica of a container, from 0.
    pub replica: u32,
}

impl Default for LogOptions {
    fn default() -> Self {
        Self {
            stdout: true,
            stderr: true,
            timestamps: false,
            follow: false,
            tail: None,
            since: None,
            replica: 0,
        }
    }
}

/// A command that is running in a container.
#[derive(derive_more::Debug)]
#[debug("Execution(..)")]
pub struct Execution {
    /// Interleaved stdout and stderr. Ends with the command, or with an error on timeout.
    pub output: BoxStream<'static, Result<Bytes, Error>>,
    /// The exit code, or `None` if the engine does not know it yet. Await it after the output has ended.
    pub exit: BoxFuture<'static, Result<Option<i64>, Error>>,
}

fn unsupported<T>(what: &str) -> Result<T, Error> {
    Err(Error::Refused(format!("the engine of this cluster does not support {what}")))
}
