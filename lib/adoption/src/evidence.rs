//! The objects that were read about one cluster, without their secrets.

use std::collections::{BTreeMap, BTreeSet};

use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use sha2::{Digest as _, Sha256};

use crate::{
    json::{items, text},
    report::Obstacle,
};

/// The suffixes of the Secrets with the three CAs and the key of the service accounts.
pub const KEYS: [&str; 4] = ["ca", "etcd", "proxy", "sa"];

/// Labels may hold passwords, and Nova shows an administrator the user data, which has the CAs' keys.
const OPENSTACK_FIELDS: &str = "id uuid name project_id tenant_id status cluster_id stack_id api_address role node_count stack_status \
     provisioning_status locked OS-EXT-STS:task_state device_id network_id port_id vip_port_id \
     floating_ip_address fixed_ips vip_address provider OS-EXT-AZ:availability_zone policy policies";

const STATUS_FIELDS: &str = "phase ready observedGeneration updatedReplicas nodeRef network router \
                             controlPlaneSecurityGroup workerSecurityGroup apiServerLoadBalancer";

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
    FloatingIp,
    ServerGroup,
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
    /// From the management cluster.
    pub(crate) objects: Vec<Value>,
    pub(crate) resources: BTreeMap<Resource, Vec<Value>>,
    pub(crate) nodes: Vec<Value>,
}

impl Evidence {
    /// Starts with a cluster as Magnum's API shows it.
    pub fn new(cluster: &Value, now_s: i64) -> Self {
        Self { now_s, cluster: known_fields(cluster), ..Self::default() }
    }

    /// Adds one of Magnum's node groups.
    pub fn add_group(&mut self, group: &Value) {
        self.groups.push(known_fields(group));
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
        let annotations = object["metadata"]["annotations"].as_object().into_iter().flat_map(Map::keys);
        metadata["annotations"] = annotations.map(|name| (name.clone(), "")).collect();
        let (spec, status) = match text(object, "/kind") {
            Some("HelmRelease" | "Manifests") => {
                (pick(&object["spec"], "paused"), pick(&object["status"], "phase"))
            }
            Some("CustomResourceDefinition") => {
                let paused = object
                    .pointer("/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/paused");
                (json!({"kind": object["spec"]["names"]["kind"], "can_pause": paused.is_some()}), Value::Null)
            }
            _ => (without_secrets(&object["spec"]), pick(&object["status"], STATUS_FIELDS)),
        };
        self.objects
            .push(json!({"kind": object["kind"], "metadata": metadata, "spec": spec, "status": status}));
    }

    /// Adds one of the cluster's own Nodes.
    pub fn add_node(&mut self, node: &Value) {
        let ready = items(node, "/status/conditions").iter().find(|condition| condition["type"] == "Ready");
        self.nodes.push(json!({
            "name": node["metadata"]["name"],
            "provider_id": node["spec"]["providerID"],
            "version": node["status"]["nodeInfo"]["kubeletVersion"],
            "ready": ready.map(|ready| &ready["status"]),
        }));
    }

    /// The name of its Cluster object, or the ID of its stack. API version 1.13 renamed the field.
    pub fn backend_name(&self) -> Option<&str> {
        text(&self.cluster, "/cluster_id").or_else(|| text(&self.cluster, "/stack_id"))
    }

    /// The objects of one kind.
    pub fn all<'a>(&'a self, kind: &'a str) -> impl Iterator<Item = &'a Value> {
        self.objects.iter().filter(move |object| object["kind"] == kind)
    }

    /// The object of a kind of which there must be one; otherwise null.
    pub fn only<'a>(&'a self, kind: &'a str) -> &'a Value {
        let mut all = self.all(kind);
        all.next().filter(|_| all.next().is_none()).unwrap_or(&Value::Null)
    }

    /// The object that a reference names.
    pub(crate) fn referenced(&self, reference: &Value) -> Option<&Value> {
        let kind = text(reference, "/kind")?;
        let name = text(reference, "/name")?;
        self.objects.iter().find(|object| object["kind"] == kind && object["metadata"]["name"] == name)
    }

    /// The cloud's resources of one kind.
    pub fn resources(&self, kind: Resource) -> &[Value] {
        self.resources.get(&kind).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn resource(&self, kind: Resource, id: &str) -> Option<&Value> {
        self.resources(kind).iter().find(|resource| resource["id"] == id)
    }

    /// The URL of the cluster's API.
    pub fn api_address(&self) -> Option<String> {
        let endpoint = &self.only("Cluster")["spec"]["controlPlaneEndpoint"];
        Some(format!("https://{}:{}", text(endpoint, "/host")?, endpoint["port"].as_u64()?))
    }

    /// The IDs of the Machines' servers.
    pub fn servers(&self) -> Vec<String> {
        self.all("Machine").filter_map(server_of).map(str::to_owned).collect()
    }

    /// The IDs of the server groups that new servers join.
    pub fn server_groups(&self) -> BTreeSet<String> {
        let templates = self.all("OpenStackMachineTemplate");
        templates
            .filter_map(|template| text(template, "/spec/template/spec/serverGroup/id"))
            .map(str::to_owned)
            .collect()
    }

    /// The IDs of the resources that the whole cluster uses.
    pub fn shared_resources(&self) -> Vec<(Resource, String)> {
        let status = &self.only("OpenStackCluster")["status"];
        let single = [
            (Resource::Network, "network"),
            (Resource::Router, "router"),
            (Resource::SecurityGroup, "controlPlaneSecurityGroup"),
            (Resource::SecurityGroup, "workerSecurityGroup"),
            (Resource::Balancer, "apiServerLoadBalancer"),
        ];
        let subnets = items(status, "/network/subnets").iter().map(|subnet| (Resource::Subnet, subnet));
        let all = single.into_iter().map(|(kind, field)| (kind, &status[field])).chain(subnets);
        all.filter_map(|(kind, resource)| Some((kind, text(resource, "/id")?.to_owned()))).collect()
    }
}

/// Returns the ID of the server of a Machine or a Node.
pub fn server_of(machine: &Value) -> Option<&str> {
    text(machine, "/spec/providerID")?
        .strip_prefix("openstack://")?
        .rsplit('/')
        .next()
        .filter(|id| !id.is_empty())
}

fn pick(object: &Value, fields: &str) -> Value {
    fields.split_whitespace().filter_map(|field| Some((field, object.get(field)?.clone()))).collect()
}

fn known_fields(resource: &Value) -> Value {
    pick(resource, OPENSTACK_FIELDS)
}

/// Keeps the shape, so that an unknown setting is still noticed. A command is known by its digest.
fn without_secrets(value: &Value) -> Value {
    let digest = |command: &Value| {
        format!("sha256:{:.16}", HEXLOWER.encode(&Sha256::digest(command.as_str().unwrap_or_default())))
    };
    let field = |name: &str, value: &Value| match (name, value) {
        (_, Value::Array(commands)) if name.ends_with("Commands") => commands.iter().map(digest).collect(),
        (
            "content" | "token" | "tlsBootstrapToken" | "passwd" | "additionalConfig" | "variables"
            | "overrides",
            _,
        ) => {
            json!("(not recorded)")
        }
        _ => without_secrets(value),
    };
    match value {
        Value::Array(values) => values.iter().map(without_secrets).collect(),
        Value::Object(fields) => {
            fields.iter().map(|(name, value)| (name.clone(), field(name, value))).collect()
        }
        _ => value.clone(),
    }
}
