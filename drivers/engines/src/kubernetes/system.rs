//! The health of the parts that kubeadm installs: DNS, kube-proxy and the control plane. It causes no
//! healing.

use std::collections::BTreeMap;

use drivers_core::{ObservedEngine, untrusted::select::Fields};
use model::cluster::Health;
use serde_json::Value;

use super::{
    Client,
    error::CallError,
    list::{find, list_all},
    object::{list, text},
    observe::{CONDITIONS, readiness_of},
};

const DNS: &str = "/apis/discovery.k8s.io/v1/namespaces/kube-system/endpointslices?labelSelector=kubernetes.\
                   io%2Fservice-name%3Dkube-dns&";
const PROXY: &str = "/apis/apps/v1/namespaces/kube-system/daemonsets/kube-proxy";
const STATIC_PODS: &str = "/api/v1/namespaces/kube-system/pods?labelSelector=tier%3Dcontrol-plane&";
const PROGRAMS: [&str; 3] = ["kube-apiserver", "kube-controller-manager", "kube-scheduler"];

/// The state of those parts.
pub(super) struct System {
    has_dns: bool,
    /// A pod network may stand in for kube-proxy, so a cluster without it lacks no pod.
    missing_proxies: u64,
    control_plane: ControlPlane,
}

/// The readiness of the masters' static pods, by their names.
pub(super) struct ControlPlane(BTreeMap<String, bool>);

impl ControlPlane {
    pub(super) async fn read(client: &Client) -> Result<Self, CallError> {
        let state =
            |pod: &Value| Some((text(pod, "/metadata/name")?.to_owned(), readiness_of(pod) == "True"));
        Ok(Self(BTreeMap::from_iter(
            list_all(client, STATIC_PODS, Fields::new(&[&["metadata", "name"], CONDITIONS]), state).await?,
        )))
    }

    /// A missing pod counts too, unless there is none at all: the API has responded, so then only the mirror
    /// pods are missing.
    pub(super) fn has_failed(&self, program: &str, node: &str) -> bool {
        // An adopted master has a name of Cluster API, and is known by its other pods.
        let is_master = node.starts_with("master-")
            || PROGRAMS.iter().any(|other| self.0.contains_key(&format!("{other}-{node}")));
        is_master && !self.0.is_empty() && self.0.get(&format!("{program}-{node}")) != Some(&true)
    }
}

impl System {
    pub(super) async fn read(client: &Client) -> Result<Self, CallError> {
        let serves = |slice: &Value| {
            list(slice, "/endpoints")
                .iter()
                .any(|endpoint| endpoint["conditions"]["ready"] != false)
                .then_some(())
        };
        let dns = list_all(client, DNS, Fields::new(&[&["endpoints", "conditions", "ready"]]), serves);
        let proxy = find(client, PROXY, Fields::new(&[&["status", "desiredNumberScheduled", "numberReady"]]));
        let (dns, proxy, control_plane) = tokio::join!(dns, proxy, ControlPlane::read(client));
        let proxy = proxy?.unwrap_or_default();
        let [wanted, ready] = ["desiredNumberScheduled", "numberReady"]
            .map(|field| proxy["status"][field].as_u64().unwrap_or(0));
        Ok(Self {
            has_dns: !dns?.is_empty(),
            missing_proxies: wanted.saturating_sub(ready),
            control_plane: control_plane?,
        })
    }

    /// Adds the failures that no node's own failure explains.
    pub(super) fn add_health(&self, observed: &mut ObservedEngine) {
        let proxies = self
            .missing_proxies
            .saturating_sub(observed.nodes.iter().filter(|node| !node.ready).count() as u64);
        let failure = |program: &str, subject: &str| {
            let node = observed
                .nodes
                .iter()
                .find(|node| node.ready && self.control_plane.has_failed(program, &node.name))?;
            Some(format!("{subject} on {} is not ready; if that lasts, replace that master", node.name))
        };
        let failures = [
            (
                "nodes",
                observed.nodes.is_empty().then(|| {
                    "all Nodes have been deleted; replace the master, or restore a snapshot".to_owned()
                }),
            ),
            (
                "dns",
                (!self.has_dns).then(|| "the Service kube-system/kube-dns has no ready endpoint".to_owned()),
            ),
            ("kube-proxy", (proxies > 0).then(|| format!("pods that are not ready: {proxies}"))),
            ("etcd", failure("etcd", "the member")),
            ("control_plane", PROGRAMS.iter().find_map(|program| failure(program, program))),
        ];
        // A kubelet cannot give its own Node that label, so it is missing after a user has deleted the Node.
        let runs_api = |name: &str| self.control_plane.0.contains_key(&format!("{}-{name}", PROGRAMS[0]));
        if let Some(node) = observed.nodes.iter().find(|node| !node.master && runs_api(&node.name)) {
            let warning = format!(
                "{} lacks the label node-role.kubernetes.io/control-plane; add it, and the taint of that \
                 name",
                node.name
            );
            observed.health_reason.insert("warning.masters".to_owned(), warning);
        }
        for (part, failure) in failures.into_iter().filter_map(|(part, failure)| Some((part, failure?))) {
            observed.health_reason.insert(part.to_owned(), failure);
            observed.health = Some(Health::Unhealthy);
        }
    }
}

#[cfg(test)]
mod tests {
    use drivers_core::ObservedNode;

    use super::*;

    #[test]
    fn a_master_without_its_label_is_only_a_warning() {
        let pods = PROGRAMS.iter().chain(&["etcd"]).map(|program| (format!("{program}-master-000000"), true));
        let system =
            System { has_dns: true, missing_proxies: 0, control_plane: ControlPlane(pods.collect()) };
        for master in [true, false] {
            let node = |name: &str, master| ObservedNode {
                name: name.to_owned(),
                master,
                ready: true,
                ..ObservedNode::default()
            };
            let nodes = vec![node("minion-000000", false), node("master-000000", master)];
            let mut observed = ObservedEngine { nodes, ..ObservedEngine::default() };
            system.add_health(&mut observed);
            assert_eq!(
                (observed.health, observed.health_reason.contains_key("warning.masters")),
                (None, !master)
            );
        }
    }
}
