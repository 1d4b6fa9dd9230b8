//! What is asked of a driver: the parts of the model's records that it may see.

use model::{
    cluster::{Cluster, ClusterWish},
    container::{Container, ContainerWish},
    id::{ClusterId, ContainerId},
    nodegroup::NodeGroup,
    template::TemplateWish,
};

use crate::{access::Access, authorities::Authorities, engine_id, trust::Trust};

/// A cluster as a provisioner is told of it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClusterSpec {
    /// Its id; every outside name is derived from it.
    pub id: ClusterId,
    /// Keystone project that owns it.
    pub project_id: String,
    /// Keystone user that made it.
    pub user_id: String,
    /// Engine.
    pub coe: String,
    /// Name of its provisioner.
    pub driver: String,
    /// What was asked for.
    pub wish: ClusterWish,
    /// The template it was made from.
    pub template: TemplateWish,
    /// Its node groups.
    pub groups: Vec<NodeGroup>,
    /// The provisioner's own id of it as recorded, if one was.
    pub backend_id: Option<String>,
    /// The ID of the Docker Engine that holds it, if one is recorded.
    pub engine_id: Option<String>,
    /// What its endpoint is shown, where the cluster has credentials of its own.
    pub access: Option<Access>,
    /// Its authorities, where what its provisioner makes trusts them.
    pub authorities: Authorities,
    /// What its machines are told, where somebody has lent it a trust: only with calls that tell them.
    pub trust: Option<Trust>,
}

impl ClusterSpec {
    /// The spec of a stored cluster, its template and its groups.
    pub fn new(cluster: &Cluster, template: TemplateWish, groups: Vec<NodeGroup>) -> Self {
        let (backend_id, engine_id) = engine_id::recorded(cluster);
        Self {
            id: cluster.id,
            project_id: cluster.project_id.clone(),
            user_id: cluster.user_id.clone(),
            coe: cluster.coe.clone(),
            driver: cluster.driver.clone(),
            wish: cluster.wanted.clone(),
            template,
            groups,
            backend_id: backend_id.map(str::to_owned),
            engine_id: engine_id.map(str::to_owned),
            access: None,
            authorities: Authorities::default(),
            trust: None,
        }
    }
}

/// A container as an engine is told of it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ContainerSpec {
    /// Its id; its outside name is derived from it.
    pub id: ContainerId,
    /// What was asked for; of volumes that were attached for it all have their ids.
    pub wish: ContainerWish,
    /// Keystone project that owns it.
    pub project_id: String,
    /// The machine that has its volumes, by the name that its engine knows, too: where it has to run.
    pub machine: Option<String>,
}

impl From<&Container> for ContainerSpec {
    fn from(container: &Container) -> Self {
        Self { id: container.id, wish: container.wish.clone(), project_id: container.project_id.clone(), machine: None }
    }
}
