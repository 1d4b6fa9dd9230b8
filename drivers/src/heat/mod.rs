//! The provisioner `heat`: a cluster is one stack of a cloud's Heat.
//!
//! The stack's name is derived from the cluster's id and is unique in the project; its tags carry the mark, and by the cluster's tag it is found,
//! whoever made it. It lies in the driver's project or in the cluster's (`projects`). The templates are ours (`template/`), the same for all coes: a
//! network, a group of masters, perhaps behind a load balancer, and one of minions for each other node group (`part`). What a machine becomes is the
//! matter of the boot script of its role (`boot`), which it is told with its settings and with what it makes its certificates of: the cluster's
//! authority, but for minions of Kubernetes, for which the masters sign. A machine says by itself that it is up, or why not, and its stack waits for
//! that; so what it lacks is in the status reason a moment later.
//!
//! A request begins an action that goes on by itself; the answer then is "working", and the same call is simply made again. What a call
//! wants is compared with what the stack says of itself, so a repetition changes nothing, and one of a stack that has failed is told from a new
//! attempt by the operation in its tags: the same operation is told the stack's reason, verbatim; another one tries again. Heat takes no second
//! change while it is at one (409), which is "busy".
//!
//! Machines are known by the ids of their servers. Heat gives them numbers that never come twice; they are removed by id (`minions_to_remove`), and
//! upgraded by giving single numbers an image of their own, so that exactly those are rebuilt. A machine is not ready when a check of its stack
//! found it broken. Of the cluster's trust they are told, and of each later one, too; so they are of other authorities (`rotation`). Nothing else
//! reaches them after their birth.
//!
//! Containers have volumes of Cinder beside the stack (`volumes`): those are attached to machines that are there, and their engine mounts them.
//!
//! Absent so far: the check itself, which is somebody else's to ask for (`openstack stack check`). It is an action, during which the stack takes no
//! other change, so it is no part of a look, which has no intent in the log and may come from an owner that does not know yet that it is none:
//! it wants a step of an operation of its own. Labels and taints of machines that are there, when those of their node group change. And a real
//! fence: Heat compares nothing.

mod addresses;
mod capabilities;
mod cloud;
mod coe;
mod machines;
mod marks;
mod parameters;
mod part;
mod project;
mod projects;
mod rotation;
pub mod settings;
mod stack;
mod trust;
mod volumes;

use std::{future::Future, time::Duration};

use async_trait::async_trait;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use model::template::TemplateWish;

pub use capabilities::HeatCapabilities;
pub(crate) use cloud::Named;
pub use settings::Settings;

use self::{
    machines::{images, lasting, removal, replacement},
    project::{Found, provisioned},
    projects::Projects,
    rotation::Rotation,
    stack::Stack,
};
use crate::{
    error::Error,
    limit,
    mark::Mark,
    provision::{Progress, Provisioner},
    seen::{NodeSeen, Provisioned, Tagged},
    spec::{ClusterSpec, ContainerSpec},
};

/// Its name: what clusters and members call it.
pub const NAME: &str = "heat";

/// Projects that are looked through at a time.
const AT_ONCE: usize = 8;

/// Clusters as stacks.
#[derive(Debug)]
pub struct Heat {
    projects: Projects,
    api_cidr: String,
}

