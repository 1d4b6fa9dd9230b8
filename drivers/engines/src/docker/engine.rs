//! Implements [`Engine`] for the Docker API. This file sets the timeouts; its siblings do the work.

use std::{net::SocketAddr, sync::Arc};

use async_trait::async_trait;
use bytes::Bytes;
use drivers_core::{
    Access, Connector, DesiredCluster, DesiredContainer, Engine, Error, Execution, LogOptions, Mark,
    ObservedContainer, ObservedEngine, Provisioned, Watch,
    cache::Cache,
    engine::{Converging, Rollout, Session},
    limit,
};
use futures::stream::BoxStream;
use model::{
    id::{ClusterId, ContainerId},
    network::Cidr,
    peer::session::SessionOpen,
};
use tokio::time::Instant;

use crate::docker::{
    changes::{self, Change},
    client::{CallError, Client, with_timeout},
    containers, events, networks, observe, output, replicas, rollout, session, volumes,
};

/// The driver whose clusters run on the member's own engine.
pub const LOCAL_DRIVER: &str = "local";

/// One cluster's Docker endpoint.
#[derive(Clone, Debug)]
pub struct DockerEngine {
    client: Arc<Client>,
    /// The network that the provisioner has created for the containers.
    network: Option<String>,
    /// The range of the network that the engine creates instead. Without either, containers use Docker's
    /// default.
    range: Option<Cidr>,
}

impl DockerEngine {
    /// Creates an engine that puts its containers into `network`.
    pub fn new(client: Arc<Client>, network: Option<String>) -> Self {
        Self { client, network, range: None }
    }

    async fn network(&self, mark: &Mark) -> Result<Option<String>, Error> {
        let Some(range) = self.range else { return Ok(self.network.clone()) };
        let network = Box::pin(networks::create_on_node(&self.client, mark, range)).await?;
        Ok(Some(network.id))
    }

    async fn change(&self, mark: &Mark, id: ContainerId, change: Change) -> Result<ObservedContainer, Error> {
        changes::apply(&self.client, mark, id, change).await
    }
}

#[async_trait]
impl Engine for DockerEngine {
    async fn look(&self) -> Result<ObservedEngine, Error> {
        let look = async {
            let reported = self.client.docker()?.info().await.map_err(CallError::from)?;
            observe::engine(reported, Some(self.client.host())).bounded()
        };
        let requested = Instant::now();
        let status = with_timeout(limit::LOOK, "report its status", look).await;
        self.client.record_status(status.as_ref().ok().cloned(), requested);
        status
    }

    fn recent_look(&self) -> Option<ObservedEngine> {
        self.client.recent_status()
    }

    fn watch(&self) -> Option<Watch> {
        Some(Watch { endpoint: self.client.address().to_owned(), hints: events::hints(&self.client) })
    }

    async fn containers(&self, cluster: ClusterId) -> Result<Vec<ObservedContainer>, Error> {
        with_timeout(limit::LOOK, "list the containers", containers::list(&self.client, cluster)).await
    }

    async fn container(&self, id: ContainerId) -> Result<Option<ObservedContainer>, Error> {
        with_timeout(limit::LOOK, "inspect the container", containers::find(&self.client, id)).await
    }

    async fn create(&self, mark: &Mark, container: &DesiredContainer) -> Result<ObservedContainer, Error> {
        let create = async {
            let network = self.network(mark).await?;
            containers::create(&self.client, mark, container, network.as_deref()).await
        };
        with_timeout(limit::CREATE, "create the container", create).await
    }

    async fn converge(
        &self,
        mark: &Mark,
        container: &DesiredContainer,
        rollout: Rollout,
    ) -> Result<Converging, Error> {
        let step = async {
            let network = self.network(mark).await?;
            rollout::step(&self.client, mark, container, rollout, network.as_deref()).await
        };
        with_timeout(limit::CREATE, "update the container", Box::pin(step)).await
    }

    async fn start(&self, mark: &Mark, id: ContainerId) -> Result<ObservedContainer, Error> {
        self.change(mark, id, Change::Start).await
    }

    async fn stop(&self, mark: &Mark, id: ContainerId) -> Result<ObservedContainer, Error> {
        self.change(mark, id, Change::Stop).await
    }

    async fn pause(&self, mark: &Mark, id: ContainerId) -> Result<ObservedContainer, Error> {
        self.change(mark, id, Change::Pause).await
    }

    async fn unpause(&self, mark: &Mark, id: ContainerId) -> Result<ObservedContainer, Error> {
        self.change(mark, id, Change::Unpause).await
    }

    async fn reboot(&self, mark: &Mark, id: ContainerId) -> Result<ObservedContainer, Error> {
        self.change(mark, id, Change::Reboot).await
    }

    async fn remove(&self, mark: &Mark, id: ContainerId) -> Result<(), Error> {
        let remove = async {
            containers::remove_replicas(&self.client, mark.cluster, id).await?;
            // Also without the container: a previous attempt may have removed only that.
            volumes::clear(&self.client, mark, id).await
        };
        with_timeout(limit::REMOVE, "remove the container", remove).await
    }

