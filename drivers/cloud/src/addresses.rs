//! Validates the addresses of a cluster before a member connects to them.
//!
//! A tenant chooses its subnets, and can edit a stack in its project. Only IP addresses are accepted, because
//! a name could resolve differently at connection time, and none that leads to the member itself or to a
//! metadata service.
//!
//! Scheme and port are not compared with the template: an upgrade changes the template but not the stack's
//! port, and the tenant chooses both.

use std::net::{IpAddr, SocketAddr};

use drivers_core::{Error, Provisioned};
use manifest::AddressPolicy;

/// The longest part of an address that an error repeats, in characters.
const MAX_EXCERPT: usize = 100;

/// Checks all addresses of a `source`, such as a stack. `api_cidr` is the members' network; if it is a
/// loopback range, the whole cloud is a test setup on this host, and its addresses are allowed.
pub fn check(source: &str, provisioned: &Provisioned, api_cidr: &str) -> Result<(), Error> {
    if let Some(address) = &provisioned.api_address {
        check_api(source, address, api_cidr)?;
    }
    for address in provisioned.master_addresses.iter().chain(&provisioned.node_addresses) {
        // A server that has no port yet has an empty address.
        if !address.is_empty() && !address.parse().is_ok_and(|ip| is_allowed(ip, api_cidr)) {
            return Err(invalid(source, "node address", address, "an IP address"));
        }
    }
    Ok(())
}

/// Checks the URL of a cluster's API alone.
pub fn check_api(source: &str, address: &str, api_cidr: &str) -> Result<(), Error> {
    if socket(address).is_some_and(|socket| socket.port() != 0 && is_allowed(socket.ip(), api_cidr)) {
        return Ok(());
    }
    Err(invalid(source, "api_address", address, "tcp://, http:// or https:// with an IP address and a port"))
}

fn is_allowed(ip: IpAddr, api_cidr: &str) -> bool {
    let loopback = api_cidr
        .split('/')
        .next()
        .and_then(|first| first.parse::<IpAddr>().ok())
        .is_some_and(|first| first.is_loopback());
    AddressPolicy::default().allows(ip) || (loopback && ip.is_loopback())
}

fn socket(address: &str) -> Option<SocketAddr> {
    ["tcp://", "http://", "https://"]
        .into_iter()
        .find_map(|scheme| address.strip_prefix(scheme))?
        .parse()
        .ok()
}

fn invalid(source: &str, output: &str, address: &str, expected: &str) -> Error {
    let shown: String = address.chars().take(MAX_EXCERPT).collect();
    Error::Refused(format!(
        "the {source}'s {output} {shown:?} is invalid: expected {expected}, and no loopback, link-local or \
         metadata address"
    ))
}
