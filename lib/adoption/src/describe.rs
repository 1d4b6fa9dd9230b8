//! Writes the request with which the members hold a cluster that has passed its inspection.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::Ipv4Addr,
};

use serde_json::{Map, Value, json};

use crate::{
    Driver, Error, Evidence, Facts,
    description::{
        Balancer, Description, FloatingIp, KeyPair, Node, NodeGroup, OwnNetwork, ServerGroup, Servers, Stack,
    },
    foreign::{
        Objects, Text,
        cluster_api::{InfrastructureSpec, Machine, OpenStackCluster},
        only,
        openstack::{MagnumCluster, MagnumGroup},
    },
    groups, hardware, inheritance, observed,
};

const CLUSTER_FIELDS: &str = "uuid name project_id user_id cluster_template_id status stack_id created_at \
                              updated_at keypair labels docker_volume_size flavor_id master_flavor_id \
                              create_timeout discovery_url fixed_network fixed_subnet floating_ip_enabled \
                              master_lb_enabled";
const GROUP_FIELDS: &str = "uuid name role node_count min_node_count max_node_count flavor_id image_id \
                            docker_volume_size labels node_labels node_taints created_at updated_at";

/// The objects that [`Evidence`] has only without their secrets, or not at all. `Debug` is redacted.
#[derive(Default)]
pub struct Originals {
    /// The cluster's row in Magnum's database.
    pub cluster: Value,
    /// The rows of its node groups.
    pub groups: Vec<Value>,
    /// The CA of a Heat stack.
    pub ca: KeyPair,
    /// From the management cluster, with the Secrets that its objects name.
    pub objects: Objects,
    /// From the cluster's ConfigMap `kube-proxy`; null if it has none.
    pub proxy_configuration: Value,
    /// The zones of Cinder.
    pub volume_zones: Vec<String>,
    /// The ID of the application credential in its Secret for the cloud.
    pub credential: Option<String>,
    /// The SSH key of its key pair.
    pub public_key: Option<String>,
}

impl std::fmt::Debug for Originals {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Originals").finish_non_exhaustive()
    }
}

fn required_first(list: &[Text], pointer: &'static str) -> Result<String, Error> {
    list.first().ok_or(Error::Lacks(pointer))?.required(pointer)
}

fn address(text: &Text, pointer: &'static str) -> Result<Ipv4Addr, Error> {
    let text = text.required(pointer)?;
    text.parse().map_err(|_| Error::Refused(format!("the field {pointer} is no IPv4 address")))
}

/// Copies the columns that the members take as they are.
fn pick(row: &Value, fields: &str) -> Map<String, Value> {
    fields
        .split_whitespace()
        .filter(|field| !row[field].is_null())
        .map(|field| (field.to_owned(), row[field].clone()))
        .collect()
}

/// Magnum's rows, parsed.
struct Rows {
    cluster: MagnumCluster,
    groups: Vec<MagnumGroup>,
}

/// Returns the body of `POST /v1/jeroboam/import/cluster`.
///
/// # Errors
/// Names a part that is missing or that we do not understand.
pub fn import_request(evidence: &Evidence, driver: Driver, originals: &Originals) -> Result<Value, Error> {
    let facts = Facts::of(evidence);
    if let Some(invalid) = facts.invalid.first() {
        return Err(invalid.clone().into());
    }
    let rows = Rows {
        cluster: MagnumCluster::parse(&originals.cluster)?,
        groups: originals.groups.iter().map(MagnumGroup::parse).collect::<Result<_, _>>()?,
    };
    let mut request = pick(&originals.cluster, CLUSTER_FIELDS);
    let mut groups = Vec::from_iter(originals.groups.iter().map(|group| pick(group, GROUP_FIELDS)));
    let (description, ca) = if driver == Driver::Heat {
        (Description::Stack(stack(&rows)?), originals.ca.clone())
    } else {
        let servers = servers(&facts, driver, &rows, originals)?;
        for (group, row) in groups.iter_mut().zip(&rows.groups) {
            let found = servers.groups.get(row.name.as_str());
            let found = found.ok_or_else(|| Error::refused("a node group has no name"))?;
            group.insert("node_count".to_owned(), json!(found.nodes.len()));
            group.insert("resolved_flavor".to_owned(), json!(found.flavor));
            group.insert("resolved_image".to_owned(), json!(found.image));
            set_bounds(&facts.objects, driver, row, group);
        }
        request.insert("implied_labels".to_owned(), json!(implied_labels(&facts.objects)));
        request.insert("observed_labels".to_owned(), json!(observed::labels(&facts)));
        if let Some(id) = &originals.credential {
            request.insert("application_credential_id".to_owned(), json!(id));
        }
        request.insert("has_balancer".to_owned(), servers.balancer.is_some().into());
        let ca = inheritance::key_pair(&originals.objects, &rows.cluster, "ca")?;
        (Description::Servers(Box::new(servers)), ca)
    };
    let description = serde_json::to_string(&description).map_err(Error::Encoding)?;
    request.insert("source".to_owned(), driver.word().into());
    request.insert("ca_certificate".to_owned(), ca.certificate.into());
    request.insert("ca_key".to_owned(), ca.key.into());
    request.insert("description".to_owned(), description.into());
    request.insert("nodegroups".to_owned(), json!(groups));
    Ok(request.into())
}

