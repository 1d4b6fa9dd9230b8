//! Renders the boot script that a node gets for its token: the shared functions, its settings, and its files
//! and keys.

use std::collections::BTreeMap;

use drivers_boot as boot;
use drivers_cloud::kubeadm::Options;
use drivers_core::{DesiredCluster, Error};
use infrastructure::Addresses;

use super::{file::NodeFile, keepalived, kubeadm::Configuration, node_certificates};
use crate::{
    base::settings::Settings,
    definitions::{
        api_server::{self, AUDIT_POLICY},
        control_plane, inherited,
    },
    kubernetes::trust,
    records::{config::Config, founding::Founders, key_sets::KeySets, keys, slot::Slot, state::State},
};

/// The facts about its image that a node has reported.
#[derive(Clone, Copy)]
pub(crate) struct Image<'a> {
    /// The version of Kubernetes that the node is to run.
    pub version: &'a str,
    pub systemd_cgroups: bool,
}

pub(crate) async fn render(
    settings: &Settings,
    desired: &DesiredCluster,
    state: &State,
    slot: &Slot,
    image: Image<'_>,
) -> Result<String, Error> {
    let store = desired.ledger.store()?;
    let config = state.require_config()?;
    let endpoint = state.endpoint().cloned().unwrap_or_default();
    let kubeadm = kubeadm_of(desired, state, slot, image)?;

    let authority = desired.authorities.valid_at(store.wall_ms()).await?;
    let mut files = vec![
        NodeFile::new("ca.crt", authority.certificate_pem()),
        NodeFile::new("join.yaml", kubeadm.join()?),
    ];
    let needs_keys = slot.is_master() || config.inherited.is_some();
    let mut keys = if needs_keys { keys::read(desired).await? } else { BTreeMap::new() };
    let inherited_policy = inherited::audit_policy(&keys);
    if config.inherited.is_some() {
        files.push(NodeFile::new("inherited", inherited::take_files(&mut keys, slot.is_master())));
    }
    if slot.is_master() {
        files.extend(master_files(state, &kubeadm, keys, &endpoint)?);
        if let Some(policy) = api_server::audit_policy(&config.api_server) {
            files.push(NodeFile::new(AUDIT_POLICY, inherited_policy.unwrap_or(policy)));
        }
    }
    let of_kubelet = node_certificates::of_kubelet(&authority, slot, store.wall_ms())?;
    files.extend(node_certificates::credentials(&authority, slot, store.wall_ms())?);
    files.push(of_kubelet);

    let mut trust = "{}".to_owned();
    if slot.is_master()
        && config.needs_trust
        && let Some(stored) = store.trust(desired.id).await?
    {
        trust = trust::encode(&stored);
    }
    let mut values = settings_of(settings, state, &kubeadm);
    values.push(("TRUST", trust));
    let functions = if slot.is_master() { boot::JOINED.master } else { boot::JOINED.minion };
    assemble(functions, &values, &files, "up")
}

pub(crate) fn kubeadm_of<'a>(
    desired: &'a DesiredCluster,
    state: &'a State,
    slot: &'a Slot,
    image: Image<'a>,
) -> Result<Configuration<'a>, Error> {
    let config = state.require_config()?;
    let endpoint = state.endpoint();
    Ok(Configuration {
        cluster: desired.id.to_string(),
        config,
        slot,
        group: desired.groups.iter().find(|group| group.name == slot.machine.group),
        endpoint: endpoint.map_or("", |addresses| api_host(config, addresses)),
        public_endpoint: endpoint.and_then(|addresses| addresses.floating.as_deref()),
        version: image.version,
        systemd_cgroups: image.systemd_cgroups,
        is_first_master: slot.is_master() && !state.head.initialized,
    })
}

/// Returns all settings of a node's script but its trust.
pub(super) fn settings_of(
    settings: &Settings,
    state: &State,
    kubeadm: &Configuration<'_>,
) -> Vec<(&'static str, String)> {
    let Configuration { config, slot, version, .. } = *kubeadm;
    let mut values = vec![
        ("CLUSTER", kubeadm.cluster.clone()),
        ("VERSION", version.to_owned()),
        ("MIRRORS", mirrors(settings, &config.options)),
    ];
    values.extend(config.options.script_settings(&config.addons, &config.region));
    values.extend(node_settings(state, config, slot));
    values
}

/// Returns words of the form `REGISTRY=URL`. The cluster's mirror of a registry replaces the operator's.
fn mirrors(settings: &Settings, options: &Options) -> String {
    let mut urls = settings.registry_mirrors.clone();
    urls.extend(options.mirrors.clone());
    // It has a file of its own on the node.
    urls.remove(&options.insecure_registry);
    let words = Vec::from_iter(urls.iter().map(|(registry, url)| format!("{registry}={url}")));
    words.join(" ")
}

