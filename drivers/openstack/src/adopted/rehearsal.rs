//! Tells what the members would do with a cluster before they have it. It builds the records as an import does,
//! and renders the next nodes from them as an operation does. It only reads the cloud.

use std::collections::BTreeSet;

use adoption::{
    description::{Description, Servers},
    rehearsal::{NextNode, NextVolume, Rehearsal},
};
use drivers_cloud::{addons::Plan, services};
use drivers_core::{DesiredCluster, Error};
use infrastructure::{
    Reconciler, Role,
    spec::{NodeId, Volume},
};
use model::{
    cluster::heal,
    nodegroup::{DEFAULT_MASTER, NodeGroup},
    plan::Records,
};
use openstack_client::{Session, cinder, glance, nova};

use super::import;
use crate::{
    base::errors::{failed, require},
    boot::script::{self, Image},
    definitions::{machines, spec, zones},
    plans::scaling,
    records::{
        groups,
        slot::{Machine, Slot},
        state::State,
    },
};

/// `install_encryption` in `drivers/boot/src/joined-master.sh` adds it.
const ENCRYPTION_FLAG: (&str, &str) = ("encryption-provider-config", "/etc/kubernetes/pki/encryption.yaml");

/// A cluster with the records that it would get.
struct Candidate<'a> {
    desired: &'a DesiredCluster,
    servers: &'a Servers,
    state: &'a State,
    /// That of its masters.
    version: &'a str,
    is_healed: bool,
}

/// Rehearses the adoption of a cluster of Cluster API whose masters run `version`. `session` must see its
/// project's resources.
///
/// # Errors
/// Fails if the members would refuse the cluster, or if the cloud cannot be read.
pub async fn rehearse(
    session: &Session,
    records: Records<'_>,
    description: &str,
    version: &str,
) -> Result<Rehearsal, Error> {
    let desired = &DesiredCluster::new(records.cluster, records.template.clone(), records.groups.to_vec());
    let Description::Servers(servers) = import::parse(description)? else {
        return Err(Error::Refused("a stack gets no new nodes".to_owned()));
    };
    let mut state = import::of_servers(desired, &servers)?;
    // The first operation does this. The autoscaler, which is the only add-on here, adds no option.
    let config = require(state.config.as_mut())?;
    config.options = config.options.clone().with_addons(&Plan::default());
    let config = state.require_config()?;

    let is_healed = heal::is_enabled(records.cluster);
    let candidate = Candidate { desired, servers: &servers, state: &state, version, is_healed };
    let mut rehearsal = Rehearsal::default();
    for group in &desired.groups {
        let image = groups::image_of(desired, group);
        let draft = machines::draft(Some(config), desired, group, image)?;
        let mut nodes = Vec::new();
        for zone in zones::of(desired, group)? {
            nodes.push(candidate.render(group, draft.clone().in_zone(&zone, &config.volume_zones))?);
        }
        if !draft.is_spread {
            nodes.push(candidate.render(group, draft)?);
        }
        // The old driver would fail in the same way, and an adoption is a way to other hardware.
        for reason in unavailable(session, groups::flavor_of(desired, group), image, &nodes).await? {
            rehearsal.notes.push(format!("new nodes of {} fail, because {reason}", group.name));
        }
        rehearsal.nodes.extend(nodes);
    }
    let wanted = spec::of(&state, config, desired);
    // The entries were recorded at time 0, and a missing resource counts only after some seconds.
    let now_ms = u64::MAX;
    let cluster = desired.id.to_string();
    rehearsal.cloud_changes =
        Reconciler::new(session, &cluster).differences(&wanted, &state.ledger, now_ms).await;
    Ok(rehearsal)
}

