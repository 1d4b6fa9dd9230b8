//! Gives the load balancer's listener the API's allowed ranges.

use std::collections::BTreeSet;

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
    // OVN and keepalived keep the client's address, so the masters' security group decides.
    let filters =
        config.balancer.as_ref().is_some_and(|balancer| !balancer.is_ovn() && !balancer.is_virtual_ip);
    if is_open || !filters {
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
        let Some(nodes) = subnet["cidr"].as_str() else { return Ok(false) };
        wanted.retain(|range| !change.former.contains(range) && range != nodes);
        wanted.extend(config.api_sources.iter().map(|range| normalized(range)));
        if !wanted.is_empty() {
            wanted.insert(nodes.to_owned());
        }
    }
    if !wanted.is_empty() {
        wanted.insert(normalized(&owned.settings.cloud.api_cidr));
    }
    let has_failed = config.range_change.is_some() && listener.provisioning_status == "ERROR";
    if wanted == present && !has_failed {
        return Ok(listener.provisioning_status == "ACTIVE");
    }
    let body = json!({"listener": {"allowed_cidrs": wanted}});
    Collection::LISTENERS.put(session, &listener.id, "", &body).await?;
    Ok(false)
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
