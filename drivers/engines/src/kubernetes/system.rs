//! The health of the parts that kubeadm installs: DNS, kube-proxy and the control plane. It causes no
//! healing.

use std::{collections::BTreeMap, time::Duration};

use drivers_core::{ObservedEngine, untrusted::select::Fields};
use jiff::{SignedDuration, Timestamp};
use model::cluster::{Health, finding::Code};
use serde_json::Value;

use super::{
    Client,
    error::CallError,
    lenient,
    list::{find, list_all},
    observe::CONDITIONS,
    schema::{DaemonSet, EndpointSlice, ListedPod},
};

const DNS: &str = "/apis/discovery.k8s.io/v1/namespaces/kube-system/endpointslices?labelSelector=kubernetes.\
                   io%2Fservice-name%3Dkube-dns&";
const PROXY: &str = "/apis/apps/v1/namespaces/kube-system/daemonsets/kube-proxy";
const STATIC_PODS: &str = "/api/v1/namespaces/kube-system/pods?labelSelector=tier%3Dcontrol-plane&";
const LEASE: &str = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-controller-manager";
/// Longer than a change of the Lease's holder takes.
const STALE_LEASE: SignedDuration = SignedDuration::from_secs(30);
/// Longer than the 2 s between its renewals.
const RENEWAL_PERIOD: Duration = Duration::from_secs(3);
const PROGRAMS: [&str; 3] = ["kube-apiserver", "kube-controller-manager", "kube-scheduler"];

/// The state of those parts.
pub(super) struct System {
    has_dns: bool,
    have_writes_stalled: bool,
    /// A pod network may stand in for kube-proxy, so a cluster without it lacks no pod.
    missing_proxies: u64,
    control_plane: ControlPlane,
}

/// The readiness of the masters' static pods, by their names.
pub(super) struct ControlPlane(BTreeMap<String, bool>);

