//! Kubernetes add-ons: Helm charts from a [`Catalog`], selected by the cluster's labels.
//!
//! The driver only plans. The plan's manifest goes to the masters, and `boot/addons.sh` installs it. Its
//! lines are:
//!
//! ```text
//! helm MACHINE URL SHA256
//! config LINE-OF-CLOUD.CONF
//! grpc HOST:PORT
//! addon NAME NAMESPACE WORKLOAD-NAMESPACE|- cloud|grpc|- REPOSITORY CHART VERSION VALUES-AS-JSON
//! addon NAME - - unavailable - - - REASON
//! crds NAME CHART
//! remove NAME NAMESPACE
//! upgrade OPERATION
//! ```
//!
//! The script ignores lines that it does not know. Only `rollout` reads the last one.

pub mod autoscaler;
mod catalog;
mod labels;
mod rollout;
#[cfg(test)]
mod rollout_tests;
mod values;
mod version;

use std::collections::BTreeMap;

use drivers_core::{DesiredCluster, Error};
use model::version::NODE_DEFAULTS;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

pub use self::{catalog::Catalog, rollout::Occasion};
use self::{
    catalog::{Addon, AutoscalerProvider, DEFAULT},
    labels::{AUTO_SCALING, CINDER_CSI, CLOUD_PROVIDER, KEYSTONE_AUTH},
    rollout::Rules,
};
use super::settings::Settings;

/// The share of Nova's user data that the manifest may take.
const MAX_MANIFEST_BYTES: usize = 8000;
/// The port of the Keystone webhook on each master.
const KEYSTONE_AUTH_PORT: u32 = 8443;

/// The add-ons of one cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// The input of `boot/addons.sh` with the catalog's default versions; empty without add-ons.
    pub manifest: String,
    /// Whether kubelets must wait for the cloud controller.
    pub(crate) external_cloud_provider: bool,
    /// Whether the API servers must call the Keystone webhook.
    pub(crate) keystone_auth: bool,
    /// Whether a chart provides the pod network.
    pub own_network: bool,
    /// The chart versions that replace those of the manifest, by add-on and minor version of Kubernetes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) versions: BTreeMap<String, BTreeMap<String, String>>,
    /// By add-on.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) rules: BTreeMap<String, Rules>,
}

impl Plan {
    /// Returns the plan that also uninstalls the add-ons that only `earlier` has. It keeps the earlier
    /// removals, which may not have run.
    pub fn after(self, earlier: &Self) -> Self {
        fn release(line: &str) -> Option<(&str, &str)> {
            let mut words = line.split(' ');
            if !matches!(words.next()?, "addon" | "remove") {
                return None;
            }
            let name = words.next()?;
            let namespace = words.next()?;
            Some((name, namespace))
        }
        let is_kept = |name: &str| self.manifest.lines().filter_map(release).any(|(kept, _)| kept == name);
        let gone = earlier.manifest.lines().filter_map(release).filter(|(name, _)| !is_kept(name));
        let mut lines = Vec::from_iter(gone.map(|(name, namespace)| format!("remove {name} {namespace}")));
        if self.manifest.is_empty() {
            // The removals need the Helm client, which a plan without add-ons does not name.
            let downloads = earlier.manifest.lines().filter(|line| line.starts_with("helm "));
            lines.extend(downloads.map(str::to_owned));
        } else {
            lines.extend(self.manifest.lines().map(str::to_owned));
        }
        Self { manifest: lines.join("\n"), ..self }
    }
}

/// Returns whether a label selects or configures a built-in add-on.
pub fn honours(label: &str) -> bool {
    // The API copies max_node_count to the default worker group, where the autoscaler finds it.
    matches!(label, "max_node_count" | "octavia_lb_healthcheck")
        || DEFAULT.addons.values().flat_map(Addon::labels).any(|known| known == label)
}

/// Returns whether a label belongs to an add-on that an adopted cluster has from its old driver, and that is
/// left as it is.
pub fn is_foreign(label: &str) -> bool {
    let mut others = DEFAULT
        .addons
        .values()
        .filter(|addon| addon.label.as_deref() != Some(AUTO_SCALING))
        .flat_map(Addon::labels);
    label == "octavia_lb_healthcheck" || others.any(|known| known == label)
}