fn stack(rows: &Rows) -> Result<Stack, Error> {
    let main = rows.cluster.stack_id.required("/stack_id")?;
    let mut stack = Stack {
        ids: Vec::new(),
        api_address: rows.cluster.api_address.required("/api_address")?,
        master_addresses: Vec::new(),
        node_addresses: Vec::new(),
    };
    for group in &rows.groups {
        if !group.stack_id.is(&main) {
            stack.ids.extend(group.stack_id.owned());
        }
        let addresses = group.node_addresses.iter().flatten().cloned();
        if group.is_master() {
            stack.master_addresses.extend(addresses);
        } else {
            stack.node_addresses.extend(addresses);
        }
    }
    stack.ids.push(main);
    Ok(stack)
}

/// Gives a group of an autoscaled cluster the bounds of the old autoscaler. Both drivers may take them from
/// labels.
fn set_bounds(objects: &Objects, driver: Driver, row: &MagnumGroup, group: &mut Map<String, Value>) {
    let Some(set) = objects.deployments.iter().find(|set| groups::is_for(driver, set, row)) else { return };
    let (min, max) = match observed::bounds(set) {
        Some(bounds) => (json!(bounds.start()), json!(bounds.end())),
        // Our autoscaler would resize any group that has a range.
        None if observed::is_autoscaled(objects) && group.contains_key("max_node_count") => {
            (json!(set.replicas), json!(set.replicas))
        }
        None => return,
    };
    group.insert("min_node_count".to_owned(), min);
    group.insert("max_node_count".to_owned(), max);
}

/// Both drivers may take a boot volume from their configuration. A later group then gets the one that all
/// present groups have.
fn implied_labels(objects: &Objects) -> BTreeMap<&'static str, String> {
    let volumes = || objects.server_templates.iter().map(|template| &template.content().root_volume);
    let sizes = BTreeSet::from_iter(volumes().map(|volume| volume.size_gib.map(|size| size.to_string())));
    let types = BTreeSet::from_iter(volumes().map(|volume| volume.kind.owned()));
    let mut labels = BTreeMap::new();
    for (label, values) in [(labels::BOOT_VOLUME_SIZE, sizes), (labels::BOOT_VOLUME_TYPE, types)] {
        if let [Some(common)] = Vec::from_iter(values).as_slice() {
            labels.insert(label.name, common.clone());
        }
    }
    labels
}

fn servers(facts: &Facts, driver: Driver, rows: &Rows, originals: &Originals) -> Result<Servers, Error> {
    let cluster = only(&facts.objects.clusters).ok_or_else(|| Error::refused("it has no single Cluster"))?;
    let infrastructure = only(&facts.objects.openstack_clusters)
        .ok_or_else(|| Error::refused("the Cluster has no OpenStackCluster"))?;
    let endpoint = &cluster.spec.control_plane_endpoint;
    let ranges = &cluster.spec.cluster_network;
    let status = &infrastructure.status;
    let subnet = status.network.subnets.first().and_then(|subnet| subnet.id.owned());
    let mut volume_zones = observed::volume_zones(facts);
    volume_zones.extend(originals.volume_zones.iter().map(String::as_str));
    Ok(Servers {
        host: address(&endpoint.host, "/controlPlaneEndpoint/host")?,
        port: endpoint.port.ok_or_else(|| Error::refused("the API has no port"))?,
        cloud_name: match driver {
            Driver::CapiHelm => rows.cluster.stack_id.required("/stack_id")?,
            Driver::ClusterApi | Driver::Heat => rows.cluster.uuid.required("/uuid")?,
        },
        external_network: infrastructure.spec.external_network.id.as_str().to_owned(),
        network: status.network.id.required("/network/id")?,
        subnet: subnet.ok_or(Error::Lacks("/network/subnets/0/id"))?,
        own_network: own_network(infrastructure)?,
        master_security_group: status
            .control_plane_security_group
            .id
            .required("/controlPlaneSecurityGroup/id")?,
        worker_security_group: status.worker_security_group.id.required("/workerSecurityGroup/id")?,
        balancer: balancer(facts)?,
        floating_ip: floating_ip(facts, &infrastructure.spec),
        pods: required_first(&ranges.pods.cidr_blocks, "/clusterNetwork/pods/cidrBlocks/0")?,
        services: required_first(&ranges.services.cidr_blocks, "/clusterNetwork/services/cidrBlocks/0")?,
        public_key: originals.public_key.clone(),
        groups: node_groups(facts, driver, rows)?,
        volume_zones: volume_zones.into_iter().map(str::to_owned).collect(),
        kubeadm: inheritance::kubeadm(facts, originals)?,
        secrets: inheritance::secrets(&originals.objects, &rows.cluster)?,
    })
}