/// Names the things that a group's nodes need, and that the cloud no longer offers.
async fn unavailable(
    session: &Session,
    flavor: &str,
    image: &str,
    nodes: &[NextNode],
) -> Result<Vec<String>, Error> {
    let mut reasons = Vec::new();
    if !nova::has_flavor(session, flavor).await.map_err(failed("the flavor"))? {
        reasons.push(format!("the flavor {flavor} is gone"));
    }
    match glance::images(session, image).await.map_err(failed("the image"))?.first() {
        None => reasons.push(format!("the image {image} is gone")),
        Some(found) => {
            let status = found.status.as_ref().filter(|status| *status != "active");
            reasons.extend(status.map(|status| format!("the image {image} is {status}")));
        }
    }
    let zones = BTreeSet::from_iter(nodes.iter().filter_map(|node| node.zone.as_ref()));
    if !zones.is_empty() {
        let offered = nova::zones(session).await.map_err(failed("the zones"))?;
        let gone = zones.into_iter().filter(|zone| !offered.contains(zone));
        reasons.extend(gone.map(|zone| format!("the zone {zone} is gone")));
    }
    let volumes = nodes.iter().flat_map(|node| node.boot_volume.iter().chain(&node.data_volume));
    for name in BTreeSet::from_iter(volumes.filter_map(|volume| volume.volume_type.as_ref())) {
        let exists = services::optional(cinder::has_volume_type(session, name).await);
        if exists.map_err(failed("the volume types"))? == Some(false) {
            reasons.push(format!("the volume type {name} is gone"));
        }
    }
    Ok(reasons)
}

impl Candidate<'_> {
    fn render(&self, group: &NodeGroup, machine: Machine) -> Result<NextNode, Error> {
        let Self { desired, servers, state, version, is_healed } = *self;
        let config = state.require_config()?;
        let prefix = groups::prefix(group);
        let is_master = group.name == DEFAULT_MASTER;
        let mut slot = Slot::new(NodeId { group: prefix.clone(), index: 0 }, machine, String::new());
        slot.server = Some("SERVER".to_owned());
        slot.addresses.fixed = Some("ADDRESS".to_owned());
        let kubeadm = script::kubeadm_of(desired, state, &slot, Image { version, systemd_cgroups: true })?;

        let Machine { node, policy, .. } = &slot.machine;
        let id = |role| state.ledger.live(&role).and_then(|entry| entry.id.clone());
        let mut security_groups = node.security_groups.clone();
        security_groups.extend(id(Role::SecurityGroup(node.tier)));
        let inherited = require(config.inherited.as_ref())?;
        let is_autoscaled = scaling::is_enabled(&desired.spec) && scaling::includes(state, group);
        let maximum = group.max_node_count.filter(|_| is_autoscaled);
        let secrets = &servers.secrets;
        Ok(NextNode {
            group: group.name.clone(),
            flavor: node.flavor.id.clone(),
            image: node.image.clone(),
            zone: node.zone.clone(),
            boot_volume: node.boot_volume.clone().map(volume),
            data_volume: node.data_volume.clone().map(volume),
            config_drive: node.config_drive,
            hints: node.hints.clone(),
            server_group: id(Role::ServerGroup(prefix)).or(policy.clone()),
            security_groups,
            has_floating_ip: node.floating_ip,
            has_ssh_key: config.public_key.is_some(),
            has_proxy: !config.proxies.http_proxy.is_empty() || !config.proxies.https_proxy.is_empty(),
            kubelet: kubeadm.kubelet_flags()?,
            node_labels: inherited.node_labels.get(&group.name).cloned().unwrap_or_default(),
            files: if is_master { &secrets.master_files } else { &secrets.worker_files }.clone(),
            configuration: kubeadm.shared_cluster(),
            patched_flags: vec![(ENCRYPTION_FLAG.0.to_owned(), ENCRYPTION_FLAG.1.to_owned())],
            is_healed,
            bounds: maximum.map(|maximum| group.min_node_count..=maximum),
        })
    }
}

fn volume(Volume { size_gb, volume_type, zone }: Volume) -> NextVolume {
    NextVolume { size_gb, volume_type, zone }
}
