//! The health of the parts that kubeadm installs: DNS, kube-proxy and etcd. It changes no node's readiness, and so causes no healing.

use std::collections::BTreeMap;

use model::cluster::Health;
use serde_json::Value;

use super::{
    Client,
    error::CallError,
    list::{find, list_all},
    object::{list, text},
    observe::{CONDITIONS, readiness_of},
};
use crate::{observed::ObservedEngine, untrusted::select::Fields};

const DNS: &str = "/apis/discovery.k8s.io/v1/namespaces/kube-system/endpointslices?labelSelector=kubernetes.io%2Fservice-name%3Dkube-dns&";
const PROXY: &str = "/apis/apps/v1/namespaces/kube-system/daemonsets/kube-proxy";
const ETCD: &str = "/api/v1/namespaces/kube-system/pods?labelSelector=component%3Detcd&";

/// The state of those parts.
pub(super) struct System {
    has_dns: bool,
    /// A pod network may stand in for kube-proxy, so a cluster without it lacks no pod.
    missing_proxies: u64,
    etcd: EtcdPods,
}

/// The readiness of etcd's pods, by their nodes.
pub(super) struct EtcdPods(BTreeMap<String, bool>);

impl EtcdPods {
    pub(super) async fn read(client: &Client) -> Result<Self, CallError> {
        let state = |pod: &Value| Some((text(pod, "/metadata/name")?.strip_prefix("etcd-")?.to_owned(), readiness_of(pod) == "True"));
        Ok(Self(BTreeMap::from_iter(list_all(client, ETCD, Fields::new(&[&["metadata", "name"], CONDITIONS]), state).await?)))
    }

    /// A master without a pod counts too, unless none has one: the API has responded, so then only the mirror pods are missing.
    pub(super) fn has_failed(&self, node: &str) -> bool {
        self.0.get(node).map_or(node.starts_with("master-") && !self.0.is_empty(), |is_ready| !is_ready)
    }
}

impl System {
    pub(super) async fn read(client: &Client) -> Result<Self, CallError> {
        let serves =
            |slice: &Value| list(slice, "/endpoints").iter().any(|endpoint| endpoint["conditions"]["ready"] != false).then_some(());
        let dns = list_all(client, DNS, Fields::new(&[&["endpoints", "conditions", "ready"]]), serves);
        let proxy = find(client, PROXY, Fields::new(&[&["status", "desiredNumberScheduled", "numberReady"]]));
        let (dns, proxy, etcd) = tokio::join!(dns, proxy, EtcdPods::read(client));
        let proxy = proxy?.unwrap_or_default();
        let [wanted, ready] = ["desiredNumberScheduled", "numberReady"].map(|field| proxy["status"][field].as_u64().unwrap_or(0));
        Ok(Self { has_dns: !dns?.is_empty(), missing_proxies: wanted.saturating_sub(ready), etcd: etcd? })
    }

    /// Adds the failures that no node's own failure explains.
    pub(super) fn add_health(&self, observed: &mut ObservedEngine) {
        let proxies = self.missing_proxies.saturating_sub(observed.nodes.iter().filter(|node| !node.ready).count() as u64);
        let etcd = observed.nodes.iter().find(|node| node.ready && self.etcd.has_failed(&node.name));
        let failures = [
            ("dns", (!self.has_dns).then(|| "the Service kube-system/kube-dns has no ready endpoint".to_owned())),
            ("kube-proxy", (proxies > 0).then(|| format!("pods that are not ready: {proxies}"))),
            ("etcd", etcd.map(|node| format!("the member on {} is not ready; if that lasts, replace that master", node.name))),
        ];
        for (part, failure) in failures.into_iter().filter_map(|(part, failure)| Some((part, failure?))) {
            observed.health_reason.insert(part.to_owned(), failure);
            observed.health = Some(Health::Unhealthy);
        }
    }
}
