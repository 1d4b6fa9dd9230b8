//! Client certificates with which an owner authenticates to a cluster's engine.
//!
//! The engine trusts a CA whose key is stored encrypted. The owner decrypts the key, issues itself a
//! short-lived certificate and drops the CA key again; the client key exists only in memory. The certificate
//! is reissued at half its lifetime and whenever the cluster's CAs change, so it follows each phase of a
//! rotation ([`CertificateAuthorities`]). Connectors reconnect when they are given another certificate.
//!
//! Endpoints without TLS need no certificate and work with or without the members' key.
//!
//! A member without that key cannot issue a certificate. The error appears in the operation's reason, and the
//! cluster's health becomes unknown. The leader prefers other members for such clusters
//! (`ownership::balancer`).

use std::sync::Arc;

use drivers_core::{CertificateAuthorities, DesiredCluster, Engine, Error, Provisioned, access::uses_tls};
use model::{View, cluster_secrets, id::ClusterId, operation::Kind, tables::Fault};

use crate::{
    cluster::decide::ROTATE,
    credentials::LIFETIME,
    placement,
    reconcile::{
        cluster_view::{ClusterView, Scope},
        next::done,
    },
    shared::Shared,
};

impl Shared {
    /// Reads a [`ClusterView`] and adds the cluster's CAs and ledger if its driver uses them.
    pub(crate) fn cluster_view(
        &self,
        view: &dyn View,
        id: ClusterId,
        scope: Scope,
    ) -> Result<Option<ClusterView>, Fault> {
        let Some(cluster_view) = ClusterView::read(view, id, scope)? else { return Ok(None) };
        Ok(Some(self.with_authorities(view, cluster_view)?))
    }

    /// Like [`Self::cluster_view`], with [`ClusterView::read_endpoint`].
    pub(crate) fn endpoint_view(&self, view: &dyn View, id: ClusterId) -> Result<Option<ClusterView>, Fault> {
        let Some(cluster_view) = ClusterView::read_endpoint(view, id)? else { return Ok(None) };
        Ok(Some(self.with_authorities(view, cluster_view)?))
    }

    fn with_authorities(&self, view: &dyn View, mut cluster_view: ClusterView) -> Result<ClusterView, Fault> {
        let id = cluster_view.cluster.id;
        if self.registry.secures(&cluster_view.desired) {
            let rotated = cluster_view
                .open
                .iter()
                .any(|operation| operation.kind() == Kind::ClusterRotate && done(operation, ROTATE));
            let secrets = cluster_secrets::query::of(view, id)?;
            // An operation may be the remedy for an expired CA. The polls of an idle cluster report the
            // expiry.
            let is_renewing = !cluster_view.open.is_empty();
            cluster_view.desired.authorities =
                CertificateAuthorities::new(secrets, self.settings.keyring.clone(), rotated)
                    .with_key_store(self.settings.key_store.clone())
                    .renewing(is_renewing);
            cluster_view.desired.ledger = self.ledger.clone();
        }
        Ok(cluster_view)
    }

    /// Connects to a provisioned cluster's engine, with a client certificate if it needs one.
    pub(crate) async fn connect(
        &self,
        desired: &DesiredCluster,
        provisioned: &Provisioned,
    ) -> Result<Arc<dyn Engine>, Error> {
        if let Some(recorded) = &desired.engine_id
            && self.registry.engine_id(&desired.driver).await?.as_ref() != Some(recorded)
        {
            return Err(placement::wrong_engine(self, recorded));
        }
        let needs_certificate =
            self.registry.secures(desired) && provisioned.api_address.as_deref().is_some_and(uses_tls);
        if !needs_certificate {
            return self.registry.connect(desired, provisioned);
        }
        let now_ms = self.handle.platform().wall.now_ms();
        let sign = desired.authorities.access(now_ms, LIFETIME);
        let access = self.credentials.of(desired.id, &desired.authorities, now_ms, Box::pin(sign)).await?;
        let tunnel = desired.ledger.store()?.tunnel(desired.id).await?;
        let with_access = DesiredCluster { access: Some(access), tunnel, ..desired.clone() };
        self.registry.connect(&with_access, provisioned)
    }
}
