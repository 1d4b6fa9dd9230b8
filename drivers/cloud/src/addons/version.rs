//! Versions of charts, and tables by the minor version of Kubernetes.

use std::collections::BTreeMap;

/// A chart's version, such as `v3.31.7`, or the newest of a series, such as `2.35.x`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ChartVersion {
    pub(super) major: u32,
    pub(super) minor: u32,
    /// A series counts as newer than each of its releases, because any of them may be installed.
    patch: u32,
}

impl ChartVersion {
    /// Drops a suffix such as `-rc.1`.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let release = text.strip_prefix('v').unwrap_or(text).split(['-', '+']).next()?;
        let mut numbers = release.splitn(3, '.');
        let major = numbers.next()?.parse().ok()?;
        let minor = numbers.next()?.parse().ok()?;
        let patch = match numbers.next() {
            None | Some("x" | "X") => u32::MAX,
            Some(number) => number.parse().ok()?,
        };
        Some(Self { major, minor, patch })
    }

    /// Whether it belongs to the series of `other` or a later one.
    pub(super) fn reaches_series_of(self, other: Self) -> bool {
        (self.major, self.minor) >= (other.major, other.minor)
    }

    /// Whether the two are at most one minor version apart. Nothing tells the last series of a major version,
    /// so none counts as next to another major version.
    pub(super) fn is_next_to(self, other: Self) -> bool {
        self.major == other.major && self.minor.abs_diff(other.minor) <= 1
    }
}

/// Whether both are versions, and the first is the lower one.
pub(super) fn is_lower(version: &str, other: &str) -> bool {
    let Some(version) = ChartVersion::parse(version) else { return false };
    ChartVersion::parse(other).is_some_and(|other| version < other)
}

/// Whether both are versions, and more than one minor version apart.
pub(super) fn are_far_apart(version: &str, other: &str) -> bool {
    let Some(version) = ChartVersion::parse(version) else { return false };
    ChartVersion::parse(other).is_some_and(|other| !version.is_next_to(other))
}

/// Returns the 34 of `v1.34` or `v1.34.3`.
fn kubernetes_minor(version: &str) -> Option<u32> {
    version.trim_start_matches('v').strip_prefix("1.")?.split('.').next()?.parse().ok()
}

/// An entry of a table whose keys are minor versions of Kubernetes.
pub(super) struct Entry<'a, T> {
    pub(super) value: &'a T,
    /// False if it is the entry of a lower minor version.
    pub(super) is_exact: bool,
}

/// Returns the entry for this version of Kubernetes, or else the nearest lower one.
pub(super) fn entry_for<'a, T>(table: &'a BTreeMap<String, T>, kubernetes: &str) -> Option<Entry<'a, T>> {
    let wanted = kubernetes_minor(kubernetes)?;
    let entries = table.iter().filter_map(|(key, value)| Some((kubernetes_minor(key)?, value)));
    let (minor, value) = entries.filter(|(minor, _)| *minor <= wanted).max_by_key(|(minor, _)| *minor)?;
    Some(Entry { value, is_exact: minor == wanted })
}
