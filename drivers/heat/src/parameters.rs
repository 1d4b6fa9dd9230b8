//! Computes the Heat template's parameters from a cluster.
//!
//! Unset values use the template's defaults. Group sizes are sent with every update, but an image only when
//! its group is created: later images come from rolling upgrades.
//!
//! A stack keeps its template until an update needs the current one. So any change to the templates must
//! leave existing nodes in service.

use std::collections::{BTreeMap, BTreeSet};

use drivers_cloud::{
    kubeadm::Options,
    node_labels,
    resources::{self, BARE_METAL},
};
use drivers_core::{DesiredCluster, Error};
use model::{cluster_secrets::Purpose, defaults, nodegroup::NodeGroup};
use serde_json::{Map, Value, json};

use crate::{
    Settings,
    coe::Coe,
    kubeadm,
    labels::{etcd_volume, load_balancer, placement},
    machines,
    protection::GENERATIONS,
    rotation::PHASE,
    server_group::{self, ServerGroup},
    stack::{LAYOUT, NESTED, Stack},
    trust,
};

/// The volume size in GB for nodes of the default groups.
pub(super) const VOLUME: &str = "docker_volume_size";
/// The zones in which Cinder can create a server's volume.
pub(super) const VOLUME_ZONES: &str = "volume_zones";
const KUBERNETES: &str = "kubernetes";

/// The CIDR that may reach an API with client certificate authentication.
const ANYWHERE: &str = "0.0.0.0/0";
/// Nova's limit of 65,535 bytes in base64, less room for the values that Heat adds.
const MAX_USER_DATA_BYTES: usize = 65_535 / 4 * 3 - 2_500;
/// The longest timeout of a Heat wait condition, in seconds.
const MAX_BOOT_TIMEOUT_S: u64 = 43_200;
/// The default lifetime of a Keystone token, in minutes.
const TOKEN_LIFETIME_MIN: u64 = 60;

/// Returns the desired server groups with their node groups. The two default groups always exist; groups
/// being deleted are omitted.
fn groups(desired: &DesiredCluster) -> BTreeMap<ServerGroup, Option<&NodeGroup>> {
    let own = desired
        .groups
        .iter()
        .filter(|group| !group.leaves())
        .map(|group| (ServerGroup::of(group), Some(group)));
    [(ServerGroup::Masters, None), (ServerGroup::Minions, None)].into_iter().chain(own).collect()
}

/// Returns the group parameters that every update sends: the size (at least one master), and the labels and
/// taints of new nodes.
fn present(
    desired: &DesiredCluster,
    server_group: ServerGroup,
    group: Option<&NodeGroup>,
) -> Result<Map<String, Value>, Error> {
    let wanted = group.map_or(1, |group| group.node_count);
    let count = if server_group == ServerGroup::Masters { wanted.max(1) } else { wanted };
    let mut present = Map::from_iter([(server_group.count(), json!(count))]);
    if let Some(group) = group
        && desired.coe == KUBERNETES
        && server_group != ServerGroup::Masters
    {
        present.insert(server_group.key("labels"), node_labels::labels(group)?.into());
        present.insert(server_group.key("taints"), node_labels::taints(group)?.into());
    }
    Ok(present)
}

/// Returns the group parameters that are sent only on creation. The default groups use the cluster's flavor
/// and volume size.
fn first(
    desired: &DesiredCluster,
    server_group: ServerGroup,
    group: Option<&NodeGroup>,
) -> Result<Map<String, Value>, Error> {
    let additional = match server_group {
        ServerGroup::Additional(_) => group,
        ServerGroup::Masters | ServerGroup::Minions => None,
    };
    let labels = additional.map_or(&desired.spec.labels, |group| &group.labels);
    let mut first = placement(labels, server_group, group.map_or(1, |group| group.node_count))?;
    first.insert(server_group.key("image"), server_group.image(desired).into());
    if let Some(group) = additional {
        let volume_size = resources::docker_volume(desired, group.docker_volume_size)?;
        first.insert(server_group.key("volume_size"), volume_size.into());
        if let Some(kind) = group.labels.get(labels::DOCKER_VOLUME_TYPE.name) {
            first.insert(server_group.key("volume_type"), kind.clone().into());
        }
        if let Some(flavor) = group.flavor_id.as_ref().or(desired.spec.flavor_id.as_ref()) {
            first.insert(server_group.key("flavor"), flavor.clone().into());
        }
    }
    Ok(first)
}

