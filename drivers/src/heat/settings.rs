//! The configuration of the Heat driver.

use std::time::Duration;

use openstack::Credentials;

/// The cloud, and the credentials with which the driver uses it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// Keystone's address with its version, such as `https://cloud.example:5000/v3`.
    pub auth_url: String,
    /// The region of the Heat endpoint; `None` uses the first in the catalog.
    pub region: Option<String>,
    /// The driver's credentials.
    pub credentials: Credentials,
    /// Creates each stack in its cluster's project, where the driver's user needs a role, instead of in the credentials' project.
    pub tenant_projects: bool,
    /// CA certificates to trust besides the system's, as PEM.
    pub authorities: Option<Vec<u8>>,
    /// The poll interval while a stack action is in progress.
    pub poll: Duration,
    /// The members' network, such as `10.1.0.0/24`, from which cluster APIs are reachable.
    pub api_cidr: String,
}
