//! Turns a cluster's fields and labels into the settings that the ledger stores, with IDs instead of names.

use drivers_cloud::{kubeadm::Options, services};
use drivers_core::{DesiredCluster, Error};
use model::ledger::digest;
use openstack_client::{Session, cinder, nova};

use super::{access, api_server, dual_stack, networks};
use crate::{
    base::{NAME, errors::failed, settings::Settings},
    records::config::Config,
};
pub(crate) const DEFAULT_REGISTRY: &str = "registry.k8s.io";

/// `known_key` is the creator's SSH key, if it has been read.
pub(crate) async fn config(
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
        api_port: networks::api_port(desired)?,
        api_sources,
        balancer,
        public_key: public_key?,
        volume_zones,
        region: cloud.region.clone().unwrap_or_default(),
        proxies: [&template.http_proxy, &template.https_proxy, &template.no_proxy]
            .map(|value| value.clone().unwrap_or_default()),
        api_server: api_server::of(&spec.labels, &options.api_server)?,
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
pub(crate) async fn refresh(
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
    let api_server = api_server::of(&desired.spec.labels, &options.api_server)?;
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
pub(crate) fn is_private(desired: &DesiredCluster, config: &Config) -> bool {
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
