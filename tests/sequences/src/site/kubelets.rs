//! Keeps the objects in Kubernetes as kubelets and controllers would, without their delays.

use serde_json::{Value, json};

use super::{Site, nodes::Guest, text};
use crate::sequence::Action;

const MASTER: &str = "node-role.kubernetes.io/control-plane";
const BUDGET: &str = "/apis/policy/v1/namespaces/default/poddisruptionbudgets/shop";
const DNS: &str = "/apis/discovery.k8s.io/v1/namespaces/kube-system/endpointslices/kube-dns";
const PROXY: &str = "/apis/apps/v1/namespaces/kube-system/daemonsets/kube-proxy";
const LEASE: &str = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-controller-manager";
const WEBHOOK: &str = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/policy";

fn policy() -> Value {
    json!([{
        "name": "policy.example.org",
        "failurePolicy": "Fail",
        "clientConfig": {"service": {"name": "policy"}},
        "rules": [{"apiGroups": ["*"], "resources": ["*"]}],
        "matchConditions": [{"name": "own", "expression": "true"}],
    }])
}

fn readiness(is_ready: bool) -> Value {
    json!({
        "status": {"conditions": [{"type": "Ready", "status": if is_ready { "True" } else { "Unknown" }}]},
    })
}

/// Whether a merge patch would change nothing.
fn includes(object: &Value, patch: &Value) -> bool {
    patch
        .as_object()
        .map_or(object == patch, |fields| fields.iter().all(|(name, value)| includes(&object[name], value)))
}

impl Site {
    /// Creates a guest's Node, and on a worker a pod of the tenant.
    pub(super) fn register(&mut self, guest: &Guest) {
        let Guest { name, server, address, version, .. } = guest;
        let node = json!({
            "metadata": {
                "uid": server,
                "labels": if guest.is_master { json!({MASTER: ""}) } else { guest.labels() },
            },
            "spec": {"providerID": format!("openstack:///{server}")},
            "status": {
                "addresses": [{"type": "InternalIP", "address": address}],
                "nodeInfo": {"bootID": server, "kubeletVersion": version},
            },
        });
        self.kubernetes.set(&format!("/api/v1/nodes/{name}"), node);
        if !guest.is_master {
            let pod = json!({"metadata": {"labels": {"app": "shop"}}, "spec": {"nodeName": name}});
            self.kubernetes.set(&format!("/api/v1/namespaces/default/pods/shop-{name}"), pod);
        }
    }

    /// Whether the Nodes of `default-worker` have this value of the label `tier`.
    pub(crate) fn default_workers_have_tier(&self, tier: &Value) -> bool {
        self.kubernetes.list("/api/v1/nodes").iter().map(|node| &node["metadata"]["labels"]).all(|labels| {
            labels["magnum.openstack.org/nodegroup"] != "default-worker" || labels["tier"] == *tier
        })
    }

    /// The user reboots the servers whose Nodes were deleted. Returns whether there were any.
    pub(crate) fn reboot_unregistered(&mut self) -> bool {
        let mut rebooted = Vec::new();
        for guest in self.guests.values_mut().filter(|guest| guest.has_lost_node && guest.is_running) {
            guest.has_lost_node = false;
            rebooted.push(guest.clone());
        }
        rebooted.iter().for_each(|guest| self.register(guest));
        !rebooted.is_empty()
    }

    fn report_static_pods(&mut self, node: &str, server: &str) {
        let guest = self.guests.get(server).filter(|guest| self.runs_kubelet(guest));
        let pods = [
            (
                "etcd",
                guest
                    .is_none_or(|guest| !guest.lacks_etcd_pod)
                    .then(|| guest.is_some_and(|guest| self.runs_etcd(guest))),
            ),
            ("kube-apiserver", Some(guest.is_some())),
            ("kube-controller-manager", Some(guest.is_some())),
            ("kube-scheduler", Some(guest.is_some_and(|guest| !guest.lacks_scheduler))),
        ];
        for (program, is_ready) in pods {
            let path = format!("/api/v1/namespaces/kube-system/pods/{program}-{node}");
            let Some(mut pod) = is_ready.map(readiness) else {
                self.ensure_absent(&path);
                continue;
            };
            pod["metadata"] = json!({
                "labels": {"tier": "control-plane"},
                "annotations": {"kubernetes.io/config.mirror": server},
            });
            pod["spec"] = json!({"nodeName": node});
            self.ensure(&path, &pod);
        }
    }

    pub(super) fn forget_masters(&mut self) {
        for node in self
            .kubernetes
            .list("/api/v1/nodes")
            .iter()
            .filter(|node| node["metadata"]["labels"][MASTER].is_string())
        {
            self.kubernetes.remove(&format!("/api/v1/nodes/{}", text(&node["metadata"]["name"])));
        }
    }

    fn ensure(&mut self, path: &str, patch: &Value) {
        if !includes(&self.kubernetes.get(path), patch) {
            self.kubernetes.patch(path, patch);
        }
    }