/// Returns the update request that adds, resizes and removes groups to match the cluster.
pub(super) fn group_changes(desired: &DesiredCluster, stack: &Stack) -> Result<Map<String, Value>, Error> {
    let existing = ServerGroup::all(stack);
    let groups = groups(desired);
    let mut wanted = Map::new();
    for (server_group, group) in &groups {
        let changed = missing(stack, present(desired, *server_group, *group)?);
        if !existing.contains(server_group) {
            wanted.extend(first(desired, *server_group, *group)?);
        } else if changed.contains_key(&server_group.count()) {
            wanted.extend(machines::restore_default_image(desired, stack, *server_group));
        }
        wanted.extend(changed);
    }
    change(&desired.coe, stack, &groups.into_keys().collect(), wanted)
}

/// Returns the update request for these groups and parameters, empty if nothing changes. It includes the
/// template if the groups differ, or if the stack's older template lacks a parameter, which Heat would
/// ignore.
pub(super) fn change(
    coe: &str,
    stack: &Stack,
    server_groups: &BTreeSet<ServerGroup>,
    mut parameters: Map<String, Value>,
) -> Result<Map<String, Value>, Error> {
    let mut change = Map::new();
    // The rotation is over, so new nodes need not confirm it.
    if stack.parameter(PHASE).is_some_and(|phase| !phase.is_empty()) {
        parameters.insert(PHASE.to_owned(), "".into());
    }
    if *server_groups != ServerGroup::all(stack)
        || parameters.keys().any(|name| stack.parameter(name).is_none())
    {
        change.insert("template".to_owned(), server_group::template(server_groups).into());
        change.insert("files".to_owned(), json!(Coe::of(coe)?.files(stack.is_nested())?));
    }
    if !(change.is_empty() && parameters.is_empty()) {
        change.insert("parameters".to_owned(), parameters.into());
    }
    Ok(change)
}

/// Returns all parameters of a new stack, including the API and TLS parameters in `secured`.
fn all(desired: &DesiredCluster, secured: Map<String, Value>) -> Result<Map<String, Value>, Error> {
    let mut all = secured;
    for (server_group, group) in groups(desired) {
        all.extend(present(desired, server_group, group)?);
        all.extend(first(desired, server_group, group)?);
    }
    let spec = &desired.spec;
    let template = &desired.template;
    // A node times out before the stack does, so that the reason names the node.
    let boot_timeout = (minutes(desired) * 60).saturating_sub(30).min(MAX_BOOT_TIMEOUT_S);
    all.extend([
        ("floating_ip_enabled".to_owned(), spec.floating_ip_enabled.into()),
        ("master_lb_enabled".to_owned(), spec.master_lb_enabled.into()),
        (VOLUME.to_owned(), resources::docker_volume(desired, None)?.into()),
        ("boot_timeout".to_owned(), boot_timeout.into()),
    ]);
    let label = |label: labels::Label| label.given(&spec.labels).map(str::to_owned);
    let network_driver = || defaults::network_driver(&desired.coe).to_owned();
    let texts = [
        ("cluster_uuid", Some(desired.id.to_string())),
        ("coe", Some(desired.coe.clone())),
        ("server_type", Some(template.server_type.clone()).filter(|kind| !kind.is_empty())),
        ("master_flavor", spec.master_flavor_id.clone()),
        ("minion_flavor", spec.flavor_id.clone()),
        ("ssh_key_name", spec.keypair.clone()),
        (
            "external_network",
            Some(template.external_network_id.clone().unwrap_or_else(|| "public".to_owned())),
        ),
        ("fixed_network", spec.fixed_network.clone()),
        ("fixed_subnet", spec.fixed_subnet.clone()),
        // Heat splits at the commas, and keeps the spaces.
        (
            "dns_nameserver",
            template.dns_nameserver.as_ref().map(|servers| servers.split_whitespace().collect()),
        ),
        ("docker_volume_type", label(labels::DOCKER_VOLUME_TYPE)),
        ("network_driver", Some(template.network_driver.clone().unwrap_or_else(network_driver))),
        ("fixed_network_cidr", label(labels::FIXED_SUBNET_CIDR)),
        ("discovery_url", spec.discovery_url.clone()),
        ("http_proxy", template.http_proxy.clone()),
        ("https_proxy", template.https_proxy.clone()),
        ("no_proxy", template.no_proxy.clone()),
    ];
    all.extend(texts.into_iter().filter_map(|(name, text)| Some((name.to_owned(), text?.into()))));
    all.extend(load_balancer(&spec.labels)?);
    Ok(all)
}

