//! The objects that were read about one cluster, without their secrets. They stay JSON, so that a bug report
//! also has the fields that we do not know.

use std::collections::{BTreeMap, BTreeSet};

use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use sha2::{Digest as _, Sha256};

use crate::{
    foreign::{
        kubernetes::{Node, StaticPod},
        openstack::MagnumCluster,
    },
    observed::{MAX_SIZE, MIN_SIZE},
    report::Obstacle,
};

/// The suffixes of the Secrets with the three CAs and the key of the service accounts.
pub const KEYS: [&str; 4] = ["ca", "etcd", "proxy", "sa"];

/// Labels may hold passwords, and Nova shows an administrator the user data, which has the CAs' keys.
const OPENSTACK_FIELDS: &str = "id uuid name project_id tenant_id status cluster_id stack_id api_address \
                                role node_count stack_status provisioning_status locked \
                                OS-EXT-STS:task_state device_id network_id port_id vip_port_id \
                                floating_ip_address fixed_ips vip_address provider \
                                OS-EXT-AZ:availability_zone policy policies flavor security_groups cidr \
                                allowed_cidrs allowed_address_pairs";
/// The further fields of Magnum's clusters, node groups and templates. A proxy's URL may hold a password.
const MAGNUM_FIELDS: &str = "user_id cluster_template_id created_at keypair coe network_driver image_id \
                             flavor_id master_flavor_id docker_volume_size min_node_count max_node_count \
                             fixed_network fixed_subnet floating_ip_enabled master_lb_enabled";

/// The fields of a spec whose values may be secrets.
const SECRET_FIELDS: [&str; 7] =
    ["content", "token", "tlsBootstrapToken", "passwd", "additionalConfig", "variables", "overrides"];

const STATUS_FIELDS: &str = "phase ready observedGeneration updatedReplicas nodeRef network router \
                             controlPlaneSecurityGroup workerSecurityGroup apiServerLoadBalancer \
                             upToDateReplicas initialization apiServerManagedLoadBalancer failureDomains";

/// A kind of cloud resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "OpenStack's names")]
pub enum Resource {
    Stack,
    Server,
    Port,
    Network,
    Subnet,
    Router,
    SecurityGroup,
    Balancer,
    Listener,
    FloatingIp,
    ServerGroup,
}

impl Resource {
    /// Its name in a message.
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Stack => "stack",
            Self::Server => "server",
            Self::Port => "port",
            Self::Network => "network",
            Self::Subnet => "subnet",
            Self::Router => "router",
            Self::SecurityGroup => "security group",
            Self::Balancer => "load balancer",
            Self::Listener => "listener",
            Self::FloatingIp => "floating IP",
            Self::ServerGroup => "server group",
        }
    }
}

/// Everything that [`inspect`](crate::inspect) judges. An object that does not exist is left out.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Evidence {
    /// The Unix time of the reads, in seconds.
    pub now_s: i64,
    /// The reads that have failed.
    pub failures: Vec<Obstacle>,
    /// By the suffix of their Secret: the Unix time at which a CA expires, or why the key cannot be used.
    pub keys: BTreeMap<String, Result<Option<i64>, String>>,
    pub(crate) cluster: Value,
    pub(crate) groups: Vec<Value>,
    #[serde(default)]
    template: Value,
    /// Of the cluster and its node groups. The values may be passwords.
    #[serde(default)]
    pub(crate) label_names: BTreeSet<String>,
    /// From the management cluster.
    pub(crate) objects: Vec<Value>,
    pub(crate) resources: BTreeMap<Resource, Vec<Value>>,
    pub(crate) nodes: Vec<Node>,
    #[serde(default)]
    pub(crate) static_pods: Vec<StaticPod>,
    /// From the cluster's ConfigMap `kubeadm-config`.
    #[serde(default)]
    pub configuration: Value,
}

impl Evidence {
    /// Starts with a cluster as Magnum's API shows it.
    pub fn new(cluster: &Value, now_s: i64) -> Self {
        Self {
            now_s,
            cluster: magnum_fields(cluster),
            label_names: label_names(cluster).collect(),
            ..Self::default()
        }
    }

