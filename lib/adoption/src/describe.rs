//! Writes the request with which the members hold a cluster that has passed its inspection.

use std::{collections::BTreeMap, net::Ipv4Addr};

use serde_json::{Map, Value, json};

use crate::{
    Driver, Evidence, Resource,
    description::{
        Balancer, Description, FloatingIp, KeyPair, Node, NodeGroup, OwnNetwork, ServerGroup, Servers, Stack,
    },
    evidence::server_of,
    groups, inheritance,
    json::{items, text},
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
    pub objects: Vec<Value>,
    /// From the cluster's ConfigMap `kubeadm-config`.
    pub cluster_configuration: Value,
    /// From its ConfigMap `kube-proxy`; null if it has none.
    pub proxy_configuration: Value,
    /// The pod of one of its API servers.
    pub api_server: Value,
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

pub(crate) fn required(object: &Value, pointer: &str) -> Result<String, String> {
    text(object, pointer).map(str::to_owned).ok_or_else(|| format!("an object lacks the field {pointer}"))
}

fn address(object: &Value, pointer: &str) -> Result<Ipv4Addr, String> {
    required(object, pointer)?.parse().map_err(|_| format!("the field {pointer} is no IPv4 address"))
}

fn texts(list: &[Value]) -> Vec<String> {
    list.iter().filter_map(Value::as_str).map(str::to_owned).collect()
}

fn pick(row: &Value, fields: &str) -> Map<String, Value> {
    fields
        .split_whitespace()
        .filter(|field| !row[field].is_null())
        .map(|field| (field.to_owned(), row[field].clone()))
        .collect()
}

/// Returns the body of `POST /v1/jeroboam/import/cluster`.
///
/// # Errors
/// Names a part that is missing or that we do not understand.
pub fn import_request(evidence: &Evidence, driver: Driver, originals: &Originals) -> Result<Value, String> {
    let mut request = pick(&originals.cluster, CLUSTER_FIELDS);
    let mut groups = Vec::from_iter(originals.groups.iter().map(|group| pick(group, GROUP_FIELDS)));
    let (description, ca) = if driver == Driver::Heat {
        (Description::Stack(stack(originals)?), originals.ca.clone())
    } else {
        let servers = servers(evidence, driver, originals)?;
        for group in &mut groups {
            let found = group
                .get("name")
                .and_then(|name| servers.groups.get(name.as_str()?))
                .ok_or("a node group has no name")?;
            let measured = [
                ("node_count", json!(found.nodes.len())),
                ("resolved_flavor", json!(found.flavor)),
                ("resolved_image", json!(found.image)),
            ];
            group.extend(measured.map(|(name, value)| (name.to_owned(), value)));
        }
        request.insert("implied_labels".to_owned(), json!(implied_labels(evidence)));
        request.extend(
            originals.credential.clone().map(|id| ("application_credential_id".to_owned(), id.into())),
        );
        request.insert("has_balancer".to_owned(), servers.balancer.is_some().into());
        (Description::Servers(Box::new(servers)), inheritance::key_pair(originals, "ca")?)
    };
    let description = serde_json::to_string(&description).map_err(|error| error.to_string())?;
    let texts = [
        ("source", driver.word().to_owned()),
        ("ca_certificate", ca.certificate),
        ("ca_key", ca.key),
        ("description", description),
    ];
    request.extend(texts.map(|(name, value)| (name.to_owned(), value.into())));
    request.insert("nodegroups".to_owned(), json!(groups));
    Ok(request.into())
}

fn stack(Originals { cluster, groups, .. }: &Originals) -> Result<Stack, String> {
    let main = required(cluster, "/stack_id")?;
    let api_address = required(cluster, "/api_address")?;
    let mut ids = Vec::from_iter(
        groups
            .iter()
            .filter_map(|group| text(group, "/stack_id"))
            .filter(|id| *id != main)
            .map(str::to_owned),
    );
    ids.push(main);
    let addresses = |of_masters: bool| {
        groups
            .iter()
            .filter(|group| (group["role"] == "master") == of_masters)
            .flat_map(|group| texts(items(group, "/node_addresses")))
            .collect()
    };
    Ok(Stack { ids, api_address, master_addresses: addresses(true), node_addresses: addresses(false) })
}

/// Both drivers heal unless a label forbids it, and may take a boot volume from their configuration.
fn implied_labels(evidence: &Evidence) -> BTreeMap<&'static str, String> {
    let volumes = evidence
        .all("OpenStackMachineTemplate")
        .map(|template| &template["spec"]["template"]["spec"]["rootVolume"]);
    let volume = volumes.max_by_key(|volume| volume["sizeGiB"].as_u64()).unwrap_or(&Value::Null);
    let size = volume["sizeGiB"].as_u64().map(|size| ("boot_volume_size", size.to_string()));
    let kind = text(volume, "/type").map(|kind| ("boot_volume_type", kind.to_owned()));
    [("auto_healing_enabled", "true".to_owned())].into_iter().chain(size).chain(kind).collect()
}

