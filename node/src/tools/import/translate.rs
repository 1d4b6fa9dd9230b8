//! Keeps the meaning of a template that moves from a Cluster API driver to one of ours.

use labels::{CONTAINER_INFRA_PREFIX, MAGNUM_CLUSTER_API_PREFIX};

use super::service::{Object, text};

const CAPI_HELM: &str = "k8s_capi_helm_v1";
/// magnum-cluster-api has a driver for each distribution.
const CLUSTER_API_PREFIX: &str = "k8s_cluster_api_";

/// Edits a template of Magnum's driver `old`, and describes each edit.
pub(super) fn from_driver(old: &str, template: &mut Object) -> Vec<String> {
    let mut edits = Vec::new();
    // Magnum stores flannel by default, and for us that enforces no NetworkPolicy.
    if old == CAPI_HELM && text(template, "network_driver") == "flannel" {
        template.insert("network_driver".to_owned(), "calico".into());
        edits.push(format!("its network_driver is calico, which {CAPI_HELM} installed for flannel"));
    }
    if old.starts_with(CLUSTER_API_PREFIX)
        && let Some(labels) = template.get_mut("labels").and_then(|labels| labels.as_object_mut())
        && let Some(mirror) = labels.get(CONTAINER_INFRA_PREFIX.name).cloned()
        && !labels.contains_key(MAGNUM_CLUSTER_API_PREFIX.name)
    {
        labels.insert(MAGNUM_CLUSTER_API_PREFIX.name.to_owned(), mirror);
        edits.push(format!(
            "it has the label {}, because its mirror has the image names of magnum-cluster-api",
            MAGNUM_CLUSTER_API_PREFIX.name
        ));
    }
    edits
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn translated(driver: &str, template: &Value) -> (Value, usize) {
        let mut template = template.as_object().unwrap().clone();
        let edits = from_driver(driver, &mut template);
        (template.into(), edits.len())
    }

    #[test]
    fn only_the_flannel_of_magnum_capi_helm_becomes_calico() {
        let [flannel, calico, cilium] =
            ["flannel", "calico", "cilium"].map(|name| json!({"network_driver": name}));
        assert_eq!(translated(CAPI_HELM, &flannel), (calico, 1));
        assert_eq!(translated(CAPI_HELM, &cilium), (cilium, 0));
        assert_eq!(translated("k8s_fedora_coreos_v1", &flannel), (flannel, 0));
    }

    #[test]
    fn only_the_mirror_of_magnum_cluster_api_has_its_names() {
        let mirrored = json!({"labels": {"container_infra_prefix": "m/"}});
        let both = json!({"labels": {"container_infra_prefix": "m/", "magnum_cluster_api_prefix": "m/"}});
        assert_eq!(translated("k8s_cluster_api_ubuntu", &mirrored), (both.clone(), 1));
        assert_eq!(translated("k8s_cluster_api_ubuntu", &both), (both, 0));
        assert_eq!(translated(CAPI_HELM, &mirrored), (mirrored, 0));
    }
}
