//! The calls that concern a cluster's CA and its Keystone trust.

use async_trait::async_trait;
use drivers_core::{
    Credentials, DesiredCluster, Error, Mark, Progress, limit, limit::with_timeout, trust::Token,
};
use model::template::TemplateSpec;
use openstack_client::nova;

use super::{OpenStack, nodes::upgraded};
use crate::{
    base::errors::failed,
    kubernetes::{api::Api, trust},
    operations,
    owner::{OwnedCluster, audit, commits::Owner},
    records::rows,
    rotation::{self, Extent},
};
impl OpenStack {
    /// A rotation would strand the nodes that the records lack. Without a sign of those, it does not wait for
    /// the cloud.
    async fn prepare_rotation(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<(), Error> {
        let head = rows::read(cluster).await?.head;
        let operation = mark.operation.to_string();
        let is_suspect = audit::is_suspect(&head, cluster, mark.epoch);
        let has_begun = head.rotation.is_some_and(|rotation| rotation.operation == operation);
        if has_begun && !is_suspect {
            return Ok(());
        }
        let prepare = Box::pin(async {
            let mut owned = OwnedCluster::load(&self.cloud, mark.epoch, cluster).await?;
            operations::take_over(&mut owned, &operation).await?;
            owned.state.head.expect_change();
            owned.save().await
        });
        match with_timeout(limit::CHANGE, "list the cluster's resources", prepare).await {
            Err(error) if is_suspect || error.is_final() => Err(error),
            _ => Ok(()),
        }
    }

    /// Stores the public key of a new cluster's key pair, which only its creator can read.
    async fn store_public_key(
        &self,
        mark: &Mark,
        cluster: &DesiredCluster,
        creator: &str,
    ) -> Result<(), Error> {
        let owner = Owner::load(cluster, mark.epoch, self.settings()).await?;
        let mut state = owner.state();
        let Some(name) = &cluster.spec.keypair else { return Ok(()) };
        if state.config.is_some() || state.head.public_key.is_some() {
            return Ok(());
        }
        let session = self.cloud.guest_session(creator).on_behalf_of_user(&self.cloud.own_session).await;
        let session = session.map_err(failed("the key pair"))?;
        let key = nova::public_key(&session, name).await.map_err(failed("the key pair"))?;
        let key = key.ok_or_else(|| Error::Refused(format!("the key pair {name:?} was not found")))?;
        state.head.public_key = Some(key);
        owner.save(state, None).await?;
        Ok(())
    }
}

#[async_trait]
impl Credentials for OpenStack {
    async fn rotate(
        &self,
        mark: &Mark,
        cluster: &DesiredCluster,
        _credentials: u64,
    ) -> Result<Progress<()>, Error> {
        Box::pin(self.prepare_rotation(mark, cluster)).await?;
        Box::pin(rotation::advance(self.settings(), mark, cluster, Extent::Ca)).await
    }

    async fn rotate_all_keys(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<()>, Error> {
        Box::pin(self.prepare_rotation(mark, cluster)).await?;
        Box::pin(rotation::advance(self.settings(), mark, cluster, Extent::AllKeys)).await
    }

    async fn trustor(
        &self,
        mark: &Mark,
        cluster: &DesiredCluster,
        requester: Option<&str>,
    ) -> Result<Option<Token>, Error> {
        let call = Box::pin(async {
            if let Some(requester) = requester {
                self.store_public_key(mark, cluster, requester).await?;
            }
            let granted = self.cloud.session(&cluster.project_id)?.granted().await;
            let granted =
                granted.map_err(failed("a token of the driver's user for the cluster's project"))?;
            Ok(Some(granted.secret.clone()))
        });
        with_timeout(limit::CHANGE, "issue a token", call).await
    }

    fn needs_trust(&self, cluster: &DesiredCluster, to: Option<&TemplateSpec>) -> Result<bool, Error> {
        match to {
            Some(to) => self.settings().needs_trust(&upgraded(cluster, to)),
            None => self.settings().needs_trust(cluster),
        }
    }

    async fn install_trust(&self, _mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<()>, Error> {
        let state = rows::read(cluster).await?;
        let needs_trust = state.config.as_ref().is_some_and(|config| config.needs_trust);
        if needs_trust && let Some(new) = &cluster.trust {
            let api = Api::new(self.settings(), cluster, &state).await?;
            trust::install(&api, new).await?;
        }
        Ok(Progress::Done(()))
    }
}
