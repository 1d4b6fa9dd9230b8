//! Translates a Kubernetes cluster's labels into the settings of kubeadm and the boot scripts.
//!
//! The scripts paste settings into kubeadm's YAML and into file names, so every value is checked against the characters that it may have.

use std::net::Ipv4Addr;

use model::{
    cluster::skew::KubeVersion,
    network::{Cidr, ClusterRanges},
};
use serde::{Deserialize, Serialize};

use super::{
    addons::{self, Plan},
    labels::{self, Labels, get, invalid},
};
use crate::{desired::DesiredCluster, error::Error};

const DEFAULT_PODS: Cidr = Cidr(Ipv4Addr::new(10, 100, 0, 0), 16);
const DEFAULT_SERVICES: Cidr = Cidr(Ipv4Addr::new(10, 254, 0, 0), 16);
/// The longest label with command-line options, in bytes. Four of them share Nova's user data.
const MAX_OPTIONS_BYTES: usize = 1_000;

/// A command-line option, without its dashes.
pub(crate) type Flag = (String, String);

/// A cluster's validated settings.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Options {
    pub(crate) pods: String,
    pub(crate) services: String,
    pub(crate) version: String,
    pub(crate) registry: String,
    pub(crate) insecure_registry: String,
    pub(crate) admission_plugins: Option<String>,
    pub(crate) kubelet: Vec<Flag>,
    pub(crate) api_server: Vec<Flag>,
    pub(crate) controller_manager: Vec<Flag>,
    pub(crate) scheduler: Vec<Flag>,
}

impl Options {
    /// Reads a cluster's labels. Fails on an invalid value.
    pub(crate) fn of(desired: &DesiredCluster) -> Result<Self, Error> {
        let labels = &desired.spec.labels;
        let ClusterRanges { pods: (_, pods), services: (_, services), .. } = ranges(labels, desired.template.network_driver.as_deref())?;
        let registry = get(labels, "container_infra_prefix").unwrap_or_default().trim_end_matches('/');
        if !consists_of(registry, ".:/_-") {
            return Err(invalid("container_infra_prefix", "a registry and an optional path, such as registry.example.org:5000/k8s/"));
        }
        let admission_plugins = get(labels, "admission_control_list").map(|list| list.replace(' ', ""));
        if admission_plugins.as_deref().is_some_and(|list| !consists_of(list, ",")) {
            return Err(invalid("admission_control_list", "names of admission plugins, separated by commas"));
        }
        addons::check(desired)?;
        Ok(Self {
            pods: pods.to_string(),
            services: services.to_string(),
            version: version(labels)?,
            registry: registry.to_owned(),
            insecure_registry: insecure_registry(desired.template.insecure_registry.as_deref().unwrap_or_default())?,
            admission_plugins,
            kubelet: flags(labels, "kubelet_options")?,
            api_server: flags(labels, "kubeapi_options")?,
            controller_manager: flags(labels, "kubecontroller_options")?,
            scheduler: flags(labels, "kubescheduler_options")?,
        })
    }

    /// Adds the options that the add-ons and the admission plugins need.
    pub(crate) fn with_addons(mut self, plan: &Plan) -> Self {
        let flag = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        if plan.external_cloud_provider {
            self.kubelet.push(flag("cloud-provider", "external"));
            self.controller_manager.push(flag("cloud-provider", "external"));
        }
        if plan.keystone_auth {
            self.api_server.push(flag("authentication-token-webhook-config-file", "/etc/kubernetes/pki/keystone-webhook.yaml"));
        }
        if let Some(plugins) = &self.admission_plugins {
            self.api_server.push(flag("enable-admission-plugins", &format!("NodeRestriction,{plugins}")));
        }
        self
    }

    /// Returns the settings that the boot scripts of both drivers read.
    pub(crate) fn script_settings(&self, plan: &Plan, region: &str) -> [(&'static str, String); 6] {
        [
            ("REGION", region),
            ("SERVICES", &self.services),
            ("REGISTRY", &self.registry),
            ("INSECURE_REGISTRY", &self.insecure_registry),
            ("POD_NETWORK", if plan.own_network { "chart" } else { "built-in" }),
            ("KEYSTONE_AUTH", if plan.keystone_auth { "true" } else { "" }),
        ]
        .map(|(name, value)| (name, value.to_owned()))
    }
}

/// Returns the ranges of pods and services. Fails on an invalid label.
pub(crate) fn ranges(labels: &Labels, network_driver: Option<&str>) -> Result<ClusterRanges, Error> {
    // The controller manager gives each node a /24, by default, of the pod range, and at most 2^16 of them.
    let (pod_label, service_label) = (pod_range_label(labels, network_driver), "service_cluster_ip_range");
    let pods = labels::cidr(labels, pod_label, 8..=24)?.unwrap_or(DEFAULT_PODS);
    let services = labels::cidr(labels, service_label, 12..=24)?.unwrap_or(DEFAULT_SERVICES);
    if pods.overlaps(services) {
        return Err(Error::Refused(format!("label {pod_label} overlaps the service range {services}: the pod range is {pods}")));
    }
    let options = flags(labels, "kubecontroller_options")?;
    let mask = options.iter().rfind(|(name, _)| ["node-cidr-mask-size", "node-cidr-mask-size-ipv4"].contains(&name.as_str()));
    // Calico assigns smaller blocks itself.
    let node_prefix = mask.map_or(Some(24), |(_, size)| size.parse().ok()).filter(|_| network_driver != Some("calico"));
    Ok(ClusterRanges { pods: (pod_label, pods), services: (service_label, services), node_prefix })
}

/// Returns the label that sets the pod range.
pub(crate) fn pod_range_label(labels: &Labels, network_driver: Option<&str>) -> &'static str {
    let own = match network_driver {
        Some("calico") => Some("calico_ipv4pool"),
        Some("cilium") => Some("cilium_ipv4pool"),
        _ => None,
    };
    own.filter(|name| get(labels, name).is_some()).unwrap_or("flannel_network_cidr")
}

