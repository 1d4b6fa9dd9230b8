//! Derives the manifest that masters get from a [`Plan`], their version of Kubernetes, and the manifest in
//! effect.
//!
//! # Invariants
//! * A chart goes to a lower version only if its label says so.
//! * The pod network's version changes only in an upgrade or by its label, and by one minor version at most.
//! * Deriving again on the same occasion changes nothing, so an interrupted step can be repeated.
//!
//! A tenant can edit the manifest in effect. Only versions are taken from it, and only plain words.

use std::collections::BTreeMap;

use drivers_core::Error;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::{
    Plan,
    catalog::{CrdChart, DEFAULT},
    values,
    version::{self, ChartVersion},
};

/// The part of an add-on's plan that its line of the manifest does not show.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Rules {
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_network: bool,
    /// The label that has chosen the chart's version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) chosen_by: Option<String>,
    /// Like [`Plan::versions`], for a pod network. A release without these rules must not move it.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) versions: BTreeMap<String, String>,
    /// Values that are merged over the line's, by minor version of Kubernetes.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) values: BTreeMap<String, Map<String, Value>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) crd_chart: Option<CrdChart>,
}

/// The end of an operation, at which a manifest is published.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Occasion<'a> {
    /// A change of settings.
    Change,
    /// It has the operation's ID.
    Upgrade(&'a str),
    /// A restore must not fail because the labels have moved on since its snapshot.
    Restore,
}

/// The fields of an `addon` line that the rules read or replace.
pub(super) struct Release<'a> {
    name: &'a str,
    /// The line up to and including the chart.
    head: String,
    chart: &'a str,
    version: &'a str,
    pub(super) values: &'a str,
}

impl<'a> Release<'a> {
    /// Returns `None` for other lines, and for an add-on that is unavailable.
    pub(super) fn parse(line: &'a str) -> Option<Self> {
        let fields = Vec::from_iter(line.splitn(9, ' '));
        let ["addon", name, _, _, _, _, chart, version, values] = fields[..] else { return None };
        let head = fields[..7].join(" ");
        values::is_word(version).then_some(Self { name, head, chart, version, values })
    }

    /// Returns the version that the same chart has under this name in a manifest.
    fn version_in<'m>(&self, manifest: &'m str) -> Option<&'m str> {
        let installed = manifest.lines().filter_map(Release::parse).find(|other| other.name == self.name)?;
        (installed.chart == self.chart).then_some(installed.version)
    }
}

impl Plan {
    /// Returns the manifest for the first master of a cluster with this version of Kubernetes, such as
    /// `v1.36.3`. An empty version selects the catalog's defaults.
    pub fn manifest_for(&self, kubernetes: &str) -> String {
        self.manifest_beside("", kubernetes)
    }

    /// Returns the manifest for a master that boots while `in_effect` is installed.
    pub fn manifest_beside(&self, in_effect: &str, kubernetes: &str) -> String {
        self.derive(in_effect, kubernetes, None)
    }

    /// Returns the manifest that replaces `in_effect`. Fails if a label would move the pod network too far.
    pub fn manifest_after(
        &self,
        in_effect: &str,
        kubernetes: &str,
        occasion: Occasion<'_>,
    ) -> Result<String, Error> {
        if occasion != Occasion::Restore {
            self.check_labels(in_effect)?;
        }
        let Occasion::Upgrade(operation) = occasion else {
            return Ok(self.derive(in_effect, kubernetes, None));
        };
        Ok(self.derive(in_effect, kubernetes, Some(operation)))
    }

    /// Returns a small plan from which only the charts' versions can be read.
    pub fn outline(&self) -> Self {
        let releases = self.manifest.lines().filter_map(Release::parse);
        let lines =
            Vec::from_iter(releases.map(|release| format!("{} {} {{}}", release.head, release.version)));
        Self { manifest: lines.join("\n"), ..self.clone() }
    }

    fn check_labels(&self, in_effect: &str) -> Result<(), Error> {
        for release in self.manifest.lines().filter_map(Release::parse) {
            let rules = self.rules_of(release.name);
            if rules.is_network
                && let Some(label) = &rules.chosen_by
                && let Some(installed) = release.version_in(in_effect)
            {
                check_step(label, installed, release.version)?;
            }
        }
        Ok(())
    }

