//! The configuration of a driver that creates servers in an OpenStack cloud.

use std::time::Duration;

use drivers_core::trust::Recipients;
use openstack_client::{Credentials, Interface};

use super::addons::Catalog;

/// The most that a node's user data has room for of [`Settings::node_authorities`].
pub const MAX_NODE_CA_BYTES: usize = 12_000;

/// The cloud, and the credentials with which the driver uses it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// Keystone's address with its version, such as `https://cloud.example:5000/v3`.
    pub auth_url: String,
    /// The region of the endpoints; `None` uses the first in the catalog.
    pub region: Option<String>,
    /// The catalog interface at which the members call the cloud's services.
    pub interface: Interface,
    /// The driver's credentials.
    pub credentials: Credentials,
    /// Creates each cluster in its own project, where the driver's user needs a role, instead of in the
    /// credentials' project.
    pub tenant_projects: bool,
    /// The nodes of a new cluster that get its trust.
    pub trust_nodes: Recipients,
    /// CA certificates that the members trust besides the system's, as PEM.
    pub authorities: Option<Vec<u8>>,
    /// CA certificates that nodes trust besides their image's, as PEM. They travel in user data.
    pub node_authorities: Option<Vec<u8>>,
    /// The poll interval while a change is in progress.
    pub poll: Duration,
    /// The members' network, such as `10.1.0.0/24`, from which cluster APIs are reachable.
    pub api_cidr: String,
    /// The Helm charts that labels of Kubernetes clusters can turn on.
    pub addons: Catalog,
}

impl Settings {
    /// Checks that the nodes' CA certificates fit into their user data.
    ///
    /// # Errors
    /// A message that names the configuration key of `driver`.
    pub fn check_node_authorities(&self, driver: &str) -> Result<(), String> {
        match self.node_authorities.as_ref().map(Vec::len) {
            Some(size) if size > MAX_NODE_CA_BYTES => Err(format!(
                "the CA certificates for nodes (drivers.{driver}.node_ca_file, by default \
                 drivers.{driver}.ca_file) have {size} bytes, but a node's user data has room for \
                 {MAX_NODE_CA_BYTES}, so no cluster can be created"
            )),
            _ => Ok(()),
        }
    }

    /// Returns settings for tests, of a cloud that does not exist.
    pub fn example() -> Self {
        Self {
            auth_url: "https://internal.example/v3".to_owned(),
            region: None,
            interface: Interface::Public,
            credentials: Credentials::Application {
                id: "a".to_owned(),
                secret: openstack_client::Secret::new("b"),
            },
            tenant_projects: false,
            trust_nodes: Recipients::AsNeeded,
            authorities: None,
            node_authorities: None,
            poll: Duration::from_secs(1),
            api_cidr: "10.9.0.0/24".to_owned(),
            addons: Catalog::default(),
        }
    }
}
