//! Collects the keys, files, flags and labels with which new nodes work beside those of Cluster API.

use std::collections::BTreeMap;

use data_encoding::BASE64;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    Error, Facts, Originals,
    description::{File, KeyPair, Kubeadm, Secrets},
    flags,
    foreign::{
        self, Objects,
        cluster_api::{KubeadmFile, KubeadmSpec, Template},
        openstack::MagnumCluster,
    },
};

/// Both drivers add the Keystone webhook to the API server's manifest after kubeadm has run, so kubeadm's
/// configuration lacks it.
const WEBHOOK_FLAGS: [&str; 3] = [
    labels::TOKEN_WEBHOOK_FLAG,
    "authorization-webhook-config-file",
    // They append `Webhook` as a second flag, after kubeadm's `Node,RBAC`.
    AUTHORIZATION_MODE,
];
const AUTHORIZATION_MODE: &str = "authorization-mode";
const WEBHOOKS: &str = "/etc/kubernetes/webhooks";
/// Cluster API copies the labels of these domains from a Machine to its Node.
const SYNCED_DOMAINS: [&str; 3] =
    ["node-role.kubernetes.io", "node-restriction.kubernetes.io", "node.cluster.x-k8s.io"];
pub(crate) const NODE_LABELS: &str = "node-labels";

/// The parts of kubeadm's `ClusterConfiguration` that the webhook changes. Their items are passed on whole.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ClusterConfiguration {
    api_server: ApiServer,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ApiServer {
    extra_args: Vec<Value>,
    extra_volumes: Vec<Value>,
}

fn masters(objects: &Objects) -> Option<&KubeadmSpec> {
    objects.kubeadm_of(objects.control_planes.first()?)
}

fn secret_value(objects: &Objects, name: &str, key: &str) -> Result<Vec<u8>, Error> {
    let value = objects.secret(name).and_then(|secret| secret.value(key));
    value.ok_or_else(|| Error::Refused(format!("the Secret {name} lacks {key}")))
}

fn pem(objects: &Objects, cluster: &MagnumCluster, suffix: &str, key: &str) -> Result<String, Error> {
    let name = format!("{}-{suffix}", cluster.stack_id.required("/stack_id")?);
    let bytes = secret_value(objects, &name, key)?;
    // The decoder's error has the key.
    String::from_utf8(bytes).map_err(|_| Error::Refused(format!("{key} in the Secret {name} is no text")))
}

pub(crate) fn key_pair(objects: &Objects, cluster: &MagnumCluster, suffix: &str) -> Result<KeyPair, Error> {
    Ok(KeyPair {
        certificate: pem(objects, cluster, suffix, "tls.crt")?,
        key: pem(objects, cluster, suffix, "tls.key")?,
    })
}

pub(crate) fn secrets(objects: &Objects, cluster: &MagnumCluster) -> Result<Secrets, Error> {
    // The drivers give all groups the same files.
    let workers = objects.kubeadm_templates.first().map(Template::content);
    Ok(Secrets {
        etcd: key_pair(objects, cluster, "etcd")?,
        front_proxy: key_pair(objects, cluster, "proxy")?,
        accounts_key: pem(objects, cluster, "sa", "tls.key")?,
        master_files: files(objects, masters(objects))?,
        worker_files: files(objects, workers)?,
    })
}

pub(crate) fn files(objects: &Objects, kubeadm: Option<&KubeadmSpec>) -> Result<Vec<File>, Error> {
    let Some(kubeadm) = kubeadm else { return Ok(Vec::new()) };
    let inherited = kubeadm.files.iter().filter(|old| File::is_inherited(&old.path));
    inherited.map(|old| file(objects, old)).collect()
}

