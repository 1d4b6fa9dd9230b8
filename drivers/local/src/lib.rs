//! The `local` provisioner: clusters on an existing Docker Engine.
//!
//! Each cluster gets a Docker network. Docker's default address pools hold about thirty;
//! `default-address-pools` in its configuration adds more. Networks and labels separate clusters, which suits
//! development and trials but does not isolate untrusted tenants.
//!
//! * With the COE `swarm`, the engine's host is the only node, whatever node counts were requested. A resize
//!   changes only the recorded count, nodes cannot be removed, replaced or upgraded, and the engine does not
//!   use the cluster's CA.
//! * With `swarm-mode`, nodes are containers that each run an engine (`machines`) and form a swarm (`swarm`).
//!   The template's image is the node image, such as the one that `cargo xtask node-image swarm` builds.
//!   Groups can be resized, and workers removed or replaced. Masters are not replaced and nothing is upgraded
//!   in place, because a swarm loses its state with its only manager. Members must run on the same host to
//!   reach the network.
//! * `kubernetes` works likewise (`kubernetes`), with kind's node images or those of
//!   `cargo xtask node-image kubernetes` (`images`). Its nodes trust the cluster's CA and support rotation.
//!
//! Deletion removes the cluster's containers, volumes and networks, then lists again, because a former
//! owner's create may have landed meanwhile.

mod capabilities;
mod images;
mod kubernetes;
mod machines;
mod swarm;

use std::sync::Arc;

use async_trait::async_trait;
use drivers_core::{
    Components, Credentials, DesiredCluster, Error, Mark, NodeEdit, Nodes, ObservedNode, Pending, Phase,
    Progress, Provisioned, Provisioner, TaggedResource, limit,
};
use drivers_engines::{
    docker::{CallError, Client, DockerConnector, containers, networks, volumes, with_timeout},
    swarm::SwarmConnector,
};
use model::operation::Kind;

pub use self::capabilities::LocalCapabilities;
use self::{
    images::Pulls,
    machines::{Boot, Group, Machine, Place},
};

/// The driver name.
pub const NAME: &str = drivers_engines::docker::LOCAL_DRIVER;

/// The COEs with node containers.
const MODE: &str = "swarm-mode";
const KUBERNETES: &str = "kubernetes";
const COES: [&str; 3] = ["swarm", MODE, KUBERNETES];

/// Sweeps per delete call, before it returns [`Progress::Working`].
const ROUNDS: u32 = 3;
/// Poll interval for unfinished work.
const RETRY_AFTER: std::time::Duration = std::time::Duration::from_secs(1);

/// Builds the driver for the Docker Engine at `endpoint`, and the connectors that must know that engine.
pub fn build(endpoint: Option<String>) -> Result<Components, Error> {
    let client = endpoint.as_deref().map(Client::new).transpose()?.map(Arc::new);
    let components = Components::new(client.clone().map(Local::new));
    Ok(components
        .with_connector(MODE, SwarmConnector::new(client.clone()))
        .with_connector("swarm", DockerConnector::new(client)))
}

/// Provisions clusters on one Docker Engine.
#[derive(Debug)]
pub struct Local {
    client: Arc<Client>,
    /// Clients for the engines inside node containers.
    machines: DockerConnector,
    pulls: Pulls,
}

impl Local {
    /// Creates a provisioner for the engine behind `client`.
    pub fn new(client: Arc<Client>) -> Self {
        Self { client, machines: DockerConnector::default(), pulls: Pulls::default() }
    }

    fn provisioned(&self, network: networks::Found) -> Provisioned {
        let host = self.client.host();
        Provisioned {
            backend_id: network.id.clone(),
            group_backend_ids: std::collections::BTreeMap::new(),
            phase: Phase::Ready,
            api_address: Some(self.client.address().to_owned()),
            network: Some(network.id),
            master_addresses: vec![host.clone()],
            node_addresses: vec![host],
            epoch: network.epoch,
        }
    }

