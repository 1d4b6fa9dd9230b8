//! The calls that list and change nodes.

use async_trait::async_trait;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use drivers_cloud::addons::Occasion;
use drivers_core::{
    DesiredCluster, Ending, Error, Mark, NodeEdit, Nodes, ObservedNode, Progress,
    limit::{self, with_timeout},
    provision::{EarlyGrowth, Roll},
};
use model::{
    cluster::{master::MIN_MASTERS, upgrade::relabel},
    peer::join::{JoinRequest, JoinResponse},
    template::TemplateSpec,
};

use super::{OpenStack, join};
use crate::{
    kubernetes::{api::Api, control, objects::Secret, trust},
    operations::{early, edit::Edit, relabel, room},
    owner::OwnedCluster,
    plans::divergence,
    records::{describe, rows},
};

/// The Secret of `kube-system` from which the masters take the add-ons' manifest, and its key.
const ADDONS_SECRET: &str = "jeroboam-addons";
const MANIFEST_KEY: &str = "manifest";

/// Returns the manifest in that Secret, unless it is missing or not text.
async fn published_manifest(api: &Api<'_>) -> Result<Option<String>, Error> {
    let path = format!("/api/v1/namespaces/kube-system/secrets/{ADDONS_SECRET}");
    let Some(secret) = api.read::<Secret>(&path).await? else { return Ok(None) };
    let bytes = secret.data.get(MANIFEST_KEY).and_then(|encoded| STANDARD.decode(encoded).ok());
    Ok(bytes.and_then(|bytes| String::from_utf8(bytes).ok()))
}

/// Returns the cluster as an upgrade to `to` leaves it, for defining its new nodes.
pub(super) fn upgraded(cluster: &DesiredCluster, to: &TemplateSpec) -> DesiredCluster {
    let mut upgraded = cluster.clone();
    // The upgrade changes the labels that users see, and an adoption then decides which are in effect.
    if let Some(written) = &cluster.written_labels {
        upgraded.spec.labels.clone_from(written);
    }
    relabel(&mut upgraded.spec, &cluster.template, to, true);
    let TemplateSpec { image_id, http_proxy, https_proxy, no_proxy, .. } = to.clone();
    upgraded.template = TemplateSpec { image_id, http_proxy, https_proxy, no_proxy, ..upgraded.template };
    if let Some(adoption) = &cluster.adoption {
        adoption.substitute(&mut upgraded.spec, &mut upgraded.template, &mut []);
    }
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

    async fn refill(
        &self,
        mark: &Mark,
        cluster: &DesiredCluster,
        group: &str,
        to: Option<&TemplateSpec>,
    ) -> Result<Progress<()>, Error> {
        let cluster = match to {
            Some(to) => &upgraded(cluster, to),
            None => cluster,
        };
        Ok(self.apply(mark, cluster, Edit::Refill { group, to }).await?.map(drop))
    }

    async fn relabel(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<()>, Error> {
        let call = Box::pin(relabel::run(self.settings(), mark, cluster));
        with_timeout(limit::PROVISION, "update the labels and taints of its Nodes", call).await
    }

    async fn check_roll(&self, mark: &Mark, cluster: &DesiredCluster, roll: Roll<'_>) -> Result<(), Error> {
        let cluster = match roll.to {
            Some(to) => &upgraded(cluster, to),
            None => cluster,
        };
        let call = Box::pin(async {
            room::check(&OwnedCluster::load(&self.cloud, mark.epoch, cluster).await?, mark, roll).await
        });
        with_timeout(limit::PROVISION, "report the project's quota", call).await
    }

    async fn grow_early(
        &self,
        epoch: u64,
        cluster: &DesiredCluster,
        growth: EarlyGrowth<'_>,
    ) -> Result<(), Error> {
        let call = Box::pin(async {
            Box::pin(early::grow(OwnedCluster::load(&self.cloud, epoch, cluster).await?, growth)).await
        });
        with_timeout(limit::PROVISION, super::ONE_PASS, call).await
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

    async fn publish_settings(&self, cluster: &DesiredCluster, ending: Ending) -> Result<(), Error> {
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
        let version = api.version().await?;
        let published = published_manifest(&api).await?;
        let in_effect = published.unwrap_or_else(|| config.first_addon_manifest(&version));
        let occasion = match ending {
            Ending::Change => Occasion::Change,
            Ending::Upgrade => Occasion::Upgrade(&state.head.operation),
            Ending::Restore => Occasion::Restore,
        };
        let manifest = config.addons.manifest_after(&in_effect, &version, occasion)?;
        api.write_secret(ADDONS_SECRET, MANIFEST_KEY, &manifest).await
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
