//! The options that the setup remembers in its directory, so that a later run needs none.

use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr},
    path::Path,
    str::FromStr,
};

use serde::{Deserialize, Serialize};

use super::usage;
use crate::Error;

pub(super) const FILE: &str = "setup.json";
/// The members' configuration, which is written after the CAs.
pub(super) const CONFIGURATION: &str = "etc/jeroboam.toml";
pub(super) const PEER_PORT: u16 = 9512;
pub(super) const AUTOSCALER_PORT: u16 = 9514;
const API_PORT: u16 = 9511;
const MAX_MEMBERS: usize = 9;

/// An `https` URL that ends in `/v1`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
#[serde(try_from = "String", into = "String")]
#[display("https://{}{}/v1", self.host, self.port.map(|port| format!(":{port}")).unwrap_or_default())]
pub(crate) struct ApiUrl {
    /// With brackets around an IPv6 address.
    pub(super) host: String,
    pub(super) port: Option<u16>,
}

impl ApiUrl {
    /// The host as a certificate names it.
    pub(super) fn name(&self) -> &str {
        self.host.trim_matches(['[', ']'])
    }

    /// The members' own port. They cannot open a privileged one, so that must be a load balancer's.
    pub(super) fn member_port(&self) -> u16 {
        self.port.filter(|port| *port >= 1024).unwrap_or(API_PORT)
    }
}

impl FromStr for ApiUrl {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let example = "must be a URL such as https://containers.example.org:9511/v1";
        let url = reqwest::Url::parse(text).map_err(|_| example)?;
        if url.scheme() == "http" {
            return Err("must be https, because nodes get their keys there; the setup creates a \
                        certificate if you have none");
        }
        let is_plain = url.username().is_empty()
            && url.password().is_none()
            && url.query().is_none()
            && url.fragment().is_none();
        let fits =
            url.scheme() == "https" && is_plain && ["", "/v1"].contains(&url.path().trim_end_matches('/'));
        let is_name =
            |host: &&str| host.chars().all(|char| char.is_ascii_alphanumeric() || ".-:[]".contains(char));
        if !fits {
            return Err(example);
        }
        let host = url.host_str().filter(is_name).ok_or(example)?;
        match url.port() {
            Some(0 | PEER_PORT | AUTOSCALER_PORT) => {
                Err("needs another port; the members use 9512 and 9514 for other protocols")
            }
            port => Ok(Self { host: host.to_owned(), port }),
        }
    }
}

impl TryFrom<String> for ApiUrl {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<ApiUrl> for String {
    fn from(url: ApiUrl) -> Self {
        url.to_string()
    }
}

/// The template's pod network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub(crate) enum NetworkDriver {
    Flannel,
    Calico,
    Cilium,
}

/// The options of one run, or of all runs so far.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Choices {
    /// Keystone's URL and the region.
    pub(crate) cloud: Option<String>,
    pub(crate) members: Vec<IpAddr>,
    pub(crate) api_url: Option<ApiUrl>,
    pub(crate) api_cidr: Option<String>,
    pub(crate) user: Option<String>,
    pub(crate) domains: Vec<String>,
    /// Its name or ID in Glance.
    pub(crate) image: Option<String>,
    pub(crate) flavor: Option<String>,
    pub(crate) external_network: Option<String>,
    pub(crate) dns_nameserver: Option<IpAddr>,
    /// Absent in the directory of an earlier release, which means flannel.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) network_driver: Option<NetworkDriver>,
    /// Whether the template has the cloud controller and Cinder CSI. Absent in the directory of an earlier
    /// release, which means no.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) cloud_addons: Option<bool>,
    /// The domain of the service user and its project, unless that is the default one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) user_domain: Option<String>,
}

/// The choices that every run needs.
#[derive(Debug)]
pub(super) struct Decisions {
    pub(super) members: Vec<IpAddr>,
    pub(super) api_url: ApiUrl,
    pub(super) api_cidr: String,
    pub(super) user: String,
    pub(super) domains: Vec<String>,
}

impl Choices {
    pub(super) fn read(directory: &Path) -> Result<Self, Error> {
        let path = directory.join(FILE);
        if path.try_exists().map_err(Error::system(path.display().to_string()))? {
            return serde_json::from_str(&input::read(&path).map_err(usage)?)
                .map_err(|error| usage(format!("{}: {error}", path.display())));
        }
        // A killed run may have left the temporary file of this one.
        let is_foreign = |entry: std::fs::DirEntry| !entry.file_name().to_string_lossy().starts_with(".tmp");
        if std::fs::read_dir(directory).into_iter().flatten().flatten().any(is_foreign) {
            let fix = if directory.join(CONFIGURATION).exists() {
                "restore it, or write {} into it and repeat the first run's options"
            } else {
                "name a new directory with --dir"
            };
            return Err(usage(format!("{} has files, but no {FILE}; {fix}", directory.display())));
        }
        Ok(Self::default())
    }