fn own_network(infrastructure: &OpenStackCluster) -> Result<Option<OwnNetwork>, Error> {
    let Some(subnet) = infrastructure.spec.managed_subnets.first() else { return Ok(None) };
    Ok(Some(OwnNetwork {
        router: infrastructure.status.router.id.required("/router/id")?,
        cidr: subnet.cidr.required("/cidr")?,
        nameservers: subnet.dns_nameservers.clone(),
    }))
}

fn balancer(facts: &Facts) -> Result<Option<Balancer>, Error> {
    let Some(found) = facts.balancers.first() else { return Ok(None) };
    Ok(Some(Balancer {
        id: found.id.clone(),
        address: address(&found.vip_address, "/vip_address")?,
        provider: found.provider.owned(),
    }))
}

fn floating_ip(facts: &Facts, spec: &InfrastructureSpec) -> Option<FloatingIp> {
    if spec.disable_api_server_floating_ip {
        return None;
    }
    let found = facts.floating_ips.first()?;
    Some(FloatingIp { id: found.id.clone(), is_borrowed: spec.api_server_floating_ip.get().is_some() })
}

fn node_groups(facts: &Facts, driver: Driver, rows: &Rows) -> Result<BTreeMap<String, NodeGroup>, Error> {
    let mut groups = BTreeMap::new();
    for row in &rows.groups {
        groups.insert(row.name.required("/name")?, node_group(facts, driver, row)?);
    }
    Ok(groups)
}

fn node_group(facts: &Facts, driver: Driver, row: &MagnumGroup) -> Result<NodeGroup, Error> {
    let objects = &facts.objects;
    let set = objects.groups().find(|set| groups::is_for(driver, set, row));
    let set = set.ok_or_else(|| Error::refused("a node group has no counterpart in Cluster API"))?;
    let mut nodes = Vec::new();
    for machine in objects.machines_of(set) {
        nodes.push(node(facts, machine)?);
    }
    nodes.sort_by(|first, second| first.name.cmp(&second.name));
    let server = objects.server_of(set).ok_or(Error::Lacks("/flavor"))?;
    Ok(NodeGroup {
        flavor: server.flavor.required("/flavor")?,
        image: server.image.id.required("/image/id")?,
        server_group: match server.server_group.id.get() {
            Some(id) => Some(server_group(facts, id)?),
            None => None,
        },
        node_labels: inheritance::node_labels(&set.machine_labels, objects.kubeadm_of(set)),
        nodes,
        hardware: Some(hardware::of(facts, set, server)),
    })
}

fn server_group(facts: &Facts, id: &str) -> Result<ServerGroup, Error> {
    let found = facts.server_groups.iter().find(|group| group.id == id);
    let found = found.ok_or_else(|| Error::Refused(format!("the server group {id} does not exist")))?;
    let policy = found.policy().ok_or(Error::Lacks("/policies/0"))?.to_owned();
    Ok(ServerGroup { id: id.to_owned(), policy })
}

fn node(facts: &Facts, machine: &Machine) -> Result<Node, Error> {
    const ADDRESS: &str = "/fixed_ips/0/ip_address";
    let id = machine.server().ok_or_else(|| Error::refused("a Machine has no server"))?;
    let ports = facts.ports_of(id);
    let port = ports.first().ok_or_else(|| Error::refused("a server has no port"))?;
    let name = machine.status.node_ref.name.required("/status/nodeRef/name")?;
    let fixed_ip = port.fixed_ips.first().ok_or(Error::Lacks(ADDRESS))?;
    Ok(Node {
        name,
        server: id.to_owned(),
        port: port.id.clone(),
        address: address(&fixed_ip.ip_address, ADDRESS)?,
        zone: facts.server(id).and_then(|server| server.zone.owned()),
    })
}