    async fn logs(
        &self,
        id: ContainerId,
        options: &LogOptions,
    ) -> Result<BoxStream<'static, Result<Bytes, Error>>, Error> {
        let open = async {
            let replica = containers::find_replica(&self.client, id, options.replica).await?;
            let observed = replica.ok_or_else(|| containers::gone(id, options.replica))?.observed;
            Ok(output::logs(&self.client.docker()?, &observed.external_id, options))
        };
        with_timeout(limit::OPEN, "open the logs", open).await
    }

    async fn execute(&self, mark: &Mark, id: ContainerId, command: &str) -> Result<Execution, Error> {
        let open = async {
            let observed = containers::find_owned(&self.client, mark.cluster, id, 0).await?.observed;
            output::execute(&self.client.docker()?, &observed.external_id, command).await
        };
        with_timeout(limit::OPEN, "start the command", open).await
    }

    async fn session(&self, cluster: ClusterId, request: &SessionOpen) -> Result<Session, Error> {
        let open = async {
            let replica =
                containers::find_owned(&self.client, cluster, request.key.container, request.replica).await?;
            match session::open(self.client.docker()?, &replica.observed.external_id, request).await {
                Err(Error::State(message)) => Err(Error::State(replicas::named(&message, &replica))),
                opened => opened,
            }
        };
        with_timeout(limit::OPEN, "start the command", open).await
    }
}

/// Connects to Docker endpoints, for the COE `swarm`.
///
/// Only clusters of the driver `local` get the client of the member's own engine. Other clients are created
/// on demand and cached, so that polls share connections. TLS is used if the cluster has credentials.
#[derive(Debug, Default)]
pub struct DockerConnector {
    own: Option<Arc<Client>>,
    cached: Cache<String, Client>,
}

impl DockerConnector {
    /// `own` is the client of the member's own engine, if it has one.
    pub fn new(own: Option<Arc<Client>>) -> Self {
        Self { own, cached: Cache::default() }
    }

    /// The client for a cluster's own engine, with the credentials for TLS if there are any.
    pub fn client(&self, address: &str, access: Option<&Access>) -> Result<Arc<Client>, Error> {
        if self.is_reserved(address) {
            return Err(Error::Refused(format!(
                "{address} is reserved for the driver local and cannot be the engine of this cluster"
            )));
        }
        let create = || match access {
            Some(access) => Client::secured(address, access.clone()),
            None => Client::new(address),
        };
        // After a credential rotation the cached client is stale.
        self.cached.get(address.to_owned(), |client| client.access() == access, create)
    }

    /// Whether the address is a socket file or the member's own engine. Loopback addresses are left to the
    /// provisioner's check, which accepts them only in a test setup.
    fn is_reserved(&self, address: &str) -> bool {
        let socket = |address: &str| {
            let socket: SocketAddr = address.split_once("://")?.1.parse().ok()?;
            Some((socket.ip().to_canonical(), socket.port())).filter(|(ip, _)| !ip.is_loopback())
        };
        let own = self.own.as_ref().and_then(|own| socket(own.address()));
        address.starts_with("unix://") || (own.is_some() && own == socket(address))
    }
}

impl Connector for DockerConnector {
    fn connect(&self, cluster: &DesiredCluster, provisioned: &Provisioned) -> Result<Arc<dyn Engine>, Error> {
        // The recorded address is the creating member's, and may lead to another engine from this host.
        if cluster.driver == LOCAL_DRIVER
            && let Some(own) = &self.own
        {
            return Ok(Arc::new(DockerEngine::new(Arc::clone(own), provisioned.network.clone())));
        }
        let address = provisioned.api_address.as_deref();
        let address = address.ok_or_else(|| {
            Error::Broken("the address of the cluster's engine is not known yet".to_owned())
        })?;
        let network = provisioned.network.clone();
        let range = if network.is_none() { cluster.container_network() } else { None };
        Ok(Arc::new(DockerEngine { client: self.client(address, cluster.access.as_ref())?, network, range }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_status_is_shared_briefly_and_not_after_a_failure() {
        let client = Arc::new(Client::new("unix:///nonexistent/docker.sock").unwrap());
        let [one, other] = [(); 2].map(|()| DockerEngine::new(Arc::clone(&client), None));
        client.record_status(Some(ObservedEngine::default()), Instant::now());
        assert!(one.recent_look().is_some());
        tokio::time::advance(std::time::Duration::from_millis(250)).await;
        assert!(one.recent_look().is_none());
        client.record_status(Some(ObservedEngine::default()), Instant::now());
        other.look().await.unwrap_err();
        assert!(one.recent_look().is_none());
    }

    #[test]
    fn clients_are_cached_per_endpoint_with_a_limit() {
        let connector = DockerConnector::default();
        let first = connector.client("tcp://10.0.0.1:2375", None).unwrap();
        assert!(Arc::ptr_eq(&connector.client("tcp://10.0.0.1:2375", None).unwrap(), &first));
        assert!(connector.client("nonsense", None).is_err());
        let secured = |authority: &str| {
            let access = Access { authority: Some(authority.to_owned()), ..Access::default() };
            connector.client("tcp://10.0.0.1:2376", Some(&access)).unwrap()
        };
        let first = secured("a");
        assert!(Arc::ptr_eq(&secured("a"), &first) && !Arc::ptr_eq(&secured("b"), &first));
    }
}
