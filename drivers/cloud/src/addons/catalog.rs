//! The add-on catalog: the built-in file, the operator's overrides, and their validation.

use std::{collections::BTreeMap, sync::LazyLock};

use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Map, Value};

use super::{
    values::{self, PLACEHOLDERS, VALUE},
    version::ChartVersion,
};

const BUILT_IN: &str = include_str!("catalog.yaml");

/// Helm's limit for a release name.
const MAX_NAME: usize = 53;

#[expect(clippy::expect_used, reason = "the file is compiled in, and every test reads it")]
pub(super) static DEFAULT: LazyLock<Catalog> = LazyLock::new(|| {
    File::parse(BUILT_IN).and_then(File::into_catalog).expect("the built-in add-on catalog is valid")
});

/// The Helm charts that labels can turn on, and the source of the Helm client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Catalog {
    /// By the output of `uname -m`.
    pub(super) helm: BTreeMap<String, Download>,
    /// By release name.
    pub(super) addons: BTreeMap<String, Addon>,
    pub(super) autoscaler: AutoscalerProvider,
}

/// The cloud provider with which the cluster autoscaler runs. The driver determines it, not the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum AutoscalerProvider {
    /// Calls the REST API and Heat with the cluster's trust.
    Magnum,
    /// Calls the members at this `host:port`, if they have one, with a client certificate.
    ExternalGrpc(Option<String>),
}

/// An archive of the Helm client.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Download {
    pub(super) url: String,
    pub(super) sha256: String,
}

/// One chart. It is installed if both `label` and `network_driver`, where given, select it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Addon {
    pub(super) label: Option<String>,
    pub(super) network_driver: Option<String>,
    /// Whether it calls the cloud with the cluster's trust, from the Secret `<name>-cloud-config`.
    #[serde(default)]
    pub(super) cloud_config: bool,
    pub(super) repository: String,
    pub(super) chart: String,
    pub(super) version: String,
    /// Replaces `version` for a minor version of Kubernetes, such as `v1.33`. A minor version without an
    /// entry gets the newer of `version` and the nearest lower entry.
    #[serde(default)]
    pub(super) versions: BTreeMap<String, String>,
    /// A label that overrides `version`.
    pub(super) version_label: Option<String>,
    pub(super) crd_chart: Option<CrdChart>,
    pub(super) namespace: String,
    /// Where the chart's operator creates further workloads, which count towards the add-on's health.
    pub(super) workload_namespace: Option<String>,
    #[serde(default)]
    pub(super) values: Map<String, Value>,
    /// Values that are merged over `values` from a minor version of Kubernetes on, up to the next entry.
    #[serde(default)]
    pub(super) version_values: BTreeMap<String, Map<String, Value>>,
    /// Values that are merged over `values` if the cluster has the label.
    #[serde(default)]
    pub(super) label_values: BTreeMap<String, Map<String, Value>>,
    /// Values that are merged over `values` in a dual-stack cluster.
    #[serde(default)]
    pub(super) dual_stack_values: Map<String, Value>,
    /// Values that are merged over `values` if the masters share a virtual IP.
    #[serde(default)]
    pub(super) keepalived_values: Map<String, Value>,
}

/// A chart with an add-on's CRDs. It has the add-on's repository and version, and is applied before it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct CrdChart {
    pub(super) chart: String,
    /// The first series of the add-on's chart that needs it; without one, all do.
    from_version: Option<String>,
}

impl CrdChart {
    pub(super) fn is_needed_by(&self, version: &str) -> bool {
        let Some(first) = self.from_version.as_deref().and_then(ChartVersion::parse) else { return true };
        ChartVersion::parse(version).is_some_and(|version| version.reaches_series_of(first))
    }

    fn validate(&self) -> Result<(), String> {
        check_word("crd_chart.chart", &self.chart)?;
        if self.from_version.as_deref().is_some_and(|version| ChartVersion::parse(version).is_none()) {
            return Err("crd_chart.from_version must be a version such as v3.32".to_owned());
        }
        Ok(())
    }
}

/// A catalog file, whose entries may be partial.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct File {
    replace: bool,
    mirror: Option<String>,
    helm: Map<String, Value>,
    addons: Map<String, Value>,
}

impl Default for Catalog {
    fn default() -> Self {
        DEFAULT.clone()
    }
}