impl ControlPlane {
    pub(super) async fn read(client: &Client) -> Result<Self, CallError> {
        let state = |object: &Value| {
            let pod: ListedPod = lenient::read(object);
            let name = lenient::non_empty(&pod.metadata.name)?;
            Some((name, pod.is_ready()))
        };
        let fields = Fields::new(&[&["metadata", "name"], CONDITIONS]);
        let pods = list_all(client, STATIC_PODS, fields, state).await?;
        Ok(Self(BTreeMap::from_iter(pods)))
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

/// Returns whether the Service `kube-dns` has a ready endpoint.
pub async fn has_dns(client: &Client) -> Result<bool, CallError> {
    let serves = |object: &Value| {
        let slice: EndpointSlice = lenient::read(object);
        // Kubernetes asks clients to take an unknown readiness as ready.
        let is_ready = slice.endpoints.iter().any(|endpoint| endpoint.conditions.ready != Some(false));
        is_ready.then_some(())
    };
    let serving =
        list_all(client, DNS, Fields::new(&[&["endpoints", "conditions", "ready"]]), serves).await?;
    Ok(!serving.is_empty())
}

/// Returns whether the controller manager has stopped renewing its Lease. That is the only sign of a full etcd
/// that a read gives: the API stays ready, and no status changes any more.
pub async fn have_writes_stalled(client: &Client) -> Result<bool, CallError> {
    let renewed = async || {
        let lease = find(client, LEASE, Fields::new(&[&["spec", "renewTime"]])).await?.unwrap_or_default();
        Ok::<_, CallError>(
            lease["spec"]["renewTime"].as_str().and_then(|time| time.parse::<Timestamp>().ok()),
        )
    };
    let Some(first) = renewed().await? else { return Ok(false) };
    if Timestamp::now().duration_since(first) < STALE_LEASE {
        return Ok(false);
    }
    // The masters' clock may only be behind ours.
    tokio::time::sleep(RENEWAL_PERIOD).await;
    Ok(renewed().await? == Some(first))
}

impl System {
    pub(super) async fn read(client: &Client) -> Result<Self, CallError> {
        let proxy = find(client, PROXY, Fields::new(&[&["status", "desiredNumberScheduled", "numberReady"]]));
        let (dns, proxy, control_plane, stalled) =
            tokio::join!(has_dns(client), proxy, ControlPlane::read(client), have_writes_stalled(client));
        let DaemonSet { status: proxies } = lenient::read(&proxy?.unwrap_or_default());
        Ok(Self {
            has_dns: dns?,
            have_writes_stalled: stalled?,
            missing_proxies: proxies.desired_number_scheduled.saturating_sub(proxies.number_ready),
            control_plane: control_plane?,
        })
    }

    /// Adds the failures that neither a node's own failure nor its start explains.
    pub(super) fn add_health(&self, observed: &mut ObservedEngine, starting_nodes: usize) {
        let unready_nodes = observed.nodes.iter().filter(|node| !node.ready).count();
        let proxies = self.missing_proxies.saturating_sub((unready_nodes + starting_nodes) as u64);
        let failure = |program: &str, subject: &str| {
            let node = observed
                .nodes
                .iter()
                .find(|node| node.ready && self.control_plane.has_failed(program, &node.name))?;
            Some(format!("{subject} on {} is not ready; if that lasts, replace that master", node.name))
        };
        let mut failures = Vec::new();
        if observed.nodes.is_empty() {
            let reason =
                "all Nodes have been deleted; reboot the servers, so that their kubelets register again";
            failures.push(("nodes", reason.to_owned()));
        }
        if !self.has_dns {
            failures.push(("dns", "the Service kube-system/kube-dns has no ready endpoint".to_owned()));
        }
        if proxies > 0 {
            failures.push(("kube-proxy", format!("pods that are not ready: {proxies}")));
        }
        if let Some(reason) = failure("etcd", "the member") {
            failures.push(("etcd", reason));
        }
        if let Some(reason) = PROGRAMS.iter().find_map(|program| failure(program, program)) {
            failures.push(("control_plane", reason));
        }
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
        if self.have_writes_stalled {
            let warning = Code::WritesStalled.text("the controller manager no longer renews its Lease");
            observed.health_reason.insert(Code::WritesStalled.part().to_owned(), warning);
        }
        for (part, failure) in failures {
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
    fn a_new_node_gets_two_minutes_for_its_kube_proxy() {
        let control_plane = ControlPlane(BTreeMap::new());
        let system = System { has_dns: true, have_writes_stalled: false, missing_proxies: 1, control_plane };
        let node = crate::kubernetes::observe::NodeStatus::read(&serde_json::json!({
            "metadata": {"name": "a", "creationTimestamp": "2027-01-09T12:00:00Z"},
            "status": {"conditions": [{"type": "Ready", "status": "True"}]},
        }));
        for (time, expected) in [("11:00", true), ("11:59", false), ("12:01", false), ("12:02", true)] {
            let now = format!("2027-01-09T{time}:00Z").parse().unwrap();
            let nodes = vec![ObservedNode { ready: true, ..ObservedNode::default() }];
            let mut observed = ObservedEngine { nodes, ..ObservedEngine::default() };
            system.add_health(&mut observed, node.is_starting(now).into());
            assert_eq!(observed.health_reason.contains_key("kube-proxy"), expected, "{time}");
        }
    }

    #[test]
    fn a_master_without_its_label_is_only_a_warning() {
        let pods = PROGRAMS.iter().chain(&["etcd"]).map(|program| (format!("{program}-master-000000"), true));
        let system = System {
            has_dns: true,
            have_writes_stalled: false,
            missing_proxies: 0,
            control_plane: ControlPlane(pods.collect()),
        };
        for master in [true, false] {
            let node = |name: &str, master| ObservedNode {
                name: name.to_owned(),
                master,
                ready: true,
                ..ObservedNode::default()
            };
            let nodes = vec![node("minion-000000", false), node("master-000000", master)];
            let mut observed = ObservedEngine { nodes, ..ObservedEngine::default() };
            system.add_health(&mut observed, 0);
            assert_eq!(
                (observed.health, observed.health_reason.contains_key("warning.masters")),
                (None, !master)
            );
        }
    }
}
