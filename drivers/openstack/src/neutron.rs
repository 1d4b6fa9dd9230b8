//! Neutron's calls: which networks there are, and floating addresses that clusters leave behind.
//!
//! Nothing is made here. A cluster's network, router and security groups are part of its stack: Heat makes them once, and removes them in the order in
//! which nothing is in use any more.

use http::{Method, StatusCode};
use serde::Deserialize;

use crate::{
    error::Error,
    ident::{encoded, is_id, segment},
    page,
    removal::Removal,
    session::{Session, Target},
};

/// What is known of anything that Neutron keeps.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Thing {
    /// Its id.
    pub id: String,
    /// What whoever made it says of it.
    #[serde(default)]
    pub description: Option<String>,
}

/// Networks of this id or name which the session's project sees.
///
/// # Errors
/// Neutron does not say.
pub async fn networks(session: &Session, ident: &str) -> Result<Vec<Thing>, Error> {
    identified(session, "networks", ident, "").await
}

/// The same of networks that lead out of the cloud.
///
/// # Errors
/// Neutron does not say.
pub async fn external_networks(session: &Session, ident: &str) -> Result<Vec<Thing>, Error> {
    identified(session, "networks", ident, "&router:external=True").await
}

/// Subnets of this id or name which the session's project sees.
///
/// # Errors
/// Neutron does not say.
pub async fn subnets(session: &Session, ident: &str) -> Result<Vec<Thing>, Error> {
    identified(session, "subnets", ident, "").await
}

/// Removes the floating addresses of a port that the cloud provider of a Kubernetes cluster made: their descriptions end in words that name the
/// cluster. One that somebody brought stays.
pub(crate) async fn remove_addresses(session: &Session, port: &str, cluster: &str) -> Result<(), Error> {
    let ending = format!("from cluster {cluster}");
    let all = list(session, "floatingips", &format!("port_id={}", encoded(port))).await?;
    let made = all.iter().filter(|address| address.description.as_deref().is_some_and(|words| words.ends_with(&ending)));
    for id in made.filter_map(|address| segment(&address.id)) {
        let answer = session.ask(Target::NEUTRON, Method::DELETE, &format!("/floatingips/{id}"), None, &[]).await?;
        Removal::of(Target::NEUTRON, &answer, Removal::Gone, &[StatusCode::CONFLICT])?;
    }
    Ok(())
}

/// What looks like an id is one, if there is such a thing; otherwise it is a name.
async fn identified(session: &Session, kind: &str, ident: &str, further: &str) -> Result<Vec<Thing>, Error> {
    if is_id(ident) {
        let things = list(session, kind, &format!("id={ident}{further}")).await?;
        if !things.is_empty() {
            return Ok(things);
        }
    }
    list(session, kind, &format!("name={}{further}", encoded(ident))).await
}

async fn list(session: &Session, kind: &str, query: &str) -> Result<Vec<Thing>, Error> {
    page::all(session, Target::NEUTRON, &format!("/{kind}?{query}"), kind).await
}