/// Validates the labels of the built-in add-ons. The API calls this without knowing the catalog of the
/// cluster's future owner.
pub(crate) fn check(desired: &DesiredCluster) -> Result<(), Error> {
    for (_, addon) in DEFAULT.selected(desired)? {
        for label in addon.label_values.keys() {
            labels::value(desired, label)?;
        }
        if let Some(label) = &addon.version_label {
            labels::word(desired, label)?;
        }
        if addon.cloud_config {
            labels::load_balancer_section(desired)?;
        }
        if addon.label.as_deref() == Some(KEYSTONE_AUTH)
            && desired.template.apiserver_port == Some(KEYSTONE_AUTH_PORT)
        {
            let message = format!(
                "label {KEYSTONE_AUTH} needs port {KEYSTONE_AUTH_PORT} of the masters; use another \
                 apiserver_port"
            );
            return Err(Error::Refused(message));
        }
    }
    Ok(())
}

/// Fails if a label takes a built-in pod network from one version to another that is too far away.
pub fn check_network_step(before: &DesiredCluster, after: &DesiredCluster) -> Result<(), Error> {
    for (_, addon) in DEFAULT.selected(after)? {
        if addon.network_driver.is_some()
            && let Some(label) = &addon.version_label
            && let Some(to) = labels::word(after, label)?
        {
            match ::labels::get(&before.spec.labels, label) {
                Some(from) => rollout::check_step(label, from, to)?,
                None => rollout::check_version(label, to)?,
            }
        }
    }
    Ok(())
}

/// Returns the masters' directory with the Keystone webhook's key pair.
fn webhook_cert_directory(desired: &DesiredCluster) -> &'static str {
    if desired.spec.created_version >= NODE_DEFAULTS {
        "/etc/kubernetes/keystone-webhook"
    } else {
        // Masters that an earlier release has booted have no other.
        "/etc/kubernetes/pki"
    }
}

impl Catalog {
    /// Plans the add-ons of a new cluster. Fails if a label is invalid, or asks for something that this
    /// installation cannot provide.
    pub fn plan(
        &self,
        desired: &DesiredCluster,
        settings: &Settings,
        pod_cidr: &str,
        volume_zones: &[String],
    ) -> Result<Plan, Error> {
        check(desired)?;
        let mut selected = self.selected(desired)?;
        check_complete(desired, &selected)?;
        if selected.is_empty() {
            return Ok(Plan::default());
        }
        let mut lines: Vec<_> = self
            .helm
            .iter()
            .map(|(machine, helm)| format!("helm {machine} {} {}", helm.url, helm.sha256))
            .collect();
        // Many templates have these labels. Their clusters work without the add-on, and report its absence in
        // their health.
        selected.retain(|(name, addon)| {
            let Some(missing) = self.missing(addon, desired, settings) else { return true };
            lines.push(format!("addon {name} - - unavailable - - - {} needs {missing}", addon.trigger()));
            false
        });
        if let AutoscalerProvider::ExternalGrpc(Some(address)) = &self.autoscaler
            && selected.iter().any(|(_, addon)| self.uses_grpc(addon))
        {
            lines.push(format!("grpc {address}"));
        }
        if selected.iter().any(|(_, addon)| addon.cloud_config) {
            lines.extend(labels::load_balancer_section(desired)?.iter().map(|line| format!("config {line}")));
        }
        // With one zone in Cinder, every server uses it, whatever Nova's zones are called. With several, the
        // names have to agree.
        let volume_zone = match volume_zones {
            [only] if values::is_word(only) => only.as_str(),
            _ => "",
        };
        if !volume_zone.is_empty()
            && selected.iter().any(|(_, addon)| addon.label.as_deref() == Some(CINDER_CSI))
        {
            lines.extend(["config [BlockStorage]", "config ignore-volume-az=true"].map(str::to_owned));
        }
        let cluster_id = desired.id.to_string();
        let auth_url = desired.trust.as_ref().map_or(&settings.auth_url, |trust| &trust.auth_url);
        let known = BTreeMap::from([
            ("auth_url", auth_url.as_str()),
            ("cluster_id", &cluster_id),
            ("pod_cidr", pod_cidr),
            ("project_id", &desired.project_id),
            ("volume_zone", volume_zone),
            ("webhook_cert_directory", webhook_cert_directory(desired)),
        ]);
        let mut versions = BTreeMap::new();
        let mut rules = BTreeMap::new();
        for (name, addon) in &selected {
            lines.push(addon.line(name, desired, &known, self.uses_grpc(addon))?);
            let mut own = addon.rules(desired, &known)?;
            if !own.is_network && !own.versions.is_empty() {
                versions.insert((*name).to_owned(), std::mem::take(&mut own.versions));
            }
            if own != Rules::default() {
                rules.insert((*name).to_owned(), own);
            }
        }
        let manifest = lines.join("\n");
        if manifest.len() > MAX_MANIFEST_BYTES {
            return Err(Error::Refused(format!(
                "the add-ons' settings take {} bytes, and the limit is \
                 {MAX_MANIFEST_BYTES}; turn an add-on off, or shorten its labels or its values in \
                 drivers.{}.addon_catalog",
                manifest.len(),
                desired.driver
            )));
        }
        let has = |label| selected.iter().any(|(_, addon)| addon.label.as_deref() == Some(label));
        Ok(Plan {
            manifest,
            versions,
            rules,
            external_cloud_provider: has(CLOUD_PROVIDER),
            keystone_auth: has(KEYSTONE_AUTH),
            own_network: selected.iter().any(|(_, addon)| addon.network_driver.is_some()),
        })
    }