    async fn find(&self, cluster: &DesiredCluster) -> Result<Option<Provisioned>, Error> {
        let Some(network) = networks::list(&self.client, cluster.id).await?.into_iter().next() else {
            return Ok(None);
        };
        if !has_machines(cluster) {
            return Ok(Some(self.provisioned(network)));
        }
        let existing = machines::list(&self.client, cluster.id).await?;
        Ok(Some(of_machines(cluster, network, &existing)))
    }

    /// Creates and removes nodes to match the group sizes, and joins them into one cluster.
    async fn reconcile(
        &self,
        mark: &Mark,
        cluster: &DesiredCluster,
        network: networks::Found,
    ) -> Result<Progress<Provisioned>, Error> {
        let before = machines::list(&self.client, cluster.id).await?;
        for machine in machines::surplus(cluster, &before)? {
            containers::remove(&self.client, &machine.id).await?;
        }
        let existing = machines::list(&self.client, cluster.id).await?;
        machines::start_stopped(&self.client, &existing).await?;
        let missing = machines::missing(cluster, &existing)?;
        for place in &missing {
            self.make(mark, cluster, *place, &network.id, &existing).await?;
        }
        let settled = missing.is_empty() && existing.iter().all(|machine| machine.address.is_some());
        if !(settled && self.join(cluster, &existing).await?) {
            return Ok(Progress::Working { poll_after: RETRY_AFTER });
        }
        Ok(Progress::Done(of_machines(cluster, network, &existing)))
    }

    /// Creates a node, unless it must wait for its image or the master.
    async fn make(
        &self,
        mark: &Mark,
        cluster: &DesiredCluster,
        place: Place,
        network: &str,
        existing: &[Machine],
    ) -> Result<(), Error> {
        let image = place.group.image(cluster);
        if cluster.coe != KUBERNETES {
            return machines::make(&self.client, mark, place, image, None, network).await;
        }
        let Some(layout) = self.pulls.layout(&self.client, image).await? else { return Ok(()) };
        let Some(script) = kubernetes::script(&self.client, cluster, place.group, layout, existing).await?
        else {
            return Ok(());
        };
        let boot = Boot { layout, script: &script };
        machines::make(&self.client, mark, place, image, Some(boot), network).await
    }

    /// Joins the nodes, and returns whether they form one cluster.
    async fn join(&self, cluster: &DesiredCluster, existing: &[Machine]) -> Result<bool, Error> {
        if cluster.coe == KUBERNETES {
            kubernetes::join(&self.client, existing).await
        } else {
            swarm::join(&self.machines, existing).await
        }
    }

    /// Returns the cluster's network. Fails if it does not exist.
    async fn network(&self, cluster: &DesiredCluster) -> Result<networks::Found, Error> {
        let gone = || Error::Gone(format!("the Docker network of cluster {} does not exist", cluster.id));
        networks::list(&self.client, cluster.id).await?.into_iter().next().ok_or_else(gone)
    }

    /// Removes the named workers that still exist.
    async fn remove_workers(&self, cluster: &DesiredCluster, nodes: &[String]) -> Result<(), Error> {
        self.network(cluster).await?;
        let existing = machines::list(&self.client, cluster.id).await?;
        let named: Vec<&Machine> = existing.iter().filter(|machine| nodes.contains(&machine.id)).collect();
        if named.iter().any(|machine| machine.group == Group::Master) {
            return Err(Error::Refused(
                "cannot remove or replace a master: the cluster would lose its state".to_owned(),
            ));
        }
        for machine in named {
            containers::remove(&self.client, &machine.id).await?;
        }
        Ok(())
    }

    async fn observed(&self, cluster: &DesiredCluster) -> Result<Vec<ObservedNode>, Error> {
        self.network(cluster).await?;
        let node = |machine: Machine| ObservedNode {
            external_id: machine.id,
            name: machine.name,
            ready: machine.address.is_some(),
            address: machine.address,
            image: Some(machine.image),
            group: Some(machine.group.name().to_owned()),
            master: machine.group == Group::Master,
            ..ObservedNode::default()
        };
        Ok(machines::list(&self.client, cluster.id).await?.into_iter().map(node).collect())
    }

