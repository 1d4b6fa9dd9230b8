//! Octavia (load balancer) calls: finds and deletes load balancers that clusters leave behind.
//!
//! Nothing is created here. Stacks create the masters' load balancers, and Kubernetes those of its services
//! and ingresses. The latter belong to no stack, have the cluster's name in their description, and must be
//! deleted before its network.

use http::{Method, StatusCode};
use input::percent::encoded;
use serde::Deserialize;

use crate::{
    error::Error,
    ident::segment,
    neutron, page,
    removal::Removal,
    session::{Session, Target},
};

const TARGET: Target = Target::OCTAVIA;

/// A load balancer.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Balancer {
    /// Its id.
    pub id: String,
    /// Its name.
    #[serde(default)]
    pub name: String,
    /// Its description.
    #[serde(default)]
    pub description: Option<String>,
    /// `ACTIVE`, `ERROR`, or `PENDING_…`, during which it is immutable.
    pub provisioning_status: String,
    /// The port of its VIP, which may have a floating IP.
    #[serde(default)]
    pub vip_port_id: Option<String>,
}

/// Lists the load balancers created by the cloud provider of the Kubernetes cluster with this name.
///
/// # Errors
/// Fails if the request to Octavia fails.
pub async fn of_cluster(session: &Session, cluster: &str) -> Result<Vec<Balancer>, Error> {
    let mut balancers = list(session, "").await?;
    balancers.retain(|balancer| {
        balancer.description.as_deref().is_some_and(|description| names_cluster(description, cluster))
    });
    Ok(balancers)
}

/// Lists the load balancers with exactly this description.
///
/// # Errors
/// Fails if the request to Octavia fails.
pub async fn described(session: &Session, description: &str) -> Result<Vec<Balancer>, Error> {
    let mut balancers = list(session, &format!("description={}", encoded(description))).await?;
    balancers.retain(|balancer| balancer.description.as_deref() == Some(description));
    Ok(balancers)
}

/// Whether a description ends with this cluster's name. The ingress controller appends the version of the
/// Ingress.
fn names_cluster(description: &str, cluster: &str) -> bool {
    description
        .rsplit_once(", version: ")
        .map_or(description, |(rest, _)| rest)
        .ends_with(&format!("from cluster {cluster}"))
}

/// Returns a load balancer by ID; `None` if it does not exist.
///
/// # Errors
/// Fails if the request to Octavia fails.
pub async fn show(session: &Session, id: &str) -> Result<Option<Balancer>, Error> {
    let Some(id) = segment(id) else { return Ok(None) };
    session.find(TARGET, &format!("/lbaas/loadbalancers/{id}"), "loadbalancer").await
}

/// Starts a cascading delete of a load balancer. One with another change pending (409) is [`Removal::InUse`].
///
/// # Errors
/// Fails if the request to Octavia fails.
pub async fn remove(session: &Session, id: &str) -> Result<Removal, Error> {
    let Some(id) = segment(id) else { return Ok(Removal::Gone) };
    let response = session
        .ask(TARGET, Method::DELETE, &format!("/lbaas/loadbalancers/{id}?cascade=true"), None, &[])
        .await?;
    Removal::of(TARGET, &response, Removal::Going, &[StatusCode::CONFLICT])
}

/// Starts deleting a load balancer created by a Kubernetes cluster's cloud provider. Its floating IPs go
/// first, because they can be found only through its port.
///
/// # Errors
/// Fails if a request to Octavia or Neutron fails.
pub async fn remove_of_cluster(
    session: &Session,
    cluster: &str,
    balancer: &Balancer,
) -> Result<Removal, Error> {
    if let Some(port) = &balancer.vip_port_id {
        neutron::remove_floating_ips(session, port, cluster).await?;
    }
    remove(session, &balancer.id).await
}

async fn list(session: &Session, query: &str) -> Result<Vec<Balancer>, Error> {
    page::all(session, TARGET, &format!("/lbaas/loadbalancers?{query}"), "loadbalancers").await
}
