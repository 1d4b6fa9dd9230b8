//! Octavia's calls: load balancers that clusters leave behind.
//!
//! None is made here: stacks make those of masters, and a Kubernetes cluster makes those of its services by itself. The latter are in no stack;
//! their descriptions end in words that name the cluster, and they have to go before its network can.

use http::{Method, StatusCode};
use serde::Deserialize;

use crate::{
    error::Error,
    ident::{encoded, segment},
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
    /// What whoever made it says of it.
    #[serde(default)]
    pub description: Option<String>,
    /// `ACTIVE`, `ERROR`, or on its way: `PENDING_…`, which takes no change.
    pub provisioning_status: String,
    /// The port of its address, to which a floating address may lead.
    #[serde(default)]
    pub vip_port_id: Option<String>,
    /// What it is marked with.
    #[serde(default)]
    pub tags: Vec<String>,
}

/// Load balancers that carry a tag, of those the session's project sees.
///
/// # Errors
/// Octavia does not say.
pub async fn tagged(session: &Session, tag: &str) -> Result<Vec<Balancer>, Error> {
    let mut balancers = list(session, &format!("tags={}", encoded(tag))).await?;
    // What is found here is removed: a server that does not know the filter must not make all of them the cluster's.
    balancers.retain(|balancer| balancer.tags.iter().any(|there| there == tag));
    Ok(balancers)
}

/// Load balancers that the cloud provider of a Kubernetes cluster made; it knows the cluster by this name.
///
/// # Errors
/// Octavia does not say.
pub async fn of_cluster(session: &Session, cluster: &str) -> Result<Vec<Balancer>, Error> {
    let ending = format!("from cluster {cluster}");
    let mut balancers = list(session, "").await?;
    balancers.retain(|balancer| balancer.description.as_deref().is_some_and(|words| words.ends_with(&ending)));
    Ok(balancers)
}

/// A load balancer by its id; `None`: there is none.
///
/// # Errors
/// Octavia does not say.
pub async fn show(session: &Session, id: &str) -> Result<Option<Balancer>, Error> {
    let Some(id) = segment(id) else { return Ok(None) };
    session.find(TARGET, &format!("/lbaas/loadbalancers/{id}"), "loadbalancer").await
}

/// Begins to remove a load balancer with all that is in it. While something else is being done to it (409) it is held.
///
/// # Errors
/// Octavia refuses, or does not say.
pub async fn remove(session: &Session, id: &str) -> Result<Removal, Error> {
    let Some(id) = segment(id) else { return Ok(Removal::Gone) };
    let answer = session.ask(TARGET, Method::DELETE, &format!("/lbaas/loadbalancers/{id}?cascade=true"), None, &[]).await?;
    Removal::of(TARGET, &answer, Removal::Going, &[StatusCode::CONFLICT])
}

/// Begins to remove a load balancer that the cloud provider of this Kubernetes cluster made. The floating addresses that were made for it go
/// before it: without its port nobody knows any more whose they were.
///
/// # Errors
/// Octavia or Neutron refuses, or does not say.
pub async fn remove_of_cluster(session: &Session, cluster: &str, balancer: &Balancer) -> Result<Removal, Error> {
    if let Some(port) = &balancer.vip_port_id {
        neutron::remove_addresses(session, port, cluster).await?;
    }
    remove(session, &balancer.id).await
}

async fn list(session: &Session, query: &str) -> Result<Vec<Balancer>, Error> {
    page::all(session, TARGET, &format!("/lbaas/loadbalancers?{query}"), "loadbalancers").await
}
