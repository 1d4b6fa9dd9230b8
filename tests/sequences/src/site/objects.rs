//! The objects that kubeadm and the boot scripts install, and the errands in which masters repeat that.

use serde_json::{Value, json};

use super::Site;

const CORE: &str = "/api/v1/namespaces/kube-system/";
const APPS: &str = "/apis/apps/v1/namespaces/kube-system/";
const RBAC: &str = "/apis/rbac.authorization.k8s.io/v1/";

/// Each has the function of `errand.sh` that creates it.
const OBJECTS: [(&str, &str, &str); 13] = [
    (APPS, "deployments/coredns", "restore_dns"),
    (CORE, "services/kube-dns", "restore_dns"),
    (CORE, "configmaps/coredns", "restore_dns"),
    (CORE, "serviceaccounts/coredns", "restore_dns"),
    (RBAC, "clusterroles/system:coredns", "restore_dns"),
    (RBAC, "clusterrolebindings/system:coredns", "restore_dns"),
    (CORE, "configmaps/kube-proxy", "restore_proxy"),
    (CORE, "serviceaccounts/kube-proxy", "restore_proxy"),
    (RBAC, "clusterrolebindings/kubeadm:node-proxier", "restore_proxy"),
    (CORE, "configmaps/kubelet-config", "restore_kubelet_config"),
    (CORE, "configmaps/kubeadm-config", "restore_kubeadm_config"),
    (RBAC, "clusterrolebindings/kubeadm:node-autoapprove-certificate-rotation", "restore_node_rights"),
    (RBAC, "clusterrolebindings/jeroboam:list-nodes", "restore_node_listing"),
];

/// A user's edit that breaks nothing, such as another Corefile or more replicas.
const EDIT: &str = "edited-by-user";

fn paths(is_selected: impl Fn(&str) -> bool) -> Vec<String> {
    let selected = OBJECTS.iter().filter(|(.., step)| is_selected(step));
    selected.map(|(prefix, name, _)| format!("{prefix}{name}")).collect()
}

impl Site {
    /// Creates the missing objects of the selected steps.
    pub(crate) fn install_objects(&mut self, is_selected: impl Fn(&str) -> bool) {
        for path in paths(is_selected) {
            if self.is_missing(&path) {
                // The Deployment has no pods to wait for.
                let object = json!({
                    "data": {"config": ""},
                    "spec": {"replicas": 0},
                    "status": {"observedGeneration": u32::MAX},
                });
                self.kubernetes.set(&path, object);
            }
        }
    }

    /// Returns the path of the object that a user changes. That is one at a time, because a part that is
    /// removed as a whole is meant to stay so.
    fn object_to_change(&self, choice: usize) -> Option<String> {
        let is_intact = !self.lacks_object("") && !self.has_inherited_nodes();
        let path = paths(|_| true).swap_remove(choice % OBJECTS.len());
        (is_intact && self.api_works() && self.has_shown_objects).then_some(path)
    }

    pub(super) fn delete_object(&mut self, choice: usize) -> Option<()> {
        self.kubernetes.remove(&self.object_to_change(choice)?);
        Some(())
    }

    /// One choice in three removes the data of a ConfigMap that new nodes fetch. The edits that stop CoreDNS
    /// or kube-proxy are `DnsDown` and `ProxyDown`.
    pub(super) fn edit_object(&mut self, choice: usize) -> Option<()> {
        let path = self.object_to_change(choice / 3).filter(|_| !self.etcd.is_full())?;
        if choice.is_multiple_of(3) {
            let path = paths(|step| step.ends_with("_config")).swap_remove(choice % 2);
            self.kubernetes.patch(&path, &json!({"data": null}));
        } else {
            self.kubernetes.patch(&path, &json!({"data": {EDIT: ""}}));
        }
        Some(())
    }

    /// Checks invariant 9 for a request that the product has sent to Kubernetes.
    pub(super) fn keeping_edits<T>(&mut self, path: &str, request: impl FnOnce(&mut Self) -> T) -> T {
        let is_edited = |site: &Self| site.kubernetes.get(path)["data"][EDIT].is_string();
        let is_watched = OBJECTS.iter().any(|(_, name, _)| path.ends_with(name)) && is_edited(self);
        let response = request(self);
        if is_watched && !is_edited(self) {
            self.violate(format!("invariant 9, a user's edit was undone: {path}"));
        }
        response
    }

    fn is_missing(&self, path: &str) -> bool {
        self.kubernetes.get(path).get("data").is_none_or(Value::is_null)
    }

    /// Whether an object is missing whose step contains `part`.
    pub(crate) fn lacks_object(&self, part: &str) -> bool {
        paths(|step| step.contains(part)).iter().any(|path| self.is_missing(path))
    }

    /// Runs the steps of an errand's script on a master.
    pub(super) fn run_errand(&mut self, server: &str, script: &str) -> Option<()> {
        let steps = Vec::from_iter(script.lines());
        if self.internal_master().is_some() && !self.etcd.is_full() {
            self.install_objects(|step| steps.contains(&step));
        }
        let address = steps.iter().find_map(|step| step.strip_prefix("certify_address "))?;
        self.guests.get_mut(server)?.certified.push(address.to_owned());
        Some(())
    }
}
