//! The types of labels' values.
//!
//! Boot scripts paste some values into kubeadm's YAML and into file names, so those are checked against the
//! characters that they may have.

use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr},
    num::NonZeroU16,
};

use derive_more::Display;
use model::{
    cluster::{brake::MaxUnhealthy, skew::KubeVersion, window::Window},
    defaults,
    network::{self, Cidr, Ipv6Cidr},
    nodegroup::pace::Amount,
};

use crate::awake_hours::AwakeHours;

/// Each one becomes a rule of a security group.
const MAX_CIDRS: usize = 50;
/// Four labels with options share Nova's user data.
const MAX_OPTIONS_BYTES: usize = 1_000;
const MAX_LINE_BYTES: usize = 500;
const MAX_ITEMS: usize = 20;
const MAX_NAME_BYTES: usize = 253;

/// A command-line option, without its dashes.
pub type Flag = (String, String);

/// The option with which an API server asks a webhook, such as Keystone's, about tokens.
pub const TOKEN_WEBHOOK_FLAG: &str = "authentication-token-webhook-config-file";

/// The valid values of a label. Its text completes "must be".
#[derive(Clone, Copy, Debug, Display, PartialEq, Eq)]
#[expect(missing_docs, reason = "each variant has its text")]
pub enum Kind {
    #[display("a name")]
    Name,
    /// The add-on that uses it checks it, as it does the labels of an operator's catalog.
    #[display("a version or an image tag")]
    Tag,
    #[display("true or false")]
    Boolean,
    #[display("a non-negative integer")]
    Count,
    #[display("an integer from {_0} to {_1}")]
    Integer(u32, u32),
    #[display("a positive integer or a share from 1% to 100%")]
    Share,
    #[display("a non-negative integer or a share from 0% to 100%")]
    Amount,
    #[display("one of {}", _0.join(", "))]
    Choice(&'static [&'static str]),
    #[display("an IPv4 CIDR with a prefix length from {_0} to {_1}, such as 10.100.0.0/16")]
    Network(u8, u8),
    #[display("a global or unique local IPv6 CIDR with a prefix length {}", prefix_lengths(*_0, *_1))]
    Ipv6Network(u8, u8),
    #[display("1 to {MAX_CIDRS} IPv4 CIDRs, separated by commas")]
    Networks,
    #[display("none, or 1 to {MAX_CIDRS} IPv4 CIDRs, separated by commas")]
    NetworksOrNone,
    #[display("an IPv4 address")]
    Address,
    #[display("1 to {_0} different names, separated by commas or spaces")]
    Names(usize),
    #[display(
        "1 to {MAX_ITEMS} different lowercase DNS names or IP addresses, separated by commas or spaces"
    )]
    Hosts,
    #[display("amounts such as nvidia.com/gpu:2, separated by commas or spaces")]
    Resources,
    #[display("options such as --name=value, without spaces or $ in values, in {MAX_OPTIONS_BYTES} bytes")]
    Options,
    #[display("names of admission plugins, separated by commas")]
    Plugins,
    #[display("a registry and an optional path, such as registry.example.org:5000/k8s/")]
    Registry,
    #[display(
        "1 to {MAX_ITEMS} pairs of a registry and its mirror's URL, such as \
         docker.io=https://mirror.example.org, separated by commas or spaces; each registry once, with hosts \
         as lower-case names or IPv4 addresses, and without credentials"
    )]
    Mirrors,
    #[display("a Kubernetes version, such as v1.36.3")]
    Version,
    #[display("an hour or more in UTC, such as 02:00-05:00 or Sat-Sun 22:00-04:00")]
    Hours,
    #[display("always, never, or a period and its time zone, such as Mon-Fri 07:00-19:00 Europe/Berlin")]
    Schedule,
    #[display("one line of at most {MAX_LINE_BYTES} bytes, without $")]
    Line,
}

impl Kind {
    /// Whether the text is such a value.
    pub fn accepts(self, text: &str) -> bool {
        match self {
            Self::Name | Self::Tag => true,
            Self::Boolean => defaults::boolean(text).is_some(),
            Self::Count => text.parse::<u32>().is_ok(),
            Self::Integer(min, max) => text.parse().is_ok_and(|number| (min..=max).contains(&number)),
            Self::Share => MaxUnhealthy::parse(text).is_some(),
            Self::Amount => Amount::parse(text).is_some(),
            Self::Choice(values) => values.contains(&text),
            Self::Network(min, max) => {
                network::parse(text).is_some_and(|cidr| (min..=max).contains(&cidr.prefix_len()))
            }
            Self::Ipv6Network(min, max) => {
                ipv6_cidr(text).is_some_and(|cidr| (min..=max).contains(&cidr.prefix_len()))
            }
            Self::Networks => cidrs(text).is_some(),
            Self::NetworksOrNone => text == "none" || cidrs(text).is_some(),
            Self::Address => text.parse::<Ipv4Addr>().is_ok(),
            Self::Names(max) => is_list(text, max, |name| (!name.contains(char::is_control)).then_some(name)),
            Self::Hosts => is_list(text, MAX_ITEMS, |host| {
                (host.parse::<IpAddr>().is_ok() || is_dns_name(host.strip_prefix("*.").unwrap_or(host)))
                    .then_some(host)
            }),
            Self::Resources => is_list(text, MAX_ITEMS, |item| Some(resource(item)?.0)),
            Self::Options => flags(text).is_some(),
            Self::Plugins => consists_of(text, ", "),
            Self::Registry => consists_of(text, ".:/_-"),
            Self::Mirrors => is_list(text, MAX_ITEMS, |item| Some(Mirror::parse(item)?.registry)),
            Self::Version => KubeVersion::parse(text).is_some(),
            Self::Hours => Window::parse(text).is_some(),
            Self::Schedule => AwakeHours::read(text).is_ok(),
            // The kubelet would expand `$(NAME)` in the API server's command.
            Self::Line => {
                text.len() <= MAX_LINE_BYTES && !text.contains(|char: char| char.is_control() || char == '$')
            }
        }
    }