    /// Adds the options of this run. Those that are in the members' files cannot change.
    pub(super) fn merge(&self, given: &Self, directory: &Path) -> Result<Self, Error> {
        fn differs<T: PartialEq>(stored: Option<T>, given: Option<T>) -> bool {
            stored.zip(given).is_some_and(|(stored, given)| stored != given)
        }
        let is_first = self.cloud.is_none();
        // An operator may have replaced a lost file with an empty one.
        let is_new = is_first && !directory.join(CONFIGURATION).exists();
        let directory = directory.display();
        let conflicts = [
            (
                differs(self.cloud.as_ref(), given.cloud.as_ref()),
                format!(
                    "another cloud, {}; name a new one with --dir",
                    self.cloud.clone().unwrap_or_default()
                ),
            ),
            (
                differs(self.api_url.as_ref(), given.api_url.as_ref()),
                format!("another --api-url; change it in {FILE} and {CONFIGURATION} there"),
            ),
            (
                !is_first && given.api_cidr.is_some() && given.api_cidr != self.api_cidr,
                format!("another --api-cidr; change it in {CONFIGURATION} there"),
            ),
            (
                !is_first && differs(Some(self.user()), given.user.as_deref()),
                format!("the user {}", self.user()),
            ),
            (
                !is_first && given.user_domain.is_some() && given.user_domain != self.user_domain,
                "another --user-domain".to_owned(),
            ),
            (
                !is_first && !given.members.is_empty() && given.members != self.members,
                "other --members; change them in inventory.yml there".to_owned(),
            ),
        ];
        if let Some((_, reason)) = conflicts.iter().find(|(is_conflict, _)| *is_conflict) {
            return Err(usage(format!("the directory {directory} is for {reason}")));
        }
        let given = given.clone();
        let stored = self.clone();
        // An earlier release's clusters have flannel, and could not be upgraded to a template with another one.
        let default_network_driver = is_new.then_some(NetworkDriver::Calico);
        Ok(Self {
            cloud: given.cloud,
            members: if is_first { given.members } else { stored.members },
            api_url: given.api_url.or(stored.api_url),
            api_cidr: given.api_cidr.or(stored.api_cidr),
            user: if is_first { stored.user.or(given.user) } else { stored.user },
            domains: BTreeSet::from_iter(stored.domains.into_iter().chain(given.domains))
                .into_iter()
                .collect(),
            image: given.image.or(stored.image),
            flavor: given.flavor.or(stored.flavor),
            external_network: given.external_network.or(stored.external_network),
            dns_nameserver: given.dns_nameserver.or(stored.dns_nameserver),
            network_driver: given.network_driver.or(stored.network_driver).or(default_network_driver),
            // Nor can a running cluster get the cloud controller.
            cloud_addons: given.cloud_addons.or(stored.cloud_addons).or(is_new.then_some(true)),
            user_domain: stored.user_domain.or(given.user_domain),
        })
    }

    pub(super) fn network_driver(&self) -> NetworkDriver {
        self.network_driver.unwrap_or(NetworkDriver::Flannel)
    }

    fn user(&self) -> &str {
        self.user.as_deref().unwrap_or("jeroboam")
    }

    pub(super) fn decide(&self) -> Result<Decisions, Error> {
        let api_url = match &self.api_url {
            Some(url) if !self.members.is_empty() => url.clone(),
            _ => {
                return Err(usage(
                    "the first run needs --members and --api-url; a later one needs its --dir",
                ));
            }
        };
        let is_odd = |address: &IpAddr| address.is_unspecified() || address.is_multicast();
        if BTreeSet::from_iter(&self.members).len() < self.members.len()
            || self.members.len() > MAX_MEMBERS
            || self.members.iter().any(is_odd)
        {
            return Err(usage(format!(
                "--members must be the addresses of at most {MAX_MEMBERS} different hosts"
            )));
        }
        let user = self.user().to_owned();
        if !(1..=48).contains(&user.len())
            || !user.chars().all(|char| char.is_ascii_alphanumeric() || "-_.".contains(char))
        {
            return Err(usage("--user must have 1 to 48 letters, digits, dots, dashes or underscores"));
        }
        let api_cidr = self.api_cidr.clone().or_else(|| range_of(&self.members));
        let api_cidr = api_cidr.ok_or_else(|| {
            usage(
                "the members are not in one IPv4 /16; give the range from which they reach floating IPs \
                 with --api-cidr",
            )
        })?;
        Ok(Decisions {
            members: self.members.clone(),
            api_url,
            api_cidr,
            user,
            domains: self.domains.clone(),
        })
    }
}

/// Returns the members' /24, which leaves room for their successors, or the smallest wider range that has
/// them all.
fn range_of(members: &[IpAddr]) -> Option<String> {
    let bits =
        |address: &IpAddr| if let IpAddr::V4(address) = address { Some(address.to_bits()) } else { None };
    let all = members.iter().map(bits).collect::<Option<Vec<_>>>()?;
    let first = *all.first()?;
    let prefix = all.iter().map(|other| (first ^ other).leading_zeros()).fold(24, u32::min);
    (prefix >= 16).then(|| format!("{}/{prefix}", Ipv4Addr::from_bits(first & (u32::MAX << (32 - prefix)))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_members_range_is_never_wide() {
        let range =
            |list: &str| range_of(&Vec::from_iter(list.split(',').map(|address| address.parse().unwrap())));
        assert_eq!(range("192.0.2.11,192.0.2.12").as_deref(), Some("192.0.2.0/24"));
        assert_eq!(range("10.1.5.9,10.1.6.9").as_deref(), Some("10.1.4.0/22"));
        assert_eq!([range("10.1.0.1,10.2.0.1"), range("10.1.0.1,2001:db8::1")], [None, None]);
    }

    #[test]
    fn a_url_is_normalized_or_refused() {
        for (text, shown, port) in [
            ("https://Cloud.example:9521", "https://cloud.example:9521/v1", 9521),
            ("https://cloud.example:443/v1/", "https://cloud.example/v1", 9511),
            ("https://[2001:db8::1]:9511/v1", "https://[2001:db8::1]:9511/v1", 9511),
        ] {
            let url: ApiUrl = text.parse().unwrap();
            assert_eq!((url.to_string().as_str(), url.member_port()), (shown, port));
        }
        for text in [
            "http://a:9511",
            "a:9511",
            "https://a/v2",
            "https://u:p@a",
            "https://a?b",
            "https://a:9512",
            "https://a{b}",
            "",
        ] {
            assert!(text.parse::<ApiUrl>().is_err(), "{text}");
        }
    }
}
