//! Selects and caches the client for a cluster's API server.

use std::sync::Arc;

use drivers_core::{Connector, DesiredCluster, Engine, Error, Provisioned, cache::Cache};
use model::id::ClusterId;

use crate::kubernetes::{Client, KubernetesEngine};

/// The driver whose clusters share a server.
pub const ATTACH_DRIVER: &str = "attach";
/// The driver whose clusters have their system pods checked.
pub const OPENSTACK_DRIVER: &str = "openstack";

/// Returns the namespace of a cluster on a shared server.
pub fn namespace(cluster: ClusterId) -> String {
    format!("jeroboam-{cluster}")
}

/// Connects to Kubernetes APIs, for the COE `kubernetes`.
///
/// Credentials come with the cluster. Only clusters of the driver `attach`, which are confined to a
/// namespace, get the operator's.
#[derive(Debug, Default)]
pub struct KubernetesConnector {
    attached: Vec<Arc<Client>>,
    allow_privileged: bool,
    /// Also on a shared server, each cluster has its own client, because a server limits the streams of a
    /// connection.
    cached: Cache<ClusterId, Client>,
}

impl KubernetesConnector {
    /// Creates a connector with the clients and the pod security setting of the driver `attach`.
    pub fn new(attached: Vec<Arc<Client>>, allow_privileged: bool) -> Self {
        Self { attached, allow_privileged, cached: Cache::default() }
    }

    fn client(&self, address: &str, cluster: &DesiredCluster) -> Result<Arc<Client>, Error> {
        let attached = if cluster.driver == ATTACH_DRIVER {
            self.attached.iter().find(|client| client.address() == address)
        } else {
            None
        };
        let access = match attached {
            Some(client) => client.access().clone(),
            None => cluster.access.clone().unwrap_or_default(),
        };
        let is_current = |client: &Client| client.is_for(address, &access, cluster.tunnel.as_ref());
        let create = || Ok(Client::new(address, access.clone())?.through(cluster.tunnel.clone()));
        self.cached.get(cluster.id, is_current, create)
    }
}

impl Connector for KubernetesConnector {
    fn connect(&self, cluster: &DesiredCluster, provisioned: &Provisioned) -> Result<Arc<dyn Engine>, Error> {
        let address = provisioned.api_address.as_deref();
        let address = address
            .ok_or_else(|| Error::Broken("the address of the cluster's API is not known yet".to_owned()))?;
        let confined_to = (cluster.driver == ATTACH_DRIVER).then(|| namespace(cluster.id));
        let engine = KubernetesEngine::new(self.client(address, cluster)?, cluster.id, confined_to)
            .checking_system(cluster.driver == OPENSTACK_DRIVER);
        Ok(Arc::new(if self.allow_privileged { engine.allow_privileged() } else { engine }))
    }
}

#[cfg(test)]
mod tests {
    use drivers_core::{
        Access, Identity,
        tunnel::{Dialer, Stream, Tunnel},
    };

    use super::*;

    struct Closed;

    #[async_trait::async_trait]
    impl Dialer for Closed {
        async fn dial(&self, _: ClusterId) -> std::io::Result<Box<dyn Stream>> {
            Err(std::io::ErrorKind::NotConnected.into())
        }
    }

    #[test]
    fn private_clusters_with_one_address_have_their_own_clients() {
        let connector = KubernetesConnector::default();
        let client = |number| {
            let id = uuid::Uuid::from_u128(number).into();
            let cluster = DesiredCluster {
                id,
                tunnel: Some(Tunnel { cluster: id, dialer: Arc::new(Closed) }),
                ..DesiredCluster::default()
            };
            connector.client("https://10.0.0.2:6443", &cluster).unwrap()
        };
        let first = client(1);
        let second = client(2);
        assert!(!Arc::ptr_eq(&first, &second) && Arc::ptr_eq(&first, &client(1)));
    }

    #[test]
    fn client_is_reused_until_credentials_change() {
        let connector = KubernetesConnector::default();
        let token = |token: &str| DesiredCluster {
            access: Some(Access { authority: None, identity: Identity::Token(token.to_owned()) }),
            ..DesiredCluster::default()
        };
        let first = connector.client("https://10.0.0.2:6443", &token("a")).unwrap();
        assert!(Arc::ptr_eq(&connector.client("https://10.0.0.2:6443", &token("a")).unwrap(), &first));
        assert!(!Arc::ptr_eq(&connector.client("https://10.0.0.2:6443", &token("b")).unwrap(), &first));
        assert!(connector.client("nonsense", &token("a")).is_err());
        assert_eq!(
            connector.client("https://10.0.0.3:6443", &token("b")).unwrap().address(),
            "https://10.0.0.3:6443"
        );
    }
}
