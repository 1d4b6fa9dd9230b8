//! Turns a cluster's fields and labels into the definitions that the ledger stores, with IDs instead of
//! names.

use drivers_cloud::{
    kubeadm::{self, Options},
    node_labels,
    resources::{self, BARE_METAL, Placement},
    services,
};
use drivers_core::{DesiredCluster, Error};
use infrastructure::spec::{Flavor, Node, Tier, Volume};
use labels::Labels;
use model::{
    ledger::digest,
    nodegroup::{DEFAULT_MASTER, NodeGroup},
};
use openstack_client::{Session, cinder, glance, nova};

use super::{
    NAME, Settings, access,
    api_server::ApiServer,
    control_plane::ControlPlane,
    definition, dual_stack, kubelet_tls, networks,
    state::{Config, Machine},
    zones,
};

/// The defaults of Magnum's templates.
const DEFAULT_API_PORT: u16 = 6443;
const DEFAULT_FLAVOR: &str = "m1.small";

/// Classifies the error of a read. A timeout leaves nothing in doubt.
pub(super) fn failed(subject: &str) -> impl Fn(openstack_client::Error) -> Error + '_ {
    move |error| match Error::from_openstack(&format!("failed to read {subject}"), &error) {
        Error::Timeout(reason) => Error::Broken(reason),
        error => error,
    }
}

pub(super) fn only<T: Clone>(kind: &str, ident: &str, ids: impl IntoIterator<Item = T>) -> Result<T, Error> {
    match Vec::from_iter(ids).as_slice() {
        [id] => Ok(id.clone()),
        [] => Err(Error::Refused(format!("the {kind} {ident:?} does not exist"))),
        _ => Err(Error::Refused(format!("more than one {kind} matches {ident:?}; name one by its ID"))),
    }
}

pub(super) fn api_port(desired: &DesiredCluster) -> Result<u16, Error> {
    let port = desired.template.apiserver_port.map_or(Ok(DEFAULT_API_PORT), u16::try_from);
    port.map_err(|_| Error::Refused("apiserver_port must be at most 65535".to_owned()))
}

/// `known_key` is the creator's SSH key, if it has been read.
pub(super) async fn config(
    session: &Session,
    settings: &Settings,
    desired: &DesiredCluster,
    known_key: Option<String>,
) -> Result<Config, Error> {
    let spec = &desired.spec;
    let template = &desired.template;
    let cloud = &settings.cloud;
    cloud.check_node_authorities(NAME).map_err(Error::Refused)?;
    let api_sources = access::api_sources(settings, desired)?;
    let balancer = networks::balancer(session, desired, api_sources.clone()).await?;
    let external = networks::external(session, desired, balancer.as_ref());
    let of_nodes = networks::of_nodes(session, desired);
    let (external, zones, network, public_key) =
        tokio::join!(external, cinder::zones(session), of_nodes, async {
            if known_key.is_some() { Ok(known_key) } else { public_key(session, desired).await }
        });
    let external_network = external?;
    let (network, lacks_dhcp) = network?;
    let dual_stack = dual_stack::resolve(session, desired, &network).await?;
    let volume_zones = services::optional(zones).map_err(failed("Cinder's zones"))?.unwrap_or_default();
    let options = Options::of(desired)?;
    let catalog = cloud.addons.with_external_grpc(settings.autoscaler_address.clone());
    let addons = catalog.plan(desired, cloud, &options.pods, &volume_zones)?;
    Ok(Config {
        external_network,
        network,
        lacks_dhcp: lacks_dhcp || dual_stack.as_ref().is_some_and(|ipv6| ipv6.lacks_dhcp),
        dual_stack,
        range_change: None,
        api_port: api_port(desired)?,
        api_sources,
        balancer,
        public_key: public_key?,
        volume_zones,
        region: cloud.region.clone().unwrap_or_default(),
        proxies: [&template.http_proxy, &template.https_proxy, &template.no_proxy]
            .map(|value| value.clone().unwrap_or_default()),
        api_server: ApiServer::of(&spec.labels, &options.api_server)?,
        options: options.with_addons(&addons),
        addons,
        needs_trust: catalog.calls_cloud(desired, cloud)?,
        source: Some(source(desired)),
        proven: None,
        trial: None,
        inherited: None,
    })
}

fn source(desired: &DesiredCluster) -> String {
    digest(&serde_json::json!([desired.spec.labels, desired.template.image_id]).to_string())
}

