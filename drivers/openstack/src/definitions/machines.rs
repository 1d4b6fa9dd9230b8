//! Defines the new nodes of a group.

use drivers_cloud::{
    kubeadm,
    resources::{self, BARE_METAL, Placement},
};
use drivers_core::{DesiredCluster, Error};
use infrastructure::spec::{Flavor, Node, Tier, Volume};
use labels::Labels;
use model::nodegroup::{DEFAULT_MASTER, NodeGroup};
use openstack_client::{Session, glance, nova};

use super::{
    control_plane, definition, inherited_group, kubelet_tls, networks, safe_default::RESERVATION, zones,
};
use crate::{
    base::errors::{failed, only},
    records::{config::Config, groups, slot::Machine},
};

/// Makes the checks of Nova's `_validate_flavor_image`, which would come too late for a master that has been
/// deleted.
fn check_fit(flavor: &nova::Flavor, image: &glance::Image, node: &Node) -> Result<(), Error> {
    let name = &flavor.name;
    if flavor.is_disabled {
        return Err(Error::Refused(format!("the flavor {name} is disabled")));
    }
    if let Some(status) = &image.status
        && status != "active"
    {
        return Err(Error::Refused(format!("the image {} is {status}", image.id)));
    }
    if let Some(min) = image.min_ram
        && min > flavor.ram
    {
        return Err(Error::Refused(format!("the image needs {min} MiB of memory, which {name} lacks")));
    }
    let disk_gb = node.boot_volume.as_ref().map_or(flavor.disk, |volume| volume.size_gb);
    // For a flavor with a disk of 0, Nova takes the image's size.
    if let Some(min) = image.min_disk
        && disk_gb > 0
        && disk_gb < min
    {
        return Err(Error::Refused(format!("the image needs a disk of {min} GiB, not {disk_gb}")));
    }
    Ok(())
}

/// Defines a group's new nodes. Those of a group with a list of zones have yet to be placed. `existing` are
/// the cluster's present nodes.
pub(crate) async fn machine(
    session: &Session,
    config: &Config,
    existing: &[&Node],
    desired: &DesiredCluster,
    group: &NodeGroup,
    image: &str,
) -> Result<Machine, Error> {
    let mut machine = draft(Some(config), desired, group, image)?;
    let ident = groups::flavor_of(desired, group);
    let (flavor, images) = tokio::join!(nova::any_flavor(session, ident), glance::images(session, image));
    let Some(flavor) = flavor.map_err(failed("the flavor"))? else {
        let group = &group.name;
        return Err(Error::Refused(format!("the flavor {ident:?} of the node group {group} does not exist")));
    };
    let images = images.map_err(failed("the image"))?;
    let image = only("image", image, images)?;
    check_fit(&flavor, &image, &machine.node)?;
    if machine.node.tier == Tier::Masters && config.uses_keepalived() && !image.has_keepalived() {
        return Err(Error::Refused(format!(
            "the masters need keepalived, but the image {} lacks the property keepalived=true",
            image.id
        )));
    }
    machine.node.flavor = Flavor { id: flavor.id, cores: flavor.vcpus, ram_mb: flavor.ram };
    machine.node.image = image.id;
    machine.node.config_drive |= config.lacks_dhcp;
    networks::resolve_ports(session, &mut machine.node, existing).await?;
    Ok(machine)
}

/// Like [`machine`], without the cloud: the flavor has no size, and it, the image and the networks may be
/// names. A new cluster has no `config` yet.
pub(crate) fn draft(
    config: Option<&Config>,
    desired: &DesiredCluster,
    group: &NodeGroup,
    image: &str,
) -> Result<Machine, Error> {
    let spec = &desired.spec;
    let is_master = group.name == DEFAULT_MASTER;
    let labels = &groups::active_labels(desired, group);
    let server_type = match labels::WORKER_SERVER_TYPE.text(labels)? {
        Some(of_workers) if !is_master => of_workers,
        _ => &desired.template.server_type,
    };
    let bare_metal = server_type == BARE_METAL;
    if bare_metal && own_volume_size(group).is_some_and(|size| size > 0) {
        return Err(Error::Refused(
            "bare metal nodes cannot have volumes; omit docker_volume_size".to_owned(),
        ));
    }
    let placement = Placement::of(labels, is_master && group.node_count > 1)?;
    let is_spread = !zones::of(desired, group)?.is_empty();
    let zone = if is_spread { None } else { placement.zone.map(str::to_owned) };
    let volume_zone =
        zone.clone().filter(|zone| config.is_some_and(|config| config.volume_zones.contains(zone)));
    let boot_volume = placement.boot_volume_size.map(|size| Volume {
        size_gb: size.into(),
        volume_type: placement.boot_volume_type.map(str::to_owned),
        zone: volume_zone.clone(),
    });
    let data_volume = data_volume(desired, group, labels, bare_metal, volume_zone)?;
    let mut node = Node {
        tier: if is_master { Tier::Masters } else { Tier::Workers },
        image: image.to_owned(),
        flavor: Flavor { id: groups::flavor_of(desired, group).to_owned(), cores: 0, ram_mb: 0 },
        boot_volume,
        data_volume,
        zone,
        floating_ip: spec.floating_ip_enabled,
        bare_metal,
        config_drive: labels::CONFIG_DRIVE.boolean(labels)? == Some(true),
        ..Node::default()
    };
    if !is_master {
        networks::draft_ports(desired, labels, &mut node)?;
    }
    let mut machine = Machine {
        group: group.name.clone(),
        node,
        image: image.to_owned(),
        policy: placement.policy.map(str::to_owned),
        kube_tag: String::new(),
        is_spread,
        has_signed_kubelet: kubelet_tls::is_certain(desired),
        reserves_resources: RESERVATION.is_on(desired)?,
        is_inherited: false,
        relabelled: None,
        pins_boot_volume: false,
        pins_data_volume: false,
        control_plane: None,
        definition: Some(definition::of(desired, group)),
        registration: None,
    };
    if is_master {
        machine.kube_tag = kubeadm::version(&spec.labels)?;
        machine.control_plane = control_plane::of(desired)?;
    } else {
        machine.registration = Some(groups::registration(group)?);
    }
    if let Some(config) = config {
        inherited_group::apply(config, desired, group, &mut machine)?;
    }
    Ok(machine)
}

/// The default groups use the cluster's size.
fn own_volume_size(group: &NodeGroup) -> Option<u32> {
    if group.is_default { None } else { group.docker_volume_size }
}

/// Returns a master's volume for etcd, if the cluster asks for one, and otherwise the volume for containers.
fn data_volume(
    desired: &DesiredCluster,
    group: &NodeGroup,
    labels: &Labels,
    bare_metal: bool,
    zone: Option<String>,
) -> Result<Option<Volume>, Error> {
    let is_master = group.name == DEFAULT_MASTER;
    let docker_size = resources::docker_volume(desired, own_volume_size(group))?;
    let etcd_volume = resources::etcd_volume(&desired.spec.labels, bare_metal && is_master)?;
    let (size, volume_type) = match etcd_volume {
        Some(etcd_volume) if is_master => etcd_volume,
        _ => (docker_size, labels::DOCKER_VOLUME_TYPE.given(labels)),
    };
    if size == 0 || bare_metal {
        return Ok(None);
    }
    Ok(Some(Volume { size_gb: size.into(), volume_type: volume_type.map(str::to_owned), zone }))
}
