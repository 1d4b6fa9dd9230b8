//! Neutron (network) calls: looks up networks and ports, and deletes floating IPs that clusters leave behind.
//!
//! Nothing is created here. A cluster's network, router and security groups belong to its Heat stack.

use http::{Method, StatusCode};
use input::percent::encoded;
use serde::Deserialize;

use crate::{
    error::Error,
    ident::{is_id, segment},
    page,
    removal::Removal,
    session::{Session, Target},
};

/// The fields common to Neutron resources.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Resource {
    /// Its id.
    pub id: String,
    /// Its description.
    #[serde(default)]
    pub description: Option<String>,
    /// The address range of a subnet.
    #[serde(default)]
    pub cidr: Option<String>,
}

/// A port.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Port {
    /// Its id.
    pub id: String,
    /// Its name, often empty.
    #[serde(default)]
    pub name: String,
    /// The kind of device that uses it, such as `compute:nova`; empty if there is none.
    #[serde(default)]
    pub device_owner: String,
    /// The ID of that device.
    #[serde(default)]
    pub device_id: String,
    /// The IDs of its security groups.
    #[serde(default)]
    pub security_groups: Vec<String>,
}

/// Lists the ports of a network.
///
/// # Errors
/// Fails if the request to Neutron fails.
pub async fn ports_of_network(session: &Session, network: &str) -> Result<Vec<Port>, Error> {
    page::all(session, Target::NEUTRON, &format!("/ports?network_id={}", encoded(network)), "ports").await
}

/// Lists the ports that have a security group.
///
/// # Errors
/// Fails if the request to Neutron fails.
pub async fn ports_of_security_group(session: &Session, group: &str) -> Result<Vec<Port>, Error> {
    let mut ports: Vec<Port> =
        page::all(session, Target::NEUTRON, &format!("/ports?security_groups={}", encoded(group)), "ports")
            .await?;
    // The filter is an extension, and is ignored without it.
    ports.retain(|port| port.security_groups.iter().any(|id| id == group));
    Ok(ports)
}

/// Returns the visible networks with this ID or name.
///
/// # Errors
/// Fails if the request to Neutron fails.
pub async fn networks(session: &Session, ident: &str) -> Result<Vec<Resource>, Error> {
    by_id_or_name(session, "networks", ident, "").await
}

/// Returns the visible external networks with this ID or name.
///
/// # Errors
/// Fails if the request to Neutron fails.
pub async fn external_networks(session: &Session, ident: &str) -> Result<Vec<Resource>, Error> {
    by_id_or_name(session, "networks", ident, "&router:external=True").await
}

/// Returns the visible subnets with this ID or name.
///
/// # Errors
/// Fails if the request to Neutron fails.
pub async fn subnets(session: &Session, ident: &str) -> Result<Vec<Resource>, Error> {
    by_id_or_name(session, "subnets", ident, "").await
}

/// Deletes the floating IPs of a port that a Kubernetes cluster's cloud provider created, recognized by the
/// cluster name at the end of their description. User-supplied floating IPs are kept.
pub(crate) async fn remove_floating_ips(session: &Session, port: &str, cluster: &str) -> Result<(), Error> {
    let ending = format!("from cluster {cluster}");
    let all = list(session, "floatingips", &format!("port_id={}", encoded(port))).await?;
    let made = all.iter().filter(|address| {
        address.description.as_deref().is_some_and(|description| description.ends_with(&ending))
    });
    for id in made.filter_map(|address| segment(&address.id)) {
        let response =
            session.ask(Target::NEUTRON, Method::DELETE, &format!("/floatingips/{id}"), None, &[]).await?;
        Removal::of(Target::NEUTRON, &response, Removal::Gone, &[StatusCode::CONFLICT])?;
    }
    Ok(())
}

/// Looks up by ID if `ident` has that form, and falls back to the name.
async fn by_id_or_name(
    session: &Session,
    kind: &str,
    ident: &str,
    filter: &str,
) -> Result<Vec<Resource>, Error> {
    if is_id(ident) {
        let found = list(session, kind, &format!("id={ident}{filter}")).await?;
        if !found.is_empty() {
            return Ok(found);
        }
    }
    list(session, kind, &format!("name={}{filter}", encoded(ident))).await
}

async fn list(session: &Session, kind: &str, query: &str) -> Result<Vec<Resource>, Error> {
    page::all(session, Target::NEUTRON, &format!("/{kind}?{query}"), kind).await
}
