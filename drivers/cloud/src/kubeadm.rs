//! Translates a Kubernetes cluster's labels into the settings of kubeadm and the boot scripts.

use std::collections::BTreeMap;

use drivers_core::{DesiredCluster, Error};
use labels::{Flag, Label, Labels, Mirror};
use model::{
    cluster::skew::KubeVersion,
    network::{self, ClusterRanges},
};
use serde::{Deserialize, Serialize};

use super::addons::{self, Plan};

/// A cluster's validated settings.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[expect(missing_docs, reason = "`of` shows the label of each field")]
pub struct Options {
    pub pods: String,
    pub services: String,
    pub version: String,
    pub registry: String,
    pub insecure_registry: String,
    pub admission_plugins: Option<String>,
    pub kubelet: Vec<Flag>,
    pub api_server: Vec<Flag>,
    pub controller_manager: Vec<Flag>,
    pub scheduler: Vec<Flag>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub mirrors: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skips_node_checks: bool,
}

impl Options {
    /// Reads a cluster's labels. Fails on an invalid value.
    pub fn of(desired: &DesiredCluster) -> Result<Self, Error> {
        let labels = &desired.spec.labels;
        let ClusterRanges { pods: (_, pods), services: (_, services), .. } =
            ranges(labels, desired.template.network_driver.as_deref())?;
        let registry = labels::CONTAINER_INFRA_PREFIX.text(labels)?.unwrap_or_default().trim_end_matches('/');
        let admission_plugins =
            labels::ADMISSION_CONTROL_LIST.text(labels)?.map(|list| list.replace(' ', ""));
        addons::check(desired)?;
        Ok(Self {
            pods: pods.to_string(),
            services: services.to_string(),
            version: version(labels)?,
            registry: registry.to_owned(),
            insecure_registry: insecure_registry(
                desired.template.insecure_registry.as_deref().unwrap_or_default(),
            )?,
            admission_plugins,
            kubelet: flags(labels, labels::KUBELET_OPTIONS)?,
            api_server: flags(labels, labels::KUBEAPI_OPTIONS)?,
            controller_manager: flags(labels, labels::KUBECONTROLLER_OPTIONS)?,
            scheduler: flags(labels, labels::KUBESCHEDULER_OPTIONS)?,
            mirrors: mirrors(&labels::active(&desired.spec, labels))?,
            // An older cluster may have any value under that name.
            skips_node_checks: matches!(labels::NODE_CHECKS.boolean(labels), Ok(Some(false))),
        })
    }

    /// Adds the options that the add-ons and the admission plugins need.
    pub fn with_addons(mut self, plan: &Plan) -> Self {
        let flag = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        if plan.external_cloud_provider {
            self.kubelet.push(flag("cloud-provider", "external"));
            self.controller_manager.push(flag("cloud-provider", "external"));
        }
        if plan.keystone_auth {
            self.api_server
                .push(flag(labels::TOKEN_WEBHOOK_FLAG, "/etc/kubernetes/pki/keystone-webhook.yaml"));
        }
        if let Some(plugins) = &self.admission_plugins {
            self.api_server.push(flag("enable-admission-plugins", &format!("NodeRestriction,{plugins}")));
        }
        self
    }

