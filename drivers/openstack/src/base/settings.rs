//! The configuration of the driver `openstack`.

use std::{collections::BTreeMap, num::NonZeroU32, time::Duration};

use drivers_cloud as cloud;

use super::store::Store;

/// The cloud, and the way from its servers to the members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The settings that `heat` has too. Clusters are always in their tenants' projects.
    pub cloud: cloud::settings::Settings,
    /// The `https` URL of the route at which nodes redeem their tokens.
    pub join_url: String,
    /// The `host:port` at which a cluster's autoscaler reaches the members, if they serve it.
    pub autoscaler_address: Option<String>,
    /// The store for snapshots of etcd, if there is one.
    pub snapshots: Option<Store>,
    /// Whether members reach a new cluster whose API has no floating IP through tunnels, instead of a route.
    pub tunnels: bool,
    /// Whether the owner may exempt booting nodes from the tenant's admission webhooks.
    pub exempts_new_nodes: bool,
    /// The URLs of the mirrors that new nodes pull images from, by registry.
    pub registry_mirrors: BTreeMap<String, String>,
    /// The time from a server's start until its node must have redeemed its token.
    pub boot_timeout: Duration,
    /// The most requests that this member starts per second and service.
    pub requests_per_second: NonZeroU32,
    /// The most requests that this member has in flight per service.
    pub concurrent_requests: NonZeroU32,
}

impl Settings {
    /// Whether the cluster asks for an add-on that calls the cloud. An adopted one keeps its own add-ons.
    ///
    /// # Errors
    /// Fails if a label that selects an add-on is invalid.
    pub fn needs_trust(&self, cluster: &drivers_core::DesiredCluster) -> Result<bool, drivers_core::Error> {
        let catalog = self.cloud.addons.with_external_grpc(self.autoscaler_address.clone());
        Ok(cluster.adoption.is_none() && catalog.needs_trust(cluster)?)
    }
}
