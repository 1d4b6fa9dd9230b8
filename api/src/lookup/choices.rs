//! Lists the resources that a form can offer. Each list is one request for one page, and is not cached, so
//! new ones show at once.

use openstack_client::Target;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::time::timeout_at;

use super::{Lookups, Requester, Service};
use crate::error::Error;

/// The most resources that are read for one list.
const ROWS_MAX: usize = 500;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Images,
    Flavors,
    Keypairs,
    ExternalNetworks,
    Networks,
    Subnets,
}

#[derive(Default, Serialize, JsonSchema)]
pub(crate) struct Choices {
    choices: Vec<Choice>,
    /// Whether the cloud has more resources than were read.
    is_truncated: bool,
}

#[derive(Serialize, JsonSchema)]
struct Choice {
    /// The name, or the ID if the name does not identify the resource.
    value: String,
    id: Option<String>,
    description: String,
    /// Of a flavor.
    cores: Option<u64>,
    ram_mb: Option<u64>,
}

/// Where the resources of a kind are listed.
struct Source {
    service: Service,
    path: String,
    /// The key of the list in the response.
    key: &'static str,
}

/// A listed resource of any kind.
#[derive(Default)]
struct Resource {
    id: Option<String>,
    name: Option<String>,
    /// Whether nodes cannot use it.
    is_unusable: bool,
    /// The facts that help to choose.
    facts: Vec<String>,
    cores: Option<u64>,
    ram_mb: Option<u64>,
}

#[derive(Deserialize)]
struct Image {
    id: Option<String>,
    name: Option<String>,
    status: Option<String>,
    os_distro: Option<String>,
    kube_version: Option<String>,
}

#[derive(Deserialize)]
struct Flavor {
    id: Option<String>,
    name: Option<String>,
    vcpus: Option<u64>,
    ram: Option<u64>,
    disk: Option<u64>,
    #[serde(rename = "OS-FLV-DISABLED:disabled")]
    disabled: Option<bool>,
}

#[derive(Deserialize)]
struct KeypairRow {
    keypair: Keypair,
}

#[derive(Deserialize)]
struct Keypair {
    name: Option<String>,
}

/// A network, or a subnet with its range.
#[derive(Deserialize)]
struct Network {
    id: Option<String>,
    name: Option<String>,
    cidr: Option<String>,
}

#[derive(Deserialize)]
struct Link {
    rel: String,
}

impl From<Image> for Resource {
    fn from(image: Image) -> Self {
        let distro = non_empty(image.os_distro);
        let is_active = non_empty(image.status).is_none_or(|status| status == "active");
        Self {
            is_unusable: distro.is_none() || !is_active,
            facts: distro.into_iter().chain(non_empty(image.kube_version)).collect(),
            ..Self::new(image.id, image.name)
        }
    }
}

impl From<Flavor> for Resource {
    fn from(flavor: Flavor) -> Self {
        let mut facts = Vec::new();
        for (size, unit) in [(flavor.vcpus, "vCPU"), (flavor.ram, "MB RAM"), (flavor.disk, "GB disk")] {
            if let Some(size) = size {
                facts.push(format!("{size} {unit}"));
            }
        }
        Self {
            is_unusable: flavor.disabled == Some(true),
            facts,
            cores: flavor.vcpus,
            ram_mb: flavor.ram,
            ..Self::new(flavor.id, flavor.name)
        }
    }
}

impl From<KeypairRow> for Resource {
    fn from(row: KeypairRow) -> Self {
        Self::new(None, row.keypair.name)
    }
}

impl From<Network> for Resource {
    fn from(network: Network) -> Self {
        Self { facts: Vec::from_iter(non_empty(network.cidr)), ..Self::new(network.id, network.name) }
    }
}

impl Resource {
    fn new(id: Option<String>, name: Option<String>) -> Self {
        Self { id: non_empty(id), name: non_empty(name), ..Self::default() }
    }

    /// Returns `None` if nodes cannot use the resource, or if nothing tells it from the others in `all`.
    fn choice(&self, all: &[Self]) -> Option<Choice> {
        if self.is_unusable {
            return None;
        }
        let is_unique = all.iter().filter(|other| other.name == self.name).count() == 1;
        let mut facts = self.facts.clone();
        let value = match &self.name {
            Some(name) if is_unique => name,
            Some(name) => {
                facts.insert(0, name.clone());
                self.id.as_ref()?
            }
            None => self.id.as_ref()?,
        };
        Some(Choice {
            value: value.clone(),
            id: self.id.clone(),
            description: facts.join(", "),
            cores: self.cores,
            ram_mb: self.ram_mb,
        })
    }
}

