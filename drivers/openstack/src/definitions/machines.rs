//! Defines the new nodes of a group.

use drivers_cloud::{
    kubeadm, node_labels, resources,
    resources::{BARE_METAL, Placement},
};
use drivers_core::{DesiredCluster, Error};
use infrastructure::spec::{Flavor, Node, Tier, Volume};
use model::nodegroup::{DEFAULT_MASTER, NodeGroup};
use openstack_client::{Session, glance, nova};

use super::{control_plane, definition, kubelet_tls, networks, zones};
use crate::{
    base::errors::{failed, only},
    records::{config::Config, groups, slot::Machine},
};
/// Makes the checks of Nova's `_validate_flavor_image`, which would come too late for a master that has been
/// deleted.
fn check_fit(flavor: &nova::Flavor, image: &glance::Image, node: &Node) -> Result<(), Error> {
    let name = &flavor.name;
    let disk_gb = node.boot_volume.as_ref().map_or(flavor.disk, |volume| volume.size_gb);
    let reasons = [
        flavor.is_disabled.then(|| format!("the flavor {name} is disabled")),
        image
            .status
            .as_ref()
            .filter(|status| *status != "active")
            .map(|status| format!("the image {} is {status}", image.id)),
        image
            .min_ram
            .filter(|min| *min > flavor.ram)
            .map(|min| format!("the image needs {min} MiB of memory, which {name} lacks")),
        image
            .min_disk
            .filter(|min| (1..*min).contains(&disk_gb))
            .map(|min| format!("the image needs a disk of {min} GiB, not {disk_gb}")),
    ];
    reasons.into_iter().flatten().next().map_or(Ok(()), |reason| Err(Error::Refused(reason)))
}

/// Defines a group's new nodes. Those of a group with a list of zones have yet to be placed.
pub(crate) async fn machine(
    session: &Session,
    config: &Config,
    desired: &DesiredCluster,
    group: &NodeGroup,
    image: &str,
) -> Result<Machine, Error> {
    let mut machine = draft(&config.volume_zones, desired, group, image)?;
    let ident = groups::flavor_of(desired, group);
    let (flavor, images) = tokio::join!(nova::any_flavor(session, ident), glance::images(session, image));
    let missing =
        || Error::Refused(format!("the flavor {ident:?} of the node group {} does not exist", group.name));
    let flavor = flavor.map_err(failed("the flavor"))?.ok_or_else(missing)?;
    let image = only("image", image, images.map_err(failed("the image"))?)?;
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
    networks::resolve_ports(session, &mut machine.node).await?;
    Ok(machine)
}

/// Like [`machine`], without the cloud: the flavor has no size, and it, the image and the networks may be
/// names.
pub(crate) fn draft(
    volume_zones: &[String],
    desired: &DesiredCluster,
    group: &NodeGroup,
    image: &str,
) -> Result<Machine, Error> {
    let spec = &desired.spec;
    let own = Some(group).filter(|group| !group.is_default);
    let is_master = group.name == DEFAULT_MASTER;
    let labels = &groups::active_labels(desired, group);
    let server_type = labels::WORKER_SERVER_TYPE
        .text(labels)?
        .filter(|_| !is_master)
        .unwrap_or(&desired.template.server_type);
    let bare_metal = server_type == BARE_METAL;
    let own_volume = own.and_then(|group| group.docker_volume_size);
    if bare_metal && own_volume.is_some_and(|size| size > 0) {
        return Err(Error::Refused(
            "bare metal nodes cannot have volumes; omit docker_volume_size".to_owned(),
        ));
    }
    let placement = Placement::of(labels, is_master && group.node_count > 1)?;
    let is_spread = !zones::of(desired, group)?.is_empty();
    let zone = placement.zone.filter(|_| !is_spread).map(str::to_owned);
    let volume = |(size, kind): (u32, Option<&str>)| Volume {
        size_gb: size.into(),
        volume_type: kind.map(str::to_owned),
        zone: zone.clone().filter(|zone| volume_zones.contains(zone)),
    };
    let docker_volume =
        (resources::docker_volume(desired, own_volume)?, labels::DOCKER_VOLUME_TYPE.given(labels));
    let data_volume = resources::etcd_volume(&spec.labels, bare_metal && is_master)?
        .filter(|_| is_master)
        .unwrap_or(docker_volume);
    let mut node = Node {
        tier: if is_master { Tier::Masters } else { Tier::Workers },
        image: image.to_owned(),
        flavor: Flavor { id: groups::flavor_of(desired, group).to_owned(), cores: 0, ram_mb: 0 },
        boot_volume: placement.boot_volume_size.map(|size| volume((size, placement.boot_volume_type))),
        data_volume: Some(data_volume).filter(|(size, _)| *size > 0 && !bare_metal).map(volume),
        zone,
        floating_ip: spec.floating_ip_enabled,
        bare_metal,
        config_drive: labels::CONFIG_DRIVE.boolean(labels)? == Some(true),
        ..Node::default()
    };
    if !is_master {
        networks::draft_ports(desired, labels, &mut node)?;
    }
    Ok(Machine {
        group: group.name.clone(),
        node,
        image: image.to_owned(),
        policy: placement.policy.map(str::to_owned),
        kube_tag: if is_master { kubeadm::version(&spec.labels)? } else { String::new() },
        is_spread,
        has_signed_kubelet: kubelet_tls::is_certain(desired),
        is_inherited: false,
        control_plane: if is_master { control_plane::of(desired)? } else { None },
        definition: Some(definition::of(desired, group)),
        registration: if is_master {
            None
        } else {
            Some([node_labels::labels(group)?, node_labels::taints(group)?])
        },
    })
}
