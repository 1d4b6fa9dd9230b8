//! Renders kubeadm's configuration for one node, as JSON documents.

use drivers_cloud::node_labels;
use drivers_core::Error;
use labels::Flag;
use model::nodegroup::NodeGroup;
use serde_json::{Value, json};

use crate::{
    definitions::{api_server, inherited, kubelet_tls, reservation::Reservation, resolve::DEFAULT_REGISTRY},
    records::{
        config::Config,
        groups,
        slot::{Registration, Slot},
    },
    snapshots::restorable,
};

const API_VERSION: &str = "kubeadm.k8s.io/v1beta4";
/// The flavor is the user's choice, and the successor of a single master finds its etcd data on its volume.
const IGNORED_CHECKS: [&str; 4] =
    ["NumCPU", "Mem", "DirAvailable--var-lib-etcd", "FileAvailable--etc-kubernetes-pki-ca.crt"];
const NO_PROFILING: (&str, &str) = ("profiling", "false");

/// The inputs of one node's configuration.
pub(crate) struct Configuration<'a> {
    pub cluster: String,
    pub config: &'a Config,
    pub slot: &'a Slot,
    pub group: Option<&'a NodeGroup>,
    /// The fixed address of the API.
    pub endpoint: &'a str,
    /// The API's floating IP.
    pub public_endpoint: Option<&'a str>,
    pub version: &'a str,
    pub systemd_cgroups: bool,
    /// Whether this master starts the cluster.
    pub is_first_master: bool,
}

/// Returns kubeadm's form of `flags`, and of those `further` ones that have a value.
fn arguments(flags: &[Flag], further: &[(&str, &str)]) -> Value {
    let mut arguments = Vec::new();
    for (name, value) in flags {
        arguments.push(json!({"name": name, "value": value}));
    }
    for (name, value) in further {
        if !value.is_empty() {
            arguments.push(json!({"name": name, "value": value}));
        }
    }
    arguments.into()
}