impl Kind {
    pub(crate) fn named(name: &str) -> Option<Self> {
        Some(match name {
            "images" => Self::Images,
            "flavors" => Self::Flavors,
            "keypairs" => Self::Keypairs,
            "external-networks" => Self::ExternalNetworks,
            "networks" => Self::Networks,
            "subnets" => Self::Subnets,
            _ => return None,
        })
    }

    fn source(self) -> Source {
        let limit = ROWS_MAX + 1;
        let (service, path, key) = match self {
            Self::Images => (Service::Glance, format!("/images?limit={limit}"), "images"),
            Self::Flavors => (Service::Nova, format!("/flavors/detail?limit={limit}"), "flavors"),
            // Nova's base microversion does not page them.
            Self::Keypairs => (Service::Nova, "/os-keypairs".to_owned(), "keypairs"),
            Self::ExternalNetworks => {
                (Service::Neutron, format!("/networks?router:external=True&limit={limit}"), "networks")
            }
            Self::Networks => (Service::Neutron, format!("/networks?limit={limit}"), "networks"),
            Self::Subnets => (Service::Neutron, format!("/subnets?limit={limit}"), "subnets"),
        };
        Source { service, path, key }
    }

    fn parse(self, row: &Value) -> Result<Resource, serde_json::Error> {
        Ok(match self {
            Self::Images => Image::deserialize(row)?.into(),
            Self::Flavors => Flavor::deserialize(row)?.into(),
            Self::Keypairs => KeypairRow::deserialize(row)?.into(),
            Self::ExternalNetworks | Self::Networks | Self::Subnets => Network::deserialize(row)?.into(),
        })
    }

    fn read(self, body: &Value, key: &str) -> Option<Choices> {
        let page = body.get(key)?.as_array()?;
        let resources: Vec<Resource> =
            page.iter().take(ROWS_MAX).filter_map(|row| self.parse(row).ok()).collect();
        let mut choices: Vec<Choice> =
            resources.iter().filter_map(|resource| resource.choice(&resources)).collect();
        choices.sort_by(|one, other| {
            (one.cores, one.ram_mb, &one.value).cmp(&(other.cores, other.ram_mb, &other.value))
        });
        // A service may have a lower limit. Glance then sets `next`, and the others add a link.
        let links = Vec::<Link>::deserialize(&body[format!("{key}_links")]).unwrap_or_default();
        let has_next = body["next"].is_string() || links.iter().any(|link| link.rel == "next");
        Some(Choices { choices, is_truncated: page.len() > ROWS_MAX || has_next })
    }
}

fn non_empty(text: Option<String>) -> Option<String> {
    text.filter(|text| !text.is_empty())
}

impl Lookups {
    /// Lists the caller's resources of a kind; none if their service is skipped.
    ///
    /// # Errors
    /// 502 if the service fails or refuses, and 503 if it is too slow.
    pub(crate) async fn choices(&self, requester: Requester<'_>, kind: Kind) -> Result<Choices, Error> {
        let Source { service, path, key } = kind.source();
        if !self.settings.services.contains(&service) {
            return Ok(Choices::default());
        }
        let target = match service {
            Service::Nova => Target::NOVA,
            Service::Glance => Target::GLANCE,
            Service::Neutron => Target::NEUTRON,
        };
        let _permit = self.permit(self.limit(requester)).await?;
        let session = self.session(requester).await?;
        let until = self.limit(requester);
        let failed = |reason: &str| Error::bad_gateway(format!("the {key} could not be listed: {reason}"));
        match timeout_at(until, session.get::<Value>(target, &path)).await {
            Ok(Ok(body)) => kind.read(&body, key).ok_or_else(|| failed("the response has no list")),
            Ok(Err(openstack_client::Error::NoEndpoint { .. })) => Ok(Choices::default()),
            Ok(Err(error)) => Err(failed(&error.to_string())),
            Err(_) => Err(Error::busy(format!("the {key} could not be listed in time"))),
        }
    }
}
