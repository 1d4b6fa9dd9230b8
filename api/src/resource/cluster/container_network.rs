//! Checks the labels of a new cluster's container network. The engines read them, so no driver does.

use std::net::Ipv4Addr;

use labels::{CONTAINER_NETWORK, CONTAINER_NETWORK_CIDR};
use model::{
    driver::{Setting, Subject},
    network::{self, Cidr},
};

use super::driver;
use crate::{error::Error, rest::call::Call};

/// Docker's default bridge, and a swarm's gateway bridge and ingress network.
const DOCKERS_OWN: [&str; 3] = ["172.17.0.0/16", "172.18.0.0/16", "10.0.0.0/24"];

/// Fails with 400 if the range would hide the nodes, a name server or one of Docker's own networks.
pub(super) fn check(
    call: &Call<'_>,
    driver: &str,
    subject: Subject<'_>,
    fixed_subnet: Option<Cidr>,
) -> Result<(), Error> {
    let Some(driver) = driver::capabilities(call, driver) else { return Ok(()) };
    if !driver.honours(subject, Setting::Label(CONTAINER_NETWORK.name)) {
        return Ok(());
    }
    let labels = &subject.cluster.labels;
    let refuse = |invalid: labels::Invalid| Error::invalid(invalid.to_string());
    let is_on = CONTAINER_NETWORK.boolean(labels).map_err(refuse)?;
    let range = CONTAINER_NETWORK_CIDR.cidr(labels).map_err(refuse)?;
    if is_on != Some(true) {
        return Ok(());
    }
    let servers = subject.template.dns_nameserver.iter().flat_map(|list| list.split(','));
    let servers = servers.filter_map(|server| server.trim().parse::<Ipv4Addr>().ok()).map(Cidr::from);
    let in_use = DOCKERS_OWN
        .into_iter()
        .filter_map(network::parse)
        .chain(fixed_subnet)
        .chain(driver.own_subnet(subject))
        .chain(servers);
    for used in in_use {
        if network::overlap(used, range) {
            let wanted = format!("outside {used}, which the nodes use, not {range}");
            return Err(refuse(CONTAINER_NETWORK_CIDR.invalid(wanted)));
        }
    }
    Ok(())
}
