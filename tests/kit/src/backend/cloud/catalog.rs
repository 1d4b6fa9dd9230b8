//! The services and their endpoints.

use serde_json::{Value, json};

use super::Cloud;

/// The cloud's region.
pub const REGION: &str = "RegionOne";

/// A service of the cloud.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "OpenStack's names")]
pub enum Service {
    Keystone,
    Heat,
    Nova,
    Cinder,
    Glance,
    Neutron,
    Octavia,
    Barbican,
}

impl Service {
    pub(super) const ALL: [Self; 8] = [
        Self::Keystone,
        Self::Heat,
        Self::Nova,
        Self::Cinder,
        Self::Glance,
        Self::Neutron,
        Self::Octavia,
        Self::Barbican,
    ];

    /// The type in the catalog, which is also the first segment of the service's paths.
    pub const fn kind(self) -> &'static str {
        match self {
            Self::Keystone => "identity",
            Self::Heat => "orchestration",
            Self::Nova => "compute",
            Self::Cinder => "block-storage",
            Self::Glance => "image",
            Self::Neutron => "network",
            Self::Octavia => "load-balancer",
            Self::Barbican => "key-manager",
        }
    }

    pub(super) const fn version(self) -> &'static str {
        match self {
            Self::Keystone | Self::Cinder => "v3",
            Self::Heat | Self::Barbican => "v1",
            Self::Nova => "v2.1",
            Self::Glance | Self::Octavia => "v2",
            Self::Neutron => "v2.0",
        }
    }

    /// As in real catalogs, some endpoints end in the version, some do not, and some in the project.
    fn endpoint_path(self, project: &str) -> String {
        let kind = self.kind();
        let version = self.version();
        match self {
            Self::Heat | Self::Cinder => format!("{kind}/{version}/{project}"),
            Self::Keystone | Self::Nova => format!("{kind}/{version}"),
            Self::Glance => format!("{kind}/{version}/"),
            Self::Neutron | Self::Octavia | Self::Barbican => kind.to_owned(),
        }
    }
}

/// An entry of the catalog.
#[derive(Clone, Copy, Debug)]
pub struct Endpoint {
    /// The service.
    pub service: Service,
    /// `public`, `internal` or `admin`.
    pub interface: &'static str,
    /// The region.
    pub region: &'static str,
    /// Otherwise, connections to it are refused.
    pub reachable: bool,
}

impl Endpoint {
    /// The working public endpoint of a service.
    pub const fn public(service: Service) -> Self {
        Self { service, interface: "public", region: REGION, reachable: true }
    }
}

pub(super) fn render(cloud: &Cloud, host: &str, project: &str) -> Value {
    let endpoint = |&Endpoint { service, interface, region, reachable }: &Endpoint| {
        let url = format!(
            "http://{}/{}",
            if reachable { host } else { "127.0.0.1:1" },
            service.endpoint_path(project)
        );
        json!({"interface": interface, "region": region, "region_id": region, "url": url})
    };
    let entry = |service: Service| {
        let endpoints: Vec<_> =
            cloud.catalog.iter().filter(|endpoint| endpoint.service == service).map(endpoint).collect();
        (!endpoints.is_empty()).then(|| json!({"type": service.kind(), "endpoints": endpoints}))
    };
    let swift = cloud.object_store.as_ref().map(|url| {
        json!({"type": "object-store", "endpoints": [{"interface": "public", "region_id": REGION, "url": url}]})
    });
    Service::ALL.into_iter().filter_map(entry).chain(swift).collect()
}
