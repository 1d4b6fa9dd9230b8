//! The row with the settings of the cluster as a whole.

use std::collections::{BTreeMap, BTreeSet};

use adoption::description::{Hardware, Kubeadm};
use drivers_cloud::{addons::Plan, kubeadm::Options};
use infrastructure::spec::{Balancer, Ipv6Subnet, Network};
use labels::{Flag, Labels};
use model::template::TemplateSpec;
use serde::{Deserialize, Serialize};

use super::slot::Registration;

/// The settings of the cluster as a whole. The API's ranges, and the fields from `proxies` on, follow its
/// labels and its template; the others are fixed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Config {
    pub external_network: String,
    pub network: Network,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_dhcp: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dual_stack: Option<DualStack>,
    pub api_port: u16,
    /// The ranges beside the nodes' subnet that may reach the API; empty if all may.
    pub api_sources: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub range_change: Option<RangeChange>,
    pub balancer: Option<Balancer>,
    pub public_key: Option<String>,
    pub volume_zones: Vec<String>,
    pub region: String,
    pub proxies: Proxies,
    pub options: Options,
    #[serde(default, skip_serializing_if = "ApiServer::is_empty")]
    pub api_server: ApiServer,
    pub addons: Plan,
    /// The outline of the add-ons before their first refresh. They are in effect while the cluster has no
    /// Secret with a manifest, which the first master of an earlier release did not create.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_addons: Option<Box<Plan>>,
    /// Whether an add-on calls the cloud, so that the masters get the trust.
    pub needs_trust: bool,
    /// The digest of the labels and the image that they follow.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// The options with which a master has last booted, if they have been refreshed since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proven: Option<Box<Proven>>,
    /// Its proxies, if they have changed too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proven_proxies: Option<Proxies>,
    /// Meanwhile, the [definition](super::slot::Machine::definition) of a master whose boot proves the
    /// present options.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trial: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inherited: Option<Box<Inherited>>,
}

impl Config {
    /// Whether the API servers ask a webhook, such as Keystone's, about tokens.
    pub(crate) fn has_token_webhook(&self) -> bool {
        let inherited = self.inherited.as_ref();
        let flags = inherited.and_then(|old| old.kubeadm.cluster["apiServer"]["extraArgs"].as_array());
        flags.into_iter().flatten().any(|flag| flag["name"] == labels::TOKEN_WEBHOOK_FLAG)
            || self.options.api_server.iter().any(|(name, _)| name == labels::TOKEN_WEBHOOK_FLAG)
    }

    /// Returns the manifest for the file of a booting master. The cluster's Secret replaces it, if it exists.
    pub(crate) fn addon_manifest(&self, kubernetes_version: &str) -> String {
        self.addons.manifest_beside(&self.first_addon_manifest(kubernetes_version), kubernetes_version)
    }

    /// Returns the manifest in effect in a cluster without that Secret; empty if it is the present plan's.
    pub(crate) fn first_addon_manifest(&self, kubernetes_version: &str) -> String {
        self.first_addons.as_ref().map(|plan| plan.manifest_for(kubernetes_version)).unwrap_or_default()
    }

    /// OVN and keepalived keep the client's address, so with them the masters' security group decides.
    pub(crate) fn has_filtering_listener(&self) -> bool {
        self.balancer.as_ref().is_some_and(|balancer| !balancer.is_ovn() && !balancer.is_virtual_ip)
    }

    pub(crate) fn uses_keepalived(&self) -> bool {
        self.balancer.as_ref().is_some_and(|balancer| balancer.is_virtual_ip)
    }
}

/// The template's proxy settings, each empty if it is not set. They are stored as an array.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "[String; 3]", into = "[String; 3]")]
pub(crate) struct Proxies {
    pub http_proxy: String,
    pub https_proxy: String,
    pub no_proxy: String,
}

impl Proxies {
    pub(crate) fn of(template: &TemplateSpec) -> Self {
        Self {
            http_proxy: template.http_proxy.clone().unwrap_or_default(),
            https_proxy: template.https_proxy.clone().unwrap_or_default(),
            no_proxy: template.no_proxy.clone().unwrap_or_default(),
        }
    }
}

impl From<[String; 3]> for Proxies {
    fn from([http_proxy, https_proxy, no_proxy]: [String; 3]) -> Self {
        Self { http_proxy, https_proxy, no_proxy }
    }
}

impl From<Proxies> for [String; 3] {
    fn from(proxies: Proxies) -> Self {
        [proxies.http_proxy, proxies.https_proxy, proxies.no_proxy]
    }
}

/// Settings with which a master has booted. They are stored as an array.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(from = "(Options, ApiServer)", into = "(Options, ApiServer)")]
pub(crate) struct Proven {
    pub options: Options,
    pub api_server: ApiServer,
}

impl From<(Options, ApiServer)> for Proven {
    fn from((options, api_server): (Options, ApiServer)) -> Self {
        Self { options, api_server }
    }
}

impl From<Proven> for (Options, ApiServer) {
    fn from(proven: Proven) -> Self {
        (proven.options, proven.api_server)
    }
}

/// A change of the API's ranges that the load balancer's listener is not yet known to have.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct RangeChange {
    /// The operation that waits for it.
    pub operation: Option<String>,
    /// The user's ranges before it.
    pub original: Vec<String>,
    /// The ranges that earlier labels may have put into the listener. All others there are the user's, and
    /// stay.
    pub former: BTreeSet<String>,
}

/// The IPv6 ranges of a cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct DualStack {
    pub subnet: Ipv6Subnet,
    pub pods: String,
    pub services: String,
    /// Whether the nodes need a config drive for their addresses.
    pub lacks_dhcp: bool,
}

/// The API server's settings beside those of `kubeapi_options`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ApiServer {
    pub flags: Vec<Flag>,
}

impl ApiServer {
    pub(crate) fn is_empty(&self) -> bool {
        self.flags.is_empty()
    }

    pub(crate) fn has(&self, flag: &str) -> bool {
        self.flags.iter().any(|(name, _)| name == flag)
    }
}

/// The settings that an adopted cluster's new nodes take from its old driver.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Inherited {
    /// The only address of the API that the old masters' certificates share.
    pub host: String,
    pub kubeadm: Kubeadm,
    /// By the name of the node group.
    pub node_labels: BTreeMap<String, BTreeMap<String, String>>,
    /// The policies of the server groups, by the prefix of their nodes. One that is empty stays, because
    /// Cluster API would need it again.
    pub server_groups: BTreeMap<String, String>,
    /// By the prefix of their nodes. A cluster that 0.3.0 has adopted has none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub groups: BTreeMap<String, InheritedGroup>,
}

/// A node group at its adoption: how its nodes really were, and what its record said.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct InheritedGroup {
    pub hardware: Hardware,
    /// The labels and fields that would define that hardware.
    pub settings: Labels,
    /// The node labels and taints of its record, which neither driver has applied.
    pub registration: Registration,
}
