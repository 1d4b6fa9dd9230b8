//! Checks and resolves the settings of a cluster's networks: its subnet, its workers' extra ports, and the
//! API's load balancer.

use drivers_cloud::{capabilities, resources::LoadBalancer};
use drivers_core::{DesiredCluster, Error};
use infrastructure::spec::{Balancer, ExtraPort, Network, Node};
use labels::{
    API_SERVER_FIXED_IP, API_SERVER_FLOATING_IP, EXTRA_NETWORK_PORT_TYPE, EXTRA_SECURITY_GROUPS, Label,
    Labels, MASTER_LB_FLAVOR, MASTER_LB_FLOATING_IP_ENABLED, MASTER_LB_TYPE, PORT_SECURITY,
    SSH_ALLOWED_CIDRS,
};
use openstack_client::{Collection, Session, Subnets, neutron};
use serde_json::Value;

use crate::base::errors::{failed, only};
/// The defaults of Magnum's templates.
const DEFAULT_NAMESERVER: &str = "8.8.8.8";
const DEFAULT_EXTERNAL_NETWORK: &str = "public";

const DEFAULT_API_PORT: u16 = 6443;

pub(super) fn api_port(desired: &DesiredCluster) -> Result<u16, Error> {
    let port = desired.template.apiserver_port.map_or(Ok(DEFAULT_API_PORT), u16::try_from);
    port.map_err(|_| Error::Refused("apiserver_port must be at most 65535".to_owned()))
}

pub(crate) fn has_port_security(desired: &DesiredCluster) -> bool {
    PORT_SECURITY.is_dormant(&desired.spec) || PORT_SECURITY.is_on(&desired.spec.labels)
}

/// Fails if one of `dependent` is set, although the cluster `lacks` something that it needs.
pub(super) fn refuse_if(
    labels: &Labels,
    dependent: &[Label],
    (lacks, need): (bool, &str),
) -> Result<(), Error> {
    let given = dependent.iter().find(|label| lacks && label.given(labels).is_some());
    given.map_or(Ok(()), |label| Err(Error::Refused(format!("the label {} needs {need}", label.name))))
}

/// Fails if the cluster's labels contradict each other or its fields.
pub(super) fn check(desired: &DesiredCluster) -> Result<(), Error> {
    let spec = &desired.spec;
    let labels = &labels::active(&desired.spec, &desired.spec.labels);
    let is_open = !has_port_security(desired);
    let is_private = MASTER_LB_FLOATING_IP_ENABLED.boolean(labels)? == Some(false);
    refuse_if(
        labels,
        &[API_SERVER_FLOATING_IP, API_SERVER_FIXED_IP, MASTER_LB_FLAVOR],
        (!spec.master_lb_enabled, "master_lb_enabled"),
    )?;
    refuse_if(
        labels,
        &[MASTER_LB_TYPE],
        (labels::uses_keepalived(spec) && !spec.master_lb_enabled, "master_lb_enabled"),
    )?;
    refuse_if(labels, &[MASTER_LB_FLAVOR], (labels::uses_keepalived(spec), "master_lb_type=octavia"))?;
    refuse_if(labels, &[API_SERVER_FLOATING_IP], (is_private, "master_lb_floating_ip_enabled"))?;
    refuse_if(
        labels,
        &[API_SERVER_FIXED_IP],
        (spec.fixed_network.is_none() || spec.fixed_subnet.is_none(), "fixed_network and fixed_subnet"),
    )?;
    refuse_if(
        labels,
        &[MASTER_LB_FLAVOR],
        (LoadBalancer::of(labels)?.provider == Some("ovn"), "another octavia_provider than ovn"),
    )?;
    refuse_if(
        labels,
        &[PORT_SECURITY],
        (is_open && spec.fixed_network.is_none(), "a fixed_network to be false"),
    )?;
    refuse_if(labels, &[&labels::API_RANGES[..], &[SSH_ALLOWED_CIDRS]].concat(), (is_open, "port_security"))
}