/// The inputs of a new stack that come from the cloud.
pub(super) struct CloudInputs {
    /// The public key of the user's key pair.
    pub(super) public_key: Option<String>,
    /// Keystone's public endpoint.
    pub(super) auth_url: Option<String>,
    /// Cinder's availability zones, if [`needs_volume_zones`].
    pub(super) volume_zones: Vec<String>,
}

/// Whether a cluster may create volumes for servers in a certain zone. A Kubernetes cluster may get such a
/// node group or claim later.
pub(super) fn needs_volume_zones(desired: &DesiredCluster) -> bool {
    desired.coe == KUBERNETES || labels::AVAILABILITY_ZONE.given(&desired.spec.labels).is_some()
}

/// Builds the stack create request.
pub(super) async fn creation(
    name: &str,
    tags: &str,
    desired: &DesiredCluster,
    inputs: CloudInputs,
    settings: &Settings,
) -> Result<Value, Error> {
    let coe = Coe::of(&desired.coe)?;
    validate(desired, coe)?;
    let mut parameters = all(desired, secured(desired, coe, settings).await?)?;
    let nested = desired.coe == KUBERNETES;
    if nested {
        parameters.extend(kubernetes(desired, settings, &inputs.volume_zones)?);
    }
    let calls_cloud = settings.addons.calls_cloud(desired, settings)?;
    parameters.extend(trust::initial(desired.trust.as_ref(), settings.trust_nodes, calls_cloud));
    parameters.insert(VOLUME_ZONES.to_owned(), json!(inputs.volume_zones));
    if let Some(key) = inputs.public_key {
        parameters.insert("ssh_public_key".to_owned(), key.into());
    }
    // Heat issues a node's signal token once. Only a node that may outlast it has to reach Keystone.
    if let Some(url) = inputs.auth_url
        && minutes(desired) > TOKEN_LIFETIME_MIN
    {
        parameters.insert("signal_auth_url".to_owned(), url.into());
    }
    let files = coe.files(nested)?;
    check_user_data(files.get("master.sh").map_or(0, String::len), &parameters)?;
    Ok(json!({
        "stack_name": name,
        "template": server_group::template(&groups(desired).into_keys().collect()),
        "files": files,
        "parameters": parameters,
        "tags": tags,
        // Keep failed resources for debugging and for a retry.
        "disable_rollback": true,
        "timeout_mins": minutes(desired),
    }))
}

/// Fails if Nova would refuse a master's user data. Nearly all text parameters are part of it.
fn check_user_data(script_bytes: usize, parameters: &Map<String, Value>) -> Result<(), Error> {
    let texts: usize = parameters.values().filter_map(Value::as_str).map(str::len).sum();
    if script_bytes.saturating_add(texts) <= MAX_USER_DATA_BYTES {
        return Ok(());
    }
    Err(Error::Refused(
        "the nodes' settings exceed Nova's limit for user data; shorten the *_options labels, no_proxy or \
         drivers.heat.node_ca_file"
            .to_owned(),
    ))
}

/// Returns the parameters that only a Kubernetes stack has.
fn kubernetes(
    desired: &DesiredCluster,
    settings: &Settings,
    volume_zones: &[String],
) -> Result<Map<String, Value>, Error> {
    let mut all = kubeadm::parameters(Options::of(desired)?, desired, settings, volume_zones)?;
    all.extend(etcd_volume(&desired.spec.labels, desired.template.server_type == BARE_METAL)?);
    let generations: BTreeMap<String, &str> =
        (0..ServerGroup::Masters.size(desired).max(1)).map(|index| (index.to_string(), "0")).collect();
    all.extend([(LAYOUT.to_owned(), json!(NESTED)), (GENERATIONS.to_owned(), json!(generations))]);
    all.insert("udp_node_ports".to_owned(), true.into());
    Ok(all)
}