    async fn all(&self) -> Result<Vec<TaggedResource>, Error> {
        let mut all = networks::list_tagged(&self.client).await?;
        all.extend(containers::list_tagged(&self.client).await?);
        all.extend(volumes::list_tagged(&self.client).await?);
        Ok(all)
    }

    async fn delete_all(&self, cluster: &DesiredCluster) -> Result<Progress<()>, Error> {
        for _ in 0..ROUNDS {
            let containers = containers::sweep(&self.client, cluster.id).await?;
            let volumes = volumes::sweep(&self.client, cluster.id).await?;
            let networks = networks::list(&self.client, cluster.id).await?;
            if containers == 0 && volumes == 0 && networks.is_empty() {
                return Ok(Progress::Done(()));
            }
            model::fault_point!("docker::cluster::emptied");
            for network in networks {
                networks::remove(&self.client, &network.id).await?;
            }
        }
        Ok(Progress::Working { poll_after: RETRY_AFTER })
    }

    async fn replace(
        &self,
        mark: &Mark,
        cluster: &DesiredCluster,
        node: &str,
    ) -> Result<Progress<()>, Error> {
        self.remove_workers(cluster, &[node.to_owned()]).await?;
        // The new container may get the old one's name, and has the host's boot ID. Only a new Node object
        // tells them apart.
        let existing = machines::list(&self.client, cluster.id).await?;
        if cluster.coe == KUBERNETES && !kubernetes::delete_other_nodes(&self.client, &existing).await? {
            return Ok(Progress::Working { poll_after: RETRY_AFTER });
        }
        let network = self.network(cluster).await?;
        let progress = self.reconcile(mark, cluster, network).await?;
        Ok(progress.map(drop))
    }
}

#[async_trait]
impl Provisioner for Local {
    fn coes(&self) -> &[&'static str] {
        &COES
    }

    async fn engine_id(&self) -> Result<Option<String>, Error> {
        let info = async {
            self.client.docker()?.info().await.map_err(|failure| Error::from(CallError::from(failure)))
        };
        Ok(with_timeout(limit::LOOK, "report its ID", info).await?.id.filter(|id| !id.is_empty()))
    }

    async fn look(&self, cluster: &DesiredCluster) -> Result<Option<Provisioned>, Error> {
        with_timeout(limit::LOOK, "list the networks", self.find(cluster)).await
    }

