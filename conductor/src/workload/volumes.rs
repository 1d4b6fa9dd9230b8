//! A container's Cinder volumes, attached before it is created and removed after it.
//!
//! The engine chooses the node and the provisioner attaches the volumes to it. Later steps find the volumes
//! by repeating the idempotent call to the cloud, not from the log.

use std::sync::Arc;

use drivers_core::{DesiredCluster, DesiredContainer, Engine, Error, Mark, Progress};
use model::container::Container;

use crate::{reconcile::effect::Effect, shared::Shared};

/// Creates and attaches the volumes.
pub const ATTACH: &str = "volumes.attach";
/// Detaches the volumes and deletes those created for the container.
pub const REMOVE: &str = "volumes.remove";

/// The cluster and engine on which a container runs.
pub(crate) struct ContainerHost<'a> {
    pub(crate) shared: &'a Shared,
    pub(crate) cluster: &'a DesiredCluster,
    pub(crate) engine: &'a Arc<dyn Engine>,
}

impl ContainerHost<'_> {
    /// Returns the container's spec for the engine, with its volumes attached to the chosen node.
    pub(super) async fn with_volumes(
        &self,
        mark: &Mark,
        container: &Container,
    ) -> Result<Progress<DesiredContainer>, Error> {
        let publish_address = if container.shares_host { self.shared.settings.publish_address } else { None };
        let desired = DesiredContainer { publish_address, ..container.into() };
        if !desired.spec.attaches() {
            return Ok(Progress::Done(desired));
        }
        let machine = self.engine.home(&desired).await?;
        let provisioner = self.shared.registry.provisioner(self.cluster)?;
        let volumes =
            provisioner.volumes().ok_or_else(|| self.cluster.unsupported("attach Cinder volumes"))?;
        volumes.attach_volumes(mark, self.cluster, &DesiredContainer { machine, ..desired }).await
    }

    /// Runs the [`ATTACH`] step.
    pub(super) async fn attach(&self, mark: &Mark, container: &Container) -> Result<Effect, Error> {
        Ok(match self.with_volumes(mark, container).await? {
            Progress::Done(desired) => {
                let ids: Vec<String> =
                    desired.spec.volumes.into_iter().filter_map(|volume| volume.id).collect();
                Effect { external_id: Some(ids.join(" ")), ..Effect::default() }
            }
            Progress::Working { poll_after } => Effect::again_after(poll_after),
        })
    }

    /// Runs the [`REMOVE`] step.
    pub(super) async fn remove(&self, mark: &Mark, container: &Container) -> Result<Effect, Error> {
        let provisioner = self.shared.registry.provisioner(self.cluster)?;
        let Some(volumes) = provisioner.volumes() else { return Ok(Effect::default()) };
        Ok(volumes.remove_volumes(mark, self.cluster, &DesiredContainer::from(container)).await?.into())
    }
}
