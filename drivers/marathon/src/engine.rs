//! Implements [`Engine`] for Marathon. This file sets the timeouts; its siblings do the work.

use std::sync::Arc;

use async_trait::async_trait;
use drivers_core::{
    Connector, DesiredCluster, DesiredContainer, DesiredWorkload, Engine, Error, Mark, ObservedContainer,
    ObservedEngine, ObservedWorkload, Progress, Provisioned, WorkloadName, cache::Cache, limit,
};
use model::id::{ClusterId, ContainerId, WorkloadId};

use super::{
    client::{Client, with_timeout},
    containers::{self, Change},
    nodes::{self, Agents, NodeNames},
    provision::{Marathon, NAME},
    workloads,
};

/// One cluster's Marathon.
#[derive(Clone, Debug)]
pub struct MesosEngine {
    client: Arc<Client>,
    cluster: ClusterId,
    agents: Agents,
    names: Arc<NodeNames>,
}

impl MesosEngine {
    async fn change(&self, mark: &Mark, id: ContainerId, change: Change) -> Result<ObservedContainer, Error> {
        let what = match change {
            Change::Start => "start the container",
            Change::Stop => "stop the container",
            Change::Reboot => "restart the container",
        };
        with_timeout(change.limit(), what, async {
            let mut observed = containers::change(&self.client, self.cluster, mark, id, change).await?;
            self.name_nodes(std::slice::from_mut(&mut observed)).await?;
            Ok(observed)
        })
        .await
    }

    async fn name_nodes(&self, containers: &mut [ObservedContainer]) -> Result<(), Error> {
        if self.agents == Agents::External {
            return Ok(());
        }
        let serving = containers.iter_mut().filter_map(|container| container.serving.as_mut());
        self.names.apply(&self.client, serving.flat_map(|serving| &mut serving.endpoints).collect()).await
    }
}

#[async_trait]
impl Engine for MesosEngine {
    async fn look(&self) -> Result<ObservedEngine, Error> {
        with_timeout(limit::LOOK, "report its status", nodes::look(&self.client, self.agents, &self.names))
            .await
    }

    async fn containers(&self, cluster: ClusterId) -> Result<Vec<ObservedContainer>, Error> {
        with_timeout(limit::LOOK, "list the apps", async {
            let mut observed = containers::list(&self.client, cluster).await?;
            self.name_nodes(&mut observed).await?;
            Ok(observed)
        })
        .await
    }

    async fn container(&self, id: ContainerId) -> Result<Option<ObservedContainer>, Error> {
        with_timeout(limit::LOOK, "return the app", async {
            let mut observed = containers::find(&self.client, self.cluster, id).await?;
            self.name_nodes(observed.as_mut_slice()).await?;
            Ok(observed)
        })
        .await
    }

    async fn create(&self, mark: &Mark, container: &DesiredContainer) -> Result<ObservedContainer, Error> {
        with_timeout(
            limit::CREATE,
            "create the container",
            containers::create(&self.client, self.cluster, mark, container),
        )
        .await
    }

    async fn start(&self, mark: &Mark, id: ContainerId) -> Result<ObservedContainer, Error> {
        self.change(mark, id, Change::Start).await
    }

    async fn stop(&self, mark: &Mark, id: ContainerId) -> Result<ObservedContainer, Error> {
        self.change(mark, id, Change::Stop).await
    }

    async fn keep_stopped(&self, mark: &Mark, id: ContainerId) -> Result<(), Error> {
        let call = containers::keep_stopped(&self.client, self.cluster, mark, id);
        with_timeout(limit::LOOK, "scale the app to zero", call).await
    }

    async fn reboot(&self, mark: &Mark, id: ContainerId) -> Result<ObservedContainer, Error> {
        self.change(mark, id, Change::Reboot).await
    }

    async fn remove(&self, mark: &Mark, id: ContainerId) -> Result<(), Error> {
        with_timeout(
            limit::REMOVE,
            "remove the container",
            containers::remove(&self.client, self.cluster, mark, id),
        )
        .await
    }

    async fn workloads(&self, cluster: ClusterId) -> Result<Vec<ObservedWorkload>, Error> {
        with_timeout(limit::LOOK, "list the apps", workloads::list(&self.client, cluster)).await
    }