    /// Returns the settings that the boot scripts of both drivers read.
    pub fn script_settings(&self, plan: &Plan, region: &str) -> [(&'static str, String); 7] {
        [
            ("REGION", region),
            ("SERVICES", &self.services),
            ("REGISTRY", &self.registry),
            ("INSECURE_REGISTRY", &self.insecure_registry),
            ("POD_NETWORK", if plan.own_network { "chart" } else { "built-in" }),
            ("KEYSTONE_AUTH", if plan.keystone_auth { "true" } else { "" }),
            ("NODE_CHECKS", if self.skips_node_checks { "" } else { "true" }),
        ]
        .map(|(name, value)| (name, value.to_owned()))
    }
}

/// Returns the ranges of pods and services. Fails on an invalid label.
pub fn ranges(labels: &Labels, network_driver: Option<&str>) -> Result<ClusterRanges, Error> {
    // The controller manager gives each node a /24, by default, of the pod range, and at most 2^16 of them.
    let pod_label = labels::pod_range(labels, network_driver);
    let service_label = labels::SERVICE_CLUSTER_IP_RANGE;
    let pods = pod_label.cidr(labels)?;
    let services = service_label.cidr(labels)?;
    if network::overlap(pods, services) {
        return Err(Error::Refused(format!(
            "label {} overlaps the service range {services}: the pod range is {pods}",
            pod_label.name
        )));
    }
    let options = flags(labels, labels::KUBECONTROLLER_OPTIONS)?;
    let mask = options
        .iter()
        .rfind(|(name, _)| ["node-cidr-mask-size", "node-cidr-mask-size-ipv4"].contains(&name.as_str()));
    let node_prefix = match mask {
        // Calico assigns smaller blocks itself.
        _ if network_driver == Some("calico") => None,
        Some((_, size)) => size.parse().ok(),
        None => Some(24),
    };
    Ok(ClusterRanges { pods: (pod_label.name, pods), services: (service_label.name, services), node_prefix })
}

/// Returns the version in the label `kube_tag`, without a distributor's suffix, or an empty string.
pub fn version(labels: &Labels) -> Result<String, Error> {
    Ok(labels::KUBE_TAG
        .text(labels)?
        .and_then(KubeVersion::parse)
        .map(|version| version.to_string())
        .unwrap_or_default())
}

/// Returns the host and port of the field `insecure_registry`, which may be a URL.
fn insecure_registry(text: &str) -> Result<String, Error> {
    let host = text.trim().trim_start_matches("http://").trim_start_matches("https://").trim_end_matches('/');
    if host.chars().all(|char| char.is_ascii_alphanumeric() || ".:-".contains(char)) && !host.starts_with('.')
    {
        return Ok(host.to_owned());
    }
    Err(Error::Refused(
        "insecure_registry must be a host and an optional port, such as registry.example.org:5000".to_owned(),
    ))
}

/// Returns the mirrors' URLs by registry.
fn mirrors(labels: &Labels) -> Result<BTreeMap<String, String>, Error> {
    let mirrors = labels::REGISTRY_MIRRORS.list(labels)?.into_iter().filter_map(Mirror::parse);
    Ok(mirrors.map(|mirror| (mirror.registry.to_owned(), mirror.url.to_owned())).collect())
}

fn flags(labels: &Labels, label: Label) -> Result<Vec<Flag>, Error> {
    Ok(label.text(labels)?.and_then(labels::flags).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use drivers_contract::labels;
    use model::cluster::ClusterSpec;

    use super::*;

    fn options(pairs: &[(&str, &str)]) -> Result<Options, Error> {
        Options::of(&DesiredCluster {
            spec: ClusterSpec { labels: labels(pairs), ..ClusterSpec::default() },
            ..DesiredCluster::default()
        })
    }

    #[test]
    fn options_are_read_in_every_spelling() {
        let parsed = options(&[(
            "kubelet_options",
            "--max-pods=50  --v 2 --fail-swap-on --eviction-hard='memory.available<5%'",
        )])
        .unwrap();
        let expected = [
            ("max-pods", "50"),
            ("v", "2"),
            ("fail-swap-on", "true"),
            ("eviction-hard", "memory.available<5%"),
        ];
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
            let labels =
                labels(&[("flannel_network_cidr", "10.100.0.0/23"), ("kubecontroller_options", options)]);
            ranges(&labels, None).unwrap().check_capacity(nodes).is_ok()
        };
        assert_eq!([fits("", 2), fits("", 3)], [true, false]);
        assert_eq!([8, 9].map(|nodes| fits("--node-cidr-mask-size=26", nodes)), [true, false]);
        assert!(!fits("--node-cidr-mask-size-ipv4 22", 1));
    }

    #[test]
    fn magnum_spellings_are_accepted() {
        let parsed = options(&[
            ("kube_tag", "v1.34.3-rancher1"),
            ("container_infra_prefix", "registry.example.org/k8s/"),
        ])
        .unwrap();
        assert_eq!(
            (parsed.version.as_str(), parsed.registry.as_str()),
            ("v1.34.3", "registry.example.org/k8s")
        );
        assert_eq!(insecure_registry("http://192.0.2.1:5000/").unwrap(), "192.0.2.1:5000");
    }
}