fn servers(evidence: &Evidence, driver: Driver, originals: &Originals) -> Result<Servers, String> {
    let cluster = &evidence.only("Cluster")["spec"];
    let infrastructure = evidence.only("OpenStackCluster");
    let spec = &infrastructure["spec"];
    let status = &infrastructure["status"];
    let host = address(cluster, "/controlPlaneEndpoint/host")?;
    let own_network = |subnet: &Value| {
        let router = required(status, "/router/id")?;
        let cidr = required(subnet, "/cidr")?;
        Ok::<_, String>(OwnNetwork { router, cidr, nameservers: texts(items(subnet, "/dnsNameservers")) })
    };
    let balancer = |found: &Value| {
        let provider = text(found, "/provider").map(str::to_owned);
        Ok::<_, String>(Balancer {
            id: required(found, "/id")?,
            address: address(found, "/vip_address")?,
            provider,
        })
    };
    let floating_ip = evidence
        .resources(Resource::FloatingIp)
        .first()
        .filter(|_| spec["disableAPIServerFloatingIP"] != true);
    let is_borrowed = text(spec, "/apiServerFloatingIP").is_some();
    let group = |row: &Value| Ok::<_, String>((required(row, "/name")?, group(evidence, driver, row)?));
    Ok(Servers {
        host,
        port: cluster["controlPlaneEndpoint"]["port"]
            .as_u64()
            .and_then(|port| port.try_into().ok())
            .ok_or("the API has no port")?,
        cloud_name: required(
            &originals.cluster,
            if driver == Driver::CapiHelm { "/stack_id" } else { "/uuid" },
        )?,
        external_network: text(spec, "/externalNetwork/id").unwrap_or_default().to_owned(),
        network: required(status, "/network/id")?,
        subnet: required(status, "/network/subnets/0/id")?,
        own_network: items(spec, "/managedSubnets").first().map(own_network).transpose()?,
        master_security_group: required(status, "/controlPlaneSecurityGroup/id")?,
        worker_security_group: required(status, "/workerSecurityGroup/id")?,
        balancer: evidence.resources(Resource::Balancer).first().map(balancer).transpose()?,
        floating_ip: floating_ip
            .map(|found| required(found, "/id"))
            .transpose()?
            .map(|id| FloatingIp { id, is_borrowed }),
        pods: required(cluster, "/clusterNetwork/pods/cidrBlocks/0")?,
        services: required(cluster, "/clusterNetwork/services/cidrBlocks/0")?,
        public_key: originals.public_key.clone(),
        groups: originals.groups.iter().map(group).collect::<Result<_, _>>()?,
        kubeadm: inheritance::kubeadm(originals)?,
        secrets: inheritance::secrets(originals)?,
    })
}

fn group(evidence: &Evidence, driver: Driver, row: &Value) -> Result<NodeGroup, String> {
    let set =
        groups::set_of(evidence, driver, row).ok_or("a node group has no counterpart in Cluster API")?;
    let is_masters = set["kind"] == "KubeadmControlPlane";
    let machine = if is_masters { &set["spec"]["machineTemplate"] } else { &set["spec"]["template"] };
    let template = |reference: &Value| {
        evidence.referenced(reference).map_or(&Value::Null, |found| &found["spec"]["template"]["spec"])
    };
    let server = template(if is_masters {
        &machine["infrastructureRef"]
    } else {
        &machine["spec"]["infrastructureRef"]
    });
    let kubeadm = if is_masters {
        &set["spec"]["kubeadmConfigSpec"]
    } else {
        template(&machine["spec"]["bootstrap"]["configRef"])
    };
    let server_group = |id: &str| {
        let found = evidence
            .resource(Resource::ServerGroup, id)
            .ok_or_else(|| format!("the server group {id} does not exist"))?;
        Ok::<_, String>(ServerGroup {
            id: id.to_owned(),
            policy: required(found, "/policy").or_else(|_| required(found, "/policies/0"))?,
        })
    };
    let mut nodes: Vec<_> =
        groups::machines(evidence, set).map(|machine| node(evidence, machine)).collect::<Result<_, _>>()?;
    nodes.sort_by(|first, second| first.name.cmp(&second.name));
    Ok(NodeGroup {
        flavor: required(server, "/flavor")?,
        image: required(server, "/image/id")?,
        server_group: text(server, "/serverGroup/id").map(server_group).transpose()?,
        node_labels: inheritance::node_labels(&machine["metadata"]["labels"], kubeadm),
        nodes,
    })
}

fn node(evidence: &Evidence, machine: &Value) -> Result<Node, String> {
    let id = server_of(machine).ok_or("a Machine has no server")?;
    let port = evidence
        .resources(Resource::Port)
        .iter()
        .find(|port| port["device_id"] == id)
        .ok_or("a server has no port")?;
    Ok(Node {
        name: required(machine, "/status/nodeRef/name")?,
        server: id.to_owned(),
        port: required(port, "/id")?,
        address: address(port, "/fixed_ips/0/ip_address")?,
        zone: evidence
            .resource(Resource::Server, id)
            .and_then(|server| text(server, "/OS-EXT-AZ:availability_zone"))
            .map(str::to_owned),
    })
}