impl Heat {
    /// Opens nothing; errors are about the settings.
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
        addresses::check(provisioned, &self.api_cidr)
    }

    async fn look(&self, cluster: &ClusterSpec) -> Result<Option<Provisioned>, Error> {
        within(limit::LOOK, "show the stack", async { Ok(self.projects.of(cluster).find(cluster).await?.map(|stack| provisioned(&stack))) })
            .await
    }

    async fn create(&self, mark: &Mark, cluster: &ClusterSpec) -> Result<Progress<Provisioned>, Error> {
        within(limit::PROVISION, "make the stack", self.projects.of(cluster).make(mark, cluster)).await
    }

    async fn update(&self, mark: &Mark, cluster: &ClusterSpec) -> Result<Progress<Provisioned>, Error> {
        let project = self.projects.of(cluster);
        let update = async {
            Ok(match project.led(mark, project.there(cluster).await?, |stack| parameters::led(cluster, stack)).await? {
                Found::Ready(stack) => Progress::Done(provisioned(&stack)),
                Found::Working => project.working(),
            })
        };
        within(limit::PROVISION, "change the stack", update).await
    }

    async fn delete(&self, _mark: &Mark, cluster: &ClusterSpec) -> Result<Progress<()>, Error> {
        within(limit::PROVISION, "delete the stack", self.projects.of(cluster).clear(cluster)).await
    }

    /// Where its machines are given certificates; whether an engine speaks TLS is told by its address.
    fn secures(&self, _coe: &str) -> bool {
        true
    }

    async fn tagged(&self) -> Result<Vec<Tagged>, Error> {
        let list = async {
            let mut lists = Vec::new();
            for project in self.projects.all().await? {
                lists.push(async move { Ok::<_, Error>([project.all().await?, project.kept().await?].concat()) });
            }
            stream::iter(lists).buffered(AT_ONCE).try_concat().await
        };
        within(limit::LOOK, "list the stacks and volumes", list).await
    }

    async fn nodes(&self, cluster: &ClusterSpec) -> Result<Option<Vec<NodeSeen>>, Error> {
        within(limit::LOOK, "show the machines", self.projects.of(cluster).machines(cluster)).await.map(Some)
    }

    async fn remove_nodes(&self, mark: &Mark, cluster: &ClusterSpec, nodes: &[String]) -> Result<Progress<()>, Error> {
        within(limit::PROVISION, "remove machines", self.projects.of(cluster).lead(mark, cluster, |stack| removal(cluster, stack, nodes)))
            .await
    }

    async fn replace_node(&self, mark: &Mark, cluster: &ClusterSpec, node: &str) -> Result<Progress<()>, Error> {
        within(limit::PROVISION, "replace a machine", self.projects.of(cluster).lead(mark, cluster, |stack| replacement(stack, node))).await
    }

    async fn upgrade(&self, mark: &Mark, cluster: &ClusterSpec, to: &TemplateWish, nodes: &[String]) -> Result<Progress<()>, Error> {
        let wanted = |stack: &Stack| lasting(cluster, stack, nodes).map(|()| images(cluster, stack, to, nodes));
        within(limit::PROVISION, "upgrade machines", self.projects.of(cluster).lead(mark, cluster, wanted)).await
    }

    async fn rotate(&self, mark: &Mark, cluster: &ClusterSpec, _credentials: u64) -> Result<Progress<()>, Error> {
        let project = self.projects.of(cluster);
        let rotate = async {
            let Some(rotation) = Rotation::of(cluster).await? else { return Ok(Progress::Done(())) };
            Ok(match project.led(mark, project.there(cluster).await?, |stack| rotation.next(mark, stack)).await? {
                Found::Ready(_) => Progress::Done(()),
                Found::Working => project.working(),
            })
        };
        within(limit::PROVISION, "replace the authorities", rotate).await
    }

    async fn entrust(&self, mark: &Mark, cluster: &ClusterSpec) -> Result<Progress<()>, Error> {
        let wanted = |stack: &Stack| Ok(trust::untold(stack, trust::parameters(cluster.trust.as_ref())));
        within(limit::PROVISION, "tell the machines of a trust", self.projects.of(cluster).lead(mark, cluster, wanted)).await
    }

    async fn attach_volumes(
        &self,
        mark: &Mark,
        cluster: &ClusterSpec,
        container: &ContainerSpec,
    ) -> Result<Progress<ContainerSpec>, Error> {
        within(limit::PROVISION, "attach the volumes", self.projects.of(cluster).attach(mark, cluster, container)).await
    }

    async fn remove_volumes(&self, _mark: &Mark, cluster: &ClusterSpec, container: &ContainerSpec) -> Result<Progress<()>, Error> {
        within(limit::PROVISION, "remove the volumes", self.projects.of(cluster).release(cluster, container)).await
    }
}

/// Ends a call after its limit.
async fn within<T>(limit: Duration, what: &str, call: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    match tokio::time::timeout(limit, call).await {
        Ok(result) => result,
        Err(_) => Err(Error::Timeout(format!("the cloud did not {what} within {} s", limit.as_secs()))),
    }
}

#[cfg(test)]
mod tests;
