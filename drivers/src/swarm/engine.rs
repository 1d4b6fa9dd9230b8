//! The engine trait over a manager of a swarm: bounds here, the doing in the neighbouring files.

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use async_trait::async_trait;
use bollard::models::TaskState;
use bytes::Bytes;
use futures::stream::BoxStream;
use http::uri::Authority;
use manifest::Reach;
use model::id::{ClusterId, ContainerId};
use tokio::time::Instant;

use super::{
    services::{self, Change, REST, failed},
    sight::{self, Seen},
    volumes,
};
use crate::{
    docker::{Client, DockerConnector, events, output, within},
    engine::{Connector, Engine, Execution, LogOptions, Watch},
    error::Error,
    limit,
    mark::Mark,
    seen::{ContainerSeen, EngineSeen, Provisioned},
    spec::{ClusterSpec, ContainerSpec},
};

/// One cluster's swarm, by one of its managers.
#[derive(Clone, Debug)]
pub struct SwarmEngine {
    manager: Arc<Client>,
    clients: Arc<DockerConnector>,
}

impl SwarmEngine {
    async fn change(&self, mark: &Mark, id: ContainerId, change: Change) -> Result<ContainerSeen, Error> {
        let what = match change {
            Change::Start => "start the container",
            Change::Stop => "stop the container",
            Change::Reboot => "restart the container",
        };
        within(change.limit(), what, Box::pin(services::change(&self.manager, mark, id, change))).await
    }

    async fn describe(&self) -> Result<EngineSeen, Error> {
        let docker = self.manager.docker()?;
        let shown = docker.info().await.map_err(|failure| failed(failure.into()))?;
        let nodes = docker.list_nodes(None).await.map_err(|failure| failed(failure.into()))?;
        Ok(sight::engine(shown, nodes))
    }

    /// The engine on which a container runs, and the id that it has there.
    async fn place(&self, seen: &Seen) -> Result<(Arc<Client>, String), Error> {
        let stopped = || Error::State("the container does not run".to_owned());
        let task = seen.task.as_ref().filter(|_| seen.current() == Some(TaskState::RUNNING)).ok_or_else(stopped)?;
        let status = task.status.as_ref().and_then(|status| status.container_status.as_ref());
        let id = status.and_then(|status| status.container_id.clone()).ok_or_else(stopped)?;
        let node = task.node_id.as_deref().ok_or_else(stopped)?;
        let docker = self.manager.docker()?;
        let own = docker.info().await.map_err(|failure| failed(failure.into()))?.swarm.and_then(|swarm| swarm.node_id);
        if own.as_deref() == Some(node) {
            return Ok((Arc::clone(&self.manager), id));
        }
        let shown = docker.inspect_node(node).await.map_err(|failure| failed(failure.into()))?;
        let host = shown.status.and_then(|status| status.addr).unwrap_or_default();
        let address = beside(self.manager.address(), &host)
            .ok_or_else(|| Error::Refused("the container runs on a node for which the swarm reports no usable IP address".to_owned()))?;
        Ok((self.clients.client(&address, self.manager.access())?, id))
    }
}

/// Where the engine of another machine answers: as the manager's does, on the same port. The tenant controls the manager that reports `host`,
/// so it must be an IP address, and may be a loopback address only if the manager's is.
pub(super) fn beside(manager: &str, host: &str) -> Option<String> {
    let (scheme, authority) = manager.split_once("://").filter(|(scheme, _)| matches!(*scheme, "tcp" | "http" | "https"))?;
    let port = authority.parse::<Authority>().ok()?.port_u16()?;
    let host: IpAddr = host.parse().ok()?;
    let both_loopback = host.is_loopback() && authority.parse::<SocketAddr>().is_ok_and(|manager| manager.ip().is_loopback());
    (both_loopback || Reach::default().allows(host)).then(|| format!("{scheme}://{}", SocketAddr::new(host, port)))
}

#[async_trait]
impl Engine for SwarmEngine {
    async fn look(&self) -> Result<EngineSeen, Error> {
        within(limit::LOOK, "describe the swarm", self.describe()).await
    }

    /// Of the containers on the manager itself only: what happens on the others is seen at the next look.
    fn watch(&self) -> Option<Watch> {
        Some(Watch { endpoint: self.manager.address().to_owned(), hints: events::hints(&self.manager) })
    }

    async fn containers(&self, cluster: ClusterId) -> Result<Vec<ContainerSeen>, Error> {
        within(limit::LOOK, "list the services", services::list(&self.manager, cluster)).await
    }