/// Returns the version in the label `kube_tag`, without a distributor's suffix, or an empty string.
pub(crate) fn version(labels: &Labels) -> Result<String, Error> {
    let Some(tag) = get(labels, "kube_tag") else { return Ok(String::new()) };
    KubeVersion::parse(tag).map(|version| version.to_string()).ok_or_else(|| invalid("kube_tag", "a Kubernetes version, such as v1.34.3"))
}

/// Returns the host and port of the field `insecure_registry`, which may be a URL.
fn insecure_registry(text: &str) -> Result<String, Error> {
    let host = text.trim().trim_start_matches("http://").trim_start_matches("https://").trim_end_matches('/');
    if consists_of(host, ".:-") && !host.starts_with('.') {
        return Ok(host.to_owned());
    }
    Err(Error::Refused("insecure_registry must be a host and an optional port, such as registry.example.org:5000".to_owned()))
}

fn consists_of(text: &str, punctuation: &str) -> bool {
    text.chars().all(|character| character.is_ascii_alphanumeric() || punctuation.contains(character))
}

/// Parses a label of the form `--name=value --name value --name`.
fn flags(labels: &Labels, name: &str) -> Result<Vec<Flag>, Error> {
    let text = get(labels, name).unwrap_or_default();
    let expected =
        || invalid(name, format_args!("options such as --name=value, without spaces or $ in values, in {MAX_OPTIONS_BYTES} bytes"));
    // Heat would replace this placeholder with the node's index.
    let words = shlex::split(text).filter(|_| text.len() <= MAX_OPTIONS_BYTES && !text.contains("%index%")).ok_or_else(expected)?;
    let mut words = words.into_iter().peekable();
    let mut flags = Vec::new();
    while let Some(word) = words.next() {
        let option = word.strip_prefix("--").ok_or_else(expected)?;
        let (name, value) = match option.split_once('=') {
            Some((name, value)) => (name, value.to_owned()),
            None => (option, words.next_if(|next| !next.starts_with("--")).unwrap_or_else(|| "true".to_owned())),
        };
        if name.is_empty() || !consists_of(name, "-_") || !consists_of(&value, "!%()*+,-./:;<=>?@[]^_{|}~") {
            return Err(expected());
        }
        flags.push((name.to_owned(), value));
    }
    Ok(flags)
}

#[cfg(test)]
mod tests {
    use model::cluster::ClusterSpec;

    use super::{super::labels::tests::labels, *};

    fn options(pairs: &[(&str, &str)]) -> Result<Options, Error> {
        Options::of(&DesiredCluster { spec: ClusterSpec { labels: labels(pairs), ..ClusterSpec::default() }, ..DesiredCluster::default() })
    }

    #[test]
    fn options_are_read_in_every_spelling() {
        let parsed = options(&[("kubelet_options", "--max-pods=50  --v 2 --fail-swap-on --eviction-hard='memory.available<5%'")]).unwrap();
        let expected = [("max-pods", "50"), ("v", "2"), ("fail-swap-on", "true"), ("eviction-hard", "memory.available<5%")];
        assert_eq!(parsed.kubelet, expected.map(|(name, value)| (name.to_owned(), value.to_owned())));
    }

    #[test]
    fn values_that_could_leave_their_line_or_quotes_are_refused() {
        for (name, value) in [
            ("kubelet_options", "--a='b\nEND'"),
            ("kubelet_options", "--a='$(id)'"),
            ("kubelet_options", "--a='b\"c'"),
            ("kubelet_options", "--a='b"),
            ("kubelet_options", "--a=%index%"),
            ("kubeapi_options", "v=2"),
            ("container_infra_prefix", "registry/#x"),
            ("admission_control_list", "A\nB"),
            ("kube_tag", "latest"),
            ("service_cluster_ip_range", "10.100.0.0/20"),
        ] {
            assert!(options(&[(name, value)]).is_err(), "{name}={value}");
        }
        assert!(["..", "a/b", "a\nb"].iter().all(|host| insecure_registry(host).is_err()));
    }

    #[test]
    fn the_capacity_of_the_pod_range_follows_the_mask_of_the_nodes() {
        let fits = |options: &str, nodes| {
            let labels = labels(&[("flannel_network_cidr", "10.100.0.0/23"), ("kubecontroller_options", options)]);
            ranges(&labels, None).unwrap().check_capacity(nodes).is_ok()
        };
        assert_eq!([fits("", 2), fits("", 3)], [true, false]);
        assert_eq!([8, 9].map(|nodes| fits("--node-cidr-mask-size=26", nodes)), [true, false]);
        assert!(!fits("--node-cidr-mask-size-ipv4 22", 1));
    }

    #[test]
    fn magnum_spellings_are_accepted() {
        let parsed = options(&[("kube_tag", "v1.34.3-rancher1"), ("container_infra_prefix", "registry.example.org/k8s/")]).unwrap();
        assert_eq!((parsed.version.as_str(), parsed.registry.as_str()), ("v1.34.3", "registry.example.org/k8s"));
        assert_eq!(insecure_registry("http://192.0.2.1:5000/").unwrap(), "192.0.2.1:5000");
    }
}
