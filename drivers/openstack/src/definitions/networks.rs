//! Checks and resolves the settings of a cluster's networks: its subnet, its workers' extra ports, and the
//! API's load balancer.

use drivers_cloud::{capabilities, resources::LoadBalancer};
use drivers_core::{DesiredCluster, Error};
use drivers_engines::kubernetes::lenient::{self, or_absent};
use infrastructure::spec::{Balancer, ExtraPort, Network, Node};
use labels::{
    API_SERVER_FIXED_IP, API_SERVER_FLOATING_IP, EXTRA_NETWORK_PORT_TYPE, EXTRA_SECURITY_GROUPS, Label,
    Labels, MASTER_LB_FLAVOR, MASTER_LB_FLOATING_IP_ENABLED, MASTER_LB_TYPE, PORT_SECURITY,
    SSH_ALLOWED_CIDRS,
};
use openstack_client::{Collection, Session, Subnets, neutron};
use serde::{
    Deserialize,
    de::{DeserializeOwned, IgnoredAny},
};

use crate::base::errors::{failed, only};

/// The defaults of Magnum's templates.
const DEFAULT_NAMESERVER: &str = "8.8.8.8";
const DEFAULT_EXTERNAL_NETWORK: &str = "public";

const DEFAULT_API_PORT: u16 = 6443;

