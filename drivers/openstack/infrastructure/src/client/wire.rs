//! The fields of the services' JSON that are in use.
//!
//! Reading never fails, because a resource that is dropped for one odd field could count as deleted. A field
//! that is absent, null or of another type is empty, and leaves the others as they are. So every field here
//! is [`Lenient`] or an [`Object`], and every struct has `#[serde(default)]`.

use std::collections::BTreeMap;

use serde::{
    Deserialize, Deserializer,
    de::{DeserializeOwned, IgnoredAny},
};
use serde_json::Value;

/// Reads one of this module's structs. Anything but an object gives an empty one.
pub(super) fn read<T: DeserializeOwned + Default>(json: &Value) -> T {
    // Serde would fill a struct from an array, by position.
    if json.is_object() { T::deserialize(json).unwrap_or_default() } else { T::default() }
}

pub(super) fn read_all<T: DeserializeOwned + Default>(list: &[Value]) -> Vec<T> {
    list.iter().map(read).collect()
}

/// A value, if it has the expected type.
#[derive(Default)]
pub(super) struct Lenient<T>(Option<T>);

impl<'de, T: DeserializeOwned> Deserialize<'de> for Lenient<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let json = Value::deserialize(deserializer)?;
        Ok(Self(T::deserialize(json).ok()))
    }
}

impl<T> Lenient<T> {
    pub(super) fn get(&self) -> Option<&T> {
        self.0.as_ref()
    }
}

impl<T: Copy> Lenient<T> {
    pub(super) fn value(&self) -> Option<T> {
        self.0
    }
}

pub(super) type Text = Lenient<String>;

impl Text {
    pub(super) fn as_str(&self) -> Option<&str> {
        self.0.as_deref()
    }

    pub(super) fn is(&self, expected: &str) -> bool {
        self.as_str() == Some(expected)
    }

    /// The services send an empty string for many a field that is not set.
    pub(super) fn non_empty(&self) -> Option<String> {
        self.as_str().filter(|text| !text.is_empty()).map(str::to_owned)
    }
}

pub(super) type List<T> = Lenient<Vec<T>>;

impl<T> List<T> {
    pub(super) fn items(&self) -> &[T] {
        self.0.as_deref().unwrap_or_default()
    }
}

/// A nested struct, as [`read`] returns it.
#[derive(Default)]
pub(super) struct Object<T>(T);

impl<'de, T: DeserializeOwned + Default> Deserialize<'de> for Object<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let json = Value::deserialize(deserializer)?;
        Ok(Self(read(&json)))
    }
}

impl<T> std::ops::Deref for Object<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

fn is_null<'de, D: Deserializer<'de>>(deserializer: D) -> Result<bool, D::Error> {
    Ok(Value::deserialize(deserializer)?.is_null())
}

/// A resource of any [kind](crate::Kind).
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Resource {
    pub id: Text,
    pub name: Text,
    pub description: Text,
    pub metadata: Lenient<BTreeMap<String, Text>>,
    pub status: Text,
    pub created_at: Text,

    // Nova
    pub created: Text,
    pub fault: Object<Fault>,
    #[serde(rename = "OS-EXT-STS:task_state")]
    pub task_state: Text,
    #[serde(rename = "OS-EXT-AZ:availability_zone")]
    pub zone: Text,
    #[serde(rename = "hostId")]
    pub host_id: Text,
    pub flavor: Object<Flavor>,
    /// An empty string for a server that boots from a volume.
    pub image: Object<Image>,
    pub locked: Lenient<bool>,
    pub members: List<Text>,

    // Cinder
    pub attachments: List<Object<Attachment>>,
    pub volume_image_metadata: Object<VolumeImage>,

    // Neutron
    pub cidr: Text,
    pub network_id: Text,
    pub fixed_ips: List<Object<FixedIp>>,
    pub device_id: Text,
    pub device_owner: Text,
    pub port_security_enabled: Lenient<bool>,
    pub security_groups: List<Text>,
    pub allowed_address_pairs: List<IgnoredAny>,
    pub admin_state_up: Lenient<bool>,
    pub security_group_rules: List<Object<Rule>>,
    pub floating_ip_address: Text,
    pub port_id: Text,
    pub routes: List<IgnoredAny>,
    /// Only null tells that a router has no gateway; an absent field tells nothing.
    #[serde(rename = "external_gateway_info", deserialize_with = "is_null")]
    pub lacks_gateway: bool,

    // Octavia
    pub provisioning_status: Text,
    pub vip_address: Text,
    pub vip_port_id: Text,
}

impl Resource {
    /// Octavia keeps deleted load balancers for a while.
    pub(super) fn is_deleted(&self) -> bool {
        self.provisioning_status.is("DELETED")
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Fault {
    pub message: Text,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Flavor {
    pub original_name: Text,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Image {
    pub id: Text,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Attachment {
    pub server_id: Text,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct VolumeImage {
    pub image_id: Text,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Snapshot {
    pub volume_id: Text,
}

/// An address of a port.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct FixedIp {
    pub subnet_id: Text,
    pub ip_address: Text,
}

impl FixedIp {
    pub(super) fn is_ipv4(&self) -> bool {
        self.ip_address.as_str().is_some_and(|address| !address.contains(':'))
    }
}

/// A rule of a security group.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Rule {
    pub id: Text,
    pub description: Text,
    pub direction: Text,
    pub ethertype: Text,
    pub protocol: Text,
    pub port_range_min: Lenient<u16>,
    pub port_range_max: Lenient<u16>,
    pub remote_ip_prefix: Text,
    pub remote_group_id: Text,
    pub remote_address_group_id: Text,
}

/// A member of a pool.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Member {
    pub address: Text,
    pub protocol_port: Lenient<u16>,
    pub subnet_id: Text,
    pub provisioning_status: Text,
    pub operating_status: Text,
    pub admin_state_up: Lenient<bool>,
    pub weight: Lenient<i64>,
}

/// Nova's or Cinder's response to `GET /limits`.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct LimitsResponse {
    pub limits: Object<Limits>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Limits {
    pub absolute: Object<AbsoluteLimits>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct AbsoluteLimits {
    // Nova
    pub max_total_instances: Lenient<i64>,
    pub total_instances_used: Lenient<i64>,
    pub max_server_groups: Lenient<i64>,
    pub total_server_groups_used: Lenient<i64>,
    pub max_total_cores: Lenient<i64>,
    pub total_cores_used: Lenient<i64>,
    #[serde(rename = "maxTotalRAMSize")]
    pub max_total_ram_size: Lenient<i64>,
    #[serde(rename = "totalRAMUsed")]
    pub total_ram_used: Lenient<i64>,

    // Cinder
    pub max_total_volumes: Lenient<i64>,
    pub total_volumes_used: Lenient<i64>,
    pub max_total_volume_gigabytes: Lenient<i64>,
    pub total_gigabytes_used: Lenient<i64>,
}

/// The details of a project's quota in Neutron.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct NetworkQuotas {
    pub network: Object<Usage>,
    pub subnet: Object<Usage>,
    pub router: Object<Usage>,
    pub port: Object<Usage>,
    pub floatingip: Object<Usage>,
    pub security_group: Object<Usage>,
    pub security_group_rule: Object<Usage>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Usage {
    pub limit: Lenient<i64>,
    pub used: Lenient<i64>,
}
