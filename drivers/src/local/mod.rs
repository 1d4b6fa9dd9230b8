//! The provisioner `local`: a cluster on a Docker Engine that is there already.
//!
//! How many clusters fit is the engine's address pools' matter: Docker's own default has room for about thirty networks, and then says
//! so; `default-address-pools` in its configuration gives more.
//!
//! A cluster is a network of its own on the engine, and the engine's host is its one node, whatever node counts were asked for. Several
//! clusters share the engine and are kept apart by their networks and labels; this is for machines of one's own and for trials, not a
//! wall between tenants who distrust each other.
//!
//! So a change of size changes nothing but the number that is asked for; and machines cannot be removed, replaced or upgraded here, nor has the
//! cluster an authority of its own: whoever runs the host does these things.
//!
//! A cluster of the coe `swarm-mode` is more: machines of its own, which are containers on the engine with an engine in each (`machines`), and which
//! are made one swarm (`swarm`). They are in two groups, come and go as sizes ask for it, single ones are removed and workers replaced; the image of
//! the template is that of the machines, such as the one which `scripts/swarm-node.sh` makes out of Debian's own packages. The members must
//! reach the addresses of the network, so they run on the same host. Masters are not replaced, and nothing is upgraded in place: with the only
//! manager a swarm forgets all it knows.
//!
//! So it is with the coe `kubernetes` (`kubernetes`, `scripts/kubernetes-node.sh`), whose machines trust the cluster's own authority and take others.
//!
//! Deleting removes every container that carries the cluster's label, then its volumes and its networks, then looks once more: a create that
//! a former owner had on its way when it lost the cluster may have landed in between.

mod capabilities;
mod kubernetes;
mod machines;
mod swarm;

use std::sync::Arc;

use async_trait::async_trait;
use model::template::TemplateWish;

pub use self::capabilities::LocalCapabilities;
use self::machines::{Group, Machine};
use crate::{
    docker::{Client, DockerConnector, Fault, containers, networks, volumes, within},
    error::Error,
    limit,
    mark::Mark,
    provision::{Progress, Provisioner},
    seen::{NodeSeen, Phase, Provisioned, Tagged},
    spec::ClusterSpec,
};

/// Its name: what clusters and members call it.
pub const NAME: &str = "local";

/// The coes of clusters with machines of their own.
const MODE: &str = "swarm-mode";
const KUBERNETES: &str = "kubernetes";
const COES: [&str; 3] = ["swarm", MODE, KUBERNETES];

/// How often deletion looks for what is left before it answers "working".
const ROUNDS: u32 = 3;
/// When to call again for a deletion that is not finished.
const SOON: std::time::Duration = std::time::Duration::from_secs(1);

/// Clusters on one Docker Engine.
#[derive(Debug)]
pub struct Local {
    client: Arc<Client>,
    /// Of the engines of machines.
    machines: DockerConnector,
}

impl Local {
    /// Clusters on the engine behind this client.
    pub fn new(client: Arc<Client>) -> Self {
        Self { client, machines: DockerConnector::default() }
    }

    fn provisioned(&self, network: networks::Found) -> Provisioned {
        let host = self.client.host();
        Provisioned {
            backend_id: network.id.clone(),
            phase: Phase::Ready,
            api_address: Some(self.client.address().to_owned()),
            network: Some(network.id),
            master_addresses: vec![host.clone()],
            node_addresses: vec![host],
            epoch: network.epoch,
        }
    }

    async fn find(&self, cluster: &ClusterSpec) -> Result<Option<Provisioned>, Error> {
        let Some(network) = networks::list(&self.client, cluster.id).await?.into_iter().next() else { return Ok(None) };
        if !has_machines(cluster) {
            return Ok(Some(self.provisioned(network)));
        }
        Ok(Some(of_machines(cluster, network, &machines::list(&self.client, cluster.id).await?)))
    }

    /// Leads the machines to what the spec says of their number, and makes one cluster of them.
    async fn lead(&self, mark: &Mark, cluster: &ClusterSpec, network: networks::Found) -> Result<Progress<Provisioned>, Error> {
        for machine in machines::surplus(cluster, &machines::list(&self.client, cluster.id).await?)? {
            containers::remove(&self.client, &machine.id).await?;
        }
        let there = machines::list(&self.client, cluster.id).await?;
        machines::wake(&self.client, &there).await?;
        let missing = machines::missing(cluster, &there)?;
        for place in &missing {
            self.make(mark, cluster, *place, &network.id, &there).await?;
        }
        let settled = missing.is_empty() && there.iter().all(|machine| machine.address.is_some());
        if !(settled && self.join(cluster, &there).await?) {
            return Ok(Progress::Working { look_again: SOON });
        }
        Ok(Progress::Done(of_machines(cluster, network, &there)))
    }