    /// Plans the add-ons of an adopted cluster. It keeps its pod network and all others, but its autoscaler
    /// ran in the management cluster.
    pub fn plan_adopted(
        &self,
        desired: &DesiredCluster,
        settings: &Settings,
        pod_cidr: &str,
    ) -> Result<Plan, Error> {
        let mut catalog = self.clone();
        let mut desired = desired.clone();
        catalog.addons.retain(|_, addon| addon.label.as_deref() == Some(AUTO_SCALING));
        // The registry's label is also that of other add-ons.
        let is_own = |name: &str| catalog.addons.values().flat_map(Addon::labels).any(|own| own == name);
        desired.spec.labels.retain(|name, _| !is_foreign(name) || is_own(name));
        desired.spec.enabled_by_default.clear();
        desired.template.network_driver = None;
        Ok(Plan { own_network: true, ..catalog.plan(&desired, settings, pod_cidr, &[])? })
    }

    /// Returns whether an add-on of a new cluster will call the cloud with the cluster's trust.
    pub fn calls_cloud(&self, desired: &DesiredCluster, settings: &Settings) -> Result<bool, Error> {
        let calls = |addon: &Addon| {
            addon.cloud_config && !self.uses_grpc(addon) && self.missing(addon, desired, settings).is_none()
        };
        Ok(self.selected(desired)?.iter().any(|(_, addon)| calls(addon)))
    }

    /// Returns whether the cluster asks for an add-on that works only with a trust.
    pub fn needs_trust(&self, desired: &DesiredCluster) -> Result<bool, Error> {
        Ok(self.selected(desired)?.iter().any(|(_, addon)| addon.cloud_config && !self.uses_grpc(addon)))
    }

    fn uses_grpc(&self, addon: &Addon) -> bool {
        self.autoscaler != AutoscalerProvider::Magnum && addon.label.as_deref() == Some(AUTO_SCALING)
    }

    /// Returns the requirement of an add-on that this installation does not meet, if any.
    fn missing(&self, addon: &Addon, desired: &DesiredCluster, settings: &Settings) -> Option<&'static str> {
        if self.uses_grpc(addon) {
            return (self.autoscaler == AutoscalerProvider::ExternalGrpc(None))
                .then_some("the setting autoscaler.advertise");
        }
        if addon.cloud_config && addon.network_driver.is_none() {
            return missing_cloud_access(desired, settings);
        }
        None
    }

    /// Returns the add-ons that a cluster asks for. The pod network and the cloud controller come first,
    /// because pods wait for them.
    fn selected(&self, desired: &DesiredCluster) -> Result<Vec<(&str, &Addon)>, Error> {
        if desired.coe != "kubernetes" {
            return Ok(Vec::new());
        }
        let mut selected = Vec::new();
        for (name, addon) in &self.addons {
            if labels::selects(desired, addon)? {
                selected.push((name.as_str(), addon));
            }
        }
        selected.sort_by_key(|(_, addon)| {
            (addon.network_driver.is_none(), addon.label.as_deref() != Some(CLOUD_PROVIDER))
        });
        Ok(selected)
    }
}

