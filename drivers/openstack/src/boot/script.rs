//! Renders the boot script that a node gets for its token: the shared functions, its settings, and its files
//! and keys.

use std::collections::BTreeMap;

use drivers_boot as boot;
use drivers_boot::write_file;
use drivers_core::{DesiredCluster, Error};

use super::{keepalived, kubeadm::Configuration, node_certificates};
use crate::{
    base::errors::require,
    definitions::{api_server, api_server::AUDIT_POLICY, control_plane, inherited},
    kubernetes::trust,
    records::{keys, keys::ETCD_KEY, slot::Slot, state::State},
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
    let mut files =
        vec![write_file("ca.crt", authority.certificate_pem()), write_file("join.yaml", &kubeadm.join()?)];
    let mut keys = if slot.is_master() || config.inherited.is_some() {
        keys::read(desired).await?
    } else {
        BTreeMap::new()
    };
    files.extend(
        config
            .inherited
            .as_ref()
            .map(|_| write_file("inherited", &inherited::take_files(&mut keys, slot.is_master()))),
    );
    if slot.is_master() {
        files.extend(keys.iter().map(|(name, key)| write_file(name, key)));
        let encryption =
            control_plane::encryption_file(&slot.machine, &config.options, require(keys.get(ETCD_KEY))?);
        files.extend(encryption.map(|file| write_file("encryption.yaml", &file)));
        files.push(write_file("addons", &config.addons.manifest_for(version)));
        files.extend(
            api_server::audit_policy(&config.api_server).map(|policy| write_file(AUDIT_POLICY, &policy)),
        );
        files.extend([
            write_file("init.yaml", &kubeadm.init(false)?),
            write_file("shared.yaml", &kubeadm.init(true)?),
        ]);
        files.extend(
            keepalived::configuration(config, slot, &endpoint)
                .map(|file| write_file("keepalived.template", &file)),
        );
        if state.restoring().is_some() {
            files.push(write_file("restore.yaml", &kubeadm.restore()?));
        }
    }
    let serving = node_certificates::of_kubelet(&authority, slot, store.wall_ms())?;
    files.extend(
        node_certificates::credentials(&authority, slot, store.wall_ms())?
            .iter()
            .chain([&serving])
            .map(|(name, text)| write_file(name, text)),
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

fn settings(state: &State, slot: &Slot) -> Result<Vec<(&'static str, String)>, Error> {
    let config = state.require_config()?;
    let masters: Vec<_> = state.masters().filter_map(|master| master.addresses.fixed.clone()).collect();
    let predecessors = Vec::from_iter(state.stale_members());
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
