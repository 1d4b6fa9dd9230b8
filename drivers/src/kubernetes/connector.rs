//! Selects and caches the client for a cluster's API server.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

use model::id::ClusterId;

use crate::{
    desired::DesiredCluster,
    engine::{Connector, Engine},
    error::Error,
    kubernetes::{Client, KubernetesEngine},
    observed::Provisioned,
};

/// The client cache is cleared when it reaches this size.
const MAX_CACHED: usize = 1024;

/// The driver whose clusters share a server.
pub(crate) const ATTACH_DRIVER: &str = "attach";

/// Returns the namespace of a cluster on a shared server.
pub(crate) fn namespace(cluster: ClusterId) -> String {
    format!("jeroboam-{cluster}")
}

/// Connects to Kubernetes APIs, for the COE `kubernetes`.
///
/// Credentials come with the cluster. Only clusters of the driver `attach`, which are confined to a namespace, get the operator's.
#[derive(Debug, Default)]
pub struct KubernetesConnector {
    attached: Vec<Arc<Client>>,
    allow_privileged: bool,
    cached: Mutex<BTreeMap<String, Arc<Client>>>,
}

impl KubernetesConnector {
    /// Creates a connector with the clients and the pod security setting of the driver `attach`.
    pub fn new(attached: Vec<Arc<Client>>, allow_privileged: bool) -> Self {
        Self { attached, allow_privileged, cached: Mutex::default() }
    }

    fn client(&self, address: &str, cluster: &DesiredCluster) -> Result<Arc<Client>, Error> {
        let access = cluster.access.clone().unwrap_or_default();
        let key = if cluster.tunnel.is_some() { cluster.id.to_string() } else { address.to_owned() };
        let mut cached = self.cached.lock().unwrap_or_else(PoisonError::into_inner);
        // After a credential rotation the cached client is stale.
        if let Some(client) = cached.get(&key).filter(|client| *client.access() == access) {
            return Ok(Arc::clone(client));
        }
        let client = Arc::new(Client::new(address, access)?.through(cluster.tunnel.clone()));
        if cached.len() >= MAX_CACHED {
            cached.clear();
        }
        cached.insert(key, Arc::clone(&client));
        Ok(client)
    }
}

impl Connector for KubernetesConnector {
    fn connect(&self, cluster: &DesiredCluster, provisioned: &Provisioned) -> Result<Arc<dyn Engine>, Error> {
        let address = provisioned.api_address.as_deref();
        let address = address.ok_or_else(|| Error::Broken("the address of the cluster's API is not known yet".to_owned()))?;
        let confined_to = (cluster.driver == ATTACH_DRIVER).then(|| namespace(cluster.id));
        let client = match self.attached.iter().find(|client| confined_to.is_some() && client.address() == address) {
            Some(attached) => Arc::clone(attached),
            None => self.client(address, cluster)?,
        };
        let engine = KubernetesEngine::new(client, cluster.id, confined_to);
        Ok(Arc::new(if self.allow_privileged { engine.allow_privileged() } else { engine }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        access::{Access, Identity},
        tunnel::{Dialer, Stream, Tunnel},
    };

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
            let cluster =
                DesiredCluster { id, tunnel: Some(Tunnel { cluster: id, dialer: Arc::new(Closed) }), ..DesiredCluster::default() };
            connector.client("https://10.0.0.2:6443", &cluster).unwrap()
        };
        let (first, second) = (client(1), client(2));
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
        for port in 1..=MAX_CACHED {
            connector.client(&format!("https://10.0.0.3:{port}"), &token("a")).unwrap();
        }
        assert!(connector.cached.lock().unwrap().len() <= MAX_CACHED);
    }
}
