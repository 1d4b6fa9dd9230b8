//! The service catalog of a token.

use serde::Deserialize;

/// The interface of an endpoint.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Interface {
    /// For end users.
    #[default]
    Public,
    /// For traffic between services.
    Internal,
    /// For administrators.
    Admin,
}

impl Interface {
    /// Returns the name used in the catalog.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Public => "public",
            Self::Internal => "internal",
            Self::Admin => "admin",
        }
    }
}

impl std::str::FromStr for Interface {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "public" | "publicURL" => Ok(Self::Public),
            "internal" | "internalURL" => Ok(Self::Internal),
            "admin" | "adminURL" => Ok(Self::Admin),
            other => Err(format!("{other} is not a valid interface; use public, internal or admin")),
        }
    }
}

/// The services and endpoints available to a token.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(transparent)]
pub struct Catalog(Vec<Service>);

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
struct Service {
    #[serde(rename = "type")]
    kind: String,
    #[serde(default)]
    endpoints: Vec<Endpoint>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
struct Endpoint {
    interface: String,
    #[serde(default)]
    region_id: Option<String>,
    #[serde(default)]
    region: Option<String>,
    url: String,
}

impl Catalog {
    /// Whether the catalog lists no service.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Drops all services but those of these types, to save memory with a large cloud.
    pub fn keep(&mut self, kinds: &[&str]) {
        self.0.retain(|service| kinds.contains(&service.kind.as_str()));
    }

    /// Returns the regions in which a service has an endpoint, sorted.
    pub fn regions(&self, kinds: &[&str], interface: Interface) -> Vec<&str> {
        let endpoints = self
            .0
            .iter()
            .filter(|service| kinds.contains(&service.kind.as_str()))
            .flat_map(|service| &service.endpoints);
        let regions = endpoints
            .filter(|found| found.interface == interface.as_str())
            .filter_map(|found| found.region_id.as_deref().or(found.region.as_deref()));
        std::collections::BTreeSet::from_iter(regions).into_iter().collect()
    }

    /// Returns the first matching endpoint, without a trailing slash. `kinds` are tried in order, because
    /// services were renamed over the years (`block-storage`, `volumev3`).
    pub fn endpoint(&self, kinds: &[&str], interface: Interface, region: Option<&str>) -> Option<&str> {
        kinds.iter().find_map(|kind| {
            let services = self.0.iter().filter(|service| service.kind == *kind);
            let mut endpoints = services.flat_map(|service| &service.endpoints);
            let fits = |endpoint: &&Endpoint| {
                let there = endpoint.region_id.as_deref().or(endpoint.region.as_deref());
                endpoint.interface == interface.as_str() && region.is_none_or(|region| there == Some(region))
            };
            endpoints.find(fits).map(|endpoint| endpoint.url.trim_end_matches('/'))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoint_is_selected_by_type_region_and_interface() {
        let catalog: Catalog = serde_json::from_str(
            r#"[{"type": "volumev3", "name": "cinder", "endpoints": [
                  {"interface": "public", "region_id": "One", "region": "One", "url": "http://a:8776/v3/"},
                  {"interface": "public", "region_id": "Two", "region": "Two", "url": "http://b:8776/v3"},
                  {"interface": "internal", "region_id": "One", "url": "http://c"}]},
                {"type": "empty"}]"#,
        )
        .unwrap();
        let kinds = ["block-storage", "volumev3"];
        assert_eq!(catalog.endpoint(&kinds, Interface::Public, None), Some("http://a:8776/v3"));
        assert_eq!(catalog.endpoint(&kinds, Interface::Public, Some("Two")), Some("http://b:8776/v3"));
        assert_eq!(catalog.endpoint(&kinds, Interface::Internal, Some("Two")), None);
        assert_eq!(catalog.endpoint(&["empty"], Interface::Public, None), None);
        let mut less = catalog.clone();
        less.keep(&kinds);
        assert_eq!(less.endpoint(&kinds, Interface::Public, None), Some("http://a:8776/v3"));
        less = catalog.clone();
        less.keep(&["empty"]);
        assert!(!less.is_empty() && less.endpoint(&kinds, Interface::Public, None).is_none());
    }
}
