//! The `heat` provisioner: each cluster is one Heat stack.
//!
//! The stack is named after the cluster ID, tagged with the mark, and found by the cluster's tag. It lives in
//! the driver's project or the cluster's (`projects`). All COEs share the templates in `template/`: a
//! network, masters with an optional load balancer, and one server group per other node group
//! (`server_group`). A node runs its role's boot script (`boot`) with its settings and the cluster's CA;
//! Kubernetes workers get their certificates from the masters instead. The stack waits for each node to
//! signal success or failure, so a boot error soon appears in the status reason.
//!
//! Stack actions are asynchronous: a call returns [`Progress::Working`] and is repeated. Each call compares
//! the desired parameters with the stack's, so it is idempotent. For a failed stack, the operation in its
//! tags tells a repetition, which gets Heat's reason, from a new operation, which retries. Heat rejects
//! concurrent actions with 409, which becomes [`Error::Busy`].
//!
//! Nodes are identified by server ID, and Heat gives each a never reused index. They are removed by ID
//! (`machines`), and replaced or rebuilt with a per-index image (`upgrade`). No other update replaces a
//! master (`protection`). A node is not ready if a stack check found it broken. After boot, only join tokens,
//! trusts and CAs (`rotation`) reach a node, through its metadata.
//!
//! Servers are deleted in Nova before Heat removes them (`servers`). Because one stack holds all groups, some
//! states of the cloud stop all its updates (`obstacles`).
//!
//! Cinder volumes for containers are attached outside the stack (`volumes`).
//!
//! # Limitations
//! * The driver does not run `openstack stack check`. A check locks the stack, so it needs a logged step: a
//!   poll may come from a stale owner.
//! * Changed node group labels and taints do not reach existing nodes.
//! * Heat has no compare-and-swap, so there is no fencing.

mod capabilities;
mod cloud;
mod coe;
mod kubeadm;
mod labels;
mod machines;
mod obstacles;
mod parameters;
mod pending;
mod project;
mod projects;
mod protection;
mod resource;
mod rotation;
mod server_group;
mod servers;
mod stack;
mod trust;
mod upgrade;
mod volumes;

use async_trait::async_trait;
use drivers_cloud::addresses;
pub use drivers_cloud::{addons, settings::Settings};
use drivers_core::{
    Components, Credentials, DesiredCluster, DesiredContainer, Error, Mark, NodeEdit, Nodes, ObservedNode,
    Pending, Progress, Provisioned, Provisioner, TaggedResource, Volumes,
    limit::{self, with_timeout},
};
use model::{cluster::obstacle::Obstacle, operation::Kind};

use self::{
    machines::{removal, replacement},
    project::{Outcome, provisioned},
    projects::Projects,
    rotation::Rotation,
    stack::Stack,
};
pub use capabilities::HeatCapabilities;

/// The driver name.
pub const NAME: &str = "heat";

/// Builds the driver.
pub fn build(settings: Option<Settings>) -> Result<Components, Error> {
    Ok(Components::new(settings.map(Heat::new).transpose()?))
}

/// Provisions clusters as Heat stacks.
#[derive(Debug)]
pub struct Heat {
    projects: Projects,
    api_cidr: String,
}

impl Heat {
    /// Creates the provisioner without connecting. Fails if the settings are invalid.
    pub fn new(settings: Settings) -> Result<Self, Error> {
        let api_cidr = settings.api_cidr.clone();
        Projects::new(settings).map(|projects| Self { projects, api_cidr })
    }
}

#[async_trait]
impl Provisioner for Heat {
    fn coes(&self) -> &[&'static str] {
        &coe::NAMES
    }

    fn check_addresses(&self, provisioned: &Provisioned) -> Result<(), Error> {
        addresses::check("stack", provisioned, &self.api_cidr)
    }

    async fn look(&self, cluster: &DesiredCluster) -> Result<Option<Provisioned>, Error> {
        with_timeout(limit::LOOK, "return the stack", async {
            Ok(self.projects.of(cluster).find(cluster).await?.map(|stack| provisioned(cluster, &stack)))
        })
        .await
    }