/// A resource of which only the ID is used.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Identified {
    pub id: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ExtraNetwork {
    id: String,
    /// Absent if Neutron lacks the extension.
    #[serde(deserialize_with = "or_absent")]
    port_security_enabled: Option<bool>,
    #[serde(deserialize_with = "or_absent")]
    subnets: Option<Vec<IgnoredAny>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Subnet {
    pub id: String,
    pub cidr: String,
    #[serde(deserialize_with = "or_absent")]
    enable_dhcp: Option<bool>,
}

impl Subnet {
    pub(super) fn lacks_dhcp(&self) -> bool {
        self.enable_dhcp == Some(false)
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct FloatingIp {
    id: String,
    project_id: Option<String>,
    port_id: Option<String>,
    floating_network_id: Option<String>,
}

/// The network of a cluster's nodes.
pub(super) struct NodeNetwork {
    pub network: Network,
    /// Whether its IPv4 subnet has no DHCP.
    pub lacks_dhcp: bool,
}

pub(super) fn api_port(desired: &DesiredCluster) -> Result<u16, Error> {
    let Some(port) = desired.template.apiserver_port else { return Ok(DEFAULT_API_PORT) };
    u16::try_from(port).map_err(|_| Error::Refused("apiserver_port must be at most 65535".to_owned()))
}

pub(crate) fn has_port_security(desired: &DesiredCluster) -> bool {
    PORT_SECURITY.is_dormant(&desired.spec) || PORT_SECURITY.is_on(&desired.spec.labels)
}

/// Fails if one of `dependent` is set. `need` names what the cluster lacks for those labels.
pub(super) fn forbid(labels: &Labels, dependent: &[Label], need: &str) -> Result<(), Error> {
    for label in dependent {
        if label.given(labels).is_some() {
            return Err(Error::Refused(format!("the label {} needs {need}", label.name)));
        }
    }
    Ok(())
}

/// Fails if the cluster's labels contradict each other or its fields.
pub(super) fn check(desired: &DesiredCluster) -> Result<(), Error> {
    let spec = &desired.spec;
    let labels = &labels::active(&desired.spec, &desired.spec.labels);
    let is_private = MASTER_LB_FLOATING_IP_ENABLED.boolean(labels)? == Some(false);
    if !spec.master_lb_enabled {
        let of_balancer = [API_SERVER_FLOATING_IP, API_SERVER_FIXED_IP, MASTER_LB_FLAVOR];
        forbid(labels, &of_balancer, "master_lb_enabled")?;
    }
    if labels::uses_keepalived(spec) {
        if !spec.master_lb_enabled {
            forbid(labels, &[MASTER_LB_TYPE], "master_lb_enabled")?;
        }
        forbid(labels, &[MASTER_LB_FLAVOR], "master_lb_type=octavia")?;
    }
    if is_private {
        forbid(labels, &[API_SERVER_FLOATING_IP], "master_lb_floating_ip_enabled")?;
    }
    if spec.fixed_network.is_none() || spec.fixed_subnet.is_none() {
        forbid(labels, &[API_SERVER_FIXED_IP], "fixed_network and fixed_subnet")?;
    }
    if LoadBalancer::of(labels)?.provider == Some("ovn") {
        forbid(labels, &[MASTER_LB_FLAVOR], "another octavia_provider than ovn")?;
    }
    if !has_port_security(desired) {
        if spec.fixed_network.is_none() {
            forbid(labels, &[PORT_SECURITY], "a fixed_network to be false")?;
        }
        forbid(labels, &labels::API_RANGES, "port_security")?;
        forbid(labels, &[SSH_ALLOWED_CIDRS], "port_security")?;
    }
    Ok(())
}

/// Gives a worker the extra ports and security groups of its group's `labels`, still with names.
pub(super) fn draft_ports(desired: &DesiredCluster, labels: &Labels, node: &mut Node) -> Result<(), Error> {
    let networks = labels::extra_networks(labels).list(labels)?;
    let vnic_type = EXTRA_NETWORK_PORT_TYPE.text(labels)?.map(str::to_owned);
    if networks.is_empty() || node.bare_metal {
        forbid(labels, &[EXTRA_NETWORK_PORT_TYPE], "extra_network_names and virtual machines")?;
    }
    if !has_port_security(desired) {
        forbid(labels, &[EXTRA_SECURITY_GROUPS], "port_security")?;
    }
    let port = |network: &str| ExtraPort {
        network: network.to_owned(),
        vnic_type: vnic_type.clone(),
        ..ExtraPort::default()
    };
    node.extra_ports = networks.into_iter().map(port).collect();
    node.security_groups = EXTRA_SECURITY_GROUPS.list(labels)?.into_iter().map(str::to_owned).collect();
    Ok(())
}

/// Reads the one resource with this name or ID.
pub(super) async fn find<T: DeserializeOwned + Default>(
    session: &Session,
    collection: Collection,
    kind: &str,
    ident: &str,
) -> Result<T, Error> {
    find_again(session, (collection, kind), ident, &[]).await
}

/// As [`find`], but of several matches it takes the one that is `in_use`. Any other project can share a
/// resource of the same name with this one, without its consent.
async fn find_again<T: DeserializeOwned + Default>(
    session: &Session,
    (collection, kind): (Collection, &str),
    ident: &str,
    in_use: &[&str],
) -> Result<T, Error> {
    let mut found = collection.named(session, ident).await.map_err(failed(&format!("the {kind}")))?;
    let is_in_use = |resource: &serde_json::Value| in_use.iter().any(|id| resource["id"] == *id);
    if found.iter().any(is_in_use) {
        found.retain(is_in_use);
    }
    Ok(lenient::read(&only(kind, ident, found)?))
}

/// Replaces the names of [`draft_ports`] with IDs.
pub(super) async fn resolve_ports(
    session: &Session,
    node: &mut Node,
    existing: &[&Node],
) -> Result<(), Error> {
    let mut in_use = Vec::new();
    for other in existing {
        in_use.extend(other.extra_ports.iter().map(|port| port.network.as_str()));
        in_use.extend(other.security_groups.iter().map(String::as_str));
    }
    for port in &mut node.extra_ports {
        let network: ExtraNetwork =
            find_again(session, (Collection::NETWORKS, "extra network"), &port.network, &in_use).await?;
        port.network = network.id;
        port.is_filtered = network.port_security_enabled != Some(false);
        port.lacks_subnet = network.subnets.is_some_and(|subnets| subnets.is_empty());
    }
    for group in &mut node.security_groups {
        let found: Identified =
            find_again(session, (Collection::SECURITY_GROUPS, "security group"), group, &in_use).await?;
        *group = found.id;
    }
    Ok(())
}

/// Returns the ID of the external network; empty if the cluster needs neither a router nor new floating IPs.
pub(super) async fn external(
    session: &Session,
    desired: &DesiredCluster,
    balancer: Option<&Balancer>,
) -> Result<String, Error> {
    let for_api =
        balancer.is_some_and(|balancer| balancer.floating_ip && balancer.borrowed_address.is_none());
    if desired.spec.fixed_network.is_some() && !desired.spec.floating_ip_enabled && !for_api {
        return Ok(String::new());
    }
    let ident = desired.template.external_network_id.as_deref().unwrap_or(DEFAULT_EXTERNAL_NETWORK);
    let found = neutron::external_networks(session, ident).await.map_err(failed("the external network"))?;
    let external = only("external network", ident, found.into_iter().map(|found| found.id))?;
    if let Some(balancer) = balancer
        && let Some(borrowed) = &balancer.borrowed_address
    {
        let shown = Collection::FLOATING_IPS.show(session, borrowed, "").await;
        let shown = shown.map_err(failed("the floating IP"))?;
        let address: FloatingIp = lenient::read(&shown.unwrap_or_default());
        if address.floating_network_id.is_some_and(|network| network != external) {
            let expected = format!("an address of the external network {ident}");
            return Err(API_SERVER_FLOATING_IP.invalid(expected).into());
        }
    }
    Ok(external)
}

/// Returns the ID of the project's floating IP with this address, which no port may have.
async fn free_floating_ip(session: &Session, project: &str, address: &str) -> Result<String, Error> {
    let found = Collection::FLOATING_IPS.with(session, "floating_ip_address", address).await;
    let mut free = Vec::new();
    for resource in found.map_err(failed("the floating IP"))? {
        let candidate: FloatingIp = lenient::read(&resource);
        if candidate.port_id.is_none() && candidate.project_id.as_deref() == Some(project) {
            free.push(candidate.id);
        }
    }
    only("free floating IP", address, free)
}

/// Returns the API's load balancer, if the cluster has one.
pub(crate) async fn balancer(
    session: &Session,
    desired: &DesiredCluster,
    allowed_cidrs: Vec<String>,
) -> Result<Option<Balancer>, Error> {
    let spec = &desired.spec;
    let labels = &labels::active(&desired.spec, &desired.spec.labels);
    let chosen = LoadBalancer::of(labels)?;
    let mut flavor = None;
    if let Some(ident) = MASTER_LB_FLAVOR.given(labels) {
        let found: Identified =
            find(session, Collection::BALANCER_FLAVORS, "load balancer flavor", ident).await?;
        flavor = Some(found.id);
    }
    let mut borrowed_address = None;
    if let Some(address) = API_SERVER_FLOATING_IP.given(labels) {
        borrowed_address = Some(free_floating_ip(session, &desired.project_id, address).await?);
    }
    let port = api_port(desired)?;
    if !spec.master_lb_enabled {
        return Ok(None);
    }
    Ok(Some(Balancer {
        port,
        floating_ip: borrowed_address.is_some() || chosen.floating_ip.unwrap_or(spec.floating_ip_enabled),
        provider: chosen.provider.map(str::to_owned),
        algorithm: chosen.algorithm.unwrap_or("ROUND_ROBIN").to_owned(),
        monitor: chosen.monitor,
        allowed_cidrs,
        flavor,
        borrowed_address,
        is_virtual_ip: labels::uses_keepalived(spec),
    }))
}

pub(super) async fn of_nodes(session: &Session, desired: &DesiredCluster) -> Result<NodeNetwork, Error> {
    if let Some(cidr) = capabilities::own_subnet(desired.subject()) {
        let network = Network::Own { cidr: cidr.to_string(), nameservers: nameservers(desired) };
        return Ok(NodeNetwork { network, lacks_dhcp: false });
    }
    let ident = desired.spec.fixed_network.as_deref().unwrap_or_default();
    let found = neutron::networks(session, ident).await.map_err(failed("the network"))?;
    let network = only("network", ident, found.into_iter().map(|found| found.id))?;
    let subnets = Subnets::of(session, &network).await.map_err(failed("the network's subnets"))?;
    let subnet = subnets.only_ipv4(desired.spec.fixed_subnet.as_deref()).map_err(Error::Refused)?;
    let subnet: Subnet = lenient::read(subnet);
    let lacks_dhcp = subnet.lacks_dhcp();
    Ok(NodeNetwork { network: Network::Existing { network, subnet: subnet.id }, lacks_dhcp })
}

fn nameservers(desired: &DesiredCluster) -> Vec<String> {
    let list = desired.template.dns_nameserver.as_deref().unwrap_or(DEFAULT_NAMESERVER);
    list.split(',').map(str::trim).filter(|server| !server.is_empty()).map(str::to_owned).collect()
}
