//! Checks and resolves a cluster's IPv6 settings. IPv4 stays the primary family, and the only one of the API
//! and etcd.

use drivers_cloud::kubeadm::Options;
use drivers_core::{DesiredCluster, Error};
use infrastructure::spec::{Ipv6Subnet, Network};
use labels::{
    DUAL_STACK, FIXED_SUBNET_IPV6_CIDR, FIXED_SUBNET_IPV6_POOL, KUBECONTROLLER_OPTIONS, POD_IPV6_CIDR,
    SERVICE_IPV6_CIDR,
};
use openstack_client::{Collection, Session, Subnets};

use super::networks;
use crate::{base::errors::failed, records::config::DualStack};
/// Fails if the cluster's labels contradict each other or its fields.
pub(crate) fn check(desired: &DesiredCluster, options: &Options) -> Result<(), Error> {
    let spec = &desired.spec;
    let labels = &labels::active(&desired.spec, &desired.spec.labels);
    let of_subnet = [FIXED_SUBNET_IPV6_CIDR, FIXED_SUBNET_IPV6_POOL];
    let has_pool = FIXED_SUBNET_IPV6_POOL.given(labels).is_some();
    if !DUAL_STACK.is_on(labels) {
        return networks::refuse_if(
            labels,
            &[of_subnet, [POD_IPV6_CIDR, SERVICE_IPV6_CIDR]].concat(),
            (true, "dual_stack=true"),
        );
    }
    networks::refuse_if(
        labels,
        &of_subnet,
        (spec.fixed_network.is_some(), "a cluster without fixed_network"),
    )?;
    networks::refuse_if(
        labels,
        &[FIXED_SUBNET_IPV6_CIDR],
        (has_pool, "a cluster without fixed_subnet_ipv6_pool"),
    )?;
    // The controller manager exits with the first, and the pod network relies on the default of the second.
    let is_mask = |name: &str| {
        ["node-cidr-mask-size", "node-cidr-mask-size-ipv6"].contains(&name.replace('_', "-").as_str())
    };
    if let Some((name, _)) = options.controller_manager.iter().find(|(name, _)| is_mask(name)) {
        return Err(KUBECONTROLLER_OPTIONS
            .invalid(format_args!("without --{name} with dual_stack; use --node-cidr-mask-size-ipv4"))
            .into());
    }
    let own = (spec.fixed_network.is_none() && !has_pool)
        .then(|| FIXED_SUBNET_IPV6_CIDR.ipv6_cidr(labels))
        .transpose()?;
    Ok(labels::check_ipv6_ranges(labels, own)?)
}

pub(crate) async fn resolve(
    session: &Session,
    desired: &DesiredCluster,
    network: &Network,
) -> Result<Option<DualStack>, Error> {
    let labels = &desired.spec.labels;
    let (subnet, lacks_dhcp) = match (network, FIXED_SUBNET_IPV6_POOL.given(labels)) {
        _ if !labels::is_dual_stack(&desired.spec) => return Ok(None),
        (Network::Own { .. }, None) => {
            (Ipv6Subnet::Range(FIXED_SUBNET_IPV6_CIDR.ipv6_cidr(labels)?.to_string()), false)
        }
        (Network::Own { .. }, Some(pool)) => (
            Ipv6Subnet::Pool(networks::id(
                &networks::find(session, Collection::SUBNET_POOLS, "subnet pool", pool).await?,
            )),
            false,
        ),
        (Network::Existing { network, .. }, _) => {
            let subnets = Subnets::of(session, network).await.map_err(failed("the network's subnets"))?;
            let subnet = subnets.only_ipv6().map_err(Error::Refused)?;
            labels::check_ipv6_ranges(labels, subnet["cidr"].as_str().and_then(|range| range.parse().ok()))?;
            (Ipv6Subnet::Existing(networks::id(subnet)), subnet["enable_dhcp"] == false)
        }
    };
    let pods = POD_IPV6_CIDR.ipv6_cidr(labels)?.to_string();
    let services = SERVICE_IPV6_CIDR.ipv6_cidr(labels)?.to_string();
    Ok(Some(DualStack { subnet, pods, services, lacks_dhcp }))
}
