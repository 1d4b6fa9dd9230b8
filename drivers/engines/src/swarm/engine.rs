//! Implements [`Engine`] for a swarm manager. This file sets the timeouts; its siblings do the work.

use std::sync::Arc;

use async_trait::async_trait;
use bollard::models::{Task, TaskState};
use bytes::Bytes;
use drivers_core::{
    Connector, DesiredCluster, DesiredContainer, Engine, Error, Execution, LogOptions, Mark,
    ObservedContainer, ObservedEngine, Provisioned, Watch,
    engine::{Converging, Drain, EngineNode, NodeDrain, NodeReport, Rollout, Session},
    limit,
};
use futures::stream::BoxStream;
use model::{
    id::{ClusterId, ContainerId},
    network::Cidr,
    peer::session::SessionOpen,
};
use tokio::time::Instant;

use super::{
    address::NodeClients,
    exits, network, nodes,
    observe::{self, ObservedService},
    rollout,
    services::{self, Change, LAST_REQUEST_RESERVE, manager_error},
    spec, volumes,
};
use crate::docker::{
    Client, DockerConnector, events, output, replicas, session, spec::aliases, with_timeout,
};

/// A client for one cluster's swarm, through one of its managers.
#[derive(Clone, Debug)]
pub struct SwarmEngine {
    manager: Arc<Client>,
    clients: NodeClients,
    /// The range of the containers' network, if they have one.
    range: Option<Cidr>,
}

impl SwarmEngine {
    async fn change(&self, mark: &Mark, id: ContainerId, change: Change) -> Result<ObservedContainer, Error> {
        let what = match change {
            Change::Start => "start the container",
            Change::Stop => "stop the container",
            Change::Reboot => "restart the container",
        };
        with_timeout(change.limit(), what, Box::pin(services::change(&self.manager, mark, id, change))).await
    }

    async fn describe(&self) -> Result<ObservedEngine, Error> {
        let docker = self.manager.docker()?;
        let reported = docker.info().await.map_err(|failure| manager_error(failure.into()))?;
        let nodes = docker.list_nodes(None).await.map_err(|failure| manager_error(failure.into()))?;
        Ok(observe::engine(reported, nodes))
    }

    /// Returns the client for the node that runs a replica, and the container's ID there.
    async fn place(&self, observed: &ObservedService, replica: u32) -> Result<(Arc<Client>, String), Error> {
        let stopped = || Error::State("the container is not running".to_owned());
        let task =
            task_of(observed, replica)?.filter(|task| has_process(observed, task)).ok_or_else(stopped)?;
        nodes::container_of(&self.manager, &self.clients, task).await
    }
}

fn task_of(observed: &ObservedService, replica: u32) -> Result<Option<&Task>, Error> {
    if replica < observed.count() { Ok(observed.replica(replica)) } else { Err(replicas::missing(replica)) }
}

/// A task stays in the state `starting` until its health check passes.
fn has_process(observed: &ObservedService, task: &Task) -> bool {
    let has_container = task
        .status
        .as_ref()
        .and_then(|status| status.container_status.as_ref()?.container_id.as_ref())
        .is_some();
    matches!(observed.state_of(task), Some(TaskState::STARTING | TaskState::RUNNING)) && has_container
}

#[async_trait]
impl Engine for SwarmEngine {
    async fn look(&self) -> Result<ObservedEngine, Error> {
        with_timeout(limit::LOOK, "describe the swarm", self.describe()).await?.bounded()
    }

    /// Covers only containers on the manager; changes on other nodes wait for the next poll.
    fn watch(&self) -> Option<Watch> {
        Some(Watch { endpoint: self.manager.address().to_owned(), hints: events::hints(&self.manager) })
    }

    fn drains(&self) -> bool {
        true
    }

    async fn node_report(&self) -> Result<NodeReport, Error> {
        with_timeout(limit::LOOK, "list the swarm's nodes", nodes::report(&self.manager)).await
    }

    async fn drain(&self, mark: &Mark, requests: &[NodeDrain]) -> Result<Drain, Error> {
        with_timeout(limit::CHANGE, "drain the nodes", Box::pin(nodes::drain(&self.manager, mark, requests)))
            .await
    }

    async fn uncordon(&self, mark: &Mark, node: &EngineNode) -> Result<(), Error> {
        with_timeout(
            limit::CHANGE,
            "activate the node",
            Box::pin(nodes::restore(&self.manager, mark, &node.id)),
        )
        .await
    }

    async fn remove_node(&self, _mark: &Mark, node: &EngineNode) -> Result<(), Error> {
        with_timeout(limit::REMOVE, "remove the node", Box::pin(nodes::remove(&self.manager, &node.id))).await
    }

    async fn containers(&self, cluster: ClusterId) -> Result<Vec<ObservedContainer>, Error> {
        let list = async {
            let found = services::list(&self.manager, cluster).await?;
            exits::explain(&self.manager, &self.clients, found).await
        };
        with_timeout(limit::LOOK, "list the services", Box::pin(list)).await
    }

    async fn container(&self, id: ContainerId) -> Result<Option<ObservedContainer>, Error> {
        let look = async {
            let found = Vec::from_iter(services::inspect(&self.manager, id).await?);
            Ok(exits::explain(&self.manager, &self.clients, found).await?.pop())
        };
        with_timeout(limit::LOOK, "inspect the service", Box::pin(look)).await
    }

