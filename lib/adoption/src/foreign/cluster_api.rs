//! The kinds of Cluster API and of its OpenStack provider, in version `v1beta1`. `versions` brings those of
//! `v1beta2` into that form.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use super::{
    Text,
    kubernetes::{Identity, Metadata, server_of},
};
use crate::Resource;

pub const CONTROL_PLANE: &str = "KubeadmControlPlane";
pub const DEPLOYMENT: &str = "MachineDeployment";

#[derive(Deserialize)]
pub struct Reference {
    pub kind: String,
    pub name: String,
}

impl Reference {
    pub(crate) fn names(&self, kind: &str, metadata: &Metadata) -> bool {
        self.kind == kind && self.name == metadata.name
    }
}

/// A reference to a resource of the cloud.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Id {
    pub id: Text,
}

#[derive(Deserialize)]
pub struct Cluster {
    pub metadata: Metadata,
    pub spec: ClusterSpec,
}

impl Cluster {
    /// The URL of its API, once it has one.
    pub fn api_address(&self) -> Option<String> {
        let endpoint = &self.spec.control_plane_endpoint;
        Some(format!("https://{}:{}", endpoint.host.get()?, endpoint.port?))
    }
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ClusterSpec {
    pub paused: bool,
    pub cluster_network: ClusterNetwork,
    pub control_plane_endpoint: Endpoint,
    pub control_plane_ref: Option<Reference>,
    pub infrastructure_ref: Option<Reference>,
    pub topology: Option<Topology>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub struct ClusterNetwork {
    pub pods: Ranges,
    pub services: Ranges,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Ranges {
    pub cidr_blocks: Vec<Text>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Endpoint {
    pub host: Text,
    pub port: Option<u16>,
}

#[derive(Deserialize)]
pub struct Topology {
    pub class: String,
}

/// A KubeadmControlPlane or a MachineDeployment.
pub struct MachineGroup {
    pub metadata: Metadata,
    pub replicas: Option<usize>,
    pub updated_replicas: usize,
    /// The labels that it gives its Machines.
    pub machine_labels: BTreeMap<String, String>,
    pub server_template: Reference,
    pub role: Role,
}

pub enum Role {
    Masters { version: Text, kubeadm: KubeadmSpec },
    Workers { kubeadm_template: Option<Reference>, failure_domain: Text },
}

impl MachineGroup {
    pub(crate) fn is_control_plane(&self) -> bool {
        matches!(self.role, Role::Masters { .. })
    }

    /// Names it in a message.
    pub(crate) fn title(&self) -> String {
        let kind = if self.is_control_plane() { CONTROL_PLANE } else { DEPLOYMENT };
        format!("{kind} {}", self.metadata.name)
    }

    pub fn owns(&self, machine: &Machine) -> bool {
        let key = match self.role {
            Role::Masters { .. } => "cluster.x-k8s.io/control-plane-name",
            Role::Workers { .. } => "cluster.x-k8s.io/deployment-name",
        };
        machine.metadata.label(key) == Some(&self.metadata.name)
    }
}

#[derive(Deserialize)]
pub(super) struct GroupObject<Spec> {
    metadata: Metadata,
    spec: Spec,
    #[serde(default)]
    status: GroupStatus,
}

/// Kubernetes leaves out a count of zero.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct GroupStatus {
    updated_replicas: usize,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct TemplateMetadata {
    labels: BTreeMap<String, String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ControlPlaneSpec {
    replicas: Option<usize>,
    version: Text,
    machine_template: MasterTemplate,
    #[serde(default)]
    kubeadm_config_spec: KubeadmSpec,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct MasterTemplate {
    #[serde(default)]
    metadata: TemplateMetadata,
    infrastructure_ref: Reference,
}

impl From<GroupObject<ControlPlaneSpec>> for MachineGroup {
    fn from(GroupObject { metadata, spec, status }: GroupObject<ControlPlaneSpec>) -> Self {
        Self {
            metadata,
            replicas: spec.replicas,
            updated_replicas: status.updated_replicas,
            machine_labels: spec.machine_template.metadata.labels,
            server_template: spec.machine_template.infrastructure_ref,
            role: Role::Masters { version: spec.version, kubeadm: spec.kubeadm_config_spec },
        }
    }
}

#[derive(Deserialize)]
pub(super) struct MachineDeploymentSpec {
    replicas: Option<usize>,
    template: WorkerTemplate,
}

#[derive(Deserialize)]
struct WorkerTemplate {
    #[serde(default)]
    metadata: TemplateMetadata,
    spec: MachineSpec,
}

impl From<GroupObject<MachineDeploymentSpec>> for MachineGroup {
    fn from(GroupObject { metadata, spec, status }: GroupObject<MachineDeploymentSpec>) -> Self {
        Self {
            metadata,
            replicas: spec.replicas,
            updated_replicas: status.updated_replicas,
            machine_labels: spec.template.metadata.labels,
            server_template: spec.template.spec.infrastructure_ref,
            role: Role::Workers {
                kubeadm_template: spec.template.spec.bootstrap.config_ref,
                failure_domain: spec.template.spec.failure_domain,
            },
        }
    }
}

#[derive(Deserialize)]
pub struct Machine {
    pub metadata: Metadata,
    pub spec: MachineSpec,
    #[serde(default)]
    pub status: MachineStatus,
}

impl Machine {
    pub fn is_master(&self) -> bool {
        self.metadata.label("cluster.x-k8s.io/control-plane").is_some()
    }

    /// The ID of its server.
    pub fn server(&self) -> Option<&str> {
        server_of(self.spec.provider_id.get()?)
    }

    /// The name of its server, and of its two objects of the OpenStack provider.
    pub fn server_name(&self) -> &str {
        &self.spec.infrastructure_ref.name
    }

    /// The name of its Node.
    pub fn node(&self) -> Option<&str> {
        self.status.node_ref.name.get()
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MachineSpec {
    pub bootstrap: Bootstrap,
    pub infrastructure_ref: Reference,
    #[serde(default, rename = "providerID")]
    pub provider_id: Text,
    #[serde(default)]
    pub version: Text,
    /// The zone that Nova is asked for.
    #[serde(default)]
    pub failure_domain: Text,
}

#[derive(Deserialize)]
pub struct MachineHealthCheck {
    spec: HealthCheckSpec,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct HealthCheckSpec {
    selector: Selector,
    /// A number or a percentage. With more unhealthy Machines, none is healed.
    #[serde(default)]
    max_unhealthy: Value,
}

impl MachineHealthCheck {
    /// Whether it heals a Machine with these labels.
    pub(crate) fn covers(&self, labels: &BTreeMap<String, String>) -> bool {
        if self.spec.max_unhealthy == 0 || self.spec.max_unhealthy == "0%" {
            return false;
        }
        let wanted = &self.spec.selector.match_labels;
        // A selector of expressions alone comes from neither driver, and is not evaluated.
        !wanted.is_empty() && wanted.iter().all(|(name, value)| labels.get(name) == Some(value))
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Bootstrap {
    pub config_ref: Option<Reference>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct MachineStatus {
    pub phase: Text,
    pub node_ref: NodeReference,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub struct NodeReference {
    pub name: Text,
}

/// A KubeadmConfigTemplate or an OpenStackMachineTemplate.
#[derive(Deserialize)]
pub struct Template<Content: Default> {
    pub metadata: Metadata,
    #[serde(default)]
    spec: TemplateSpec<Content>,
}

impl<Content: Default> Template<Content> {
    /// The spec of the objects that are made from it.
    pub fn content(&self) -> &Content {
        &self.spec.template.spec
    }
}

#[derive(Default, Deserialize)]
struct TemplateSpec<Content: Default> {
    #[serde(default)]
    template: TemplateContent<Content>,
}

#[derive(Default, Deserialize)]
struct TemplateContent<Content: Default> {
    #[serde(default)]
    spec: Content,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct KubeadmSpec {
    pub files: Vec<KubeadmFile>,
    join_configuration: JoinConfiguration,
}

impl KubeadmSpec {
    /// The flags of a joining node's kubelet. They are a mapping, so none repeats.
    pub(crate) fn kubelet_flags(&self) -> &BTreeMap<String, String> {
        &self.join_configuration.node_registration.kubelet_extra_args
    }
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct JoinConfiguration {
    node_registration: NodeRegistration,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct NodeRegistration {
    kubelet_extra_args: BTreeMap<String, String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct KubeadmFile {
    pub path: String,
    #[serde(default)]
    pub content: String,
    pub content_from: Option<FileSource>,
    #[serde(default)]
    pub encoding: Text,
    #[serde(default)]
    pub permissions: Text,
    #[serde(default)]
    pub append: bool,
}

#[derive(Deserialize)]
pub struct FileSource {
    pub secret: SecretKey,
}

#[derive(Deserialize)]
pub struct SecretKey {
    pub name: String,
    pub key: String,
}

#[derive(Deserialize)]
pub struct OpenStackMachine {
    pub metadata: Metadata,
    #[serde(default)]
    pub spec: ServerSpec,
}

/// The spec of an OpenStackMachine.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ServerSpec {
    pub flavor: Text,
    pub image: Id,
    pub server_group: Id,
    pub root_volume: Volume,
    pub additional_block_devices: Vec<BlockDevice>,
    pub config_drive: bool,
    pub ssh_key_name: Text,
    scheduler_hint_additional_properties: Vec<Hint>,
}

#[derive(Deserialize)]
struct Hint {
    name: String,
    value: HintValue,
}

/// One field is set.
#[derive(Deserialize)]
struct HintValue {
    bool: Option<bool>,
    number: Option<i64>,
    string: Option<String>,
}

impl ServerSpec {
    pub(crate) fn device(&self, name: &str) -> Option<&BlockDevice> {
        self.additional_block_devices.iter().find(|device| device.name.is(name))
    }

    /// Returns the hints for Nova's scheduler. magnum-cluster-api always sends one, which asks for nothing
    /// while it is false.
    pub(crate) fn hints(&self) -> BTreeMap<String, Value> {
        let mut hints = BTreeMap::new();
        for Hint { name, value } in &self.scheduler_hint_additional_properties {
            let value = match value {
                HintValue { bool: Some(true), .. } => Value::from(true),
                HintValue { number: Some(number), .. } => Value::from(*number),
                HintValue { string: Some(text), .. } => Value::from(text.as_str()),
                _ => continue,
            };
            hints.insert(name.clone(), value);
        }
        hints
    }

    pub(crate) fn volume_zones(&self) -> impl Iterator<Item = &VolumeZone> {
        let additional = self.additional_block_devices.iter().map(|device| &device.storage.volume);
        additional.chain([&self.root_volume]).map(|volume| &volume.availability_zone)
    }
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Volume {
    /// Only a root volume has it here.
    #[serde(rename = "sizeGiB")]
    pub size_gib: Option<u64>,
    #[serde(rename = "type")]
    pub kind: Text,
    pub availability_zone: VolumeZone,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub struct VolumeZone {
    /// `Machine` for the zone of the server, or else `Name`.
    pub from: Text,
    pub name: Text,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub struct BlockDevice {
    pub name: Text,
    #[serde(rename = "sizeGiB")]
    pub size_gib: Option<u64>,
    pub storage: Storage,
}

impl BlockDevice {
    /// Whether it is a part of the flavor's ephemeral disk, and no volume.
    pub(crate) fn is_local(&self) -> bool {
        self.storage.kind.is("Local")
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Storage {
    #[serde(rename = "type")]
    kind: Text,
    pub volume: Volume,
}

#[derive(Deserialize)]
pub struct OpenStackCluster {
    pub metadata: Metadata,
    pub spec: InfrastructureSpec,
    #[serde(default)]
    pub status: InfrastructureStatus,
}

impl OpenStackCluster {
    /// The IDs of the resources that the whole cluster uses.
    pub fn shared_resources(&self) -> Vec<(Resource, &str)> {
        let status = &self.status;
        let mut all = vec![
            (Resource::Network, &status.network.id),
            (Resource::Router, &status.router.id),
            (Resource::SecurityGroup, &status.control_plane_security_group.id),
            (Resource::SecurityGroup, &status.worker_security_group.id),
            (Resource::Balancer, &status.api_server_load_balancer.id),
        ];
        all.extend(status.network.subnets.iter().map(|subnet| (Resource::Subnet, &subnet.id)));
        all.into_iter().filter_map(|(kind, id)| Some((kind, id.get()?))).collect()
    }
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct InfrastructureSpec {
    pub identity_ref: Identity,
    pub external_network: Id,
    pub managed_subnets: Vec<ManagedSubnet>,
    pub api_server_load_balancer: BalancerSpec,
    pub control_plane_availability_zones: Vec<Text>,
    #[serde(rename = "apiServerFloatingIP")]
    pub api_server_floating_ip: Text,
    #[serde(rename = "disableAPIServerFloatingIP")]
    pub disable_api_server_floating_ip: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ManagedSubnet {
    pub cidr: Text,
    #[serde(default)]
    pub dns_nameservers: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub struct BalancerSpec {
    pub enabled: bool,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct InfrastructureStatus {
    pub ready: bool,
    pub network: NetworkStatus,
    pub router: RouterStatus,
    pub control_plane_security_group: Id,
    pub worker_security_group: Id,
    pub api_server_load_balancer: Id,
    /// Nova's zones, by name.
    pub failure_domains: BTreeMap<String, FailureDomain>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct FailureDomain {
    /// Whether Cluster API puts masters there.
    pub control_plane: bool,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub struct NetworkStatus {
    pub id: Text,
    pub subnets: Vec<SubnetStatus>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub struct SubnetStatus {
    pub id: Text,
    pub cidr: Text,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub struct RouterStatus {
    pub id: Text,
    /// Its external addresses.
    pub ips: Vec<String>,
}

#[derive(Deserialize)]
pub struct OpenStackServer {
    #[serde(default)]
    pub status: ServerStatus,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ServerStatus {
    pub instance_state: Text,
    pub conditions: Vec<ServerCondition>,
}

#[derive(Deserialize)]
pub struct ServerCondition {
    pub message: Option<String>,
}

#[derive(Deserialize)]
pub struct ClusterResourceSet {
    pub metadata: Metadata,
    #[serde(default)]
    pub spec: ResourceSetSpec,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ResourceSetSpec {
    pub cluster_selector: Selector,
    pub resources: Vec<Reference>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Selector {
    pub match_labels: BTreeMap<String, String>,
}