    /// Returns the position, from 1, of the item that makes a list of several invalid.
    pub(crate) fn first_invalid_item(self, text: &str) -> Option<usize> {
        let all = items(text);
        let is_list = matches!(self, Self::Names(_) | Self::Hosts | Self::Resources | Self::Mirrors);
        if !is_list || all.len() < 2 {
            return None;
        }
        // Each item is checked with those before it, because it may repeat one of them.
        let mut beginning = String::new();
        let index = all.iter().position(|item| {
            beginning.extend([item, ","]);
            !self.accepts(&beginning)
        });
        index.map(|index| index + 1)
    }
}

fn consists_of(text: &str, punctuation: &str) -> bool {
    text.chars().all(|character| character.is_ascii_alphanumeric() || punctuation.contains(character))
}

/// Splits a list. With commas, its items may have spaces.
pub(crate) fn items(text: &str) -> Vec<&str> {
    text.split(if text.contains(',') { ',' } else { ' ' })
        .map(str::trim)
        .filter(|item| !item.is_empty())
        .collect()
}

/// `key` returns the part of a valid item that must be unique.
fn is_list(text: &str, max: usize, key: fn(&str) -> Option<&str>) -> bool {
    let all = items(text);
    let keys = BTreeSet::from_iter(
        all.iter().filter(|item| item.len() <= MAX_NAME_BYTES).filter_map(|item| key(item)),
    );
    (1..=max).contains(&all.len()) && keys.len() == all.len()
}

/// kubeadm refuses all others.
fn is_dns_name(text: &str) -> bool {
    let is_part = |part: &str| {
        (1..=63).contains(&part.len()) && consists_of(part, "-") && part.trim_matches('-') == part
    };
    text.split('.').all(is_part) && !text.contains(char::is_uppercase)
}

/// Parses an item of [`Kind::Resources`]. Kubernetes requires a domain in the name of an extended resource.
pub fn resource(item: &str) -> Option<(&str, u32)> {
    let (name, amount) = item.split_once([':', '='])?;
    let (domain, rest) = name.split_once('/')?;
    (is_dns_name(domain) && !rest.is_empty() && consists_of(rest, "-_."))
        .then_some((name, amount.parse().ok()?))
}

/// An item of [`Kind::Mirrors`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mirror<'a> {
    /// The host and optional port with which images' names start.
    pub registry: &'a str,
    /// The mirror's `https` or `http` URL, without a final slash.
    pub url: &'a str,
}

impl<'a> Mirror<'a> {
    /// Parses `REGISTRY=URL`. The registry becomes the name of a directory on the nodes, and tenants can read
    /// the URL there, so it has no credentials.
    pub fn parse(item: &'a str) -> Option<Self> {
        let (registry, url) = item.split_once('=')?;
        let url = url.trim_end_matches('/');
        let location = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://"))?;
        let (host, path) = location.split_once('/').unwrap_or((location, ""));
        let is_valid = is_host(registry) && is_host(host) && consists_of(path, "/._-");
        is_valid.then_some(Self { registry, url })
    }
}

/// Whether the text is a DNS name or an IPv4 address, with an optional port.
fn is_host(text: &str) -> bool {
    match text.split_once(':') {
        Some((name, port)) => {
            is_dns_name(name) && consists_of(port, "") && port.parse::<NonZeroU16>().is_ok()
        }
        None => is_dns_name(text),
    }
}

/// Parses [`Kind::Ipv6Network`].
pub(crate) fn ipv6_cidr(text: &str) -> Option<Ipv6Cidr> {
    let cidr = text.parse::<Ipv6Cidr>().ok()?.trunc();
    (cidr.addr().is_unique_local() || (0x2000..0x4000).contains(&cidr.addr().segments()[0])).then_some(cidr)
}

/// Parses [`Kind::Networks`].
pub fn cidrs(text: &str) -> Option<Vec<Cidr>> {
    let cidrs: Option<Vec<Cidr>> =
        text.split([',', ';', ' ']).filter(|part| !part.is_empty()).map(network::parse).collect();
    cidrs.filter(|cidrs| (1..=MAX_CIDRS).contains(&cidrs.len()))
}

fn prefix_lengths(min: u8, max: u8) -> String {
    if min == max { format!("of {min}") } else { format!("from {min} to {max}") }
}

/// Parses [`Kind::Options`]: `--name=value --name value --name`.
pub fn flags(text: &str) -> Option<Vec<Flag>> {
    // Heat would replace this placeholder with the node's index.
    if text.contains("%index%") || text.len() > MAX_OPTIONS_BYTES {
        return None;
    }
    let mut words = shlex::split(text)?.into_iter().peekable();
    let mut flags = Vec::new();
    while let Some(word) = words.next() {
        let option = word.strip_prefix("--")?;
        let (name, value) = match option.split_once('=') {
            Some((name, value)) => (name, value.to_owned()),
            None => {
                (option, words.next_if(|next| !next.starts_with("--")).unwrap_or_else(|| "true".to_owned()))
            }
        };
        if name.is_empty() || !consists_of(name, "-_") || !consists_of(&value, "!%()*+,-./:;<=>?@[]^_{|}~") {
            return None;
        }
        flags.push((name.to_owned(), value));
    }
    Some(flags)
}
