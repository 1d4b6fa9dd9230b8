//! The settings that an adopted cluster's new nodes take from its old driver. Pure.

use std::collections::BTreeMap;

use adoption::description::File;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use drivers_core::Error;
use labels::{Component, Flag};
use model::cluster::skew::KubeVersion;
use serde_json::Value;

use crate::records::{
    config::Inherited,
    keys::{ETCD_CERTIFICATE, FRONT_PROXY_CERTIFICATE, MASTER_FILES, WORKER_FILES},
};

/// A list in kubeadm's `ClusterConfiguration` that gains the old items.
struct List {
    path: &'static [&'static str],
    /// The fields in each of which an old item must differ from all of ours.
    keys: &'static [&'static str],
}

const LISTS: [List; 6] = [
    List { path: &["apiServer", "extraArgs"], keys: &["name"] },
    List { path: &["apiServer", "extraVolumes"], keys: &["name", "mountPath"] },
    List { path: &["apiServer", "certSANs"], keys: &[] },
    List { path: &["controllerManager", "extraArgs"], keys: &["name"] },
    List { path: &["scheduler", "extraArgs"], keys: &["name"] },
    List { path: &["etcd", "local", "extraArgs"], keys: &["name"] },
];

/// The components by their sections in a `ClusterConfiguration`.
const SECTIONS: [(&str, Component); 3] = [
    ("apiServer", Component::ApiServer),
    ("controllerManager", Component::ControllerManager),
    ("scheduler", Component::Scheduler),
];

/// Magnum's drivers give these to API servers below 1.33, although the cloud controller does that work.
const CLOUD_FLAGS: [&str; 2] = ["cloud-provider", "cloud-config"];

impl List {
    fn items<'a>(&self, document: &'a Value) -> &'a [Value] {
        read(document, self.path).as_array().map(Vec::as_slice).unwrap_or_default()
    }

    fn collide(&self, own: &Value, old: &Value) -> bool {
        own == old || self.keys.iter().any(|key| own[key] == old[key])
    }

    fn extend(&self, cluster: &mut Value, old_cluster: &Value) {
        let own_items = self.items(cluster);
        let mut items = own_items.to_vec();
        for old in self.items(old_cluster) {
            if !own_items.iter().any(|own| self.collide(own, old)) {
                items.push(old.clone());
            }
        }
        if !items.is_empty() {
            *place(cluster, self.path) = items.into();
        }
    }
}

/// Adds the old settings to our `ClusterConfiguration`. Ours win, because they follow the cluster's
/// labels.
pub(crate) fn extend_cluster(inherited: &Inherited, cluster: &mut Value, has_own_registry: bool) {
    let mut old = with_default_authorizers(inherited.kubeadm.cluster.clone());
    let version = cluster["kubernetesVersion"].as_str().and_then(KubeVersion::parse);
    drop_removed_flags(&mut old, version);
    copy_text(&old, cluster, &["clusterName"]);
    copy_text(&old, cluster, &["networking", "dnsDomain"]);
    // A pod network that replaces kube-proxy must not get it back.
    if old["proxy"]["disabled"] == true {
        cluster["proxy"] = old["proxy"].clone();
    }
    if !has_own_registry {
        copy_text(&old, cluster, &["imageRepository"]);
    }
    for list in LISTS {
        list.extend(cluster, &old);
    }
}

/// No label removes an inherited flag, so one that `version` lacks would block the upgrade for good.
fn drop_removed_flags(cluster: &mut Value, version: Option<KubeVersion>) {
    for (section, component) in SECTIONS {
        let flags = cluster.pointer_mut(&format!("/{section}/extraArgs")).and_then(Value::as_array_mut);
        let Some(flags) = flags else { continue };
        flags.retain(|flag| {
            let name = flag["name"].as_str().unwrap_or_default();
            let is_for_cloud = component == Component::ApiServer && CLOUD_FLAGS.contains(&name);
            let is_removed = version.is_some_and(|version| component.lacks(name, version));
            !is_for_cloud && !is_removed
        });
    }
}

fn copy_text(from: &Value, to: &mut Value, path: &[&str]) {
    if let Some(text) = read(from, path).as_str() {
        *place(to, path) = text.into();
    }
}

/// Returns the old flags of the kubelet that `version` still has and `own` lacks, and then those of `own`.
pub(crate) fn kubelet_flags(inherited: &Inherited, own: &[Flag], version: &str) -> Vec<Flag> {
    let mut flags = inherited.kubeadm.kubelet.clone();
    if let Some(version) = KubeVersion::parse(version) {
        flags.retain(|(old, _)| !Component::Kubelet.lacks(old, version));
    }
    flags.retain(|(old, _)| own.iter().all(|(name, _)| name != old));
    flags.extend_from_slice(own);
    flags
}

