//! The objects that kubeadm and the boot scripts install, and the errands in which masters repeat that.

use serde_json::json;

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

fn paths(is_selected: impl Fn(&str) -> bool) -> Vec<String> {
    let selected = OBJECTS.iter().filter(|(.., step)| is_selected(step));
    selected.map(|(prefix, name, _)| format!("{prefix}{name}")).collect()
}

impl Site {
    /// Creates the missing objects of the selected steps.
    pub(super) fn install_objects(&mut self, is_selected: impl Fn(&str) -> bool) {
        for path in paths(is_selected) {
            if self.kubernetes.get(&path).is_null() {
                // The Deployment has no pods to wait for.
                let object = json!({"spec": {"replicas": 0}, "status": {"observedGeneration": u32::MAX}});
                self.kubernetes.set(&path, object);
            }
        }
    }

    /// Deletes one object at a time, because a part that is removed as a whole is meant to stay so.
    pub(super) fn delete_object(&mut self, choice: usize) -> Option<()> {
        if self.lacks_object("") || self.has_inherited_nodes() || !self.api_works() || !self.has_shown_objects
        {
            return None;
        }
        self.kubernetes.remove(&paths(|_| true)[choice % OBJECTS.len()]);
        Some(())
    }

    /// Whether an object is missing whose step contains `part`.
    pub(crate) fn lacks_object(&self, part: &str) -> bool {
        paths(|step| step.contains(part)).iter().any(|path| self.kubernetes.get(path).is_null())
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