    async fn home(&self, container: &DesiredContainer) -> Result<Option<String>, Error> {
        with_timeout(
            limit::LOOK,
            "list the swarm's nodes",
            volumes::home(&self.manager, &self.clients, container),
        )
        .await
    }

    async fn create(&self, mark: &Mark, container: &DesiredContainer) -> Result<ObservedContainer, Error> {
        let create = async {
            let machine = volumes::place(&self.manager, &self.clients, container).await?;
            let mut service = spec::service(mark, container, machine.as_deref())?;
            if let Some(range) = self.range {
                let name = network::create(&self.manager, mark, range).await?;
                network::attach(&mut service, Some(name), aliases(&container.spec.name));
            }
            services::create(&self.manager, mark, container, &service).await
        };
        with_timeout(limit::CREATE, "create the service", Box::pin(create)).await
    }

    async fn converge(
        &self,
        mark: &Mark,
        container: &DesiredContainer,
        rollout: Rollout,
    ) -> Result<Converging, Error> {
        // Only the service knew the node of its local volumes. On another node, it would start without its
        // data.
        let may_create =
            !container.has_existed || container.spec.volumes.is_empty() || container.machine.is_some();
        let step = async {
            match rollout::step(&self.manager, &self.clients, mark, container, rollout).await {
                Err(Error::Gone(_)) if may_create => {
                    self.create(mark, container).await?;
                    Ok(Converging::Changed)
                }
                result => result,
            }
        };
        with_timeout(limit::CREATE, "update the service", Box::pin(step)).await
    }

    async fn start(&self, mark: &Mark, id: ContainerId) -> Result<ObservedContainer, Error> {
        self.change(mark, id, Change::Start).await
    }

    async fn stop(&self, mark: &Mark, id: ContainerId) -> Result<ObservedContainer, Error> {
        self.change(mark, id, Change::Stop).await
    }

    async fn reboot(&self, mark: &Mark, id: ContainerId) -> Result<ObservedContainer, Error> {
        self.change(mark, id, Change::Reboot).await
    }

    async fn remove(&self, mark: &Mark, id: ContainerId) -> Result<(), Error> {
        let end = Instant::now() + limit::REMOVE.saturating_sub(LAST_REQUEST_RESERVE);
        let remove = async {
            if !services::remove(&self.manager, mark, id, end).await? {
                return Ok(());
            }
            volumes::clear(&self.manager, &self.clients, mark, id, end).await
        };
        with_timeout(limit::REMOVE, "remove the service", Box::pin(remove)).await
    }

    async fn logs(
        &self,
        id: ContainerId,
        options: &LogOptions,
    ) -> Result<BoxStream<'static, Result<Bytes, Error>>, Error> {
        let open = async {
            let (observed, _) =
                services::inspect(&self.manager, id).await?.ok_or_else(|| services::gone(id))?;
            // A manager follows a task's logs forever, even after it has exited. The node's engine ends the
            // stream.
            let task = task_of(&observed, options.replica)?;
            if options.follow && task.is_some_and(|task| has_process(&observed, task)) {
                let (client, container) = self.place(&observed, options.replica).await?;
                return Ok(output::logs(&client.docker()?, &container, options));
            }
            let task = task.and_then(|task| task.id.clone());
            let task = task.ok_or_else(|| {
                Error::State("the container has no logs because it has never been started".to_owned())
            })?;
            Ok(output::task_logs(
                &self.manager.docker()?,
                &task,
                &LogOptions { follow: false, ..options.clone() },
            ))
        };
        with_timeout(limit::OPEN, "open the logs", Box::pin(open)).await
    }

    async fn execute(&self, mark: &Mark, id: ContainerId, command: &str) -> Result<Execution, Error> {
        let open = async {
            let (observed, _) = services::find_owned(&self.manager, mark.cluster, id).await?;
            let (client, container) = self.place(&observed, 0).await?;
            output::execute(&client.docker()?, &container, command).await
        };
        with_timeout(limit::OPEN, "start the command", Box::pin(open)).await
    }

    async fn session(&self, cluster: ClusterId, request: &SessionOpen) -> Result<Session, Error> {
        let open = async {
            let (observed, _) = services::find_owned(&self.manager, cluster, request.key.container).await?;
            let (client, container) = self.place(&observed, request.replica).await?;
            session::open(client.docker()?, &container, request).await
        };
        with_timeout(limit::OPEN, "start the command", Box::pin(open)).await
    }
}

/// Connects to swarm managers, for the COE `swarm-mode`.
#[derive(Debug)]
pub struct SwarmConnector {
    clients: Arc<DockerConnector>,
}

impl SwarmConnector {
    /// `own` is the client of the member's own engine, which no swarm may name as one of its nodes.
    pub fn new(own: Option<Arc<Client>>) -> Self {
        Self { clients: Arc::new(DockerConnector::new(own)) }
    }
}

impl Connector for SwarmConnector {
    fn connect(&self, cluster: &DesiredCluster, provisioned: &Provisioned) -> Result<Arc<dyn Engine>, Error> {
        let address = provisioned.api_address.as_deref();
        let address = address.ok_or_else(|| {
            Error::Broken("the address of the cluster's manager is not known yet".to_owned())
        })?;
        let manager = self.clients.client(address, cluster.access.as_ref())?;
        Ok(Arc::new(SwarmEngine {
            manager,
            clients: NodeClients::new(Arc::clone(&self.clients), cluster),
            range: cluster.container_network(),
        }))
    }
}