/// Gives a worker the extra ports and security groups of its group's `labels`, still with names.
pub(super) fn draft_ports(desired: &DesiredCluster, labels: &Labels, node: &mut Node) -> Result<(), Error> {
    let networks = labels::extra_networks(labels).list(labels)?;
    let vnic_type = EXTRA_NETWORK_PORT_TYPE.text(labels)?.map(str::to_owned);
    refuse_if(
        labels,
        &[EXTRA_NETWORK_PORT_TYPE],
        (networks.is_empty() || node.bare_metal, "extra_network_names and virtual machines"),
    )?;
    refuse_if(labels, &[EXTRA_SECURITY_GROUPS], (!has_port_security(desired), "port_security"))?;
    let port = |network: &str| ExtraPort {
        network: network.to_owned(),
        vnic_type: vnic_type.clone(),
        ..ExtraPort::default()
    };
    node.extra_ports = networks.into_iter().map(port).collect();
    node.security_groups = EXTRA_SECURITY_GROUPS.list(labels)?.into_iter().map(str::to_owned).collect();
    Ok(())
}

pub(crate) fn id(resource: &Value) -> String {
    resource["id"].as_str().unwrap_or_default().to_owned()
}

pub(super) async fn find(
    session: &Session,
    collection: Collection,
    kind: &str,
    ident: &str,
) -> Result<Value, Error> {
    only(kind, ident, collection.named(session, ident).await.map_err(failed(&format!("the {kind}")))?)
}

/// Replaces the names of [`draft_ports`] with IDs.
pub(super) async fn resolve_ports(session: &Session, node: &mut Node) -> Result<(), Error> {
    for port in &mut node.extra_ports {
        let network = find(session, Collection::NETWORKS, "extra network", &port.network).await?;
        port.network = id(&network);
        port.is_filtered = network["port_security_enabled"] != false;
        port.lacks_subnet = network["subnets"].as_array().is_some_and(Vec::is_empty);
    }
    for group in &mut node.security_groups {
        *group = id(&find(session, Collection::SECURITY_GROUPS, "security group", group).await?);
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
    if let Some(address) = balancer.and_then(|balancer| balancer.borrowed_address.as_ref()) {
        let address = Collection::FLOATING_IPS
            .show(session, address, "")
            .await
            .map_err(failed("the floating IP"))?
            .unwrap_or_default();
        if address["floating_network_id"].as_str().is_some_and(|network| network != external) {
            return Err(API_SERVER_FLOATING_IP
                .invalid(format_args!("an address of the external network {ident}"))
                .into());
        }
    }
    Ok(external)
}

pub(crate) async fn balancer(
    session: &Session,
    desired: &DesiredCluster,
    allowed_cidrs: Vec<String>,
) -> Result<Option<Balancer>, Error> {
    let spec = &desired.spec;
    let labels = &labels::active(&desired.spec, &desired.spec.labels);
    let chosen = LoadBalancer::of(labels)?;
    let mut flavor = None;
    let mut borrowed_address = None;
    if let Some(ident) = MASTER_LB_FLAVOR.given(labels) {
        flavor = Some(id(&find(session, Collection::BALANCER_FLAVORS, "load balancer flavor", ident).await?));
    }
    if let Some(address) = API_SERVER_FLOATING_IP.given(labels) {
        let found = Collection::FLOATING_IPS
            .with(session, "floating_ip_address", address)
            .await
            .map_err(failed("the floating IP"))?;
        let free = found
            .iter()
            .filter(|found| found["port_id"].is_null() && found["project_id"] == desired.project_id);
        borrowed_address = Some(only("free floating IP", address, free.map(id))?);
    }
    Ok(spec.master_lb_enabled.then_some(Balancer {
        port: api_port(desired)?,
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

/// Returns the nodes' network, and whether its subnet lacks DHCP.
pub(super) async fn of_nodes(session: &Session, desired: &DesiredCluster) -> Result<(Network, bool), Error> {
    if let Some(cidr) = capabilities::own_subnet(desired.subject()) {
        let nameservers = desired
            .template
            .dns_nameserver
            .as_deref()
            .unwrap_or(DEFAULT_NAMESERVER)
            .split(',')
            .map(str::trim);
        let nameservers = nameservers.filter(|server| !server.is_empty()).map(str::to_owned).collect();
        return Ok((Network::Own { cidr: cidr.to_string(), nameservers }, false));
    }
    let ident = desired.spec.fixed_network.as_deref().unwrap_or_default();
    let wanted = desired.spec.fixed_subnet.as_deref();
    let network = only(
        "network",
        ident,
        neutron::networks(session, ident)
            .await
            .map_err(failed("the network"))?
            .into_iter()
            .map(|found| found.id),
    )?;
    let subnets = Subnets::of(session, &network).await.map_err(failed("the network's subnets"))?;
    let subnet = subnets.only_ipv4(wanted).map_err(Error::Refused)?;
    Ok((Network::Existing { network, subnet: id(subnet) }, subnet["enable_dhcp"] == false))
}
