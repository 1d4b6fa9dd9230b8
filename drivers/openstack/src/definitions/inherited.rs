//! The settings that an adopted cluster's new nodes take from its old driver. Pure.

use std::collections::BTreeMap;

use adoption::description::File;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use drivers_core::Error;
use labels::Flag;
use serde_json::Value;

use crate::records::{
    config::Inherited,
    keys::{ETCD_CERTIFICATE, FRONT_PROXY_CERTIFICATE, MASTER_FILES, WORKER_FILES},
};
/// The lists in kubeadm's `ClusterConfiguration` that gain the old items, each with the fields in which two
/// items must differ.
const LISTS: [(&[&str], &[&str]); 6] = [
    (&["apiServer", "extraArgs"], &["name"]),
    (&["apiServer", "extraVolumes"], &["name", "mountPath"]),
    (&["apiServer", "certSANs"], &[]),
    (&["controllerManager", "extraArgs"], &["name"]),
    (&["scheduler", "extraArgs"], &["name"]),
    (&["etcd", "local", "extraArgs"], &["name"]),
];

/// Adds the old settings to our `ClusterConfiguration`. Ours win, because they follow the cluster's
/// labels.
pub(crate) fn extend_cluster(inherited: &Inherited, cluster: &mut Value, has_own_registry: bool) {
    let old = &with_default_authorizers(inherited.kubeadm.cluster.clone());
    let registry = (!has_own_registry).then_some(&["imageRepository"][..]);
    for path in [&["clusterName"][..], &["networking", "dnsDomain"]].into_iter().chain(registry) {
        if let Some(text) = read(old, path).as_str() {
            *place(cluster, path) = text.into();
        }
    }
    for (path, keys) in LISTS {
        let mut items = read(cluster, path).as_array().cloned().unwrap_or_default();
        let own = items.clone();
        let is_new = |item: &&Value| {
            own.iter().all(|own| own != *item && keys.iter().all(|key| own[key] != item[key]))
        };
        items.extend(read(old, path).as_array().into_iter().flatten().filter(is_new).cloned());
        if !items.is_empty() {
            *place(cluster, path) = items.into();
        }
    }
}

/// Returns the old flags of the kubelet that `own` lacks, and then those.
pub(crate) fn kubelet_flags(inherited: &Inherited, own: &[Flag]) -> Vec<Flag> {
    inherited
        .kubeadm
        .kubelet
        .iter()
        .filter(|(old, _)| own.iter().all(|(name, _)| name != old))
        .chain(own)
        .cloned()
        .collect()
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
    let line = |File { path, mode, base64 }: &File| {
        let is_base64 = base64.chars().all(|char| char.is_ascii_alphanumeric() || "+/=".contains(char));
        match File::is_inherited(path) && *mode <= 0o777 && is_base64 {
            true => Ok(format!("{mode:o} {path} {base64}\n")),
            false => Err(Error::Refused(format!("the file {path:.200?} cannot be given to new nodes"))),
        }
    };
    files.iter().map(line).collect()
}

/// Turns the entries of the provisioner's secret into the file `inherited` of one node. An empty text is not
/// written.
pub(crate) fn take_files(keys: &mut BTreeMap<String, String>, is_master: bool) -> String {
    let [masters, workers] = [MASTER_FILES, WORKER_FILES].map(|name| keys.remove(name).unwrap_or_default());
    let places = [(ETCD_CERTIFICATE, "etcd/ca.crt"), (FRONT_PROXY_CERTIFICATE, "front-proxy-ca.crt")];
    let line = |(name, path)| {
        Some(format!("644 /etc/kubernetes/pki/{path} {}\n", STANDARD.encode(keys.remove(name)?)))
    };
    let certificates: String = places.into_iter().filter_map(line).collect();
    if is_master { masters + &certificates } else { workers }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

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
