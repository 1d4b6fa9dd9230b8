//! The parts of a label's declaration, and the reading of its value.

use std::{collections::BTreeMap, fmt};

use derive_more::Display;
use model::{
    cluster::{ClusterSpec, window::Window},
    defaults,
    driver::Subject,
    network::{self, Cidr, Ipv6Cidr},
};

use crate::{
    awake_hours::AwakeHours,
    kind::{Kind, ipv6_cidr, items},
};

/// The labels of a cluster, template or node group.
pub type Labels = BTreeMap<String, String>;

/// Returns a label's text. An empty one counts as not set, because forms send those.
pub fn get<'a>(labels: &'a Labels, name: &str) -> Option<&'a str> {
    labels.get(name).map(|value| value.trim()).filter(|value| !value.is_empty())
}

/// The message for a label's invalid value.
#[derive(Debug, Display)]
pub struct Invalid(String);

/// The declaration of a label.
#[derive(Clone, Copy, Debug)]
pub struct Label {
    /// Its key.
    pub name: &'static str,
    /// Its effect, for users.
    pub summary: &'static str,
    /// Its valid values.
    pub kind: Kind,
    /// Its value if it is not set.
    pub default: Option<&'static str>,
    /// The drivers that honour it.
    pub drivers: Drivers,
    /// A further requirement for it to have an effect.
    pub condition: Option<Condition>,
    /// The result of changing it in a running cluster.
    pub change: Change,
    /// Whether a node group can have another value than its cluster.
    pub is_per_group: bool,
    /// Whether the API validates it for all drivers, and in templates. Otherwise the drivers that honour it
    /// do.
    pub is_always_checked: bool,
    /// The response where it has no effect.
    pub if_ignored: IfIgnored,
    /// The cluster version that has introduced it, if older clusters may have it without an effect.
    pub since: u32,
    /// The cluster version of the release that has taken its name from the users, if that is not `since`.
    pub reserved: u32,
}

/// A requirement in words, and its test.
pub type Condition = (&'static str, fn(Subject<'_>) -> bool);

/// A set of drivers and COEs.
#[derive(Clone, Copy, Debug, Display)]
#[expect(missing_docs, reason = "each variant has its text")]
pub enum Drivers {
    #[display("all drivers")]
    All,
    #[display("`openstack`, `heat`; `local` for `swarm-mode` and `kubernetes`")]
    WithNodes,
    #[display("`openstack`, `heat`")]
    Cloud,
    #[display("`openstack`, `heat` for `kubernetes`")]
    CloudKubernetes,
    #[display("`openstack`")]
    OpenStack,
    #[display("`heat` for `swarm` and `swarm-mode`; `local` for `swarm-mode`")]
    DockerNodes,
    #[display("`attach`, `marathon`")]
    External,
}

impl Drivers {
    pub(crate) fn include(self, driver: &str, coe: &str) -> bool {
        matches!(
            (self, driver, coe),
            (Self::All, ..)
                | (Self::WithNodes, "local", "swarm-mode" | "kubernetes")
                | (Self::WithNodes | Self::Cloud, "openstack" | "heat", _)
                | (Self::CloudKubernetes, "openstack" | "heat", "kubernetes")
                | (Self::OpenStack, "openstack", _)
                | (Self::DockerNodes, "heat", "swarm" | "swarm-mode")
                | (Self::DockerNodes, "local", "swarm-mode")
                | (Self::External, "attach" | "marathon", _)
        )
    }
}

/// The result of changing a label. One that replaces nodes is part of the digests that ledgers store, so it
/// must keep its variant.
#[derive(Clone, Copy, Debug, Display, PartialEq, Eq)]
#[expect(missing_docs, reason = "each variant has its text")]
pub enum Change {
    #[display("replaces no node")]
    Live,
    #[display("replaces the group's nodes")]
    Group,
    #[display("replaces the group's workers")]
    Workers,
    #[display("replaces the nodes that must move")]
    Zones,
    #[display("replaces the masters")]
    Masters,
    #[display("replaces all nodes")]
    AllNodes,
    #[display("is refused")]
    Fixed,
    #[display("is refused, unless the range stays the same")]
    FixedRange,
    #[display("is refused; {_0} instead")]
    Elsewhere(&'static str),
}

/// The response to a label that has no effect on a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IfIgnored {
    /// A warning event names it.
    Warn,
    /// 400, because it restricts access.
    Refuse,
    /// None, because released versions treat it as the user's own label there.
    Accept,
}