/// Repairs a configuration that 0.3.0 has stored. Magnum's drivers add the Keystone webhook as a second
/// `--authorization-mode` after kubeadm's, and that release kept only the last flag. An API server without
/// the first rejects every node and controller, so no cluster that ran can have meant that.
fn with_default_authorizers(mut cluster: Value) -> Value {
    let flags = cluster.pointer_mut("/apiServer/extraArgs").and_then(Value::as_array_mut);
    for flag in flags.into_iter().flatten() {
        if flag["name"] == "authorization-mode" && flag["value"] == "Webhook" {
            flag["value"] = "Node,RBAC,Webhook".into();
        }
    }
    cluster
}

fn read<'a>(document: &'a Value, path: &[&str]) -> &'a Value {
    path.iter().fold(document, |value, field| &value[field])
}

/// Our own document has only mappings along these paths.
fn place<'a>(document: &'a mut Value, path: &[&str]) -> &'a mut Value {
    path.iter().fold(document, |value, field| &mut value[field])
}

/// Returns one line for each file.
pub(crate) fn file_list(files: &[File]) -> Result<String, Error> {
    let mut lines = String::new();
    for File { path, mode, base64 } in files {
        let is_base64 = base64.chars().all(|char| char.is_ascii_alphanumeric() || "+/=".contains(char));
        if !File::is_inherited(path) || *mode > 0o777 || !is_base64 {
            return Err(Error::Refused(format!("the file {path:.200?} cannot be given to new nodes")));
        }
        lines.push_str(&format!("{mode:o} {path} {base64}\n"));
    }
    Ok(lines)
}

/// Returns the audit policy of the old masters, given the entries of the provisioner's secret.
pub(crate) fn audit_policy(keys: &BTreeMap<String, String>) -> Option<String> {
    let place = format!(" {} ", File::AUDIT_POLICY);
    let (_, base64) = keys.get(MASTER_FILES)?.lines().find_map(|line| line.split_once(&place))?;
    String::from_utf8(STANDARD.decode(base64).ok()?).ok()
}

/// Turns the entries of the provisioner's secret into the file `inherited` of one node. An empty text is not
/// written.
pub(crate) fn take_files(keys: &mut BTreeMap<String, String>, is_master: bool) -> String {
    let mut of_masters = keys.remove(MASTER_FILES).unwrap_or_default();
    let of_workers = keys.remove(WORKER_FILES).unwrap_or_default();
    let places = [(ETCD_CERTIFICATE, "etcd/ca.crt"), (FRONT_PROXY_CERTIFICATE, "front-proxy-ca.crt")];
    for (name, path) in places {
        if let Some(certificate) = keys.remove(name) {
            let base64 = STANDARD.encode(certificate);
            of_masters.push_str(&format!("644 /etc/kubernetes/pki/{path} {base64}\n"));
        }
    }
    if is_master { of_masters } else { of_workers }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_api_server_loses_the_flags_of_the_cloud() {
        let flag = |name| json!({"name": name, "value": "external"});
        let old = json!({"extraArgs": [flag("cloud-provider"), flag("cloud-config"), flag("v")]});
        let mut inherited = Inherited::default();
        inherited.kubeadm.cluster = json!({"apiServer": old, "controllerManager": old});
        for version in ["v1.32.4", "v1.33.0", "unknown"] {
            let mut cluster = json!({"kubernetesVersion": version});
            extend_cluster(&inherited, &mut cluster, false);
            assert_eq!(cluster["apiServer"]["extraArgs"], json!([flag("v")]), "{version}");
            assert_eq!(cluster["controllerManager"], old, "{version}");
        }
    }

    #[test]
    fn a_kubelet_inherits_only_flags_that_its_version_has() {
        let mut inherited = Inherited::default();
        let all = ["pod-infra-container-image", "cloud-provider"];
        inherited.kubeadm.kubelet = all.map(|name| (name.to_owned(), "a".to_owned())).into();
        let names = |version| {
            Vec::from_iter(kubelet_flags(&inherited, &[], version).into_iter().map(|(name, _)| name))
        };
        assert_eq!(names("v1.34.9"), all);
        assert_eq!(names("v1.35.6"), ["cloud-provider"]);
    }

    #[test]
    fn a_stored_webhook_mode_regains_node_and_rbac_and_other_modes_stay() {
        for (stored, rendered) in [
            ("Webhook", "Node,RBAC,Webhook"),
            ("Node,RBAC,Webhook", "Node,RBAC,Webhook"),
            ("Node,Webhook,RBAC", "Node,Webhook,RBAC"),
        ] {
            let mut inherited = Inherited::default();
            inherited.kubeadm.cluster =
                json!({"apiServer": {"extraArgs": [{"name": "authorization-mode", "value": stored}]}});
            let mut cluster = json!({});
            extend_cluster(&inherited, &mut cluster, false);
            assert_eq!(
                cluster["apiServer"]["extraArgs"],
                json!([{"name": "authorization-mode", "value": rendered}])
            );
        }
    }
}