    /// Adds one of Magnum's node groups.
    pub fn add_group(&mut self, group: &Value) {
        self.groups.push(magnum_fields(group));
        self.label_names.extend(label_names(group));
    }

    /// Adds its template.
    pub fn set_template(&mut self, template: &Value) {
        self.template = magnum_fields(template);
    }

    /// Adds a resource of the cloud.
    pub fn add_resource(&mut self, kind: Resource, resource: &Value) {
        self.resources.entry(kind).or_default().push(known_fields(resource));
    }

    /// Adds an object of the management cluster.
    pub fn add_object(&mut self, object: &Value) {
        let mut metadata =
            pick(&object["metadata"], "name namespace labels finalizers generation deletionTimestamp");
        // An annotation may hold a copy of the whole object.
        let mut annotations = object["metadata"]["annotations"].as_object().cloned().unwrap_or_default();
        for (name, value) in &mut annotations {
            if ![MIN_SIZE, MAX_SIZE].contains(&name.as_str()) {
                *value = "".into();
            }
        }
        metadata["annotations"] = annotations.into();
        let (spec, status) = match object["kind"].as_str() {
            Some("HelmRelease" | "Manifests" | "ClusterCNI") => {
                (pick(&object["spec"], "paused"), pick(&object["status"], "phase"))
            }
            Some("CustomResourceDefinition") => {
                let paused = object
                    .pointer("/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/paused");
                (json!({"kind": object["spec"]["names"]["kind"], "can_pause": paused.is_some()}), Value::Null)
            }
            _ => (without_secrets(&object["spec"]), pick(&object["status"], STATUS_FIELDS)),
        };
        self.objects.push(json!({
            "apiVersion": object["apiVersion"],
            "kind": object["kind"],
            "metadata": metadata,
            "spec": spec,
            "status": status,
        }));
    }

    /// Adds one of the cluster's own Nodes.
    pub fn add_node(&mut self, node: Node) {
        self.nodes.push(node);
    }

    /// Adds a component of one of its masters.
    pub fn add_static_pod(&mut self, pod: StaticPod) {
        self.static_pods.push(pod);
    }

    /// The name of its Cluster object, or the ID of its stack. The inspection reports a cluster that cannot
    /// be parsed.
    pub fn backend_name(&self) -> Option<String> {
        let cluster = MagnumCluster::parse(&self.cluster).ok()?;
        cluster.backend_name().map(str::to_owned)
    }
}

fn pick(object: &Value, fields: &str) -> Value {
    fields.split_whitespace().filter_map(|field| Some((field, object.get(field)?.clone()))).collect()
}

fn label_names(row: &Value) -> impl Iterator<Item = String> {
    row["labels"].as_object().into_iter().flat_map(Map::keys).cloned()
}

fn known_fields(resource: &Value) -> Value {
    pick(resource, OPENSTACK_FIELDS)
}

/// Keeps the values of the labels that a driver reads and that we know. None of those is a password.
fn magnum_fields(row: &Value) -> Value {
    let mut fields = pick(row, &format!("{OPENSTACK_FIELDS} {MAGNUM_FIELDS}"));
    if let Some(labels) = row["labels"].as_object() {
        let mut labels = labels.clone();
        labels.retain(|name, _| labels::magnum::is_read_by_any(name));
        fields["labels"] = labels.into();
    }
    fields
}

/// Keeps the shape, so that an unknown setting is still noticed. A command is known by its digest.
fn without_secrets(value: &Value) -> Value {
    match value {
        Value::Array(values) => values.iter().map(without_secrets).collect(),
        Value::Object(fields) => {
            fields.iter().map(|(name, value)| (name.clone(), field_without_secrets(name, value))).collect()
        }
        _ => value.clone(),
    }
}

fn field_without_secrets(name: &str, value: &Value) -> Value {
    match value {
        Value::Array(commands) if name.ends_with("Commands") => commands.iter().map(digest).collect(),
        _ if SECRET_FIELDS.contains(&name) => json!("(not recorded)"),
        _ => without_secrets(value),
    }
}

fn digest(command: &Value) -> String {
    let digest = Sha256::digest(command.as_str().unwrap_or_default());
    format!("sha256:{:.16}", HEXLOWER.encode(&digest))
}
