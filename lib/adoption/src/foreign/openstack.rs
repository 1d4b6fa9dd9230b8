//! Magnum's clusters and node groups, as rows and in its API, and the resources of the other services.

use serde::Deserialize;
use serde_json::Value;

use super::{Invalid, Text};

/// No field is required, because only the UUID is known of a cluster that Magnum fails to show.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct MagnumCluster {
    pub uuid: Text,
    pub name: Text,
    pub project_id: Text,
    pub user_id: Text,
    pub status: Text,
    pub(crate) cluster_id: Text,
    pub stack_id: Text,
    pub api_address: Text,
    pub keypair: Text,
    pub cluster_template_id: Text,
    pub ca_cert_ref: Option<String>,
}

impl MagnumCluster {
    /// Reads a row, or a response of the API.
    ///
    /// # Errors
    /// Names the first field that is of another type.
    pub fn parse(cluster: &Value) -> Result<Self, Invalid> {
        super::parse("Magnum's record of the cluster", cluster)
    }

    /// The name of its Cluster object, or the ID of its stack. API version 1.13 renamed the field.
    pub fn backend_name(&self) -> Option<&str> {
        self.cluster_id.get().or(self.stack_id.get())
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct MagnumGroup {
    pub(crate) name: Text,
    pub(crate) role: Text,
    pub(crate) status: Text,
    pub(crate) stack_id: Text,
    pub(crate) node_count: Option<usize>,
    pub(crate) max_node_count: Option<u32>,
    pub(crate) node_addresses: Vec<Option<String>>,
}

impl MagnumGroup {
    pub(crate) fn parse(group: &Value) -> Result<Self, Invalid> {
        let name = group["name"].as_str().unwrap_or("unknown");
        super::parse(&format!("the node group {name}"), group)
    }

    pub(crate) fn is_master(&self) -> bool {
        self.role.is("master")
    }
}

/// A resource of any kind.
#[derive(Deserialize)]
pub struct Identified {
    pub id: String,
}

#[derive(Deserialize)]
pub(crate) struct Stack {
    pub(crate) id: String,
    pub(crate) stack_status: Text,
}

#[derive(Deserialize)]
pub(crate) struct Server {
    pub(crate) id: String,
    pub(crate) status: Text,
    pub(crate) tenant_id: Text,
    #[serde(default)]
    pub(crate) locked: bool,
    #[serde(default, rename = "OS-EXT-STS:task_state")]
    pub(crate) task_state: Text,
    #[serde(default, rename = "OS-EXT-AZ:availability_zone")]
    pub(crate) zone: Text,
    #[serde(default)]
    pub(crate) flavor: ServerFlavor,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct ServerFlavor {
    pub(crate) original_name: Text,
}

#[derive(Deserialize)]
pub struct Port {
    pub id: String,
    pub network_id: String,
    /// Empty for an unused port.
    pub device_id: Option<String>,
    #[serde(default)]
    pub fixed_ips: Vec<FixedIp>,
    pub(crate) security_groups: Option<Vec<String>>,
    #[serde(default)]
    pub(crate) allowed_address_pairs: Vec<FixedIp>,
}

#[derive(Deserialize)]
pub struct FixedIp {
    pub ip_address: Text,
}

#[derive(Deserialize)]
pub(crate) struct Balancer {
    pub(crate) id: String,
    pub(crate) provisioning_status: Text,
    #[serde(default)]
    pub(crate) vip_port_id: Text,
    #[serde(default)]
    pub(crate) vip_address: Text,
    #[serde(default)]
    pub(crate) provider: Text,
}

#[derive(Deserialize)]
pub(crate) struct Listener {
    #[serde(default)]
    pub(crate) allowed_cidrs: Vec<String>,
}

#[derive(Deserialize)]
pub(crate) struct FloatingIp {
    pub(crate) id: String,
    pub(crate) floating_ip_address: String,
    #[serde(default)]
    pub(crate) port_id: Text,
}

/// Nova shows either `policy` or `policies`, depending on the version of its API.
#[derive(Deserialize)]
pub(crate) struct ServerGroup {
    pub(crate) id: String,
    #[serde(default)]
    pub(crate) policy: Text,
    #[serde(default)]
    pub(crate) policies: Vec<Text>,
}

impl ServerGroup {
    pub(crate) fn policy(&self) -> Option<&str> {
        self.policy.get().or_else(|| self.policies.first()?.get())
    }
}