    /// `upgrade` is the ID of the upgrade that ends, if one does.
    fn derive(&self, in_effect: &str, kubernetes: &str, upgrade: Option<&str>) -> String {
        let marker = upgrade.map(|operation| format!("upgrade {operation}"));
        let may_advance = marker.as_ref().is_some_and(|marker| in_effect.lines().all(|line| line != marker));
        let mut is_behind = false;
        let mut lines = Vec::new();
        for line in self.manifest.lines() {
            let Some(release) = Release::parse(line) else {
                lines.push(line.to_owned());
                continue;
            };
            let rules = self.rules_of(release.name);
            let wanted = self.wanted_version(&release, &rules, kubernetes);
            let version = match release.version_in(in_effect) {
                Some(installed) => rules.next_version(installed, wanted, may_advance),
                None => wanted.to_owned(),
            };
            is_behind |= rules.is_network && version::is_lower(&version, wanted);
            if let Some(crds) = rules.crd_chart.as_ref().filter(|crds| crds.is_needed_by(&version)) {
                lines.push(format!("crds {} {}", release.name, crds.chart));
            }
            lines.push(format!(
                "{} {version} {}",
                release.head,
                rules.values_for(release.values, kubernetes)
            ));
        }
        // Without it, a repetition of this step would take the pod network another minor version further.
        lines.extend(marker.filter(|_| is_behind));
        lines.join("\n")
    }

    fn rules_of(&self, name: &str) -> Rules {
        if let Some(rules) = self.rules.get(name) {
            return rules.clone();
        }
        // The plan may be that of an earlier release, which stored no rules.
        let is_built_in_network =
            DEFAULT.addons.get(name).is_some_and(|addon| addon.network_driver.is_some());
        Rules { is_network: self.own_network && is_built_in_network, ..Rules::default() }
    }

    fn wanted_version<'a>(&'a self, release: &Release<'a>, rules: &'a Rules, kubernetes: &str) -> &'a str {
        let table = self.versions.get(release.name).unwrap_or(&rules.versions);
        match version::entry_for(table, kubernetes) {
            Some(entry) if entry.is_exact || version::is_lower(release.version, entry.value) => entry.value,
            _ => release.version,
        }
    }
}

impl Rules {
    fn next_version(&self, installed: &str, wanted: &str, may_advance: bool) -> String {
        let is_too_far = self.is_network && version::are_far_apart(installed, wanted);
        if self.chosen_by.is_some() {
            return if is_too_far { installed } else { wanted }.to_owned();
        }
        if version::is_lower(wanted, installed) || (self.is_network && !may_advance) {
            return installed.to_owned();
        }
        if is_too_far {
            return next_series(installed, wanted).unwrap_or_else(|| installed.to_owned());
        }
        wanted.to_owned()
    }

    fn values_for(&self, planned: &str, kubernetes: &str) -> String {
        let Some(entry) = version::entry_for(&self.values, kubernetes) else { return planned.to_owned() };
        let Ok(mut merged) = serde_json::from_str(planned) else { return planned.to_owned() };
        values::merge(&mut merged, entry.value.clone());
        values::encode(merged)
    }
}

/// Returns the series after that of `installed`, if `wanted` shows that there is one.
fn next_series(installed: &str, wanted: &str) -> Option<String> {
    let from = ChartVersion::parse(installed)?;
    let to = ChartVersion::parse(wanted)?;
    let prefix = if wanted.starts_with('v') { "v" } else { "" };
    (from.major == to.major).then(|| format!("{prefix}{}.{}.x", from.major, from.minor + 1))
}

/// Fails if a label's new value hides how far it takes a pod network, or how far the next value does.
pub(super) fn check_version(label: &str, version: &str) -> Result<(), Error> {
    if ChartVersion::parse(version).is_none() {
        let message = format!("the label {label} must be a chart's version such as v3.32.1, not {version}");
        return Err(Error::Refused(message));
    }
    Ok(())
}

/// Fails if a label takes a pod network further than one minor version.
pub(super) fn check_step(label: &str, from: &str, to: &str) -> Result<(), Error> {
    if from != to {
        check_version(label, to)?;
    }
    if version::are_far_apart(from, to) {
        return Err(Error::Refused(format!(
            "the label {label} cannot take the pod network from {from} to {to}; change it by one minor \
             version at a time, or remove it to keep the installed version"
        )));
    }
    Ok(())
}