    async fn create(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<Provisioned>, Error> {
        let create = async {
            let network = networks::create(&self.client, mark).await?;
            if has_machines(cluster) {
                self.reconcile(mark, cluster, network).await
            } else {
                Ok(Progress::Done(self.provisioned(network)))
            }
        };
        with_timeout(limit::PROVISION, "create the cluster", create).await
    }

    async fn update(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<Provisioned>, Error> {
        if has_machines(cluster) {
            let update = async { self.reconcile(mark, cluster, self.network(cluster).await?).await };
            return with_timeout(limit::PROVISION, "resize the cluster", update).await;
        }
        let found = self.look(cluster).await?;
        found.map(Progress::Done).ok_or_else(|| {
            Error::Gone(format!("the Docker network of cluster {} does not exist", cluster.id))
        })
    }

    async fn delete(&self, _mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<()>, Error> {
        match with_timeout(limit::PROVISION, "remove the cluster", self.delete_all(cluster)).await {
            // Removing many containers is slow, but each call makes progress.
            Err(Error::Timeout(_) | Error::Busy { .. }) => Ok(Progress::Working { poll_after: RETRY_AFTER }),
            result => result,
        }
    }

    async fn pending(&self, cluster: &DesiredCluster, _kind: Kind) -> Result<Pending, Error> {
        let image = Group::ALL
            .into_iter()
            .map(|group| group.image(cluster))
            .find(|image| self.pulls.is_running(image));
        Ok(Pending { description: image.map(|image| format!("pulling the image {image}")), join_token: None })
    }

    async fn tagged(&self) -> Result<Vec<TaggedResource>, Error> {
        with_timeout(limit::LOOK, "list the resources of all clusters", self.all()).await
    }

    fn secures(&self, coe: &str) -> bool {
        coe == KUBERNETES
    }

    fn nodes(&self) -> Option<&dyn Nodes> {
        Some(self)
    }

    fn credentials(&self) -> Option<&dyn Credentials> {
        Some(self)
    }
}

#[async_trait]
impl Nodes for Local {
    async fn list(&self, cluster: &DesiredCluster) -> Result<Option<Vec<ObservedNode>>, Error> {
        if !has_machines(cluster) {
            return Ok(None);
        }
        with_timeout(limit::LOOK, "list the nodes", self.observed(cluster)).await.map(Some)
    }

    async fn edit(
        &self,
        mark: &Mark,
        cluster: &DesiredCluster,
        edit: NodeEdit<'_>,
    ) -> Result<Progress<()>, Error> {
        match edit {
            NodeEdit::Remove(nodes) if has_machines(cluster) => {
                with_timeout(limit::PROVISION, "remove the nodes", self.remove_workers(cluster, nodes))
                    .await
                    .map(Progress::Done)
            }
            NodeEdit::Replace(node) if has_machines(cluster) => {
                with_timeout(limit::PROVISION, "replace the node", self.replace(mark, cluster, node)).await
            }
            NodeEdit::Remove(_) => {
                Err(unsupported("the engine's host is the only node and cannot be removed"))
            }
            NodeEdit::Replace(_) => {
                Err(unsupported("the engine's host is the only node and cannot be replaced; repair the host"))
            }
            NodeEdit::Surge(..) | NodeEdit::Upgrade(..) => {
                Err(unsupported("upgrade the engine on its host, for all its clusters at once"))
            }
            NodeEdit::AddSuccessors(_) => Ok(Progress::Done(())),
            NodeEdit::Retire(_) => Err(cluster.unsupported("change a running cluster")),
        }
    }
}

#[async_trait]
impl Credentials for Local {
    /// Docker Engines do not use the cluster's CAs, so only Kubernetes nodes need to change.
    async fn rotate(
        &self,
        mark: &Mark,
        cluster: &DesiredCluster,
        _credentials: u64,
    ) -> Result<Progress<()>, Error> {
        if cluster.coe != KUBERNETES {
            return Ok(Progress::Done(()));
        }
        let rotate = async {
            let existing = machines::list(&self.client, cluster.id).await?;
            kubernetes::rotate(&self.client, mark, cluster, &existing).await
        };
        let done = with_timeout(limit::PROVISION, "rotate the CA", rotate).await?;
        Ok(if done { Progress::Done(()) } else { Progress::Working { poll_after: RETRY_AFTER } })
    }
}

fn has_machines(cluster: &DesiredCluster) -> bool {
    [MODE, KUBERNETES].contains(&cluster.coe.as_str())
}

/// Returns the state of a cluster with node containers, which is ready when all of them run.
fn of_machines(cluster: &DesiredCluster, network: networks::Found, machines: &[Machine]) -> Provisioned {
    let addresses = |group: Group| {
        machines
            .iter()
            .filter(|machine| machine.group == group)
            .filter_map(|machine| machine.address.clone())
            .collect()
    };
    let master_addresses: Vec<String> = addresses(Group::Master);
    let endpoint = if cluster.coe == KUBERNETES { kubernetes::endpoint } else { swarm::endpoint };
    let ready = !master_addresses.is_empty() && machines.iter().all(|machine| machine.address.is_some());
    Provisioned {
        backend_id: network.id.clone(),
        group_backend_ids: std::collections::BTreeMap::new(),
        phase: if ready { Phase::Ready } else { Phase::Working },
        api_address: master_addresses.first().map(|address| endpoint(address)),
        network: Some(network.id),
        node_addresses: addresses(Group::Worker),
        master_addresses,
        epoch: network.epoch,
    }
}

/// Returns the error for an action that a shared Docker Engine does not support.
fn unsupported(why: &str) -> Error {
    Error::Refused(format!("driver local uses a shared Docker Engine: {why}"))
}