    /// Makes a machine, unless it has to wait for another one.
    async fn make(&self, mark: &Mark, cluster: &ClusterSpec, place: (Group, u32), network: &str, there: &[Machine]) -> Result<(), Error> {
        let image = place.0.image(cluster);
        if cluster.coe != KUBERNETES {
            return machines::make(&self.client, mark, place, (image, None), network).await;
        }
        let Some(script) = kubernetes::script(&self.client, cluster, place.0, there).await? else { return Ok(()) };
        machines::make(&self.client, mark, place, (image, Some(&script)), network).await
    }

    /// Whether these machines are one cluster by now.
    async fn join(&self, cluster: &ClusterSpec, there: &[Machine]) -> Result<bool, Error> {
        if cluster.coe == KUBERNETES { kubernetes::join(&self.client, there).await } else { swarm::join(&self.machines, there).await }
    }

    /// The network of a cluster that has machines of its own.
    async fn network(&self, cluster: &ClusterSpec) -> Result<networks::Found, Error> {
        let gone = || Error::Gone(format!("the engine has no network of the cluster {}", cluster.id));
        networks::list(&self.client, cluster.id).await?.into_iter().next().ok_or_else(gone)
    }

    /// Removes those of these workers that are still there.
    async fn dismiss(&self, cluster: &ClusterSpec, nodes: &[String]) -> Result<(), Error> {
        self.network(cluster).await?;
        let there = machines::list(&self.client, cluster.id).await?;
        let named: Vec<&Machine> = there.iter().filter(|machine| nodes.contains(&machine.id)).collect();
        if named.iter().any(|machine| machine.group == Group::Master) {
            return Err(Error::Refused(
                "a master is neither removed nor replaced: with the only one a cluster forgets all it knows".to_owned(),
            ));
        }
        for machine in named {
            containers::remove(&self.client, &machine.id).await?;
        }
        Ok(())
    }

    async fn seen(&self, cluster: &ClusterSpec) -> Result<Vec<NodeSeen>, Error> {
        self.network(cluster).await?;
        let node = |machine: Machine| NodeSeen {
            external_id: machine.id,
            name: machine.name,
            ready: machine.address.is_some(),
            address: machine.address,
            image: Some(machine.image),
            group: Some(machine.group.name().to_owned()),
            master: machine.group == Group::Master,
            ..NodeSeen::default()
        };
        Ok(machines::list(&self.client, cluster.id).await?.into_iter().map(node).collect())
    }

    async fn all(&self) -> Result<Vec<Tagged>, Error> {
        let mut all = networks::of_all(&self.client).await?;
        all.extend(containers::of_all(&self.client).await?);
        all.extend(volumes::of_all(&self.client).await?);
        Ok(all)
    }

    async fn clear(&self, cluster: &ClusterSpec) -> Result<Progress<()>, Error> {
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
        Ok(Progress::Working { look_again: SOON })
    }
}

#[async_trait]
impl Provisioner for Local {
    fn coes(&self) -> &[&'static str] {
        &COES
    }

    async fn engine_id(&self) -> Result<Option<String>, Error> {
        let info = async { self.client.docker()?.info().await.map_err(|failure| Error::from(Fault::from(failure))) };
        Ok(within(limit::LOOK, "report its ID", info).await?.id.filter(|id| !id.is_empty()))
    }

    async fn look(&self, cluster: &ClusterSpec) -> Result<Option<Provisioned>, Error> {
        within(limit::LOOK, "list the networks", self.find(cluster)).await
    }

    async fn create(&self, mark: &Mark, cluster: &ClusterSpec) -> Result<Progress<Provisioned>, Error> {
        let create = async {
            let network = networks::create(&self.client, mark).await?;
            if has_machines(cluster) { self.lead(mark, cluster, network).await } else { Ok(Progress::Done(self.provisioned(network))) }
        };
        within(limit::PROVISION, "create the cluster", create).await
    }

