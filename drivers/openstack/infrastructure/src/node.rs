//! The settings of one node, and their part of the request for its server.
//!
//! Ledgers store a [`Node`], so a new field needs a default for the stored ones, as an `Option` has.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// One server with its port and volumes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Node {
    /// The server's name, which becomes its host name.
    pub name: String,
    /// Selects the security group.
    pub tier: Tier,
    /// The image's ID.
    pub image: String,
    /// The flavor.
    pub flavor: Flavor,
    /// Nova's availability zone.
    pub zone: Option<String>,
    /// The volume to boot from, instead of the flavor's disk.
    pub boot_volume: Option<Volume>,
    /// A second disk.
    pub data_volume: Option<Volume>,
    /// Whether the port gets a floating IP.
    pub floating_ip: bool,
    /// Whether the flavor is an Ironic node's.
    pub bare_metal: bool,
    /// Whether its port, floating IP and data volume outlive a failed or retired server, because nothing can
    /// replace them.
    pub is_permanent: bool,
    /// Whether it is a master to which the load balancer must not forward, such as one that has left etcd.
    #[serde(skip)]
    pub is_withdrawn: bool,
    /// The fixed address with which its server in service has booted, if that has.
    #[serde(skip)]
    pub booted_address: Option<String>,
    /// The address that a new port must get, because other nodes and etcd know the node by it.
    #[serde(skip)]
    pub pinned_address: Option<String>,
    /// Whether a virtual server gets a config drive.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub config_drive: bool,
    /// The IDs of the user's security groups for its ports.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub security_groups: Vec<String>,
    /// Its ports on the user's other networks; at most four.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub extra_ports: Vec<ExtraPort>,
    /// For Nova's scheduler, beside its server group.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub hints: BTreeMap<String, Value>,
}

/// A port beside that on the nodes' network.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExtraPort {
    /// The network's ID.
    pub network: String,
    /// Neutron's `binding:vnic_type`; `None` for that of the node's first port.
    pub vnic_type: Option<String>,
    /// Whether it gets the node's security groups, which Neutron refuses on a network without port security.
    pub is_filtered: bool,
    /// Whether it has no address. Nova accepts such a port only if it was requested so.
    pub lacks_subnet: bool,
}

impl Node {
    /// Returns the fields of Nova's `server` that follow from the node and the IDs of its volumes. Those that
    /// are null are left out later.
    pub(crate) fn server(&self, boot_volume: Option<&str>, data_volume: Option<&str>) -> Value {
        json!({
            "name": self.name,
            "flavorRef": self.flavor.id,
            "imageRef": if self.boot_volume.is_some() { "" } else { &self.image },
            "availability_zone": self.zone,
            "block_device_mapping_v2": self.disks(boot_volume, data_volume),
            "config_drive": (self.bare_metal || self.config_drive).then_some(true),
        })
    }

    /// The volumes outlive their server, because the ledger deletes them. Nova wants the boot disk in any
    /// list, even if it is the flavor's.
    fn disks(&self, boot: Option<&str>, data: Option<&str>) -> Option<Vec<Value>> {
        if boot.is_none() && data.is_none() {
            return None;
        }
        let volume = |id, index: i8| {
            json!({
                "boot_index": index,
                "uuid": id,
                "source_type": "volume",
                "destination_type": "volume",
            })
        };
        let boot_disk = match boot {
            Some(id) => volume(id, 0),
            None => json!({
                "boot_index": 0,
                "uuid": self.image,
                "source_type": "image",
                "destination_type": "local",
                "delete_on_termination": true,
            }),
        };
        let mut disks = vec![boot_disk];
        if let Some(id) = data {
            disks.push(volume(id, -1));
        }
        Some(disks)
    }
}

/// A flavor, with the figures that count against the quota.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Flavor {
    /// Its ID.
    pub id: String,
    /// Its virtual CPUs.
    pub cores: u64,
    /// Its memory in MiB.
    pub ram_mb: u64,
}

/// A Cinder volume of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Volume {
    /// Its size in GiB.
    pub size_gb: u64,
    /// Its type; `None` for the cloud's default.
    pub volume_type: Option<String>,
    /// Cinder's availability zone.
    pub zone: Option<String>,
}

/// The nodes that share a security group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Tier {
    /// They are the members of the load balancer's pool.
    Masters,
    /// All other nodes.
    #[default]
    Workers,
}
