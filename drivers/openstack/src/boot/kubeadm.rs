//! Renders kubeadm's configuration for one node, as JSON documents.

use drivers_cloud::node_labels;
use drivers_core::Error;
use labels::Flag;
use model::nodegroup::NodeGroup;
use serde_json::{Value, json};

use crate::{
    definitions::{api_server, inherited, kubelet_tls, resolve::DEFAULT_REGISTRY},
    records::{config::Config, slot::Slot},
    snapshots::restorable,
};
const API_VERSION: &str = "kubeadm.k8s.io/v1beta4";
/// The flavor is the user's choice, and the successor of an only master finds its etcd data on its volume.
const IGNORED_CHECKS: [&str; 4] =
    ["NumCPU", "Mem", "DirAvailable--var-lib-etcd", "FileAvailable--etc-kubernetes-pki-ca.crt"];

/// The inputs of one node's configuration.
pub(crate) struct Configuration<'a> {
    pub cluster: &'a str,
    pub config: &'a Config,
    pub slot: &'a Slot,
    pub group: Option<&'a NodeGroup>,
    /// The fixed address of the API.
    pub endpoint: &'a str,
    /// The API's floating IP.
    pub public_endpoint: Option<&'a str>,
    pub version: &'a str,
    pub systemd_cgroups: bool,
}

fn arguments(flags: &[Flag], further: &[(&str, &str)]) -> Value {
    let flags = flags.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    flags
        .chain(further.iter().copied().filter(|(_, value)| !value.is_empty()))
        .map(|(name, value)| json!({"name": name, "value": value}))
        .collect()
}

/// Kubernetes lists the primary family first.
fn families(ipv4: &str, ipv6: Option<&String>) -> String {
    ipv6.map_or_else(|| ipv4.to_owned(), |ipv6| format!("{ipv4},{ipv6}"))
}

fn documents(documents: &[Value]) -> String {
    documents.iter().map(|document| format!("---\n{document}\n")).collect()
}