    async fn workload(&self, id: WorkloadId, name: &WorkloadName) -> Result<Option<ObservedWorkload>, Error> {
        with_timeout(limit::LOOK, "return the app", workloads::find(&self.client, self.cluster, id, name))
            .await
    }

    async fn apply(
        &self,
        mark: &Mark,
        workload: &DesiredWorkload,
    ) -> Result<Progress<ObservedWorkload>, Error> {
        with_timeout(
            limit::CHANGE,
            "apply the manifest",
            workloads::apply(&self.client, self.cluster, mark, workload),
        )
        .await
    }

    async fn withdraw(
        &self,
        mark: &Mark,
        id: WorkloadId,
        name: &WorkloadName,
    ) -> Result<Progress<()>, Error> {
        with_timeout(
            limit::REMOVE,
            "remove the app",
            workloads::withdraw(&self.client, self.cluster, mark, id, name),
        )
        .await
    }
}

/// Connects to clusters of the COE `mesos`. Clients are cached, so that polls share connections.
#[derive(Debug, Default)]
pub struct MesosConnector {
    known: Vec<Arc<Client>>,
    cached: Cache<ClusterId, Client>,
    names: Cache<ClusterId, NodeNames>,
}

impl MesosConnector {
    /// A connector that uses the operator's clients of these Marathons for the clusters of the driver
    /// `marathon`, and for no others.
    pub fn new(attached: Option<&Marathon>) -> Self {
        Self { known: attached.map(Marathon::clients).unwrap_or_default(), ..Self::default() }
    }

    fn client(&self, cluster: &DesiredCluster, provisioned: &Provisioned) -> Result<Arc<Client>, Error> {
        let address = provisioned.api_address.as_deref();
        let address = address.ok_or_else(|| {
            Error::Broken("the address of the cluster's Marathon is not known yet".to_owned())
        })?;
        let hosts = &provisioned.master_addresses;
        let known = self
            .known
            .iter()
            .find(|client| client.address() == address && client.hosts() == hosts.as_slice());
        if cluster.driver == NAME
            && let Some(client) = known
        {
            return Ok(Arc::clone(client));
        }
        let access = cluster.access.clone().unwrap_or_default();
        self.cached.get(
            cluster.id,
            |client| client.is_for(address, hosts, &access),
            || Client::new(address, hosts, access.clone()),
        )
    }
}

impl Connector for MesosConnector {
    fn connect(&self, cluster: &DesiredCluster, provisioned: &Provisioned) -> Result<Arc<dyn Engine>, Error> {
        let agents = if cluster.driver == NAME {
            Agents::External
        } else {
            Agents::Provisioned(provisioned.node_addresses.len())
        };
        let client = self.client(cluster, provisioned)?;
        let names = self.names.get(cluster.id, |_| true, || Ok::<_, Error>(NodeNames::default()))?;
        Ok(Arc::new(MesosEngine { client, cluster: cluster.id, agents, names }))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use drivers_core::{Access, Identity, Phase};

    use super::*;

    #[test]
    fn a_cluster_keeps_its_client_until_its_address_or_its_credentials_change() {
        let connector = MesosConnector::default();
        let mut provisioned = Provisioned {
            backend_id: "x".to_owned(),
            group_backend_ids: BTreeMap::new(),
            phase: Phase::Ready,
            api_address: Some("http://one:8080".to_owned()),
            network: None,
            master_addresses: Vec::new(),
            node_addresses: Vec::new(),
            epoch: None,
        };
        let mut desired = DesiredCluster::default();
        let first = connector.client(&desired, &provisioned).unwrap();
        assert!(Arc::ptr_eq(&first, &connector.client(&desired, &provisioned).unwrap()));
        desired.access = Some(Access { authority: None, identity: Identity::Token("t".to_owned()) });
        let second = connector.client(&desired, &provisioned).unwrap();
        assert!(!Arc::ptr_eq(&first, &second));
        provisioned.api_address = Some("http://two:8080".to_owned());
        assert!(!Arc::ptr_eq(&second, &connector.client(&desired, &provisioned).unwrap()));
        provisioned.api_address = None;
        assert!(connector.connect(&desired, &provisioned).is_err());
    }
}