    async fn container(&self, id: ContainerId) -> Result<Option<ContainerSeen>, Error> {
        let look = async { Ok(services::shown(&self.manager, id).await?.map(|(_, container)| container)) };
        within(limit::LOOK, "show the service", look).await
    }

    async fn home(&self, container: &ContainerSpec) -> Result<Option<String>, Error> {
        within(limit::LOOK, "choose a machine", volumes::home(&self.manager, &self.clients, container)).await
    }

    async fn create(&self, mark: &Mark, container: &ContainerSpec) -> Result<ContainerSeen, Error> {
        let create = async {
            let machine = volumes::place(&self.manager, &self.clients, container).await?;
            services::create(&self.manager, mark, container, machine.as_deref()).await
        };
        within(limit::CREATE, "create the service", Box::pin(create)).await
    }

    async fn start(&self, mark: &Mark, id: ContainerId) -> Result<ContainerSeen, Error> {
        self.change(mark, id, Change::Start).await
    }

    async fn stop(&self, mark: &Mark, id: ContainerId) -> Result<ContainerSeen, Error> {
        self.change(mark, id, Change::Stop).await
    }

    async fn reboot(&self, mark: &Mark, id: ContainerId) -> Result<ContainerSeen, Error> {
        self.change(mark, id, Change::Reboot).await
    }

    async fn remove(&self, mark: &Mark, id: ContainerId) -> Result<(), Error> {
        let end = Instant::now() + limit::REMOVE.saturating_sub(REST);
        let remove = async {
            if !services::remove(&self.manager, mark, id, end).await? {
                return Ok(());
            }
            volumes::clear(&self.manager, &self.clients, mark, id, end).await
        };
        within(limit::REMOVE, "remove the service", Box::pin(remove)).await
    }

    async fn logs(&self, id: ContainerId, options: &LogOptions) -> Result<BoxStream<'static, Result<Bytes, Error>>, Error> {
        let open = async {
            let (seen, _) = services::shown(&self.manager, id).await?.ok_or_else(|| services::gone(id))?;
            // A manager follows a task for ever, also when it has ended. The engine that runs the container knows better.
            if options.follow && seen.current() == Some(TaskState::RUNNING) {
                let (client, container) = self.place(&seen).await?;
                return Ok(output::logs(&client.docker()?, &container, options));
            }
            let task = seen.task.and_then(|task| task.id);
            let task = task.ok_or_else(|| Error::State("the container has never been started and has said nothing".to_owned()))?;
            Ok(output::task_logs(&self.manager.docker()?, &task, &LogOptions { follow: false, ..options.clone() }))
        };
        within(limit::OPEN, "open the logs", Box::pin(open)).await
    }

    async fn execute(&self, mark: &Mark, id: ContainerId, command: &str) -> Result<Execution, Error> {
        let open = async {
            let (seen, _) = services::ours(&self.manager, mark, id).await?;
            let (client, container) = self.place(&seen).await?;
            output::execute(&client.docker()?, &container, command).await
        };
        within(limit::OPEN, "begin the command", Box::pin(open)).await
    }
}

/// Connects to managers of swarms: the coe `swarm-mode`.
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
    fn connect(&self, cluster: &ClusterSpec, provisioned: &Provisioned) -> Result<Arc<dyn Engine>, Error> {
        let address = provisioned.api_address.as_deref();
        let address = address.ok_or_else(|| Error::Broken("the address of the cluster's manager is not known yet".to_owned()))?;
        let manager = self.clients.client(address, cluster.access.as_ref())?;
        Ok(Arc::new(SwarmEngine { manager, clients: Arc::clone(&self.clients) }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_machine_answers_where_the_manager_does() {
        assert_eq!(beside("tcp://10.0.0.1:2375", "10.0.0.2").as_deref(), Some("tcp://10.0.0.2:2375"));
        assert_eq!(beside("http://host:80", "fd00::2").as_deref(), Some("http://[fd00::2]:80"));
        assert_eq!(beside("https://10.0.0.1:2376", "10.0.0.2").as_deref(), Some("https://10.0.0.2:2376"));
        for (manager, host) in [("unix:///run/docker.sock", "10.0.0.2"), ("tcp://10.0.0.1:2375", "")] {
            assert_eq!(beside(manager, host), None);
        }
    }

    #[test]
    fn a_manager_cannot_redirect_the_member_to_its_own_host() {
        for host in ["127.0.0.1", "::1", "::ffff:127.0.0.1", "0.0.0.0", "169.254.169.254", "localhost"] {
            assert_eq!(beside("tcp://10.0.0.1:2375", host), None, "{host}");
        }
        assert_eq!(beside("tcp://127.0.0.1:1", "127.0.0.2").as_deref(), Some("tcp://127.0.0.2:1"));
    }
}
