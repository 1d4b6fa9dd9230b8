//! Finding the client for a cluster's server, and keeping it between looks.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

use crate::{
    access::Access,
    attach::{self, Attach},
    engine::{Connector, Engine},
    error::Error,
    kubernetes::{Client, KubernetesEngine},
    seen::Provisioned,
    spec::ClusterSpec,
};

/// Clients that are kept; where there are more servers, all are forgotten and made again as they are needed.
const KEPT: usize = 1024;

/// Connects to Kubernetes APIs: the coe `kubernetes`.
///
/// Credentials come with the cluster. Only clusters of the driver `attach`, which are confined to a namespace, get the operator's.
#[derive(Debug, Default)]
pub struct KubernetesConnector {
    known: Vec<Arc<Client>>,
    allow_privileged: bool,
    made: Mutex<BTreeMap<String, Arc<Client>>>,
}

impl KubernetesConnector {
    /// A connector that uses the clients and the pod security setting of `attach` for the clusters of that driver.
    pub fn new(attach: &Attach) -> Self {
        Self { known: attach.clients(), allow_privileged: attach.allows_privileged(), made: Mutex::default() }
    }

    fn client(&self, address: &str, access: Option<&Access>) -> Result<Arc<Client>, Error> {
        let access = access.cloned().unwrap_or_default();
        let mut made = self.made.lock().unwrap_or_else(PoisonError::into_inner);
        // Credentials are replaced now and then: a client that shows others is no longer wanted.
        if let Some(client) = made.get(address).filter(|client| *client.access() == access) {
            return Ok(Arc::clone(client));
        }
        let client = Arc::new(Client::new(address, access)?);
        if made.len() >= KEPT {
            made.clear();
        }
        made.insert(address.to_owned(), Arc::clone(&client));
        Ok(client)
    }
}

impl Connector for KubernetesConnector {
    fn connect(&self, cluster: &ClusterSpec, provisioned: &Provisioned) -> Result<Arc<dyn Engine>, Error> {
        let address = provisioned.api_address.as_deref();
        let address = address.ok_or_else(|| Error::Broken("the address of the cluster's API is not known yet".to_owned()))?;
        let home = (cluster.driver == attach::NAME).then(|| attach::namespace(cluster.id));
        let client = match self.known.iter().find(|client| home.is_some() && client.address() == address) {
            Some(known) => Arc::clone(known),
            None => self.client(address, cluster.access.as_ref())?,
        };
        let engine = KubernetesEngine::new(client, cluster.id, home);
        Ok(Arc::new(if self.allow_privileged { engine.allow_privileged() } else { engine }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::Identity;

    #[test]
    fn a_server_has_one_client_as_long_as_its_credentials_stay() {
        let connector = KubernetesConnector::default();
        let token = |token: &str| Access { authority: None, identity: Identity::Token(token.to_owned()) };
        let first = connector.client("https://10.0.0.2:6443", Some(&token("a"))).unwrap();
        assert!(Arc::ptr_eq(&connector.client("https://10.0.0.2:6443", Some(&token("a"))).unwrap(), &first));
        assert!(!Arc::ptr_eq(&connector.client("https://10.0.0.2:6443", Some(&token("b"))).unwrap(), &first));
        assert!(connector.client("nonsense", None).is_err());
        for port in 1..=KEPT {
            connector.client(&format!("https://10.0.0.3:{port}"), None).unwrap();
        }
        assert!(connector.made.lock().unwrap().len() <= KEPT);
    }
}