    async fn update(&self, mark: &Mark, cluster: &ClusterSpec) -> Result<Progress<Provisioned>, Error> {
        if has_machines(cluster) {
            let update = async { self.lead(mark, cluster, self.network(cluster).await?).await };
            return within(limit::PROVISION, "lead the machines to their number", update).await;
        }
        let found = self.look(cluster).await?;
        found.map(Progress::Done).ok_or_else(|| Error::Gone(format!("the engine has no network of the cluster {}", cluster.id)))
    }

    async fn delete(&self, _mark: &Mark, cluster: &ClusterSpec) -> Result<Progress<()>, Error> {
        match within(limit::PROVISION, "remove the cluster", self.clear(cluster)).await {
            // Removing many containers takes long, and every one removed is progress.
            Err(Error::Timeout(_) | Error::Busy { .. }) => Ok(Progress::Working { look_again: SOON }),
            result => result,
        }
    }

    async fn tagged(&self) -> Result<Vec<Tagged>, Error> {
        within(limit::LOOK, "list what carries our labels", self.all()).await
    }

    async fn nodes(&self, cluster: &ClusterSpec) -> Result<Option<Vec<NodeSeen>>, Error> {
        if !has_machines(cluster) {
            return Ok(None);
        }
        within(limit::LOOK, "show the machines", self.seen(cluster)).await.map(Some)
    }

    async fn remove_nodes(&self, _mark: &Mark, cluster: &ClusterSpec, nodes: &[String]) -> Result<Progress<()>, Error> {
        if has_machines(cluster) {
            return within(limit::PROVISION, "remove machines", self.dismiss(cluster, nodes)).await.map(Progress::Done);
        }
        Err(cannot("its only node is the host of the Docker Engine, which stays as long as the engine does"))
    }

    async fn replace_node(&self, mark: &Mark, cluster: &ClusterSpec, node: &str) -> Result<Progress<()>, Error> {
        if has_machines(cluster) {
            let replace = async {
                self.dismiss(cluster, &[node.to_owned()]).await?;
                self.lead(mark, cluster, self.network(cluster).await?).await
            };
            return Ok(match within(limit::PROVISION, "replace a machine", replace).await? {
                Progress::Done(_) => Progress::Done(()),
                Progress::Working { look_again } => Progress::Working { look_again },
            });
        }
        Err(cannot("its only node is the host of the Docker Engine; repair the host"))
    }

    async fn upgrade(&self, _mark: &Mark, _cluster: &ClusterSpec, _to: &TemplateWish, _nodes: &[String]) -> Result<Progress<()>, Error> {
        Err(cannot("the Docker Engine is upgraded on its host, for all clusters there at once"))
    }

    fn secures(&self, coe: &str) -> bool {
        coe == KUBERNETES
    }

    /// A Docker Engine has no certificate of a cluster's own authorities: those are replaced in the state, and there is nothing to bring there.
    async fn rotate(&self, mark: &Mark, cluster: &ClusterSpec, _credentials: u64) -> Result<Progress<()>, Error> {
        let rotate = async { kubernetes::rotate(&self.client, mark, cluster, &machines::list(&self.client, cluster.id).await?).await };
        let done = cluster.coe != KUBERNETES || within(limit::PROVISION, "replace the authorities", rotate).await?;
        Ok(if done { Progress::Done(()) } else { Progress::Working { look_again: SOON } })
    }
}

fn has_machines(cluster: &ClusterSpec) -> bool {
    [MODE, KUBERNETES].contains(&cluster.coe.as_str())
}

/// What there is of a cluster with machines of its own: ready when all of them run.
fn of_machines(cluster: &ClusterSpec, network: networks::Found, machines: &[Machine]) -> Provisioned {
    let addresses =
        |group: Group| machines.iter().filter(|machine| machine.group == group).filter_map(|machine| machine.address.clone()).collect();
    let master_addresses: Vec<String> = addresses(Group::Master);
    let endpoint = if cluster.coe == KUBERNETES { kubernetes::endpoint } else { swarm::endpoint };
    let ready = !master_addresses.is_empty() && machines.iter().all(|machine| machine.address.is_some());
    Provisioned {
        backend_id: network.id.clone(),
        phase: if ready { Phase::Ready } else { Phase::Working },
        api_address: master_addresses.first().map(|address| endpoint(address)),
        network: Some(network.id),
        node_addresses: addresses(Group::Worker),
        master_addresses,
        epoch: network.epoch,
    }
}

/// What a single Docker Engine cannot do for one cluster.
fn cannot(why: &str) -> Error {
    Error::Refused(format!("a cluster of the driver \"local\" is a part of one Docker Engine: {why}"))
}