fn file(objects: &Objects, old: &KubeadmFile) -> Result<File, Error> {
    let path = &old.path;
    let unsupported =
        || Error::Refused(format!("the file {path} has an unknown encoding or mode, or is appended to"));
    let encoded = match &old.content_from {
        Some(source) => secret_value(objects, &source.secret.name, &source.secret.key)?,
        None => old.content.clone().into_bytes(),
    };
    if old.append {
        return Err(unsupported());
    }
    let content = match old.encoding.get() {
        None => encoded,
        Some("base64") => BASE64.decode(encoded.trim_ascii()).map_err(|_| unsupported())?,
        Some(_) => return Err(unsupported()),
    };
    let permissions = old.permissions.get().unwrap_or("644");
    let mode = u16::from_str_radix(permissions, 8).map_err(|_| unsupported())?;
    Ok(File { path: path.clone(), mode, base64: BASE64.encode(&content) })
}

pub(crate) fn kubeadm(facts: &Facts, originals: &Originals) -> Result<Kubeadm, Error> {
    let mut cluster = facts.configuration.clone();
    if cluster["apiVersion"] != "kubeadm.k8s.io/v1beta4"
        || !(cluster["apiServer"].is_object() || cluster["apiServer"].is_null())
    {
        let reason = "its ConfigMap kubeadm-config lacks a ClusterConfiguration of version v1beta4";
        return Err(Error::refused(reason));
    }
    match facts.static_pods.iter().find(|pod| pod.component == "kube-apiserver") {
        Some(pod) if !pod.command.is_empty() => add_webhook(&mut cluster, &pod.command)?,
        _ => return Err(Error::refused("no pod shows the flags of its API server")),
    }
    let mut kubelet = Vec::new();
    if let Some(masters) = masters(&originals.objects) {
        kubelet.extend(masters.kubelet_flags().clone());
        kubelet.retain(|(name, _)| name != NODE_LABELS);
    }
    Ok(Kubeadm { cluster, proxy: originals.proxy_configuration.clone(), kubelet })
}

/// Adds the flags and the volume of the webhook to a `ClusterConfiguration`, if the API server runs with one.
fn add_webhook(cluster: &mut Value, command: &[String]) -> Result<(), Error> {
    let mut all = flags::effective(flags::parse(command));
    let running = Vec::from_iter(WEBHOOK_FLAGS.into_iter().filter_map(|name| all.remove_entry(name)));
    if running.iter().all(|(name, _)| *name == AUTHORIZATION_MODE) {
        return Ok(());
    }
    let ClusterConfiguration { api_server } = foreign::parse("its ClusterConfiguration", cluster)?;
    let mut flags = api_server.extra_args;
    flags.retain(|flag| WEBHOOK_FLAGS.iter().all(|name| flag["name"] != *name));
    for (name, value) in running {
        flags.push(json!({"name": name, "value": value}));
    }
    let mut volumes = api_server.extra_volumes;
    if volumes.iter().all(|volume| volume["mountPath"] != WEBHOOKS) {
        volumes
            .push(json!({"name": "webhooks", "hostPath": WEBHOOKS, "mountPath": WEBHOOKS, "readOnly": true}));
    }
    cluster["apiServer"]["extraArgs"] = flags.into();
    cluster["apiServer"]["extraVolumes"] = volumes.into();
    Ok(())
}

fn is_synced(label: &str) -> bool {
    let Some((domain, _)) = label.split_once('/') else { return false };
    SYNCED_DOMAINS.iter().any(|synced| domain.ends_with(synced))
}

/// Returns the labels that a group's Nodes get from their Machines and from their kubelets.
pub(crate) fn node_labels(
    of_machines: &BTreeMap<String, String>,
    kubeadm: Option<&KubeadmSpec>,
) -> BTreeMap<String, String> {
    let mut labels = of_machines.clone();
    labels.retain(|name, _| is_synced(name));
    if let Some(flag) = kubeadm.and_then(|kubeadm| kubeadm.kubelet_flags().get(NODE_LABELS)) {
        for (name, value) in flag.split(',').filter_map(|label| label.split_once('=')) {
            labels.insert(name.to_owned(), value.to_owned());
        }
    }
    labels
}