impl Catalog {
    /// Reads the operator's YAML file, which overrides the built-in catalog or, with `replace: true`,
    /// replaces it.
    ///
    /// # Errors
    /// A message that names the line or the entry at fault.
    pub fn with_overrides(text: &str) -> Result<Self, String> {
        let overrides = File::parse(text)?;
        if overrides.replace && overrides.mirror.is_some() {
            return Err("mirror applies to the built-in add-ons, which replace: true removes".to_owned());
        }
        let mut file = if overrides.replace { File::default() } else { File::parse(BUILT_IN)? };
        if let Some(mirror) = overrides.mirror {
            check_url("mirror", &mirror, &REPOSITORY_SCHEMES)?;
            for addon in file.addons.values_mut().filter_map(Value::as_object_mut) {
                addon.insert("repository".to_owned(), mirror.clone().into());
            }
        }
        for (name, addon) in &overrides.addons {
            if let Some(Value::Object(built_in)) = file.addons.get_mut(name) {
                yield_to_operator(built_in, addon);
            }
        }
        override_section("helm", &mut file.helm, overrides.helm)?;
        override_section("addons", &mut file.addons, overrides.addons)?;
        file.into_catalog()
    }

    /// Returns the catalog for clusters whose autoscaler uses the protocol `externalgrpc` at `address`.
    pub fn with_external_grpc(&self, address: Option<String>) -> Self {
        Self { autoscaler: AutoscalerProvider::ExternalGrpc(address), ..self.clone() }
    }
}

impl File {
    fn parse(text: &str) -> Result<Self, String> {
        let document =
            input::yaml::document(text).map_err(|error| error.to_string())?.ok_or("the file is empty")?;
        match document.to_json().map_err(|error| error.to_string())? {
            mapping @ Value::Object(_) => decode(mapping),
            _ => Err("the file must be a mapping with keys such as mirror, helm and addons".to_owned()),
        }
    }

    fn into_catalog(self) -> Result<Catalog, String> {
        let helm = entries("helm", self.helm, Download::validate)?;
        let addons = entries("addons", self.addons, Addon::validate)?;
        Ok(Catalog { helm, addons, autoscaler: AutoscalerProvider::Magnum })
    }
}

/// Removes the parts of a built-in add-on that would undo the operator's choices for some versions of
/// Kubernetes.
fn yield_to_operator(built_in: &mut Map<String, Value>, own: &Value) {
    if own.get("chart").is_some_and(|chart| Some(chart) != built_in.get("chart")) {
        built_in.remove("crd_chart");
    }
    if own.get("version").is_some() || own.get("chart").is_some() {
        built_in.remove("versions");
        // A newer image may need a newer chart.
        built_in.remove("version_values");
    }
    if let Some(Value::Object(own_values)) = own.get("values")
        && let Some(Value::Object(by_minor)) = built_in.get_mut("version_values")
    {
        for entry in by_minor.values_mut().filter_map(Value::as_object_mut) {
            values::yield_to(entry, own_values);
        }
    }
}

/// Merges the operator's entries into a section. A null entry removes the built-in one.
fn override_section(
    section: &str,
    base: &mut Map<String, Value>,
    entries: Map<String, Value>,
) -> Result<(), String> {
    for (name, entry) in &entries {
        if entry.is_null() && !base.contains_key(name) {
            return Err(format!(
                "{section}.{name} is empty, and there is no built-in entry of that name to remove"
            ));
        }
    }
    values::merge(base, entries);
    base.retain(|_, entry| !entry.is_null());
    Ok(())
}

/// An error names the key at fault.
fn decode<T: DeserializeOwned>(value: Value) -> Result<T, String> {
    serde_path_to_error::deserialize(value).map_err(|error| match error.path().iter().next() {
        Some(_) => format!("{} (at {})", error.inner(), error.path()),
        None => error.inner().to_string(),
    })
}

/// Decodes and validates each entry of a section.
fn entries<T: DeserializeOwned>(
    section: &str,
    entries: Map<String, Value>,
    validate: fn(&T, &str) -> Result<(), String>,
) -> Result<BTreeMap<String, T>, String> {
    let mut decoded = BTreeMap::new();
    for (name, entry) in entries {
        let locate = |reason| format!("{section}.{name}: {reason}");
        let entry = decode(entry).map_err(locate)?;
        validate(&entry, &name).map_err(locate)?;
        decoded.insert(name, entry);
    }
    Ok(decoded)
}

