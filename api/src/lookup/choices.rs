//! Lists the resources that a form can offer. Each list is one request for one page, and is not cached, so
//! new ones show at once.

use openstack_client::Target;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;
use tokio::time::{Instant, timeout_at};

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

    /// Returns the service, the path, and the key of the list in the response.
    fn source(self) -> (Service, String, &'static str) {
        let limit = ROWS_MAX + 1;
        match self {
            Self::Images => (Service::Glance, format!("/images?limit={limit}"), "images"),
            Self::Flavors => (Service::Nova, format!("/flavors/detail?limit={limit}"), "flavors"),
            // Nova's base microversion does not page them.
            Self::Keypairs => (Service::Nova, "/os-keypairs".to_owned(), "keypairs"),
            Self::ExternalNetworks => {
                (Service::Neutron, format!("/networks?router:external=True&limit={limit}"), "networks")
            }
            Self::Networks => (Service::Neutron, format!("/networks?limit={limit}"), "networks"),
            Self::Subnets => (Service::Neutron, format!("/subnets?limit={limit}"), "subnets"),
        }
    }

    /// Returns the facts that help to choose, or `None` for a resource that nodes cannot use.
    fn facts(self, row: &Value) -> Option<Vec<String>> {
        let texts = |keys: &[&str]| {
            keys.iter().filter_map(|key| text(row, key)).map(str::to_owned).collect::<Vec<_>>()
        };
        match self {
            Self::Images => {
                let is_usable = text(row, "os_distro").is_some()
                    && text(row, "status").is_none_or(|status| status == "active");
                is_usable.then(|| texts(&["os_distro", "kube_version"]))
            }
            Self::Flavors => (row["OS-FLV-DISABLED:disabled"] != true).then(|| {
                let sizes = [("vcpus", "vCPU"), ("ram", "MB RAM"), ("disk", "GB disk")];
                sizes
                    .into_iter()
                    .filter_map(|(key, unit)| Some(format!("{} {unit}", row[key].as_u64()?)))
                    .collect()
            }),
            Self::Subnets => Some(texts(&["cidr"])),
            Self::Keypairs | Self::ExternalNetworks | Self::Networks => Some(Vec::new()),
        }
    }

    fn choice(self, row: &Value, all: &[&Value]) -> Option<Choice> {
        let id = text(row, "id");
        let name = text(row, "name");
        let mut facts = self.facts(row)?;
        let is_unique = all.iter().filter(|other| text(other, "name") == name).count() == 1;
        if let Some(name) = name.filter(|_| !is_unique) {
            facts.insert(0, name.to_owned());
        }
        Some(Choice {
            value: name.filter(|_| is_unique).or(id)?.to_owned(),
            id: id.map(str::to_owned),
            description: facts.join(", "),
            cores: row["vcpus"].as_u64(),
            ram_mb: row["ram"].as_u64(),
        })
    }

    fn read(self, body: &Value, key: &str) -> Option<Choices> {
        let page = body[key].as_array()?;
        let rows: Vec<&Value> = page
            .iter()
            .take(ROWS_MAX)
            .map(|row| if self == Self::Keypairs { &row["keypair"] } else { row })
            .collect();
        let mut choices: Vec<Choice> = rows.iter().filter_map(|row| self.choice(row, &rows)).collect();
        choices.sort_by(|one, other| {
            (one.cores, one.ram_mb, &one.value).cmp(&(other.cores, other.ram_mb, &other.value))
        });
        // A service may have a lower limit. Glance then sets `next`, and the others add a link.
        let has_link = body[format!("{key}_links")]
            .as_array()
            .is_some_and(|links| links.iter().any(|link| link["rel"] == "next"));
        Some(Choices { choices, is_truncated: page.len() > ROWS_MAX || has_link || body["next"].is_string() })
    }
}

fn text<'a>(row: &'a Value, key: &str) -> Option<&'a str> {
    row[key].as_str().filter(|text| !text.is_empty())
}

impl Lookups {
    /// Lists the caller's resources of a kind; none if their service is skipped.
    ///
    /// # Errors
    /// 502 if the service fails or refuses, and 503 if it is too slow.
    pub(crate) async fn choices(
        &self,
        (token, request_id, deadline): Requester<'_>,
        kind: Kind,
    ) -> Result<Choices, Error> {
        let (service, path, key) = kind.source();
        if !self.settings.services.contains(&service) {
            return Ok(Choices::default());
        }
        let target = match service {
            Service::Nova => Target::NOVA,
            Service::Glance => Target::GLANCE,
            Service::Neutron => Target::NEUTRON,
        };
        let until = deadline.min(Instant::now() + self.settings.wait);
        let _permit = self.permit(until).await?;
        let session = self.session((token, request_id, deadline), until).await?;
        let failed = |reason: &str| Error::bad_gateway(format!("the {key} could not be listed: {reason}"));
        match timeout_at(until, session.get::<Value>(target, &path)).await {
            Ok(Ok(body)) => kind.read(&body, key).ok_or_else(|| failed("the response has no list")),
            Ok(Err(openstack_client::Error::NoEndpoint { .. })) => Ok(Choices::default()),
            Ok(Err(error)) => Err(failed(&error.to_string())),
            Err(_) => Err(Error::busy(format!("the {key} could not be listed in time"))),
        }
    }
}
