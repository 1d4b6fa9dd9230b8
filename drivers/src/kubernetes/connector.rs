//! Selects and caches the client for a cluster's API server.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

use model::id::ClusterId;

use crate::{
    access::Access,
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

    fn client(&self, address: &str, access: Option<&Access>) -> Result<Arc<Client>, Error> {
        let access = access.cloned().unwrap_or_default();
        let mut cached = self.cached.lock().unwrap_or_else(PoisonError::into_inner);
        // After a credential rotation the cached client is stale.
        if let Some(client) = cached.get(address).filter(|client| *client.access() == access) {
            return Ok(Arc::clone(client));
        }
        let client = Arc::new(Client::new(address, access)?);
        if cached.len() >= MAX_CACHED {
            cached.clear();
        }
        cached.insert(address.to_owned(), Arc::clone(&client));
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
            None => self.client(address, cluster.access.as_ref())?,
        };
        let engine = KubernetesEngine::new(client, cluster.id, confined_to);
        Ok(Arc::new(if self.allow_privileged { engine.allow_privileged() } else { engine }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::Identity;

    #[test]
    fn client_is_reused_until_credentials_change() {
        let connector = KubernetesConnector::default();
        let token = |token: &str| Access { authority: None, identity: Identity::Token(token.to_owned()) };
        let first = connector.client("https://10.0.0.2:6443", Some(&token("a"))).unwrap();
        assert!(Arc::ptr_eq(&connector.client("https://10.0.0.2:6443", Some(&token("a"))).unwrap(), &first));
        assert!(!Arc::ptr_eq(&connector.client("https://10.0.0.2:6443", Some(&token("b"))).unwrap(), &first));
        assert!(connector.client("nonsense", None).is_err());
        for port in 1..=MAX_CACHED {
            connector.client(&format!("https://10.0.0.3:{port}"), None).unwrap();
        }
        assert!(connector.cached.lock().unwrap().len() <= MAX_CACHED);
    }
}