/// Kubernetes lists the primary family first.
fn families(ipv4: &str, ipv6: Option<&String>) -> String {
    match ipv6 {
        Some(ipv6) => format!("{ipv4},{ipv6}"),
        None => ipv4.to_owned(),
    }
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

    /// For `kubeadm init` and its phases.
    pub(super) fn init(&self) -> Result<String, Error> {
        self.init_with(self.cluster_document(Some(self.certificate_names())))
    }

    /// Like [`Self::init`], for the configuration that masters share. It lacks the names in this one's
    /// certificate.
    pub(super) fn shared(&self) -> Result<String, Error> {
        self.init_with(self.shared_cluster())
    }

    /// Makes kubeadm pull an image of etcd that has `etcdutl`.
    pub(crate) fn restore(&self) -> Result<String, Error> {
        let mut cluster = self.shared_cluster();
        cluster["etcd"] = json!({"local": {"imageTag": restorable::TAG}});
        Ok(documents(&[self.init_document()?, cluster, self.kubelet_document()]))
    }

    fn init_with(&self, cluster: Value) -> Result<String, Error> {
        let mut all = vec![self.init_document()?, cluster, self.kubelet_document()];
        // kubeadm would reset kube-proxy's settings in an upgrade.
        if let Some(inherited) = &self.config.inherited
            && inherited.kubeadm.proxy.is_object()
        {
            all.push(inherited.kubeadm.proxy.clone());
        }
        Ok(documents(&all))
    }

    fn init_document(&self) -> Result<Value, Error> {
        let mut init = self.node("InitConfiguration")?;
        init["localAPIEndpoint"] = self.local_endpoint();
        // kubeadm always creates a token, which no node uses.
        init["bootstrapTokens"] = json!([{"ttl": "1m"}]);
        // Since 1.34.8, kubeadm gives a new API server only this time to start. Other masters keep the
        // default of one minute, because their calls may wait for a webhook that is down.
        if self.is_first_master {
            init["timeouts"] = json!({"kubernetesAPICall": "4m"});
        }
        Ok(init)
    }

    /// Returns the `ClusterConfiguration` that masters share.
    pub(crate) fn shared_cluster(&self) -> Value {
        self.cluster_document(None)
    }

    fn cluster_document(&self, certificate_names: Option<Vec<&str>>) -> Value {
        let options = &self.config.options;
        let ipv6 = self.config.dual_stack.as_ref();
        let has_own_registry = !options.registry.is_empty();
        let mut cluster = json!({
            "apiVersion": API_VERSION,
            "kind": "ClusterConfiguration",
            "clusterName": self.cluster,
            "kubernetesVersion": self.version,
            "controlPlaneEndpoint": format!("{}:{}", self.endpoint, self.config.api_port),
            "imageRepository": if has_own_registry { &options.registry } else { DEFAULT_REGISTRY },
            "encryptionAlgorithm": "ECDSA-P256",
            "networking": {
                "podSubnet": families(&options.pods, ipv6.map(|ipv6| &ipv6.pods)),
                "serviceSubnet": families(&options.services, ipv6.map(|ipv6| &ipv6.services)),
            },
            "apiServer": {"extraArgs": self.api_server_arguments()},
            "controllerManager": {"extraArgs": self.controller_manager_arguments()},
            "scheduler": {"extraArgs": self.scheduler_arguments()},
        });
        api_server::mount(&self.config.api_server, &mut cluster["apiServer"]);
        if let Some(names) = certificate_names {
            cluster["apiServer"]["certSANs"] = names.into();
        }
        if let Some(inherited) = &self.config.inherited {
            inherited::extend_cluster(inherited, &mut cluster, has_own_registry);
        }
        cluster
    }

    fn api_server_arguments(&self) -> Value {
        let mut flags = self.config.api_server.flags.clone();
        flags.extend_from_slice(&self.config.options.api_server);
        let mut own = vec![NO_PROFILING];
        if self.slot.machine.verifies_kubelets() {
            own.push((kubelet_tls::CA_FLAG, "/etc/kubernetes/pki/ca.crt"));
        }
        arguments(&flags, &own)
    }

    fn controller_manager_arguments(&self) -> Value {
        let flags = &self.config.options.controller_manager;
        let mut own = vec![("cluster-signing-cert-file", "/etc/kubernetes/pki/signer.crt")];
        if self.disables_profiling(flags) {
            own.push(NO_PROFILING);
        }
        arguments(flags, &own)
    }

    fn scheduler_arguments(&self) -> Value {
        let flags = &self.config.options.scheduler;
        if self.disables_profiling(flags) { arguments(flags, &[NO_PROFILING]) } else { arguments(flags, &[]) }
    }

    /// The user's own flag for a component wins.
    fn disables_profiling(&self, flags: &[Flag]) -> bool {
        let Some(control_plane) = &self.slot.machine.control_plane else { return false };
        !control_plane.profiling && flags.iter().all(|(name, _)| name != "profiling")
    }

    /// Returns the names in this master's certificate, beside those that kubeadm adds.
    fn certificate_names(&self) -> Vec<&str> {
        let mut names = vec!["127.0.0.1", "localhost"];
        names.extend(self.public_endpoint);
        names.extend(self.slot.addresses.floating.as_deref());
        if let Some(control_plane) = &self.slot.machine.control_plane {
            names.extend(control_plane.names.iter().map(String::as_str));
        }
        names
    }

    fn kubelet_document(&self) -> Value {
        json!({
            "apiVersion": "kubelet.config.k8s.io/v1beta1",
            "kind": "KubeletConfiguration",
            "failSwapOn": false,
            "cgroupDriver": if self.systemd_cgroups { "systemd" } else { "cgroupfs" },
        })
    }

    fn local_endpoint(&self) -> Value {
        json!({"advertiseAddress": self.slot.addresses.fixed, "bindPort": self.config.api_port})
    }

    fn registration(&self) -> Result<Registration, Error> {
        if let Some(recorded) = &self.slot.machine.registration {
            return Ok(recorded.clone());
        }
        // A worker from cluster version 13 has no record of it.
        match self.group {
            Some(group) if !self.slot.is_master() => groups::registration(group),
            _ => Ok(Registration::default()),
        }
    }

    /// Returns the kubelet's flags.
    pub(crate) fn kubelet_flags(&self) -> Result<Vec<Flag>, Error> {
        let slot = self.slot;
        let Registration { mut labels, taints } = self.registration()?;
        // Without a cloud controller, nothing else tells the scheduler.
        if let Some(zone) = slot.machine.listed_zone()
            && node_labels::is_valid_name(zone)
        {
            labels = format!("topology.kubernetes.io/zone={zone},{labels}").trim_end_matches(',').to_owned();
        }
        let provider_id = format!("openstack:///{}", slot.server.as_deref().unwrap_or_default());
        let ipv4 = slot.addresses.fixed.as_deref().unwrap_or_default();
        let addresses = families(ipv4, slot.addresses.ipv6.as_ref());
        let mut own = vec![
            ("node-labels", labels.as_str()),
            ("register-with-taints", taints.as_str()),
            ("node-ip", addresses.as_str()),
            ("provider-id", provider_id.as_str()),
        ];
        own.extend(kubelet_tls::flags(&self.config.options));
        let of_user = &self.config.options.kubelet;
        let mut flags = match &self.config.inherited {
            Some(inherited) => inherited::kubelet_flags(inherited, of_user, self.version),
            None => of_user.clone(),
        };
        if slot.machine.reserves_resources
            && let Some(reservation) = Reservation::of(&slot.machine.node.flavor, &flags)
        {
            flags.push(reservation.flag());
        }
        own.retain(|(_, value)| !value.is_empty());
        flags.extend(own.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())));
        Ok(flags)
    }

    /// Returns the part that `InitConfiguration` and `JoinConfiguration` have in common.
    fn node(&self, kind: &str) -> Result<Value, Error> {
        let kubelet_arguments = arguments(&self.kubelet_flags()?, &[]);
        let registration = json!({
            "name": self.slot.name(),
            "criSocket": "unix:///run/containerd/containerd.sock",
            "ignorePreflightErrors": IGNORED_CHECKS,
            "kubeletExtraArgs": kubelet_arguments,
        });
        Ok(json!({
            "apiVersion": API_VERSION,
            "kind": kind,
            "nodeRegistration": registration,
            "patches": {"directory": "/etc/kubernetes/patches"},
        }))
    }
}
