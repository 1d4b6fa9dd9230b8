//! Desired state: the parts of the model's records that a driver may see.

use std::net::IpAddr;

use labels::Labels;
use model::{
    cluster::{Cluster, ClusterSpec, adoption::Adoption, resolved},
    container::{Container, ContainerSpec},
    driver::Subject,
    id::{ClusterId, ContainerId},
    network::Cidr,
    nodegroup::NodeGroup,
    template::TemplateSpec,
};

use crate::{
    access::Access, authorities::CertificateAuthorities, engine_id, error::Error, ledger::LedgerHandle,
    trust::Trust, tunnel::Tunnel,
};

/// The desired state of a cluster. It refers to cloud resources by ID wherever one is recorded.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DesiredCluster {
    /// The cluster ID, from which all external names are derived.
    pub id: ClusterId,
    /// The Keystone project that owns the cluster.
    pub project_id: String,
    /// The Keystone user who created it, or last rotated its credentials.
    pub user_id: String,
    /// The container orchestration engine.
    pub coe: String,
    /// The name of the provisioner.
    pub driver: String,
    /// The user's spec.
    pub spec: ClusterSpec,
    /// The cluster template.
    pub template: TemplateSpec,
    /// The node groups.
    pub groups: Vec<NodeGroup>,
    /// The provisioner's ID of the cluster, if one is recorded.
    pub backend_id: Option<String>,
    /// The ID of the Docker Engine that holds it, if one is recorded.
    pub engine_id: Option<String>,
    /// The credentials for the endpoint, if the cluster has its own.
    pub access: Option<Access>,
    /// The way to the endpoint, if members have no route to it. Set only for connecting.
    pub tunnel: Option<Tunnel>,
    /// The cluster's CAs, if its provisioner uses them.
    pub authorities: CertificateAuthorities,
    /// Whether the records say that it is not [awake](model::cluster::hibernation).
    pub is_hibernated: bool,
    /// The cluster's Keystone trust. Set only for calls that pass it to the nodes.
    pub trust: Option<Trust>,
    /// The access to the cluster's ledger, if its provisioner uses the cluster's CAs.
    pub ledger: LedgerHandle,
    /// Set if Magnum has created it.
    pub adoption: Option<Box<Adoption>>,
    /// The labels of an adopted cluster as its users see them. `spec` has those that are in effect.
    pub written_labels: Option<Labels>,
}

impl DesiredCluster {
    /// Returns its spec and template.
    pub fn subject(&self) -> Subject<'_> {
        Subject { cluster: &self.spec, template: &self.template }
    }

    /// Whether its API is behind a load balancer that was asked to have no floating IP.
    pub fn has_private_balancer(&self) -> bool {
        let has_floating_ip = labels::MASTER_LB_FLOATING_IP_ENABLED.boolean(&self.spec.labels);
        self.spec.master_lb_enabled && matches!(has_floating_ip, Ok(Some(false)))
    }

    /// Returns the range of the network that the engine must create for its containers, if any.
    pub fn container_network(&self) -> Option<Cidr> {
        let is_wanted = labels::CONTAINER_NETWORK.applies(self.subject())
            && labels::CONTAINER_NETWORK.is_on(&self.spec.labels);
        if !is_wanted {
            return None;
        }
        labels::CONTAINER_NETWORK_CIDR.cidr(&self.spec.labels).ok()
    }

    /// Whether Cluster API may have given this name to a node, before the cluster was adopted.
    pub fn has_inherited_name(&self, node: &str) -> bool {
        self.adoption
            .as_ref()
            .and_then(|adoption| node.strip_prefix(&adoption.backend_name))
            .is_some_and(|rest| rest.starts_with('-'))
    }

    /// Returns the error for an action that the cluster's driver lacks.
    pub fn unsupported(&self, action: &str) -> Error {
        Error::Refused(format!("the driver {:?} cannot {action}", self.driver))
    }

    /// Builds the desired state from a stored cluster, its template and its node groups.
    pub fn new(cluster: &Cluster, mut template: TemplateSpec, groups: Vec<NodeGroup>) -> Self {
        let mut spec = cluster.wanted.clone();
        if let Some(resolved) = &cluster.resolved {
            resolved.substitute(&mut spec, &mut template);
        }
        if let Some(adoption) = &cluster.adoption {
            adoption.substitute(&mut spec, &mut template, &mut []);
        }
        let (backend_id, engine_id) = engine_id::recorded(cluster);
        let mut desired = Self {
            id: cluster.id,
            project_id: cluster.project_id.clone(),
            user_id: cluster.user_id.clone(),
            coe: cluster.coe.clone(),
            driver: cluster.driver.clone(),
            spec,
            template,
            groups: Vec::new(),
            backend_id: backend_id.map(str::to_owned),
            engine_id: engine_id.map(str::to_owned),
            access: None,
            tunnel: None,
            authorities: CertificateAuthorities::default(),
            is_hibernated: cluster.hibernation.is_some(),
            trust: None,
            ledger: LedgerHandle::default(),
            adoption: cluster.adoption.clone(),
            written_labels: cluster.adoption.as_ref().map(|_| cluster.wanted.labels.clone()),
        };
        desired.set_groups(groups);
        desired
    }

    /// Takes stored node groups, with IDs in place of names, and with the settings that are in effect.
    pub fn set_groups(&mut self, mut groups: Vec<NodeGroup>) {
        if let Some(adoption) = &self.adoption {
            adoption.substitute(&mut ClusterSpec::default(), &mut TemplateSpec::default(), &mut groups);
        }
        self.groups = groups.into_iter().map(resolved::group).collect();
    }
}

/// The desired state of a container.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DesiredContainer {
    /// The container ID, from which its external name is derived.
    pub id: ContainerId,
    /// The user's spec, decrypted. Attached volumes have their IDs filled in.
    pub spec: ContainerSpec,
    /// The Keystone project that owns the container.
    pub project_id: String,
    /// The name of the node that has its volumes, and on which it must run.
    pub machine: Option<String>,
    /// The address on which its ports are published; `None` for all of the host's.
    pub publish_address: Option<IpAddr>,
    /// Whether the engine has had it before, so that its volumes may hold data.
    pub has_existed: bool,
}

impl From<&Container> for DesiredContainer {
    fn from(container: &Container) -> Self {
        let id = container.id;
        let has_existed = container.engine_id.is_some();
        Self {
            id,
            has_existed,
            spec: container.spec.clone(),
            project_id: container.project_id.clone(),
            ..Self::default()
        }
    }
}
