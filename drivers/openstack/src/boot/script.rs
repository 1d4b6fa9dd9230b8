//! Renders the boot script that a node gets for its token: the shared functions, its settings, and its files
//! and keys.

use std::collections::BTreeMap;

use drivers_boot as boot;
use drivers_core::{DesiredCluster, Error};
use infrastructure::Addresses;

use super::{file::NodeFile, keepalived, kubeadm::Configuration, node_certificates};
use crate::{
    base::errors::require,
    definitions::{
        api_server::{self, AUDIT_POLICY},
        control_plane, inherited,
    },
    kubernetes::trust,
    records::{
        config::Config,
        keys::{self, ETCD_KEY},
        slot::Slot,
        state::State,
    },
};

pub(crate) async fn render(
    desired: &DesiredCluster,
    state: &State,
    slot: &Slot,
    version: &str,
    systemd_cgroups: bool,
) -> Result<String, Error> {
    let store = desired.ledger.store()?;
    let config = state.require_config()?;
    let cluster = desired.id.to_string();
    let endpoint = state.endpoint().cloned().unwrap_or_default();
    let kubeadm = Configuration {
        cluster: &cluster,
        config,
        slot,
        group: desired.groups.iter().find(|group| group.name == slot.machine.group),
        endpoint: api_host(config, &endpoint),
        public_endpoint: endpoint.floating.as_deref(),
        version,
        systemd_cgroups,
    };

    let authority = desired.authorities.valid_at(store.wall_ms()).await?;
    let mut files = vec![
        NodeFile::new("ca.crt", authority.certificate_pem()),
        NodeFile::new("join.yaml", kubeadm.join()?),
    ];
    let needs_keys = slot.is_master() || config.inherited.is_some();
    let mut keys = if needs_keys { keys::read(desired).await? } else { BTreeMap::new() };
    if config.inherited.is_some() {
        files.push(NodeFile::new("inherited", inherited::take_files(&mut keys, slot.is_master())));
    }
    if slot.is_master() {
        files.extend(master_files(state, &kubeadm, &keys, &endpoint)?);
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
    let mut settings = vec![("CLUSTER", cluster), ("VERSION", version.to_owned()), ("TRUST", trust)];
    settings.extend(config.options.script_settings(&config.addons, &config.region));
    settings.extend(node_settings(state, config, slot));
    assemble(slot, &settings, &files)
}

fn assemble(slot: &Slot, settings: &[(&str, String)], files: &[NodeFile]) -> Result<String, Error> {
    let functions = if slot.is_master() { boot::JOINED.master } else { boot::JOINED.minion };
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
    script.push_str("up \"$@\"\n");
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
    keys: &BTreeMap<String, String>,
    endpoint: &Addresses,
) -> Result<Vec<NodeFile>, Error> {
    let Configuration { config, slot, version, .. } = *kubeadm;
    let mut files = Vec::from_iter(keys.iter().map(|(name, key)| NodeFile::new(name, key)));
    let etcd_key = require(keys.get(ETCD_KEY))?;
    if let Some(encryption) = control_plane::encryption_file(&slot.machine, &config.options, etcd_key) {
        files.push(NodeFile::new("encryption.yaml", encryption));
    }
    files.push(NodeFile::new("addons", config.addons.manifest_for(version)));
    if let Some(policy) = api_server::audit_policy(&config.api_server) {
        files.push(NodeFile::new(AUDIT_POLICY, policy));
    }
    files.push(NodeFile::new("init.yaml", kubeadm.init()?));
    files.push(NodeFile::new("shared.yaml", kubeadm.shared()?));
    if let Some(template) = keepalived::configuration(config, slot, endpoint) {
        files.push(NodeFile::new("keepalived.template", template));
    }
    if state.restoring().is_some() {
        files.push(NodeFile::new("restore.yaml", kubeadm.restore()?));
    }
    Ok(files)
}

/// Returns the way in which a master gets its etcd: empty, from a snapshot, from its volume, or from the
/// other members.
fn start(state: &State, slot: &Slot) -> &'static str {
    if !state.head.initialized {
        "init"
    } else if state.restoring().is_some() {
        "snapshot"
    } else if state.is_permanent(slot) {
        "restore"
    } else {
        "join"
    }
}

fn node_settings(state: &State, config: &Config, slot: &Slot) -> Vec<(&'static str, String)> {
    let masters = Vec::from_iter(state.masters().filter_map(|master| master.addresses.fixed.clone()));
    let predecessors = Vec::from_iter(state.stale_members());
    let proxies = &config.proxies;
    let ipv6 = config.dual_stack.as_ref();
    let no_proxy = match ipv6 {
        Some(ipv6) => format!("{},{},{}", ipv6.pods, ipv6.services, proxies.no_proxy),
        None => proxies.no_proxy.clone(),
    };
    vec![
        ("NODE_NAME", slot.inherited_name.clone().unwrap_or_default()),
        ("PREFIX", slot.id.group.clone()),
        ("NUMBER", slot.id.index.to_string()),
        ("ADDRESS", slot.addresses.fixed.clone().unwrap_or_default()),
        ("VOLUME", slot.volume.clone().unwrap_or_default()),
        ("START", start(state, slot).to_owned()),
        ("SNAPSHOT_PARTS", state.restoring().map_or(0, |restore| restore.parts).to_string()),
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