/// Brings the settings that follow the labels up to date. The add-ons then come from the current catalog.
pub(super) async fn refresh(
    settings: &Settings,
    desired: &DesiredCluster,
    config: &mut Config,
) -> Result<(), Error> {
    let source = Some(source(desired));
    if config.source == source {
        return Ok(());
    }
    let desired =
        &DesiredCluster { trust: desired.ledger.store()?.trust(desired.id).await?, ..desired.clone() };
    let cloud = &settings.cloud;
    let Options { pods, services, insecure_registry, .. } = config.options.clone();
    let options = Options { pods, services, insecure_registry, ..Options::of(desired)? };
    let catalog = cloud.addons.with_external_grpc(settings.autoscaler_address.clone());
    let (addons, needs_trust) = match config.inherited {
        Some(_) => (catalog.plan_adopted(desired, cloud, &options.pods)?, false),
        None => (
            catalog.plan(desired, cloud, &options.pods, &config.volume_zones)?,
            catalog.calls_cloud(desired, cloud)?,
        ),
    };
    let addons = addons.after(&config.addons);
    let api_server = ApiServer::of(&desired.spec.labels, &options.api_server)?;
    config.proven.get_or_insert_with(|| Box::new((config.options.clone(), config.api_server.clone())));
    *config = Config {
        options: options.with_addons(&addons),
        api_server,
        addons,
        needs_trust,
        source,
        ..config.clone()
    };
    Ok(())
}

/// Whether a new cluster's API gets no floating IP.
pub(super) fn is_private(desired: &DesiredCluster, config: &Config) -> bool {
    !config.balancer.as_ref().map_or(desired.spec.floating_ip_enabled, |balancer| balancer.floating_ip)
}

/// Key pairs belong to a user. Without the creator's token, only an impersonating trust, which an earlier
/// release may have created, or the driver's own user can read one.
async fn public_key(session: &Session, desired: &DesiredCluster) -> Result<Option<String>, Error> {
    let Some(name) = &desired.spec.keypair else { return Ok(None) };
    let as_user = desired.trust.as_ref().map(|trust| session.with_credentials(trust.credentials()));
    let key =
        nova::public_key(as_user.as_ref().unwrap_or(session), name).await.map_err(failed("the key pair"))?;
    let hint = if as_user.is_some() {
        ""
    } else {
        "; reading a user's key pair needs the setting keystone.trustee_domain_name"
    };
    key.map(Some).ok_or_else(|| Error::Refused(format!("the key pair {name:?} was not found{hint}")))
}

/// Returns the image of a group's new nodes, outside an upgrade.
pub(super) fn image_of<'a>(desired: &'a DesiredCluster, group: &'a NodeGroup) -> &'a str {
    group.image_id.as_deref().unwrap_or(&desired.template.image_id)
}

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

/// The default groups use the cluster's labels, flavors and volume size.
pub(super) fn labels_of<'a>(desired: &'a DesiredCluster, group: &'a NodeGroup) -> &'a Labels {
    if group.is_default { &desired.spec.labels } else { &group.labels }
}

/// Those without the labels that are newer than the cluster.
pub(super) fn active_labels(desired: &DesiredCluster, group: &NodeGroup) -> Labels {
    labels::active(&desired.spec, labels_of(desired, group))
}

pub(super) fn flavor_of<'a>(desired: &'a DesiredCluster, group: &'a NodeGroup) -> &'a str {
    let spec = &desired.spec;
    let own = group.flavor_id.as_deref().filter(|_| !group.is_default);
    if group.name == DEFAULT_MASTER {
        spec.master_flavor_id.as_deref()
    } else {
        own.or(spec.flavor_id.as_deref())
    }
    .unwrap_or(DEFAULT_FLAVOR)
}

/// Defines a group's new nodes. Those of a group with a list of zones have yet to be placed.
pub(super) async fn machine(
    session: &Session,
    config: &Config,
    desired: &DesiredCluster,
    group: &NodeGroup,
    image: &str,
) -> Result<Machine, Error> {
    let mut machine = draft(&config.volume_zones, desired, group, image)?;
    let ident = flavor_of(desired, group);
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
pub(super) fn draft(
    volume_zones: &[String],
    desired: &DesiredCluster,
    group: &NodeGroup,
    image: &str,
) -> Result<Machine, Error> {
    let spec = &desired.spec;
    let own = Some(group).filter(|group| !group.is_default);
    let is_master = group.name == DEFAULT_MASTER;
    let labels = &active_labels(desired, group);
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
        flavor: Flavor { id: flavor_of(desired, group).to_owned(), cores: 0, ram_mb: 0 },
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
        control_plane: if is_master { ControlPlane::of(desired)? } else { None },
        definition: Some(definition::of(desired, group)),
        registration: if is_master {
            None
        } else {
            Some([node_labels::labels(group)?, node_labels::taints(group)?])
        },
    })
}
