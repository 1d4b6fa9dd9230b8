//! Collects the keys, files, flags and labels with which new nodes work beside those of Cluster API.

use std::collections::BTreeMap;

use data_encoding::BASE64;
use serde_json::{Value, json};

use crate::{
    describe::{Originals, required},
    description::{File, KeyPair, Kubeadm, Secrets},
    flags::{self, Repetition},
    json::{items, text},
};

/// Both drivers add the Keystone webhook to the API server's manifest after kubeadm has run, so kubeadm's
/// configuration lacks it.
const WEBHOOK_FLAGS: [(&str, Repetition); 3] = [
    ("authentication-token-webhook-config-file", Repetition::Replaces),
    ("authorization-webhook-config-file", Repetition::Replaces),
    // They append `Webhook` as a second flag, after kubeadm's `Node,RBAC`.
    (AUTHORIZATION_MODE, Repetition::Accumulates),
];
const AUTHORIZATION_MODE: &str = "authorization-mode";
const WEBHOOKS: &str = "/etc/kubernetes/webhooks";
/// Cluster API copies the labels of these domains from a Machine to its Node.
const SYNCED_DOMAINS: [&str; 3] =
    ["node-role.kubernetes.io", "node-restriction.kubernetes.io", "node.cluster.x-k8s.io"];
const NODE_LABELS: &str = "node-labels";

fn of_kind<'a>(originals: &'a Originals, kind: &'a str) -> impl Iterator<Item = &'a Value> {
    originals.objects.iter().filter(move |object| object["kind"] == kind)
}

fn masters(originals: &Originals) -> &Value {
    of_kind(originals, "KubeadmControlPlane")
        .next()
        .map_or(&Value::Null, |found| &found["spec"]["kubeadmConfigSpec"])
}

fn kubelet_flags(kubeadm: &Value) -> impl Iterator<Item = (&str, &str)> {
    let flags = kubeadm["joinConfiguration"]["nodeRegistration"]["kubeletExtraArgs"].as_object();
    flags.into_iter().flatten().filter_map(|(name, value)| Some((name.as_str(), value.as_str()?)))
}

fn secret_value(originals: &Originals, name: &str, key: &str) -> Result<Vec<u8>, String> {
    let secret = of_kind(originals, "Secret").find(|secret| secret["metadata"]["name"] == name);
    let value = secret.and_then(|secret| BASE64.decode(secret["data"][key].as_str()?.as_bytes()).ok());
    value.ok_or_else(|| format!("the Secret {name} lacks {key}"))
}

fn pem(originals: &Originals, suffix: &str, key: &str) -> Result<String, String> {
    let name = format!("{}-{suffix}", required(&originals.cluster, "/stack_id")?);
    String::from_utf8(secret_value(originals, &name, key)?)
        .map_err(|_| format!("{key} in the Secret {name} is no text"))
}

pub(crate) fn key_pair(originals: &Originals, suffix: &str) -> Result<KeyPair, String> {
    Ok(KeyPair { certificate: pem(originals, suffix, "tls.crt")?, key: pem(originals, suffix, "tls.key")? })
}

pub(crate) fn secrets(originals: &Originals) -> Result<Secrets, String> {
    // The drivers give all groups the same files.
    let workers = of_kind(originals, "KubeadmConfigTemplate")
        .next()
        .map_or(&Value::Null, |found| &found["spec"]["template"]["spec"]);
    Ok(Secrets {
        etcd: key_pair(originals, "etcd")?,
        front_proxy: key_pair(originals, "proxy")?,
        accounts_key: pem(originals, "sa", "tls.key")?,
        master_files: files(originals, masters(originals))?,
        worker_files: files(originals, workers)?,
    })
}

fn files(originals: &Originals, kubeadm: &Value) -> Result<Vec<File>, String> {
    let file = |file: &Value| {
        let path = required(file, "/path")?;
        let source = &file["contentFrom"]["secret"];
        let content = match text(source, "/name") {
            Some(name) => secret_value(originals, name, &required(source, "/key")?)?,
            None => file["content"].as_str().unwrap_or_default().into(),
        };
        let content = match text(file, "/encoding") {
            None if file["append"] != true => Some(content),
            Some("base64") if file["append"] != true => BASE64.decode(content.trim_ascii()).ok(),
            _ => None,
        };
        let mode = u16::from_str_radix(text(file, "/permissions").unwrap_or("644"), 8).ok();
        let (content, mode) = content
            .zip(mode)
            .ok_or_else(|| format!("the file {path} has an unknown encoding or mode, or is appended to"))?;
        Ok(File { path, mode, base64: BASE64.encode(&content) })
    };
    items(kubeadm, "/files")
        .iter()
        .filter(|file| text(file, "/path").is_some_and(File::is_inherited))
        .map(file)
        .collect()
}

pub(crate) fn kubeadm(originals: &Originals) -> Result<Kubeadm, String> {
    let mut cluster = originals.cluster_configuration.clone();
    if cluster["apiVersion"] != "kubeadm.k8s.io/v1beta4"
        || !(cluster["apiServer"].is_object() || cluster["apiServer"].is_null())
    {
        return Err("its ConfigMap kubeadm-config lacks a ClusterConfiguration of version v1beta4".to_owned());
    }
    let command = items(&originals.api_server, "/spec/containers/0/command");
    if command.is_empty() {
        return Err("no pod shows the flags of its API server".to_owned());
    }
    let command = Vec::from_iter(command.iter().filter_map(Value::as_str).map(str::to_owned));
    let mut running = Vec::new();
    for (name, repetition) in WEBHOOK_FLAGS {
        if let Some(value) = flags::value(&command, name, repetition) {
            running.push(json!({"name": name, "value": value}));
        }
    }
    if running.iter().any(|flag| flag["name"] != AUTHORIZATION_MODE) {
        let mut flags = items(&cluster, "/apiServer/extraArgs").to_vec();
        flags.retain(|flag| WEBHOOK_FLAGS.iter().all(|(name, _)| flag["name"] != *name));
        flags.extend(running);
        let mut volumes = items(&cluster, "/apiServer/extraVolumes").to_vec();
        if volumes.iter().all(|volume| volume["mountPath"] != WEBHOOKS) {
            volumes.push(
                json!({"name": "webhooks", "hostPath": WEBHOOKS, "mountPath": WEBHOOKS, "readOnly": true}),
            );
        }
        cluster["apiServer"]["extraArgs"] = flags.into();
        cluster["apiServer"]["extraVolumes"] = volumes.into();
    }
    let kubelet = kubelet_flags(masters(originals)).filter(|(name, _)| *name != NODE_LABELS);
    let kubelet = kubelet.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    Ok(Kubeadm { cluster, proxy: originals.proxy_configuration.clone(), kubelet })
}

/// Returns the labels that a group's Nodes get from their Machines and from their kubelets.
pub(crate) fn node_labels(of_machines: &Value, kubeadm: &Value) -> BTreeMap<String, String> {
    let is_synced = |name: &str| {
        name.split_once('/')
            .is_some_and(|(domain, _)| SYNCED_DOMAINS.iter().any(|synced| domain.ends_with(synced)))
    };
    let synced = of_machines.as_object().into_iter().flatten().filter(|(name, _)| is_synced(name));
    let flags = kubelet_flags(kubeadm)
        .filter(|(name, _)| *name == NODE_LABELS)
        .flat_map(|(_, labels)| labels.split(','));
    let all = synced
        .filter_map(|(name, value)| Some((name.as_str(), value.as_str()?)))
        .chain(flags.filter_map(|label| label.split_once('=')));
    all.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}