/// Rejects a request for a built-in add-on that the operator has removed, so that it is not silently ignored.
fn check_complete(desired: &DesiredCluster, selected: &[(&str, &Addon)]) -> Result<(), Error> {
    for (_, wanted) in DEFAULT.selected(desired)? {
        let provides = |addon: &Addon| match &wanted.network_driver {
            Some(_) => addon.network_driver == wanted.network_driver,
            None => addon.label == wanted.label,
        };
        if !selected.iter().any(|(_, addon)| provides(addon)) {
            return Err(Error::Refused(format!(
                "drivers.{}.addon_catalog has no add-on for {}",
                desired.driver,
                wanted.trigger()
            )));
        }
    }
    Ok(())
}

/// Returns the reason why the cluster's trust cannot reach its servers and stack, if any.
fn missing_cloud_access(desired: &DesiredCluster, settings: &Settings) -> Option<&'static str> {
    match (&desired.trust, settings.tenant_projects) {
        (Some(_), true) => None,
        (_, false) => {
            Some("the servers in the project of the cluster (setting drivers.heat.tenant_projects)")
        }
        (None, true) => Some("a Keystone trust (setting keystone.trustee_domain_name)"),
    }
}

impl Addon {
    /// Names the part of a request that selects it.
    fn trigger(&self) -> String {
        match &self.label {
            Some(label) => format!("label {label}"),
            None => format!("network_driver {}", self.network_driver.as_deref().unwrap_or_default()),
        }
    }

    /// Returns the values that the cluster's labels and networks add, in the order in which they are merged.
    fn cluster_values(
        &self,
        desired: &DesiredCluster,
        known: &BTreeMap<&str, &str>,
    ) -> Result<Vec<Map<String, Value>>, Error> {
        let expand_with = |more, value: &str| {
            let mut known = known.clone();
            known.insert(values::VALUE, value);
            values::expand(more, &known).map_err(Error::Refused)
        };
        let mut layers = Vec::new();
        if ::labels::is_dual_stack(&desired.spec) {
            let pods = ::labels::POD_IPV6_CIDR.ipv6_cidr(&desired.spec.labels)?.to_string();
            layers.push(expand_with(&self.dual_stack_values, &pods)?);
        }
        if ::labels::uses_keepalived(&desired.spec) {
            layers.push(values::expand(&self.keepalived_values, known).map_err(Error::Refused)?);
        }
        for (label, more) in &self.label_values {
            if let Some(value) = labels::value(desired, label)? {
                layers.push(expand_with(more, value)?);
            }
        }
        Ok(layers)
    }

    fn rules(&self, desired: &DesiredCluster, known: &BTreeMap<&str, &str>) -> Result<Rules, Error> {
        let layers = self.cluster_values(desired, known)?;
        let mut by_minor = BTreeMap::new();
        for (minor, more) in &self.version_values {
            let mut more = values::expand(more, known).map_err(Error::Refused)?;
            for layer in &layers {
                values::yield_to(&mut more, layer);
            }
            by_minor.insert(minor.clone(), more);
        }
        let is_given = |label: &String| ::labels::get(&desired.spec.labels, label).is_some();
        let chosen_by = self.version_label.clone().filter(is_given);
        Ok(Rules {
            is_network: self.network_driver.is_some(),
            versions: if chosen_by.is_some() { BTreeMap::new() } else { self.versions.clone() },
            chosen_by,
            values: by_minor,
            crd_chart: self.crd_chart.clone(),
        })
    }

    /// Returns its line of the manifest.
    fn line(
        &self,
        name: &str,
        desired: &DesiredCluster,
        known: &BTreeMap<&str, &str>,
        uses_grpc: bool,
    ) -> Result<String, Error> {
        let mut merged = values::expand(&self.values, known).map_err(Error::Refused)?;
        for layer in self.cluster_values(desired, known)? {
            values::merge(&mut merged, layer);
        }
        if uses_grpc {
            merged.insert("cloudProvider".to_owned(), "externalgrpc".into());
        }
        let secret = if uses_grpc {
            "grpc"
        } else if self.cloud_config {
            "cloud"
        } else {
            "-"
        };
        let version = match &self.version_label {
            Some(label) => labels::word(desired, label)?,
            None => None,
        };
        let fields = [
            "addon",
            name,
            &self.namespace,
            self.workload_namespace.as_deref().unwrap_or("-"),
            secret,
            self.repository.trim_end_matches('/'),
            &self.chart,
            version.unwrap_or(&self.version),
            &values::encode(merged),
        ];
        Ok(fields.join(" "))
    }
}

#[cfg(test)]
mod script_tests;
#[cfg(test)]
mod tests;