impl Label {
    /// Whether the cluster is older than the label. A change can adopt the newer labels, except those that
    /// only a creation reads.
    pub fn is_dormant(&self, cluster: &ClusterSpec) -> bool {
        let version =
            if self.change == Change::Fixed { cluster.created_version } else { cluster.label_version };
        self.since > version
    }

    /// Returns the cluster version before which its name was the user's own; 0 if it never was.
    pub fn reserved_at(&self) -> u32 {
        self.since.max(self.reserved)
    }

    /// Whether the cluster knows the label, and meets its condition.
    pub fn applies(&self, subject: Subject<'_>) -> bool {
        !self.is_dormant(subject.cluster) && self.condition.is_none_or(|(_, is_met)| is_met(subject))
    }

    /// Returns its text if it is set, valid or not.
    pub fn given<'a>(&self, labels: &'a Labels) -> Option<&'a str> {
        get(labels, self.name)
    }

    /// Returns its valid text, or its default.
    pub fn text<'a>(&self, labels: &'a Labels) -> Result<Option<&'a str>, Invalid> {
        let Some(text) = self.given(labels).or(self.default) else { return Ok(None) };
        if self.kind == Kind::Hours {
            Window::read(text).map_err(|expected| self.invalid(expected))?;
        }
        if self.kind == Kind::Schedule {
            AwakeHours::read(text).map_err(|expected| self.invalid(expected))?;
        }
        if self.kind.accepts(text) {
            return Ok(Some(text));
        }
        // The item is not quoted, because a URL may have a password.
        Err(match self.kind.first_invalid_item(text) {
            Some(position) => self.invalid(format_args!("{}; check item {position}", self.kind)),
            None => self.invalid(self.kind),
        })
    }

    /// Reads a CIDR, which must be set or have a default.
    pub fn cidr(&self, labels: &Labels) -> Result<Cidr, Invalid> {
        self.text(labels)?.and_then(network::parse).ok_or_else(|| self.invalid(self.kind))
    }

    /// Reads an IPv6 CIDR, which must be set or have a default.
    pub fn ipv6_cidr(&self, labels: &Labels) -> Result<Ipv6Cidr, Invalid> {
        self.text(labels)?.and_then(ipv6_cidr).ok_or_else(|| self.invalid(self.kind))
    }

    /// Reads a number, which must be set or have a default.
    pub fn number(&self, labels: &Labels) -> Result<u32, Invalid> {
        self.text(labels)?.and_then(|text| text.parse().ok()).ok_or_else(|| self.invalid(self.kind))
    }

    /// Reads a list, which is empty if the label is not set.
    pub fn list<'a>(&self, labels: &'a Labels) -> Result<Vec<&'a str>, Invalid> {
        Ok(self.text(labels)?.map(items).unwrap_or_default())
    }

    /// Reads a boolean.
    pub fn boolean(&self, labels: &Labels) -> Result<Option<bool>, Invalid> {
        Ok(self.text(labels)?.and_then(defaults::boolean))
    }

    /// Whether it is valid and true.
    pub fn is_on(&self, labels: &Labels) -> bool {
        matches!(self.boolean(labels), Ok(Some(true)))
    }

    /// Whether a cluster has it on, by its label or else by the operator's default.
    pub fn is_on_in(&self, cluster: &ClusterSpec) -> bool {
        match self.given(&cluster.labels) {
            Some(_) => self.is_on(&cluster.labels),
            None => cluster.is_enabled_by_default(self.name),
        }
    }

    /// Returns the error for a value that is not as `expected`.
    pub fn invalid(&self, expected: impl fmt::Display) -> Invalid {
        Invalid(format!("label {} must be {expected}", self.name))
    }
}