impl Configuration<'_> {
    /// For `kubeadm join`. The boot script writes the kubeconfig, which has the CA, so discovery needs no
    /// signature by a token.
    pub(crate) fn join(&self) -> Result<String, Error> {
        let mut join = self.node("JoinConfiguration")?;
        join["discovery"] = json!({"file": {"kubeConfigPath": "/etc/jeroboam/discovery.conf"}});
        if self.slot.is_master() {
            join["controlPlane"] = json!({"localAPIEndpoint": self.local_endpoint()});
        }
        Ok(documents(&[join]))
    }

    /// For `kubeadm init` and its phases. The configuration that masters share lacks the names in this one's
    /// certificate.
    pub(super) fn init(&self, is_shared: bool) -> Result<String, Error> {
        // kubeadm would reset kube-proxy's settings in an upgrade.
        let proxy = self
            .config
            .inherited
            .as_ref()
            .map(|inherited| inherited.kubeadm.proxy.clone())
            .filter(Value::is_object);
        Ok(documents(&Vec::from_iter(self.init_documents(is_shared)?.into_iter().chain(proxy))))
    }

    /// Makes kubeadm pull an image of etcd that has `etcdutl`.
    pub(crate) fn restore(&self) -> Result<String, Error> {
        let [init, mut cluster, kubelet] = self.init_documents(true)?;
        cluster["etcd"] = json!({"local": {"imageTag": restorable::TAG}});
        Ok(documents(&[init, cluster, kubelet]))
    }

    fn init_documents(&self, is_shared: bool) -> Result<[Value; 3], Error> {
        let mut init = self.node("InitConfiguration")?;
        // kubeadm always creates a token, which no node uses.
        init["localAPIEndpoint"] = self.local_endpoint();
        init["bootstrapTokens"] = json!([{"ttl": "1m"}]);
        let options = &self.config.options;
        let api_server = [&self.config.api_server.flags[..], &options.api_server].concat();
        let own = self.slot.machine.control_plane.as_ref();
        let profiling = |flags: &[Flag]| {
            let is_off =
                own.is_some_and(|own| !own.profiling) && flags.iter().all(|(name, _)| name != "profiling");
            ("profiling", if is_off { "false" } else { "" })
        };
        let signer = ("cluster-signing-cert-file", "/etc/kubernetes/pki/signer.crt");
        let kubelet_ca =
            if own.is_some_and(|own| own.verifies_kubelets) { "/etc/kubernetes/pki/ca.crt" } else { "" };
        let (pods, services) =
            self.config.dual_stack.as_ref().map(|ipv6| (&ipv6.pods, &ipv6.services)).unzip();
        let mut cluster = json!({
            "apiVersion": API_VERSION,
            "kind": "ClusterConfiguration",
            "clusterName": self.cluster,
            "kubernetesVersion": self.version,
            "controlPlaneEndpoint": format!("{}:{}", self.endpoint, self.config.api_port),
            "imageRepository": if options.registry.is_empty() { DEFAULT_REGISTRY } else { &options.registry },
            "encryptionAlgorithm": "ECDSA-P256",
            "networking": {
                "podSubnet": families(&options.pods, pods),
                "serviceSubnet": families(&options.services, services),
            },
            "apiServer": {
                "extraArgs": arguments(&api_server, &[("profiling", "false"), (kubelet_tls::CA_FLAG, kubelet_ca)]),
            },
            "controllerManager": {
                "extraArgs": arguments(&options.controller_manager, &[signer, profiling(&options.controller_manager)]),
            },
            "scheduler": {"extraArgs": arguments(&options.scheduler, &[profiling(&options.scheduler)])},
        });
        api_server::mount(&self.config.api_server, &mut cluster["apiServer"]);
        if !is_shared {
            let public =
                [self.public_endpoint, self.slot.addresses.floating.as_deref()].into_iter().flatten();
            let names = own.into_iter().flat_map(|own| &own.names).map(String::as_str);
            cluster["apiServer"]["certSANs"] =
                ["127.0.0.1", "localhost"].into_iter().chain(public).chain(names).collect();
        }
        if let Some(inherited) = &self.config.inherited {
            inherited::extend_cluster(inherited, &mut cluster, !options.registry.is_empty());
        }
        let kubelet = json!({
            "apiVersion": "kubelet.config.k8s.io/v1beta1",
            "kind": "KubeletConfiguration",
            "failSwapOn": false,
            "cgroupDriver": if self.systemd_cgroups { "systemd" } else { "cgroupfs" },
        });
        Ok([init, cluster, kubelet])
    }

    fn local_endpoint(&self) -> Value {
        json!({"advertiseAddress": self.slot.addresses.fixed, "bindPort": self.config.api_port})
    }

    fn node(&self, kind: &str) -> Result<Value, Error> {
        let group = self.group.filter(|_| !self.slot.is_master());
        let [mut labels, taints] = match (self.slot.machine.registration.clone(), group) {
            (None, Some(group)) => [node_labels::labels(group)?, node_labels::taints(group)?],
            (recorded, _) => recorded.unwrap_or_default(),
        };
        // Without a cloud controller, nothing else tells the scheduler.
        if let Some(zone) = self.slot.machine.listed_zone().filter(|zone| node_labels::is_valid_name(zone)) {
            labels = format!("topology.kubernetes.io/zone={zone},{labels}").trim_end_matches(',').to_owned();
        }
        let provider_id = format!("openstack:///{}", self.slot.server.as_deref().unwrap_or_default());
        let addresses = families(
            self.slot.addresses.fixed.as_deref().unwrap_or_default(),
            self.slot.addresses.ipv6.as_ref(),
        );
        let [certificate, key] = kubelet_tls::flags(&self.config.options);
        let own = [
            ("node-labels", labels.as_str()),
            ("register-with-taints", taints.as_str()),
            ("node-ip", &addresses),
            ("provider-id", &provider_id),
            certificate,
            key,
        ];
        let flags = &self.config.options.kubelet;
        let flags = self
            .config
            .inherited
            .as_ref()
            .map_or_else(|| flags.clone(), |inherited| inherited::kubelet_flags(inherited, flags));
        let registration = json!({
            "name": self.slot.name(),
            "criSocket": "unix:///run/containerd/containerd.sock",
            "ignorePreflightErrors": IGNORED_CHECKS,
            "kubeletExtraArgs": arguments(&flags, &own),
        });
        Ok(json!({
            "apiVersion": API_VERSION,
            "kind": kind,
            "nodeRegistration": registration,
            "patches": {"directory": "/etc/kubernetes/patches"},
        }))
    }
}
