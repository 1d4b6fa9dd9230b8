//! The types of labels' values.
//!
//! Boot scripts paste some values into kubeadm's YAML and into file names, so those are checked against the characters that they may have.

use derive_more::Display;
use model::{
    cluster::{brake::MaxUnhealthy, skew::KubeVersion, window::Window},
    defaults,
    network::{self, Cidr},
};

/// Each one becomes a rule of a security group.
const MAX_CIDRS: usize = 50;
/// Four labels with options share Nova's user data.
const MAX_OPTIONS_BYTES: usize = 1_000;
const MAX_LINE_BYTES: usize = 500;

/// A command-line option, without its dashes.
pub type Flag = (String, String);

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
    #[display("one of {}", _0.join(", "))]
    Choice(&'static [&'static str]),
    #[display("an IPv4 CIDR with a prefix length from {_0} to {_1}, such as 10.100.0.0/16")]
    Network(u8, u8),
    #[display("1 to {MAX_CIDRS} IPv4 CIDRs, separated by commas")]
    Networks,
    #[display("options such as --name=value, without spaces or $ in values, in {MAX_OPTIONS_BYTES} bytes")]
    Options,
    #[display("names of admission plugins, separated by commas")]
    Plugins,
    #[display("a registry and an optional path, such as registry.example.org:5000/k8s/")]
    Registry,
    #[display("a Kubernetes version, such as v1.34.3")]
    Version,
    #[display("an hour or more in UTC, such as 02:00-05:00 or Sat-Sun 22:00-04:00")]
    Hours,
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
            Self::Choice(values) => values.contains(&text),
            Self::Network(min, max) => network::parse(text).is_some_and(|cidr| (min..=max).contains(&cidr.prefix_len())),
            Self::Networks => cidrs(text).is_some(),
            Self::Options => flags(text).is_some(),
            Self::Plugins => consists_of(text, ", "),
            Self::Registry => consists_of(text, ".:/_-"),
            Self::Version => KubeVersion::parse(text).is_some(),
            Self::Hours => Window::parse(text).is_some(),
            // The kubelet would expand `$(NAME)` in the API server's command.
            Self::Line => text.len() <= MAX_LINE_BYTES && !text.contains(|char: char| char.is_control() || char == '$'),
        }
    }
}

fn consists_of(text: &str, punctuation: &str) -> bool {
    text.chars().all(|character| character.is_ascii_alphanumeric() || punctuation.contains(character))
}

/// Parses [`Kind::Networks`].
pub fn cidrs(text: &str) -> Option<Vec<Cidr>> {
    let cidrs: Option<Vec<Cidr>> = text.split([',', ';', ' ']).filter(|part| !part.is_empty()).map(network::parse).collect();
    cidrs.filter(|cidrs| (1..=MAX_CIDRS).contains(&cidrs.len()))
}

/// Parses [`Kind::Options`]: `--name=value --name value --name`.
pub fn flags(text: &str) -> Option<Vec<Flag>> {
    // Heat would replace this placeholder with the node's index.
    let words = shlex::split(text).filter(|_| text.len() <= MAX_OPTIONS_BYTES && !text.contains("%index%"))?;
    let (mut words, mut flags) = (words.into_iter().peekable(), Vec::new());
    while let Some(word) = words.next() {
        let option = word.strip_prefix("--")?;
        let (name, value) = match option.split_once('=') {
            Some((name, value)) => (name, value.to_owned()),
            None => (option, words.next_if(|next| !next.starts_with("--")).unwrap_or_else(|| "true".to_owned())),
        };
        if name.is_empty() || !consists_of(name, "-_") || !consists_of(&value, "!%()*+,-./:;<=>?@[]^_{|}~") {
            return None;
        }
        flags.push((name.to_owned(), value));
    }
    Some(flags)
}
