//! Looks up one OpenStack resource and maps failures to API errors.

use model::{Class, cluster::skew::KubeVersion, lookup::Found};
use openstack_client::{Collection, Session, glance, neutron, nova};
use tokio::time::{Instant, timeout_at};

use super::neutron::{BalancerFlavor, FloatingIp, Network, parse_all};
use crate::{error::Error, rest::decode::fields::shortened};

/// An OpenStack service to query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Service {
    /// For key pairs, flavors and zones.
    Nova,
    /// For images.
    Glance,
    /// For networks, subnets, security groups, floating IPs and Octavia's flavors.
    Neutron,
}

impl std::str::FromStr for Service {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "nova" => Ok(Self::Nova),
            "glance" => Ok(Self::Glance),
            "neutron" => Ok(Self::Neutron),
            other => Err(format!("{other:?} is not nova, glance or neutron")),
        }
    }
}

/// A resource, by the id or name that the user gave.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reference<'a> {
    Image(&'a str),
    Flavor(&'a str),
    ExternalNetwork(&'a str),
    FixedNetwork(&'a str),
    FixedSubnet(&'a str),
    Keypair(&'a str),
    Zone(&'a str),
    ExtraNetwork(&'a str),
    SecurityGroup(&'a str),
    FreeFloatingIp(&'a str),
    BalancerFlavor(&'a str),
}

/// The result of a successful lookup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Resolved {
    /// The service is not configured or not in the catalog.
    Skipped,
    /// A resource whose properties do not matter.
    Exists,
    /// An image, with its version of Kubernetes if it states one.
    Image {
        id: String,
        distro: String,
        kube_version: Option<KubeVersion>,
        /// Whether its property `kube_version` is set, but is no version.
        has_odd_version: bool,
        has_keepalived: bool,
        lacks_cloud_init: bool,
    },
    /// A network, or a subnet with its address range.
    Network { id: String, range: Option<String> },
    /// An extra network, with its project unless it is shared.
    ExtraNetwork { id: String, private_to: Option<String> },
    /// A flavor with its root disk size in gigabytes, and its cores and megabytes of RAM.
    Flavor { id: String, disk: u64, cores: u64, ram_mb: u64 },
}

impl Resolved {
    pub(super) fn id(&self) -> Option<String> {
        match self {
            Self::Skipped | Self::Exists => None,
            Self::Image { id, .. }
            | Self::Network { id, .. }
            | Self::ExtraNetwork { id, .. }
            | Self::Flavor { id, .. } => Some(id.clone()),
        }
    }

    pub(super) const fn is_diskless(&self) -> bool {
        matches!(self, Self::Flavor { disk: 0, .. })
    }
}

impl Reference<'_> {
    pub(super) const fn service(&self) -> Service {
        match self {
            Self::Keypair(_) | Self::Flavor(_) | Self::Zone(_) => Service::Nova,
            Self::Image(_) => Service::Glance,
            Self::ExternalNetwork(_)
            | Self::FixedNetwork(_)
            | Self::FixedSubnet(_)
            | Self::ExtraNetwork(_)
            | Self::SecurityGroup(_)
            | Self::FreeFloatingIp(_)
            | Self::BalancerFlavor(_) => Service::Neutron,
        }
    }

    /// The resource type's name in messages.
    pub(super) const fn noun(&self) -> &'static str {
        match self {
            Self::Image(_) => "image",
            Self::Flavor(_) => "flavor",
            Self::ExternalNetwork(_) => "external network",
            Self::FixedNetwork(_) => "fixed network",
            Self::FixedSubnet(_) => "fixed subnet",
            Self::Keypair(_) => "keypair",
            Self::Zone(_) => "availability zone",
            Self::ExtraNetwork(_) => "extra network",
            Self::SecurityGroup(_) => "security group",
            Self::FreeFloatingIp(_) => "free floating IP",
            Self::BalancerFlavor(_) => "load balancer flavor",
        }
    }

    pub(super) const fn ident(&self) -> &str {
        match self {
            Self::Image(ident)
            | Self::Flavor(ident)
            | Self::ExternalNetwork(ident)
            | Self::FixedNetwork(ident)
            | Self::FixedSubnet(ident)
            | Self::Keypair(ident)
            | Self::Zone(ident)
            | Self::ExtraNetwork(ident)
            | Self::SecurityGroup(ident)
            | Self::FreeFloatingIp(ident)
            | Self::BalancerFlavor(ident) => ident,
        }
    }

    /// Looks the resource up.
    ///
    /// # Errors
    /// If it is missing, 404 for a key pair and 400 otherwise; 409 if ambiguous; 403 if forbidden; 503 if the
    /// service is unavailable.
    pub(super) async fn resolve(&self, session: &Session, until: Instant) -> Result<Resolved, Error> {
        let found = match timeout_at(until, self.find(session)).await {
            Ok(Ok(found)) => found,
            Ok(Err(openstack_client::Error::NoEndpoint { .. })) => return Ok(Resolved::Skipped),
            Ok(Err(error)) => return Err(self.lookup_error(&error)),
            Err(_) => return Err(Error::busy(format!("the {} could not be looked up in time", self.noun()))),
        };
        let missing = if matches!(self, Self::Keypair(_)) { Class::Missing } else { Class::Invalid };
        let resolved = found
            .required(self.noun(), shortened(self.ident()))
            .map_err(|refusal| Error::from(refusal).reclassify(Class::Missing, missing))?;
        resolved.ok_or_else(|| {
            Error::invalid(format!(
                "the image {} has no property os_distro; set it to the image's distribution in Glance",
                shortened(self.ident())
            ))
        })
    }

    /// Queries the service. A match is `None` if it is an image without `os_distro`.
    async fn find(&self, session: &Session) -> Result<Found<Option<Resolved>>, openstack_client::Error> {
        let there = |things: Vec<neutron::Resource>| {
            single(
                things.into_iter().map(|found| Some(Resolved::Network { id: found.id, range: found.cidr })),
            )
        };
        Ok(match self {
            Self::Keypair(name) => {
                nova::has_keypair(session, name).await?.then_some(Some(Resolved::Exists)).into()
            }
            Self::Flavor(ident) => {
                let Some(flavor) = nova::flavor(session, ident).await? else { return Ok(Found::Missing) };
                Found::One(Some(Resolved::Flavor {
                    id: flavor.id,
                    disk: flavor.disk,
                    cores: flavor.vcpus,
                    ram_mb: flavor.ram,
                }))
            }
            Self::Image(ident) => {
                let images = glance::images(session, ident).await?;
                single(images.into_iter().map(image))
            }
            Self::ExternalNetwork(ident) => there(neutron::external_networks(session, ident).await?),
            Self::FixedNetwork(ident) => there(neutron::networks(session, ident).await?),
            Self::ExtraNetwork(ident) => {
                let found = Collection::NETWORKS.named(session, ident).await?;
                single(parse_all(&found).into_iter().filter_map(extra_network).map(Some))
            }
            Self::FixedSubnet(ident) => there(neutron::subnets(session, ident).await?),
            Self::Zone(name) => exists(nova::zones(session).await?.iter().filter(|zone| zone == name)),
            Self::SecurityGroup(ident) => {
                exists(Collection::SECURITY_GROUPS.named(session, ident).await?.iter())
            }
            Self::FreeFloatingIp(address) => {
                let found = Collection::FLOATING_IPS.with(session, "floating_ip_address", address).await?;
                let floating_ips: Vec<FloatingIp> = parse_all(&found);
                exists(floating_ips.iter().filter(|floating_ip| floating_ip.port_id.is_none()))
            }
            Self::BalancerFlavor(ident) => match Collection::BALANCER_FLAVORS.named(session, ident).await {
                // Octavia may demand a role that only the driver's user has.
                Err(error) if error.status() == Some(403) => Found::One(Some(Resolved::Skipped)),
                found => {
                    let flavors: Vec<BalancerFlavor> = parse_all(&found?);
                    exists(flavors.iter().filter(|flavor| flavor.enabled != Some(false)))
                }
            },
        })
    }

    fn lookup_error(&self, error: &openstack_client::Error) -> Error {
        let words = format!("the {} could not be looked up: {error}", self.noun());
        match error {
            openstack_client::Error::Refused { status: 403, .. } => Error::forbidden(words),
            openstack_client::Error::Settings(_) => Error::internal(words),
            error if error.is_transient() => Error::busy(words),
            _ => Error::invalid(words),
        }
    }
}

/// Returns `None` for an image without `os_distro`.
fn image(image: glance::Image) -> Option<Resolved> {
    let kube_version = image.kube_version.as_deref().and_then(KubeVersion::parse);
    let has_odd_version = image.kube_version.is_some() && kube_version.is_none();
    let has_keepalived = image.has_keepalived();
    let lacks_cloud_init = image.lacks_cloud_init();
    let distro = image.os_distro.filter(|distro| !distro.is_empty())?;
    Some(Resolved::Image {
        id: image.id,
        distro,
        kube_version,
        has_odd_version,
        has_keepalived,
        lacks_cloud_init,
    })
}

fn extra_network(network: Network) -> Option<Resolved> {
    let private_to = if network.is_private() { network.project_id } else { None };
    Some(Resolved::ExtraNetwork { id: network.id?, private_to })
}

fn exists<T>(things: impl Iterator<Item = T>) -> Found<Option<Resolved>> {
    single(things.map(|_| Some(Resolved::Exists)))
}

fn single(things: impl Iterator<Item = Option<Resolved>>) -> Found<Option<Resolved>> {
    Found::among(things.collect(), |thing| thing.as_ref()?.id())
}