/// Returns the parameters for the API's port, allowed CIDR, CA and keys.
async fn secured(
    desired: &DesiredCluster,
    coe: &Coe,
    settings: &Settings,
) -> Result<Map<String, Value>, Error> {
    let api = coe.api(&desired.template)?;
    let allowed = if api.secured { resources::allowed_cidrs(&desired.spec.labels)? } else { Vec::new() };
    let cidr = if api.secured && allowed.is_empty() { ANYWHERE } else { settings.api_cidr.as_str() };
    let mut all = Map::from_iter([
        ("api_scheme".to_owned(), json!(api.scheme)),
        ("api_port".to_owned(), json!(api.port)),
        ("api_cidr".to_owned(), json!(cidr)),
        ("allowed_cidrs".to_owned(), json!(allowed)),
    ]);
    if api.secured {
        let authority = desired.authorities.open(Purpose::Cluster).await?;
        all.insert("ca_certificate".to_owned(), json!(authority.certificate_pem()));
        all.insert("ca_key".to_owned(), json!(authority.key().pem()));
    }
    settings.check_node_authorities(super::NAME).map_err(Error::Refused)?;
    if let Some(authorities) = &settings.node_authorities {
        all.insert("openstack_ca".to_owned(), json!(String::from_utf8_lossy(authorities)));
    }
    Ok(all)
}

/// Runs the checks of [`creation`] that need no cloud.
pub(super) fn check(desired: &DesiredCluster) -> Result<(), Error> {
    let coe = Coe::of(&desired.coe)?;
    coe.api(&desired.template)?;
    resources::docker_volume(desired, None)?;
    let labels = &desired.spec.labels;
    labels::FIXED_SUBNET_CIDR.cidr(labels)?;
    placement(labels, ServerGroup::Masters, 1)?;
    resources::allowed_cidrs(labels)?;
    load_balancer(labels)?;
    if desired.coe == KUBERNETES {
        etcd_volume(labels, desired.template.server_type == BARE_METAL)?;
        Options::of(desired)?;
    }
    validate(desired, coe)
}

/// Rejects unsupported combinations of settings.
fn validate(desired: &DesiredCluster, coe: &Coe) -> Result<(), Error> {
    let spec = &desired.spec;
    let refused = |message: String| Err(Error::Refused(message));
    if spec.master_lb_enabled && !coe.multi_master {
        return refused(format!(
            "the COE {} supports only one master and no load balancer; omit master_lb_enabled",
            desired.coe
        ));
    }
    if spec.master_lb_enabled && spec.fixed_network.is_some() && spec.fixed_subnet.is_none() {
        return refused("a load balancer on a fixed_network needs a subnet; set fixed_subnet".to_owned());
    }
    Ok(())
}

/// Returns the stack's timeout in minutes, which equals the operation's.
fn minutes(desired: &DesiredCluster) -> u64 {
    const LONGEST: u64 = model::operation::LONGEST_MS / 60_000;
    match u64::from(desired.spec.create_timeout.unwrap_or(defaults::CREATE_TIMEOUT_MIN)) {
        0 => LONGEST,
        minutes => minutes.min(LONGEST),
    }
}

/// Returns the parameters in `wanted` that differ from the stack's.
pub(super) fn missing(stack: &Stack, wanted: Map<String, Value>) -> Map<String, Value> {
    let differs = |(name, value): &(String, Value)| {
        let present = stack.parameter(name);
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        present.as_deref() != Some(text.as_str())
    };
    wanted.into_iter().filter(differs).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_servers_reach_the_stack_without_spaces() {
        let mut desired = DesiredCluster { coe: "swarm".to_owned(), ..DesiredCluster::default() };
        desired.template.dns_nameserver = Some(" 192.0.2.1, 192.0.2.2".to_owned());
        assert_eq!(all(&desired, Map::new()).unwrap()["dns_nameserver"], "192.0.2.1,192.0.2.2");
    }
}
