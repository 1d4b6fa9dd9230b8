//! Gives the load balancer's listener the API's allowed ranges.

use std::{collections::BTreeSet, net::Ipv4Addr};

use drivers_core::{Error, limit};
use infrastructure::{Listener, Role};
use openstack_client::Collection;
use serde_json::json;

use super::OwnedCluster;
use crate::{base::errors::require, definitions::access::normalized, records::config::Config};

/// Brings the listener in line with the saved ranges, and ends their change once Octavia has applied it.
pub(crate) async fn update(owned: &mut OwnedCluster<'_>) -> Result<(), Error> {
    let config = owned.state.require_config()?;
    let call = async { set_ranges(owned, config).await.map_err(classify) };
    let is_applied = limit::with_timeout(limit::LOOK, "update the listener", call).await?;
    if is_applied {
        require(owned.state.config.as_mut())?.range_change = None;
    }
    Ok(())
}

fn classify(error: openstack_client::Error) -> Error {
    let message = format!("failed to set the load balancer's allowed ranges: {error}");
    // A load balancer that is busy responds with 409.
    if matches!(error.status(), Some(400 | 403 | 501)) {
        Error::Refused(message)
    } else {
        Error::Broken(message)
    }
}

/// Returns whether nothing is left to do.
async fn set_ranges(owned: &OwnedCluster<'_>, config: &Config) -> Result<bool, openstack_client::Error> {
    let session = &owned.session;
    let is_open = config.api_sources.is_empty() && config.range_change.is_none();
    if is_open || !config.has_filtering_listener() {
        return Ok(true);
    }
    let id = |role| owned.state.ledger.live(&role).and_then(|entry| entry.id.as_deref());
    let Some((balancer, subnet)) = id(Role::Balancer).zip(id(Role::Subnet)) else { return Ok(false) };
    let Some(listener) = Listener::find(session, balancer, config.api_port).await? else { return Ok(false) };
    let present = BTreeSet::from_iter(listener.allowed_cidrs.iter().flatten().map(|range| normalized(range)));

    // An empty list admits everyone, so our own ranges join only one that has others.
    let mut wanted = present.clone();
    if let Some(change) = &config.range_change {
        // The nodes reach the API through the load balancer too.
        let subnet = Collection::SUBNETS.show(session, subnet, "").await?.unwrap_or_default();
        let Some(subnet) = subnet["cidr"].as_str() else { return Ok(false) };
        let of_router = router_ranges(owned, config).await?;
        let nodes = BTreeSet::from_iter(of_router.iter().flatten().cloned().chain([subnet.to_owned()]));
        wanted.retain(|range| !change.former.contains(range) && !nodes.contains(range));
        wanted.extend(config.api_sources.iter().map(|range| normalized(range)));
        if !wanted.is_empty() {
            wanted.extend(nodes);
            let admits_fewer = present.is_empty() || !wanted.is_superset(&present);
            if admits_fewer && of_router.is_none() {
                return Err(unknown_router());
            }
        }
    }
    if !wanted.is_empty() {
        wanted.insert(normalized(&owned.settings.cloud.api_cidr));
        // A listener that was created again has only the labels' ranges and the subnet.
        if config.range_change.is_none() {
            wanted.extend(router_ranges(owned, config).await?.unwrap_or_default());
        }
    }
    let has_failed = config.range_change.is_some() && listener.provisioning_status == "ERROR";
    if wanted == present && !has_failed {
        return Ok(listener.provisioning_status == "ACTIVE");
    }
    let body = json!({"listener": {"allowed_cidrs": wanted}});
    Collection::LISTENERS.put(session, &listener.id, "", &body).await?;
    Ok(false)
}

/// The nodes of an adopted cluster call the API's floating IP, so their source is the router's external
/// address. Returns that, nothing for other clusters, or `None` if it is unknown.
async fn router_ranges(
    owned: &OwnedCluster<'_>,
    config: &Config,
) -> Result<Option<Vec<String>>, openstack_client::Error> {
    let has_floating_ip = config.balancer.as_ref().is_some_and(|balancer| balancer.floating_ip);
    if config.inherited.is_none() || !has_floating_ip {
        return Ok(Some(Vec::new()));
    }
    let session = &owned.session;
    let id = |role| owned.state.ledger.live(&role).and_then(|entry| entry.id.clone());
    let mut router = id(Role::Router);
    // The router of a user's network is not in the ledger.
    if router.is_none()
        && let Some(address) = id(Role::BalancerAddress)
    {
        let address = Collection::FLOATING_IPS.show(session, &address, "").await?.unwrap_or_default();
        router = address["router_id"].as_str().map(str::to_owned);
    }
    let Some(router) = router else { return Ok(None) };
    let router = Collection::ROUTERS.show(session, &router, "").await?.unwrap_or_default();
    let external = router["external_gateway_info"]["external_fixed_ips"].as_array().into_iter().flatten();
    let addresses = external.filter_map(|entry| entry["ip_address"].as_str()?.parse::<Ipv4Addr>().ok());
    let ranges = Vec::from_iter(addresses.map(|address| format!("{address}/32")));
    Ok((!ranges.is_empty()).then_some(ranges))
}

fn unknown_router() -> openstack_client::Error {
    let message = "the nodes would lose the API, because they reach it from their router's external address, \
                   which the project cannot read";
    openstack_client::Error::Refused {
        service: "Neutron".to_owned(),
        status: 403,
        message: message.to_owned(),
    }
}

/// Returns whether the operation has to wait for the listener, and records why.
pub(crate) async fn is_awaited(owned: &mut OwnedCluster<'_>) -> Result<bool, Error> {
    let change = owned.state.require_config()?.range_change.as_ref();
    if change.is_none_or(|change| change.operation.as_ref() != Some(&owned.state.head.operation)) {
        return Ok(false);
    }
    let cause = match update(owned).await {
        Ok(()) => String::new(),
        Err(refusal @ Error::Refused(_)) => return Err(refusal),
        Err(error) => format!(": {error}"),
    };
    let waits = owned.state.require_config()?.range_change.is_some();
    owned.state.head.objection = waits.then(|| format!("waiting for the load balancer's listener{cause}"));
    owned.save().await?;
    Ok(waits)
}