/// `start` is the function that the script calls.
pub(super) fn assemble(
    functions: &[&str],
    settings: &[(&str, String)],
    files: &[NodeFile],
    start: &str,
) -> Result<String, Error> {
    let mut script = functions.concat();
    script.push_str("take <<'END'\n");
    for (name, value) in settings {
        if value.contains(char::is_control) {
            return Err(Error::Refused(format!("the node's setting {name} contains a control character")));
        }
        script.push_str(&format!("{name}={value}\n"));
    }
    script.push_str("END\n");
    for file in files {
        script.push_str(&boot::write_file(&file.name, &file.text));
    }
    script.push_str(&format!("{start} \"$@\"\n"));
    Ok(script)
}

/// Returns the address at which nodes reach the API: an adopted cluster's old one, or else the fixed one of
/// `addresses`. It is empty if there is none.
fn api_host<'a>(config: &'a Config, addresses: &'a Addresses) -> &'a str {
    match &config.inherited {
        Some(inherited) => &inherited.host,
        None => addresses.fixed.as_deref().unwrap_or_default(),
    }
}

/// `keys` are the entries of the provisioner's secret.
fn master_files(
    state: &State,
    kubeadm: &Configuration<'_>,
    mut keys: BTreeMap<String, String>,
    endpoint: &Addresses,
) -> Result<Vec<NodeFile>, Error> {
    let Configuration { config, slot, version, .. } = *kubeadm;
    let sets = KeySets::take(&mut keys)?;
    let mut files = Vec::from_iter(keys.iter().map(|(name, key)| NodeFile::new(name, key)));
    let accepted = Vec::from_iter(sets.accepted().map(|set| set.name.as_str()));
    if !accepted.is_empty() {
        files.push(NodeFile::new("accepted", accepted.join(" ")));
        files.extend(sets.accepted().flat_map(node_certificates::of_set));
    }
    if let Some(encryption) = control_plane::encryption_file(&slot.machine, &config.options, &sets) {
        files.push(NodeFile::new("encryption.yaml", encryption));
    }
    files.push(NodeFile::new("addons", config.addon_manifest(version)));
    files.push(NodeFile::new("init.yaml", kubeadm.init()?));
    files.push(NodeFile::new("shared.yaml", kubeadm.shared()?));
    if let Some(template) = keepalived::configuration(config, slot, endpoint) {
        files.push(NodeFile::new("keepalived.template", template));
    }
    if state.restore_for(slot).is_some() {
        files.push(NodeFile::new("restore.yaml", kubeadm.restore()?));
    }
    Ok(files)
}

/// Returns the way in which a master gets its etcd: empty, from a snapshot, from its volume, or from the
/// other members.
fn start(state: &State, slot: &Slot) -> &'static str {
    if !state.head.initialized {
        "init"
    } else if state.restore_for(slot).is_some() {
        "snapshot"
    } else if state.is_permanent(slot) {
        "restore"
    } else {
        "join"
    }
}

/// Returns the labels that the old driver gave this node's group, as `kubectl label` takes them.
fn inherited_labels(config: &Config, slot: &Slot) -> Vec<String> {
    let labels = config.inherited.as_ref().and_then(|old| old.node_labels.get(&slot.machine.group));
    labels.into_iter().flatten().map(|(name, value)| format!("{name}={value}")).collect()
}

fn node_settings(state: &State, config: &Config, slot: &Slot) -> Vec<(&'static str, String)> {
    let masters = Vec::from_iter(state.masters().filter_map(|master| master.addresses.fixed.clone()));
    let predecessors = Vec::from_iter(state.stale_members());
    let founders = state.founders_with(slot);
    let proxies = &config.proxies;
    let ipv6 = config.dual_stack.as_ref();
    let no_proxy = match ipv6 {
        Some(ipv6) => format!("{},{},{}", ipv6.pods, ipv6.services, proxies.no_proxy),
        None => proxies.no_proxy.clone(),
    };
    vec![
        ("NODE_NAME", slot.inherited_name.clone().unwrap_or_default()),
        ("INHERITED_LABELS", inherited_labels(config, slot).join(" ")),
        ("PREFIX", slot.id.group.clone()),
        ("NUMBER", slot.id.index.to_string()),
        ("ADDRESS", slot.addresses.fixed.clone().unwrap_or_default()),
        ("VOLUME", slot.volume.clone().unwrap_or_default()),
        ("START", start(state, slot).to_owned()),
        ("SNAPSHOT_PARTS", state.restore_for(slot).map_or(0, |restore| restore.parts).to_string()),
        ("FOUNDERS", founders.map(Founders::initial_cluster).unwrap_or_default()),
        ("FOUNDED_MS", founders.map(|founders| founders.wall_ms.to_string()).unwrap_or_default()),
        ("PREDECESSORS", predecessors.join(" ")),
        ("MASTERS", masters.join(" ")),
        ("BALANCER", api_host(config, &state.head.balancer).to_owned()),
        ("API_PORT", config.api_port.to_string()),
        ("PODS", config.options.pods.clone()),
        ("IPV6_PODS", ipv6.map(|ipv6| ipv6.pods.clone()).unwrap_or_default()),
        ("IPV6_ADDRESS", slot.addresses.ipv6.clone().unwrap_or_default()),
        ("PROXY", proxies.http_proxy.clone()),
        ("PROXY_TLS", proxies.https_proxy.clone()),
        ("PROXY_NOT", no_proxy),
    ]
}
