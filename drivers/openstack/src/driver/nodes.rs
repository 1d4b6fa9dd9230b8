//! The calls that list and change nodes.

use async_trait::async_trait;
use drivers_core::{DesiredCluster, Error, Mark, NodeEdit, Nodes, ObservedNode, Progress};
use model::{
    cluster::{master::MIN_MASTERS, upgrade::relabel},
    peer::join::{JoinRequest, JoinResponse},
    template::TemplateSpec,
};

use super::{OpenStack, join};
use crate::{
    kubernetes::{api::Api, control, trust},
    operations::edit::Edit,
    plans::divergence,
    records::{describe, rows},
};
/// Returns the cluster as an upgrade to `to` leaves it, for defining its new nodes.
fn upgraded(cluster: &DesiredCluster, to: &TemplateSpec) -> DesiredCluster {
    let mut upgraded = cluster.clone();
    relabel(&mut upgraded.spec.labels, &cluster.template, to, true);
    upgraded.template.image_id.clone_from(&to.image_id);
    upgraded
}

#[async_trait]
impl Nodes for OpenStack {
    async fn list(&self, cluster: &DesiredCluster) -> Result<Option<Vec<ObservedNode>>, Error> {
        if cluster.adoption.as_ref().is_some_and(|adoption| adoption.is_stack()) {
            return Ok(None);
        }
        Ok(Some(describe::nodes(&rows::read(cluster).await?)))
    }

    async fn edit(
        &self,
        mark: &Mark,
        cluster: &DesiredCluster,
        edit: NodeEdit<'_>,
    ) -> Result<Progress<()>, Error> {
        let cluster = match edit {
            NodeEdit::Surge(to, _) | NodeEdit::Upgrade(to, _) => &upgraded(cluster, to),
            _ => cluster,
        };
        Ok(self.apply(mark, cluster, Edit::Nodes(edit)).await?.map(drop))
    }

    async fn check_control(&self, cluster: &DesiredCluster) -> Result<(), Error> {
        control::check_control(self.settings(), cluster).await
    }

    async fn replaces_masters(&self, cluster: &DesiredCluster) -> Result<bool, Error> {
        Ok(rows::read(cluster).await?.masters().count() >= MIN_MASTERS as usize)
    }

    async fn check_changed(&self, cluster: &DesiredCluster) -> Result<(), Error> {
        divergence::check_masters(cluster, &rows::read(cluster).await?)
    }

    async fn publish_settings(&self, cluster: &DesiredCluster) -> Result<(), Error> {
        let state = rows::read(cluster).await?;
        let Some(config) = state.config.as_ref().filter(|config| !config.addons.manifest.is_empty()) else {
            return Ok(());
        };
        let api = Api::new(self.settings(), cluster, &state).await?;
        // A restored state may have a trust that has been revoked since.
        if let Some(current) = cluster.ledger.store()?.trust(cluster.id).await?
            && config.needs_trust
        {
            trust::install(&api, &current).await?;
        }
        let manifest = config.addons.manifest_for(&api.version().await?);
        api.write_secret("jeroboam-addons", "manifest", &manifest).await
    }

    async fn join(
        &self,
        epoch: u64,
        cluster: &DesiredCluster,
        request: &JoinRequest,
    ) -> Result<JoinResponse, Error> {
        Box::pin(join::respond(self, epoch, cluster, request)).await
    }
}
