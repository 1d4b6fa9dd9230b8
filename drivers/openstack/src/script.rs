//! Renders the boot script that a node gets for its token: the shared functions, its settings, and its files
//! and keys.

use std::collections::BTreeMap;

use certificates::{CertificateAuthority, Client, PrivateKey};
use drivers_boot as boot;
use drivers_boot::hold;
use drivers_core::{DesiredCluster, Error};
use model::ledger::digest;
use secrets::Secret;

use super::{
    adopted::inherited,
    api_server::AUDIT_POLICY,
    control_plane,
    join::LIFETIME,
    keepalived,
    kubeadm::Configuration,
    kubelet_tls,
    state::{self, Slot, State},
    trust,
};

/// The files of the keys that all masters share. The two CAs are not those whose certificates tenants can
/// request: one of the front proxy's can impersonate every user.
const KEYS: [&str; 3] = [ETCD_KEY, FRONT_PROXY_KEY, ACCOUNTS_KEY];
pub(super) const ACCOUNTS_KEY: &str = "accounts.key";
pub(super) const ETCD_KEY: &str = "etcd.key";
pub(super) const FRONT_PROXY_KEY: &str = "front-proxy.key";

/// Generates the provisioner's secret: a JSON object with the keys of [`KEYS`]. For a private cluster it also
/// has the secret that opens tunnels, whose digest is returned.
pub(super) fn generate_keys(is_private: bool) -> Result<(Secret, Option<String>), Error> {
    let keys = KEYS
        .iter()
        .map(|name| Ok((*name, PrivateKey::generate().map_err(|error| Error::Broken(error.to_string()))?)));
    let keys: Vec<_> = keys.collect::<Result<_, Error>>()?;
    let tunnel =
        is_private.then(Secret::password).transpose().map_err(|error| Error::Broken(error.to_string()))?;
    let tunnel = tunnel.as_ref().and_then(Secret::text);
    let files = keys
        .iter()
        .map(|(name, key)| (*name, key.pem()))
        .chain(tunnel.map(|secret| ("tunnel.token", secret)));
    Ok((Secret::new(state::encode(&BTreeMap::from_iter(files))?), tunnel.map(digest)))
}

/// Returns the files of the provisioner's secret by name.
pub(super) async fn keys(desired: &DesiredCluster) -> Result<BTreeMap<String, String>, Error> {
    serde_json::from_slice(desired.ledger.store()?.secret(desired.id).await?.bytes())
        .map_err(|_| Error::Refused("the keys of the cluster's masters cannot be read".to_owned()))
}

/// Returns the provisioner's secret with a new key for the front proxy's CA.
pub(super) async fn with_new_front_proxy_key(desired: &DesiredCluster) -> Result<Secret, Error> {
    let mut keys = keys(desired).await?;
    let key = PrivateKey::generate().map_err(|error| Error::Broken(error.to_string()))?;
    keys.insert(FRONT_PROXY_KEY.to_owned(), key.pem().to_owned());
    keys.remove(inherited::FRONT_PROXY_CERTIFICATE);
    Ok(Secret::new(state::encode(&keys)?))
}

