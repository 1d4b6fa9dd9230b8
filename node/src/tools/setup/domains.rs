//! Finds the domains that have tenants.

use input::percent::encoded;
use openstack_client::{Session, Target};
use serde::Deserialize;

use super::failed;
use crate::Error;

/// The description of the projects that Heat creates in its own domain.
const OF_HEAT: &str = "Heat stack user project";
/// The most domains whose projects are listed. A cloud with one for each customer may have thousands.
pub(super) const MAX_DOMAINS: usize = 200;

/// A domain or a project.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Entry {
    id: String,
    name: String,
    description: Option<String>,
    enabled: Option<bool>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct List {
    domains: Vec<Entry>,
    projects: Vec<Entry>,
}

/// The domains besides the default one.
#[derive(Debug, Default)]
pub(super) struct Domains {
    /// The names of those with tenants.
    pub(super) with_tenants: Vec<String>,
    /// The number of those that were not looked at.
    pub(super) unread: usize,
}

impl Domains {
    pub(super) async fn of(session: &Session) -> Result<Self, Error> {
        let mut all = session.get::<List>(Target::KEYSTONE, "/domains").await.map_err(failed)?.domains;
        all.retain(|domain| domain.id != "default" && domain.enabled != Some(false));
        all.sort_by(|left, right| left.name.cmp(&right.name));
        let mut found = Self { with_tenants: Vec::new(), unread: all.len().saturating_sub(MAX_DOMAINS) };
        for domain in all.into_iter().take(MAX_DOMAINS) {
            if has_tenants(session, &domain.id).await? {
                found.with_tenants.push(domain.name);
            }
        }
        Ok(found)
    }
}

async fn has_tenants(session: &Session, domain: &str) -> Result<bool, Error> {
    let path = format!("/projects?domain_id={}", encoded(domain));
    let is_tenant =
        |project: &Entry| project.enabled != Some(false) && project.description.as_deref() != Some(OF_HEAT);
    match session.get::<List>(Target::KEYSTONE, &path).await {
        Ok(list) => Ok(list.projects.iter().any(is_tenant)),
        // The list is too long to read.
        Err(openstack_client::Error::InvalidResponse { .. }) => Ok(true),
        Err(error) => Err(failed(error)),
    }
}