    /// Runs the `kubectl annotate` that a cluster's status asks its user for.
    pub(crate) fn annotate_as_told(&mut self, reason: &str) {
        let Some((_, rest)) = reason.split_once("--all --overwrite jeroboam.rotation=") else { return };
        if !self.api_works() {
            return;
        }
        let patch = json!({"metadata": {"annotations": {"jeroboam.rotation": rest.split('`').next()}}});
        for node in self.kubernetes.list("/api/v1/nodes") {
            self.ensure(&format!("/api/v1/nodes/{}", text(&node["metadata"]["name"])), &patch);
        }
    }

    pub(super) fn ensure_absent(&mut self, path: &str) {
        if !self.kubernetes.get(path).is_null() {
            self.kubernetes.remove(path);
        }
    }

    pub(super) fn runs_kubelet(&self, guest: &Guest) -> bool {
        let has_stopped = guest.has_lost_node || guest.has_failed_check;
        guest.is_running && !guest.is_deleted && !has_stopped && !self.clock.has_expired(guest)
    }

    /// Whether the user's webhook exists, and differs from the one that the user made.
    pub(crate) fn webhook_is_changed(&self) -> bool {
        self.kubernetes.get(WEBHOOK).get("webhooks").is_some_and(|webhooks| *webhooks != policy())
    }

    /// A new master cannot reach it, so its Node needs an exemption.
    pub(super) fn webhook_refuses_masters(&self) -> bool {
        self.faults.contains(&Action::Webhook) && !self.webhook_is_changed()
    }

    pub(super) fn has_dns(&self) -> bool {
        !self.faults.contains(&Action::DnsDown) && !self.lacks_object("dns")
    }

    pub(super) fn has_proxy(&self) -> bool {
        !self.faults.contains(&Action::ProxyDown) && !self.lacks_object("proxy")
    }

    pub(super) fn report_to_kubernetes(&mut self) {
        if self.etcd.is_full() {
            self.ensure(LEASE, &json!({"spec": {"renewTime": "2020-01-01T00:00:00Z"}}));
            return;
        }
        self.ensure_absent(LEASE);
        let has_room = self.nodes().filter(|node| !node.is_master).count() >= self.needed_workers;
        if has_room {
            self.needed_workers = 0;
        }
        let guests = self.guests.values().map(|guest| (self.runs_kubelet(guest), self.runs_etcd(guest)));
        let inputs = format!(
            "{} {:?} {:?} {has_room}",
            self.kubernetes.version(),
            self.faults,
            Vec::from_iter(guests)
        );
        if !self.has_quorum() || std::mem::replace(&mut self.reported, inputs) == self.reported {
            return;
        }
        let nodes = self.kubernetes.list("/api/v1/nodes");
        for metadata in nodes.iter().map(|node| &node["metadata"]) {
            let name = text(&metadata["name"]);
            let guest = self.guests.get(text(&metadata["uid"]));
            let is_up = guest.is_some_and(|guest| self.runs_kubelet(guest));
            self.ensure(&format!("/api/v1/nodes/{name}"), &readiness(is_up));
            if metadata["labels"][MASTER].is_string() {
                self.report_static_pods(name, text(&metadata["uid"]));
            }
            if let Some(guest) = self.guests.get_mut(text(&metadata["uid"])) {
                guest.notice_rotation(text(&metadata["annotations"]["jeroboam.rotation"]));
            }
        }
        for pod in self.kubernetes.list("/api/v1/pods") {
            let metadata = &pod["metadata"];
            if metadata["deletionTimestamp"].is_string()
                || nodes.iter().all(|node| node["metadata"]["name"] != pod["spec"]["nodeName"])
            {
                self.kubernetes.remove(&format!(
                    "/api/v1/namespaces/{}/pods/{}",
                    text(&metadata["namespace"]),
                    text(&metadata["name"])
                ));
            }
        }
        if !self.faults.contains(&Action::Webhook) {
            self.ensure_absent(WEBHOOK);
        } else if self.kubernetes.get(WEBHOOK).is_null() {
            self.kubernetes.set(WEBHOOK, json!({"webhooks": policy()}));
        }
        let [dns, proxy] = [self.has_dns(), self.has_proxy()];
        let evictions = has_room && !self.faults.contains(&Action::Budget);
        self.ensure(
            DNS,
            &json!({
                "metadata": {"labels": {"kubernetes.io/service-name": "kube-dns"}},
                "endpoints": [{"conditions": {"ready": dns}}],
            }),
        );
        let all = nodes.len();
        let ready = if proxy { nodes.len() } else { 0 };
        let status = json!({
            "desiredNumberScheduled": all,
            "updatedNumberScheduled": all,
            "numberReady": ready,
            "numberAvailable": ready,
            "observedGeneration": u32::MAX,
        });
        self.ensure(PROXY, &json!({"spec": {"minReadySeconds": 0}, "status": status}));
        self.ensure(
            BUDGET,
            &json!({
                "spec": {
                    "selector": {"matchLabels": {"app": "shop"}},
                    "minAvailable": if evictions { 0 } else { 1000 },
                },
            }),
        );
    }
}