    async fn create(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<Provisioned>, Error> {
        with_timeout(
            limit::PROVISION,
            "create the stack",
            self.projects.of(cluster).create_or_adopt(mark, cluster),
        )
        .await
    }

    async fn update(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<Provisioned>, Error> {
        let project = self.projects.of(cluster);
        let update = async {
            let outcome =
                project.reconcile(mark, cluster, |stack| parameters::group_changes(cluster, stack)).await?;
            Ok(match outcome {
                Outcome::Ready(stack) => Progress::Done(provisioned(cluster, &stack)),
                Outcome::Working => project.working(),
            })
        };
        with_timeout(limit::PROVISION, "update the stack", update).await
    }

    async fn delete(&self, _mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<()>, Error> {
        with_timeout(limit::PROVISION, "delete the stack", self.projects.of(cluster).delete_stack(cluster))
            .await
    }

    /// Nodes may always need the CA; the engine's address tells whether it uses TLS.
    fn secures(&self, _coe: &str) -> bool {
        true
    }

    async fn obstacles(&self, cluster: &DesiredCluster) -> Result<Vec<Obstacle>, Error> {
        with_timeout(
            limit::PROVISION,
            "show the servers, images and flavors",
            self.projects.of(cluster).obstacles(cluster),
        )
        .await
    }

    async fn pending(&self, cluster: &DesiredCluster, kind: Kind) -> Result<Pending, Error> {
        with_timeout(
            limit::LOOK,
            "list the stack's resources",
            self.projects.of(cluster).pending(cluster, kind),
        )
        .await
    }

    async fn tagged(&self) -> Result<Vec<TaggedResource>, Error> {
        with_timeout(limit::LOOK, "list the stacks and volumes", self.projects.tagged()).await
    }

    fn nodes(&self) -> Option<&dyn Nodes> {
        Some(self)
    }

    fn credentials(&self) -> Option<&dyn Credentials> {
        Some(self)
    }

    fn volumes(&self) -> Option<&dyn Volumes> {
        Some(self)
    }
}

#[async_trait]
impl Nodes for Heat {
    async fn list(&self, cluster: &DesiredCluster) -> Result<Option<Vec<ObservedNode>>, Error> {
        with_timeout(limit::LOOK, "list the nodes", self.projects.of(cluster).machines(cluster))
            .await
            .map(Some)
    }

    async fn edit(
        &self,
        mark: &Mark,
        cluster: &DesiredCluster,
        edit: NodeEdit<'_>,
    ) -> Result<Progress<()>, Error> {
        let action = match edit {
            NodeEdit::Remove(_) => "remove the nodes",
            NodeEdit::Replace(_) => "replace the node",
            NodeEdit::Surge(..) => "add the new nodes",
            NodeEdit::Upgrade(..) | NodeEdit::Retire(_) => "upgrade the nodes",
            NodeEdit::AddSuccessors(_) => return Ok(Progress::Done(())),
        };
        let wanted = |stack: &Stack| match edit {
            NodeEdit::Remove(nodes) => Ok(removal(cluster, stack, nodes)),
            NodeEdit::Replace(node) => replacement(cluster, stack, node),
            NodeEdit::Surge(to, nodes) => upgrade::surge(cluster, stack, to, nodes),
            NodeEdit::Upgrade(to, nodes) => upgrade::images(cluster, stack, to, nodes),
            NodeEdit::AddSuccessors(_) | NodeEdit::Retire(_) => {
                Err(cluster.unsupported("change a running cluster"))
            }
        };
        with_timeout(
            limit::PROVISION,
            action,
            self.projects.of(cluster).reconcile_parameters(mark, cluster, wanted),
        )
        .await
    }

    async fn replaces_masters(&self, cluster: &DesiredCluster) -> Result<bool, Error> {
        let stack =
            with_timeout(limit::LOOK, "return the stack", self.projects.of(cluster).require_stack(cluster))
                .await?;
        Ok(stack.masters_can_rejoin())
    }
}

#[async_trait]
impl Credentials for Heat {
    async fn rotate(
        &self,
        mark: &Mark,
        cluster: &DesiredCluster,
        _credentials: u64,
    ) -> Result<Progress<()>, Error> {
        let project = self.projects.of(cluster);
        let rotate = async {
            let Some(rotation) = Rotation::of(cluster).await? else { return Ok(Progress::Done(())) };
            Ok(match project.reconcile(mark, cluster, |stack| rotation.next(mark, stack)).await? {
                Outcome::Ready(_) => Progress::Done(()),
                Outcome::Working => project.working(),
            })
        };
        with_timeout(limit::PROVISION, "rotate the CA", rotate).await
    }

    async fn install_trust(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<()>, Error> {
        let wanted = |stack: &Stack| Ok(trust::if_changed(stack, trust::parameters(cluster.trust.as_ref())));
        with_timeout(
            limit::PROVISION,
            "pass the trust to the nodes",
            self.projects.of(cluster).reconcile_parameters(mark, cluster, wanted),
        )
        .await
    }
}

#[async_trait]
impl Volumes for Heat {
    async fn attach_volumes(
        &self,
        mark: &Mark,
        cluster: &DesiredCluster,
        container: &DesiredContainer,
    ) -> Result<Progress<DesiredContainer>, Error> {
        with_timeout(
            limit::PROVISION,
            "attach the volumes",
            self.projects.of(cluster).attach(mark, cluster, container),
        )
        .await
    }

    async fn remove_volumes(
        &self,
        _mark: &Mark,
        cluster: &DesiredCluster,
        container: &DesiredContainer,
    ) -> Result<Progress<()>, Error> {
        with_timeout(
            limit::PROVISION,
            "remove the volumes",
            self.projects.of(cluster).release(cluster, container),
        )
        .await
    }
}

#[cfg(test)]
mod tests;