impl Download {
    fn validate(&self, machine: &str) -> Result<(), String> {
        if !["x86_64", "aarch64", "ppc64le", "s390x", "riscv64"].contains(&machine) {
            return Err(
                "the key must be what `uname -m` prints on the masters, such as x86_64 or aarch64".to_owned()
            );
        }
        if self.sha256.len() != 64 || !self.sha256.chars().all(|digit| digit.is_ascii_hexdigit()) {
            return Err("sha256 must be 64 hexadecimal digits".to_owned());
        }
        check_url("url", &self.url, &["https://", "http://"])
    }
}

const REPOSITORY_SCHEMES: [&str; 3] = ["https://", "http://", "oci://"];

impl Addon {
    fn validate(&self, name: &str) -> Result<(), String> {
        check_name("the name", name)?;
        check_name("namespace", &self.namespace)?;
        if let Some(namespace) = &self.workload_namespace {
            check_name("workload_namespace", namespace)?;
        }
        check_url("repository", &self.repository, &REPOSITORY_SCHEMES)?;
        check_minors("versions", &self.versions)?;
        check_minors("version_values", &self.version_values)?;
        let versions = self.versions.values().map(|version| ("versions", version));
        for (key, word) in [("chart", &self.chart), ("version", &self.version)].into_iter().chain(versions) {
            check_word(key, word)?;
        }
        if let Some(crds) = &self.crd_chart {
            crds.validate()?;
        }
        match (&self.label, self.network_driver.as_deref()) {
            (None, None) => return Err("label or network_driver must say when it is installed".to_owned()),
            (_, None | Some("flannel" | "calico" | "cilium")) => {}
            (_, Some(_)) => return Err("network_driver must be flannel, calico or cilium".to_owned()),
        }
        if self.labels().any(|label| label.trim().is_empty()) {
            return Err("a label's name must not be empty".to_owned());
        }
        let mut known: BTreeMap<&str, &str> = PLACEHOLDERS.iter().map(|name| (*name, "")).collect();
        values::expand(&self.values, &known).map_err(|reason| format!("values: {reason}"))?;
        values::expand(&self.keepalived_values, &known)
            .map_err(|reason| format!("keepalived_values: {reason}"))?;
        for (minor, values) in &self.version_values {
            values::expand(values, &known).map_err(|reason| format!("version_values.{minor}: {reason}"))?;
        }
        known.insert(VALUE, "");
        values::expand(&self.dual_stack_values, &known)
            .map_err(|reason| format!("dual_stack_values: {reason}"))?;
        for (label, values) in &self.label_values {
            values::expand(values, &known).map_err(|reason| format!("label_values.{label}: {reason}"))?;
        }
        Ok(())
    }

    /// Returns the labels that select or configure it.
    pub(super) fn labels(&self) -> impl Iterator<Item = &str> {
        self.label.iter().chain(&self.version_label).chain(self.label_values.keys()).map(String::as_str)
    }
}

fn check_minors<T>(key: &str, table: &BTreeMap<String, T>) -> Result<(), String> {
    let is_minor = |key: &String| key.strip_prefix("v1.").is_some_and(|number| number.parse::<u8>().is_ok());
    if table.keys().all(is_minor) {
        return Ok(());
    }
    Err(format!("the keys of {key} must be minor versions of Kubernetes, such as v1.33"))
}

fn check_word(key: &str, word: &str) -> Result<(), String> {
    if values::is_word(word) {
        return Ok(());
    }
    Err(format!("{key} must start with a letter or digit and contain only those and . _ + -"))
}

fn check_name(key: &str, name: &str) -> Result<(), String> {
    let plain =
        name.chars().all(|letter| letter.is_ascii_lowercase() || letter.is_ascii_digit() || letter == '-');
    if plain && (1..=MAX_NAME).contains(&name.len()) && !name.starts_with('-') && !name.ends_with('-') {
        return Ok(());
    }
    Err(format!("{key} must be 1 to {MAX_NAME} lower-case letters, digits and inner hyphens"))
}

fn check_url(key: &str, url: &str, schemes: &[&str]) -> Result<(), String> {
    let rest = schemes.iter().find_map(|scheme| url.strip_prefix(scheme)).unwrap_or_default();
    let host = rest.split('/').next().unwrap_or_default();
    if host.is_empty() || !rest.chars().all(|letter| letter.is_ascii_graphic()) || url.contains("%index%") {
        return Err(format!("{key} must be a URL that starts with {}", schemes.join(" or ")));
    }
    if host.contains('@') {
        return Err(format!("{key} must not contain credentials: every cluster's owner could read them"));
    }
    Ok(())
}