pub(super) async fn render(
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
        endpoint: config
            .inherited
            .as_ref()
            .map(|inherited| &inherited.host)
            .or(endpoint.fixed.as_ref())
            .map_or("", String::as_str),
        public_endpoint: endpoint.floating.as_deref(),
        version,
        systemd_cgroups,
    };
    let authority = desired.authorities.valid_at(store.wall_ms()).await?;
    let mut files = vec![hold("ca.crt", authority.certificate_pem()), hold("join.yaml", &kubeadm.join()?)];
    let mut keys =
        if slot.is_master() || config.inherited.is_some() { keys(desired).await? } else { BTreeMap::new() };
    files.extend(
        config
            .inherited
            .as_ref()
            .map(|_| hold("inherited", &inherited::take_files(&mut keys, slot.is_master()))),
    );
    if slot.is_master() {
        files.extend(keys.iter().map(|(name, key)| hold(name, key)));
        let encryption = control_plane::encryption_file(
            &slot.machine,
            &config.options,
            super::require(keys.get(ETCD_KEY))?,
        );
        files.extend(encryption.map(|file| hold("encryption.yaml", &file)));
        files.push(hold("addons", &config.addons.manifest_for(version)));
        files.extend(config.api_server.audit_policy().map(|policy| hold(AUDIT_POLICY, &policy)));
        files.extend([hold("init.yaml", &kubeadm.init(false)?), hold("shared.yaml", &kubeadm.init(true)?)]);
        files.extend(
            keepalived::configuration(config, slot, &endpoint).map(|file| hold("keepalived.template", &file)),
        );
        if state.restoring().is_some() {
            files.push(hold("restore.yaml", &kubeadm.restore()?));
        }
    }
    let serving = kubelet_tls::file(&authority, slot, store.wall_ms())?;
    files.extend(
        credentials(&authority, slot, store.wall_ms())?
            .iter()
            .chain([&serving])
            .map(|(name, text)| hold(name, text)),
    );
    let trust = if slot.is_master() && config.needs_trust { store.trust(desired.id).await? } else { None };
    let own = [
        ("CLUSTER", cluster.clone()),
        ("VERSION", version.to_owned()),
        ("TRUST", trust.as_ref().map_or_else(|| "{}".to_owned(), trust::encode)),
    ];
    let settings = own
        .into_iter()
        .chain(config.options.script_settings(&config.addons, &config.region))
        .chain(settings(state, slot)?);
    let line = |(name, value): (&str, String)| match value.contains(char::is_control) {
        true => Err(Error::Refused(format!("the node's setting {name} contains a control character"))),
        false => Ok(format!("{name}={value}\n")),
    };
    let functions = if slot.is_master() { boot::JOINED.master } else { boot::JOINED.minion }.concat();
    Ok(format!(
        "{functions}take <<'END'\n{}END\n{}up \"$@\"\n",
        settings.map(line).collect::<Result<String, _>>()?,
        files.concat()
    ))
}

/// Returns the files with which a node gets its certificates: the CA's key for a master, and a short-lived
/// certificate for a worker.
pub(super) fn credentials(
    signer: &CertificateAuthority,
    slot: &Slot,
    now_ms: u64,
) -> Result<Vec<(&'static str, String)>, Error> {
    if slot.is_master() {
        return Ok(vec![("ca.key", signer.key().pem().to_owned())]);
    }
    let name = format!("system:node:{}", slot.name());
    let organization = "system:nodes".to_owned();
    let issued = signer.issue_client(&Client { name, organization, now_ms, valid: LIFETIME });
    let issued = issued.map_err(|error| Error::Refused(error.to_string()))?;
    Ok(vec![("node.key", issued.key.pem().to_owned()), ("node.crt", issued.certificate_pem)])
}

fn settings(state: &State, slot: &Slot) -> Result<Vec<(&'static str, String)>, Error> {
    let config = state.require_config()?;
    let masters: Vec<_> = state.masters().filter_map(|master| master.addresses.fixed.clone()).collect();
    let predecessors = Vec::from_iter(state.stale_members(slot));
    let start = match (state.head.initialized, state.is_permanent(slot)) {
        (false, _) => "init",
        (true, _) if state.restoring().is_some() => "snapshot",
        (true, true) => "restore",
        (true, false) => "join",
    };
    let [http_proxy, https_proxy, no_proxy] = config.proxies.clone();
    let ipv6 = config.dual_stack.as_ref();
    let no_proxy =
        ipv6.map(|ipv6| format!("{},{},", ipv6.pods, ipv6.services)).unwrap_or_default() + &no_proxy;
    let balancer =
        config.inherited.as_ref().map(|inherited| &inherited.host).or(state.head.balancer.fixed.as_ref());
    Ok(vec![
        ("NODE_NAME", slot.inherited_name.clone().unwrap_or_default()),
        ("PREFIX", slot.id.group.clone()),
        ("NUMBER", slot.id.index.to_string()),
        ("ADDRESS", slot.addresses.fixed.clone().unwrap_or_default()),
        ("VOLUME", slot.volume.clone().unwrap_or_default()),
        ("START", start.to_owned()),
        ("SNAPSHOT_PARTS", state.restoring().map_or(0, |restore| restore.parts).to_string()),
        ("PREDECESSORS", predecessors.join(" ")),
        ("MASTERS", masters.join(" ")),
        ("BALANCER", balancer.cloned().unwrap_or_default()),
        ("API_PORT", config.api_port.to_string()),
        ("PODS", config.options.pods.clone()),
        ("IPV6_PODS", ipv6.map(|ipv6| ipv6.pods.clone()).unwrap_or_default()),
        ("IPV6_ADDRESS", slot.addresses.ipv6.clone().unwrap_or_default()),
        ("PROXY", http_proxy),
        ("PROXY_TLS", https_proxy),
        ("PROXY_NOT", no_proxy),
    ])
}
