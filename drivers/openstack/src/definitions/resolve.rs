//! Turns a cluster's fields and labels into the settings that the ledger stores, with IDs instead of names.

use drivers_cloud::{kubeadm::Options, services};
use drivers_core::{DesiredCluster, Error};
use model::{ledger::digest, version::NODE_DEFAULTS};
use openstack_client::{Session, cinder, nova};

use super::{
    access, api_server, dual_stack,
    networks::{self, NodeNetwork},
};
use crate::{
    base::{NAME, errors::failed, settings::Settings},
    records::config::{Config, Proven, Proxies},
};

pub(crate) const DEFAULT_REGISTRY: &str = "registry.k8s.io";

/// `known_key` is the creator's SSH key, if it has been read.
pub(crate) async fn config(
    session: &Session,
    settings: &Settings,
    desired: &DesiredCluster,
    known_key: Option<String>,
) -> Result<Config, Error> {
    let cloud = &settings.cloud;
    cloud.check_node_authorities(NAME).map_err(Error::Refused)?;
    let api_sources = access::api_sources(settings, desired)?;
    let balancer = networks::balancer(session, desired, api_sources.clone()).await?;
    let (external_network, volume_zones, of_nodes, public_key) = tokio::join!(
        networks::external(session, desired, balancer.as_ref()),
        cinder::zones(session),
        networks::of_nodes(session, desired),
        public_key(session, desired, known_key),
    );
    let external_network = external_network?;
    let NodeNetwork { network, lacks_dhcp } = of_nodes?;
    let dual_stack = dual_stack::resolve(session, desired, &network).await?;
    let lacks_dhcp = lacks_dhcp || dual_stack.as_ref().is_some_and(|ipv6| ipv6.lacks_dhcp);
    let volume_zones = services::optional(volume_zones).map_err(failed("Cinder's zones"))?;
    let volume_zones = volume_zones.unwrap_or_default();
    let options = Options::of(desired)?;
    let catalog = cloud.addons.with_external_grpc(settings.autoscaler_address.clone());
    let keystone_url = deferred_trust_url(desired).await?;
    let addons = catalog.plan(desired, &for_nodes(settings, keystone_url), &options.pods, &volume_zones)?;
    Ok(Config {
        external_network,
        network,
        lacks_dhcp,
        dual_stack,
        range_change: None,
        api_port: networks::api_port(desired)?,
        api_sources,
        balancer,
        public_key: public_key?,
        volume_zones,
        region: cloud.region.clone().unwrap_or_default(),
        proxies: Proxies::of(&desired.template),
        api_server: api_server::of(&desired.spec.labels, &options.api_server)?,
        options: options.with_addons(&addons),
        addons,
        first_addons: None,
        needs_trust: catalog.calls_cloud(desired, cloud)?,
        source: Some(source(desired)),
        proven: None,
        proven_proxies: None,
        trial: None,
        inherited: None,
    })
}

/// The trial's server belongs to no cluster, and so has no store.
async fn deferred_trust_url(desired: &DesiredCluster) -> Result<Option<String>, Error> {
    match desired.ledger.store() {
        Ok(store) => store.deferred_trust_url(desired.id).await,
        Err(_) => Ok(None),
    }
}

/// Returns the cloud's settings with Keystone's URL for the nodes, which a trust would have brought.
fn for_nodes(settings: &Settings, keystone_url: Option<String>) -> drivers_cloud::settings::Settings {
    let mut cloud = settings.cloud.clone();
    cloud.auth_url = keystone_url.unwrap_or(cloud.auth_url);
    cloud
}

/// Returns the digest for [`Config::source`].
fn source(desired: &DesiredCluster) -> String {
    let inputs = serde_json::json!([desired.spec.labels, desired.template.image_id]);
    digest(&inputs.to_string())
}

/// Brings the settings that follow the labels and the template up to date. The add-ons then come from the current catalog.
pub(crate) async fn refresh(
    settings: &Settings,
    desired: &DesiredCluster,
    config: &mut Config,
) -> Result<(), Error> {
    let source = Some(source(desired));
    let proxies = Proxies::of(&desired.template);
    if config.source == source && config.proxies == proxies {
        return Ok(());
    }
    let keystone_url = deferred_trust_url(desired).await?;
    if keystone_url.is_some() && settings.needs_trust(desired)? {
        // The operation that brings these labels has yet to create the trust.
        return Ok(());
    }
    let trust = desired.ledger.store()?.trust(desired.id).await?;
    let desired = &DesiredCluster { trust, ..desired.clone() };
    let cloud = &for_nodes(settings, keystone_url);
    // These three are fixed when the cluster is created.
    let Options { pods, services, insecure_registry, .. } = config.options.clone();
    let options = Options { pods, services, insecure_registry, ..Options::of(desired)? };
    let catalog = cloud.addons.with_external_grpc(settings.autoscaler_address.clone());
    let is_adopted = config.inherited.is_some();
    let addons = if is_adopted {
        catalog.plan_adopted(desired, cloud, &options.pods)?
    } else {
        catalog.plan(desired, cloud, &options.pods, &config.volume_zones)?
    };
    let needs_trust = !is_adopted && catalog.calls_cloud(desired, cloud)?;
    let addons = addons.after(&config.addons);
    let api_server = api_server::of(&desired.spec.labels, &options.api_server)?;

    // If it is set, no master has booted with the present options.
    if config.proven.is_none() {
        let proven = Proven { options: config.options.clone(), api_server: config.api_server.clone() };
        config.proven = Some(Box::new(proven));
    }
    if config.proxies != proxies {
        let former = std::mem::replace(&mut config.proxies, proxies);
        config.proven_proxies.get_or_insert(former);
    }
    let may_lack_secret = desired.spec.created_version < NODE_DEFAULTS && !config.addons.manifest.is_empty();
    if may_lack_secret && config.first_addons.is_none() {
        config.first_addons = Some(Box::new(config.addons.outline()));
    }
    config.options = options.with_addons(&addons);
    config.api_server = api_server;
    config.addons = addons;
    config.needs_trust = needs_trust;
    config.source = source;
    Ok(())
}

/// Whether a new cluster's API gets no floating IP.
pub(crate) fn is_private(desired: &DesiredCluster, config: &Config) -> bool {
    match &config.balancer {
        Some(balancer) => !balancer.floating_ip,
        None => !desired.spec.floating_ip_enabled,
    }
}

/// Key pairs belong to a user. Without the creator's token, only an impersonating trust, which an earlier
/// release may have created, or the driver's own user can read one.
async fn public_key(
    session: &Session,
    desired: &DesiredCluster,
    known_key: Option<String>,
) -> Result<Option<String>, Error> {
    if known_key.is_some() {
        return Ok(known_key);
    }
    let Some(name) = &desired.spec.keypair else { return Ok(None) };
    let as_user = desired.trust.as_ref().map(|trust| session.with_credentials(trust.credentials()));
    let reader = as_user.as_ref().unwrap_or(session);
    let key = nova::public_key(reader, name).await.map_err(failed("the key pair"))?;
    if key.is_some() {
        return Ok(key);
    }
    let hint = if as_user.is_some() {
        ""
    } else {
        "; reading a user's key pair needs the setting keystone.trustee_domain_name"
    };
    Err(Error::Refused(format!("the key pair {name:?} was not found{hint}")))
}
