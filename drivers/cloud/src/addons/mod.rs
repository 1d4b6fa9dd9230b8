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
//! remove NAME NAMESPACE
//! ```

mod catalog;
mod labels;
mod values;

use std::collections::BTreeMap;

use drivers_core::{DesiredCluster, Error};
use model::cluster::skew::KubeVersion;
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub use self::catalog::Catalog;
use self::{
    catalog::{Addon, AutoscalerProvider, DEFAULT},
    labels::{AUTO_SCALING, CINDER_CSI, CLOUD_PROVIDER, KEYSTONE_AUTH},
};
use super::settings::Settings;

/// The share of Nova's user data that the manifest may take.
const MAX_MANIFEST_BYTES: usize = 8000;
/// The port of the Keystone webhook on each master.
const KEYSTONE_AUTH_PORT: u32 = 8443;

/// The add-ons of one cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// The input of `boot/addons.sh`; empty without add-ons.
    pub manifest: String,
    /// Whether kubelets must wait for the cloud controller.
    pub(crate) external_cloud_provider: bool,
    /// Whether the API servers must call the Keystone webhook.
    pub(crate) keystone_auth: bool,
    /// Whether a chart provides the pod network.
    pub(crate) own_network: bool,
    /// The chart versions that replace those of the manifest, by add-on and minor version of Kubernetes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) versions: BTreeMap<String, BTreeMap<String, String>>,
}

impl Plan {
    /// Returns the manifest for masters of this version of Kubernetes, such as `v1.34.3`.
    pub fn manifest_for(&self, kubernetes: &str) -> String {
        let minor = Vec::from_iter(kubernetes.split('.').take(2)).join(".");
        let line = |line: &str| {
            let mut fields = Vec::from_iter(line.splitn(9, ' '));
            if let ["addon", name, .., version, _] = fields.as_mut_slice()
                && let Some(versions) = self.versions.get(*name)
                && let Some(replacement) = versions.get(&minor)
            {
                *version = replacement;
            }
            fields.join(" ")
        };
        Vec::from_iter(self.manifest.lines().map(line)).join("\n")
    }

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
            let version = labels::word(desired, label)?.and_then(KubeVersion::parse);
            if label == "calico_tag" && version.is_some_and(|version| version.is_at_least(3, 32)) {
                return Err(Error::Refused(format!(
                    "label {label} must be below v3.32, whose chart no longer has Calico's CRDs"
                )));
            }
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
        ]);
        for (name, addon) in &selected {
            lines.push(addon.line(name, desired, &known, self.uses_grpc(addon))?);
        }
        let manifest = lines.join("\n");
        if manifest.len() > MAX_MANIFEST_BYTES {
            return Err(Error::Refused(format!(
                "the add-ons' settings take {} bytes of the masters' user data, and the limit is \
                 {MAX_MANIFEST_BYTES}; turn an add-on off, or shorten its labels or its values in \
                 drivers.{}.addon_catalog",
                manifest.len(),
                desired.driver
            )));
        }
        let has = |label| selected.iter().any(|(_, addon)| addon.label.as_deref() == Some(label));
        let is_chosen = |addon: &Addon| {
            addon
                .version_label
                .as_ref()
                .and_then(|label| ::labels::get(&desired.spec.labels, label))
                .is_some()
        };
        let following = selected.iter().filter(|(_, addon)| !addon.versions.is_empty() && !is_chosen(addon));
        Ok(Plan {
            manifest,
            versions: following.map(|(name, addon)| ((*name).to_owned(), addon.versions.clone())).collect(),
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
        desired.spec.labels.retain(|name, _| !is_foreign(name));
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

    /// Returns its line of the manifest.
    fn line(
        &self,
        name: &str,
        desired: &DesiredCluster,
        known: &BTreeMap<&str, &str>,
        uses_grpc: bool,
    ) -> Result<String, Error> {
        let mut merged = values::expand(&self.values, known).map_err(Error::Refused)?;
        if ::labels::is_dual_stack(&desired.spec) {
            let pods = ::labels::POD_IPV6_CIDR.ipv6_cidr(&desired.spec.labels)?.to_string();
            let mut known = known.clone();
            known.insert(values::VALUE, &pods);
            let more = values::expand(&self.dual_stack_values, &known).map_err(Error::Refused)?;
            values::merge(&mut merged, more);
        }
        if ::labels::uses_keepalived(&desired.spec) {
            let more = values::expand(&self.keepalived_values, known).map_err(Error::Refused)?;
            values::merge(&mut merged, more);
        }
        for (label, more) in &self.label_values {
            let Some(value) = labels::value(desired, label)? else { continue };
            let mut known = known.clone();
            known.insert(values::VALUE, value);
            values::merge(&mut merged, values::expand(more, &known).map_err(Error::Refused)?);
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
            // Heat would replace %index% with the master's index.
            &Value::Object(merged).to_string().replace('%', "\\u0025"),
        ];
        Ok(fields.join(" "))
    }
}

#[cfg(test)]
mod script_tests;
#[cfg(test)]
mod tests;
