//! Checks and resolves a cluster's IPv6 settings. IPv4 stays the primary family, and the only one of the API
//! and etcd.

use drivers_cloud::kubeadm::Options;
use drivers_core::{DesiredCluster, Error};
use drivers_engines::kubernetes::lenient;
use infrastructure::spec::{Ipv6Subnet, Network};
use labels::{
    DUAL_STACK, FIXED_SUBNET_IPV6_CIDR, FIXED_SUBNET_IPV6_POOL, KUBECONTROLLER_OPTIONS, POD_IPV6_CIDR,
    SERVICE_IPV6_CIDR,
};
use openstack_client::{Collection, Session, Subnets};

use super::networks::{self, Identified, Subnet, forbid};
use crate::{base::errors::failed, records::config::DualStack};

/// Fails if the cluster's labels contradict each other or its fields.
pub(crate) fn check(desired: &DesiredCluster, options: &Options) -> Result<(), Error> {
    let spec = &desired.spec;
    let labels = &labels::active(&desired.spec, &desired.spec.labels);
    let of_subnet = [FIXED_SUBNET_IPV6_CIDR, FIXED_SUBNET_IPV6_POOL];
    let has_pool = FIXED_SUBNET_IPV6_POOL.given(labels).is_some();
    if !DUAL_STACK.is_on(labels) {
        forbid(labels, &of_subnet, "dual_stack=true")?;
        return forbid(labels, &[POD_IPV6_CIDR, SERVICE_IPV6_CIDR], "dual_stack=true");
    }
    if spec.fixed_network.is_some() {
        forbid(labels, &of_subnet, "a cluster without fixed_network")?;
    }
    if has_pool {
        forbid(labels, &[FIXED_SUBNET_IPV6_CIDR], "a cluster without fixed_subnet_ipv6_pool")?;
    }
    // The controller manager exits with the first, and the pod network relies on the default of the second.
    let masks = ["node-cidr-mask-size", "node-cidr-mask-size-ipv6"];
    for (name, _) in &options.controller_manager {
        if masks.contains(&name.replace('_', "-").as_str()) {
            let expected = format!("without --{name} with dual_stack; use --node-cidr-mask-size-ipv4");
            return Err(KUBECONTROLLER_OPTIONS.invalid(expected).into());
        }
    }
    // Otherwise only the cloud knows the subnet's range.
    let has_own_range = spec.fixed_network.is_none() && !has_pool;
    let own_range = if has_own_range { Some(FIXED_SUBNET_IPV6_CIDR.ipv6_cidr(labels)?) } else { None };
    Ok(labels::check_ipv6_ranges(labels, own_range)?)
}

pub(crate) async fn resolve(
    session: &Session,
    desired: &DesiredCluster,
    network: &Network,
) -> Result<Option<DualStack>, Error> {
    if !labels::is_dual_stack(&desired.spec) {
        return Ok(None);
    }
    let labels = &desired.spec.labels;
    let mut lacks_dhcp = false;
    let subnet = if let Network::Existing { network, .. } = network {
        let subnets = Subnets::of(session, network).await.map_err(failed("the network's subnets"))?;
        let subnet: Subnet = lenient::read(subnets.only_ipv6().map_err(Error::Refused)?);
        labels::check_ipv6_ranges(labels, subnet.cidr.parse().ok())?;
        lacks_dhcp = subnet.lacks_dhcp();
        Ipv6Subnet::Existing(subnet.id)
    } else if let Some(ident) = FIXED_SUBNET_IPV6_POOL.given(labels) {
        let pool: Identified =
            networks::find(session, Collection::SUBNET_POOLS, "subnet pool", ident).await?;
        Ipv6Subnet::Pool(pool.id)
    } else {
        Ipv6Subnet::Range(FIXED_SUBNET_IPV6_CIDR.ipv6_cidr(labels)?.to_string())
    };
    let pods = POD_IPV6_CIDR.ipv6_cidr(labels)?.to_string();
    let services = SERVICE_IPV6_CIDR.ipv6_cidr(labels)?.to_string();
    Ok(Some(DualStack { subnet, pods, services, lacks_dhcp }))
}
