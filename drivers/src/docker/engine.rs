//! The engine trait over the Docker API: bounds here, the doing in the neighbouring files.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{Arc, Mutex, PoisonError},
};

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use model::id::{ClusterId, ContainerId};

use crate::{
    access::Access,
    docker::{
        changes::{self, Change},
        client::{Client, Fault, within},
        containers, events, output, sight, volumes,
    },
    engine::{Connector, Engine, Execution, LogOptions, Watch},
    error::Error,
    limit, local,
    mark::Mark,
    seen::{ContainerSeen, EngineSeen, Provisioned},
    spec::{ClusterSpec, ContainerSpec},
};

/// One cluster's Docker endpoint.
#[derive(Clone, Debug)]
pub struct DockerEngine {
    client: Arc<Client>,
    /// The network its containers are put into; the engine's default network when there is none.
    network: Option<String>,
}

impl DockerEngine {
    /// An engine that puts its containers into `network`.
    pub fn new(client: Arc<Client>, network: Option<String>) -> Self {
        Self { client, network }
    }

    async fn change(&self, mark: &Mark, id: ContainerId, change: Change) -> Result<ContainerSeen, Error> {
        let limit = if matches!(change, Change::Stop | Change::Reboot) { limit::STOP } else { limit::CHANGE };
        let what = match change {
            Change::Start => "start the container",
            Change::Stop => "stop the container",
            Change::Pause => "pause the container",
            Change::Unpause => "unpause the container",
            Change::Reboot => "restart the container",
        };
        within(limit, what, changes::make(&self.client, mark, id, change)).await
    }
}

#[async_trait]
impl Engine for DockerEngine {
    async fn look(&self) -> Result<EngineSeen, Error> {
        let look = async {
            let shown = self.client.docker()?.info().await.map_err(|failure| Error::from(Fault::from(failure)))?;
            Ok(sight::engine(shown, Some(self.client.host())))
        };
        within(limit::LOOK, "describe itself", look).await
    }

    fn watch(&self) -> Option<Watch> {
        Some(Watch { endpoint: self.client.address().to_owned(), hints: events::hints(&self.client) })
    }

    async fn containers(&self, cluster: ClusterId) -> Result<Vec<ContainerSeen>, Error> {
        within(limit::LOOK, "list the containers", containers::list(&self.client, cluster)).await
    }

    async fn container(&self, id: ContainerId) -> Result<Option<ContainerSeen>, Error> {
        within(limit::LOOK, "show the container", containers::find(&self.client, id)).await
    }

    async fn create(&self, mark: &Mark, container: &ContainerSpec) -> Result<ContainerSeen, Error> {
        let create = containers::create(&self.client, mark, container, self.network.as_deref());
        within(limit::CREATE, "create the container", create).await
    }

    async fn start(&self, mark: &Mark, id: ContainerId) -> Result<ContainerSeen, Error> {
        self.change(mark, id, Change::Start).await
    }

    async fn stop(&self, mark: &Mark, id: ContainerId) -> Result<ContainerSeen, Error> {
        self.change(mark, id, Change::Stop).await
    }

    async fn pause(&self, mark: &Mark, id: ContainerId) -> Result<ContainerSeen, Error> {
        self.change(mark, id, Change::Pause).await
    }

    async fn unpause(&self, mark: &Mark, id: ContainerId) -> Result<ContainerSeen, Error> {
        self.change(mark, id, Change::Unpause).await
    }

    async fn reboot(&self, mark: &Mark, id: ContainerId) -> Result<ContainerSeen, Error> {
        self.change(mark, id, Change::Reboot).await
    }

    async fn remove(&self, mark: &Mark, id: ContainerId) -> Result<(), Error> {
        let remove = async {
            match containers::ours(&self.client, mark, id).await {
                Ok(seen) => containers::remove(&self.client, &seen.external_id).await?,
                // Whoever removed it may have died before its volumes had gone.
                Err(Error::Gone(_)) => {}
                Err(error) => return Err(error),
            }
            volumes::clear(&self.client, mark, id).await
        };
        within(limit::REMOVE, "remove the container", remove).await
    }

    async fn logs(&self, id: ContainerId, options: &LogOptions) -> Result<BoxStream<'static, Result<Bytes, Error>>, Error> {
        let open = async {
            let seen = containers::find(&self.client, id).await?.ok_or_else(|| containers::gone(id))?;
            Ok(output::logs(&self.client.docker()?, &seen.external_id, options))
        };
        within(limit::OPEN, "open the logs", open).await
    }

    async fn execute(&self, mark: &Mark, id: ContainerId, command: &str) -> Result<Execution, Error> {
        let open = async {
            let seen = containers::ours(&self.client, mark, id).await?;
            output::execute(&self.client.docker()?, &seen.external_id, command).await
        };
        within(limit::OPEN, "begin the command", open).await
    }
}

/// Connects to Docker endpoints: the coe `swarm`.
///
/// Only clusters of the driver `local` get the client of the member's own engine. Other clients are created on demand and kept,
/// so that looks at the same endpoint share connections. An engine is spoken to over TLS where the cluster brings something to show it.
#[derive(Debug, Default)]
pub struct DockerConnector {
    own: Option<Arc<Client>>,
    made: Mutex<BTreeMap<String, Arc<Client>>>,
}

/// Clients that are kept; where there are more endpoints, all are forgotten and made again as they are needed.
const KEPT: usize = 1024;

impl DockerConnector {
    /// `own` is the client of the member's own engine, if it has one.
    pub fn new(own: Option<Arc<Client>>) -> Self {
        Self { own, made: Mutex::default() }
    }

    /// The client for a cluster's own engine, with the credentials for TLS if there are any.
    pub(crate) fn client(&self, address: &str, access: Option<&Access>) -> Result<Arc<Client>, Error> {
        if self.is_reserved(address) {
            return Err(Error::Refused(format!("{address} is reserved for the driver local and cannot be the engine of this cluster")));
        }
        let mut made = self.made.lock().unwrap_or_else(PoisonError::into_inner);
        // Credentials are replaced now and then: a client that shows others is no longer wanted.
        if let Some(client) = made.get(address).filter(|client| client.access() == access) {
            return Ok(Arc::clone(client));
        }
        let client = access.map_or_else(|| Client::new(address), |access| Client::secured(address, access.clone()));
        let client = Arc::new(client?);
        if made.len() >= KEPT {
            made.clear();
        }
        made.insert(address.to_owned(), Arc::clone(&client));
        Ok(client)
    }

    /// Whether the address is a socket file or the member's own engine. Loopback addresses are left to the provisioner's check, which
    /// accepts them only in a test setup.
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
    fn connect(&self, cluster: &ClusterSpec, provisioned: &Provisioned) -> Result<Arc<dyn Engine>, Error> {
        // The recorded address is the creating member's, and may lead to another engine from this host.
        if let Some(own) = self.own.as_ref().filter(|_| cluster.driver == local::NAME) {
            return Ok(Arc::new(DockerEngine::new(Arc::clone(own), provisioned.network.clone())));
        }
        let address = provisioned.api_address.as_deref();
        let address = address.ok_or_else(|| Error::Broken("the address of the cluster's engine is not known yet".to_owned()))?;
        Ok(Arc::new(DockerEngine::new(self.client(address, cluster.access.as_ref())?, provisioned.network.clone())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endpoint_has_one_client_and_not_too_many_are_kept() {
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
        for port in 1..=KEPT {
            connector.client(&format!("tcp://10.0.0.2:{port}"), None).unwrap();
        }
        assert!(connector.made.lock().unwrap().len() <= KEPT);
    }
}
