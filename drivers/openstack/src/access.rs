//! The networks that may reach a cluster's API and its SSH port. Both follow the labels and the members'
//! `api_cidr`, and replace no node.

use std::collections::BTreeSet;

use drivers_cloud::resources;
use drivers_core::{DesiredCluster, Error, limit};
use infrastructure::{Listener, Role};
use labels::SSH_ALLOWED_CIDRS;
use openstack_client::Collection;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{Settings, control_plane, state::Config, step::Step};

pub(super) const ANYWHERE: &str = "0.0.0.0/0";

/// A change of the API's ranges that the load balancer's listener is not yet known to have.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct RangeChange {
    /// The operation that waits for it.
    pub operation: Option<String>,
    /// The user's ranges before it.
    original: Vec<String>,
    /// The ranges that earlier labels may have put into the listener. All others there are the user's, and
    /// stay.
    former: BTreeSet<String>,
}

/// Returns the user's ranges and then the members'; none if the API is open to all.
pub(super) fn api_sources(settings: &Settings, desired: &DesiredCluster) -> Result<Vec<String>, Error> {
    let mut sources = resources::allowed_cidrs(&desired.spec.labels)?;
    sources.extend((!sources.is_empty()).then(|| settings.cloud.api_cidr.clone()));
    Ok(sources)
}

pub(super) fn ssh_sources(desired: &DesiredCluster) -> Vec<String> {
    match SSH_ALLOWED_CIDRS
        .given(&desired.spec.labels)
        .filter(|_| !SSH_ALLOWED_CIDRS.is_dormant(&desired.spec))
    {
        Some(text) => labels::cidrs(text).iter().flatten().map(|range| range.trunc().to_string()).collect(),
        None if desired.adoption.is_some() => Vec::new(),
        None => Vec::from_iter(
            (desired.spec.keypair.is_some() || !control_plane::is_new(desired)).then(|| ANYWHERE.to_owned()),
        ),
    }
}

/// Octavia stores a range without its host bits.
fn normalized(range: &str) -> String {
    model::network::parse(range).map_or_else(|| range.to_owned(), |range| range.trunc().to_string())
}

impl Config {
    /// Takes the API's ranges from the labels and the settings.
    pub(super) fn follow_ranges(
        &mut self,
        settings: &Settings,
        desired: &DesiredCluster,
        operation: Option<&str>,
    ) -> Result<(), Error> {
        let former = std::mem::replace(&mut self.api_sources, api_sources(settings, desired)?);
        let of_user = |sources: &[String]| sources[..sources.len().saturating_sub(1)].to_vec();
        if let Some(balancer) = self.balancer.as_mut().filter(|_| former != self.api_sources) {
            balancer.allowed_cidrs.clone_from(&self.api_sources);
            let change = self
                .range_change
                .get_or_insert_with(|| RangeChange { original: of_user(&former), ..RangeChange::default() });
            change.former.extend(former.iter().map(|range| normalized(range)));
        }
        // No operation has asked for a new range of the members, or for a failed change to be taken back.
        if let Some(change) = &mut self.range_change {
            change.operation =
                operation.filter(|_| of_user(&self.api_sources) != change.original).map(str::to_owned);
        }
        Ok(())
    }
}

impl Step<'_> {
    /// Brings the listener in line with the saved ranges, and ends their change once Octavia has applied it.
    pub(super) async fn update_listener(&mut self) -> Result<(), Error> {
        let config = self.state.require_config()?;
        let failed = |error: openstack_client::Error| {
            let message = format!("failed to set the load balancer's allowed ranges: {error}");
            // A load balancer that is busy responds with 409.
            if matches!(error.status(), Some(400 | 403 | 501)) {
                Error::Refused(message)
            } else {
                Error::Broken(message)
            }
        };
        if limit::with_timeout(limit::LOOK, "update the listener", async {
            self.set_ranges(config).await.map_err(failed)
        })
        .await?
        {
            super::require(self.state.config.as_mut())?.range_change = None;
        }
        Ok(())
    }

    /// Returns whether nothing is left to do.
    async fn set_ranges(&self, config: &Config) -> Result<bool, openstack_client::Error> {
        let id = |role| self.state.ledger.live(&role).and_then(|entry| entry.id.as_deref());
        let is_idle = config.api_sources.is_empty() && config.range_change.is_none();
        if is_idle
            || config.balancer.as_ref().is_none_or(|balancer| balancer.is_ovn() || balancer.is_virtual_ip)
        {
            return Ok(true);
        }
        let Some((balancer, subnet)) = id(Role::Balancer).zip(id(Role::Subnet)) else { return Ok(false) };
        let Some(listener) = Listener::find(&self.session, balancer, config.api_port).await? else {
            return Ok(false);
        };
        let present =
            BTreeSet::from_iter(listener.allowed_cidrs.iter().flatten().map(|range| normalized(range)));
        // An empty list admits everyone.
        let mut wanted = present.clone();
        let members = normalized(&self.settings.cloud.api_cidr);
        if let Some(change) = &config.range_change {
            // The nodes reach the API through the load balancer too.
            let subnet = Collection::SUBNETS.show(&self.session, subnet, "").await?.unwrap_or_default();
            let Some(nodes) = subnet["cidr"].as_str() else { return Ok(false) };
            wanted.retain(|range| !change.former.contains(range) && range != nodes);
            wanted.extend(config.api_sources.iter().map(|range| normalized(range)));
            wanted.extend((!wanted.is_empty()).then(|| nodes.to_owned()));
        }
        wanted.extend((!wanted.is_empty()).then_some(members));
        if wanted == present && (config.range_change.is_none() || listener.provisioning_status != "ERROR") {
            return Ok(listener.provisioning_status == "ACTIVE");
        }
        let body = json!({"listener": {"allowed_cidrs": wanted}});
        Collection::LISTENERS.put(&self.session, &listener.id, "", &body).await.map(|()| false)
    }

    /// Returns whether the operation has to wait for the listener, and records why.
    pub(super) async fn awaits_listener(&mut self) -> Result<bool, Error> {
        let change = self.state.require_config()?.range_change.as_ref();
        if change.is_none_or(|change| change.operation.as_ref() != Some(&self.state.head.operation)) {
            return Ok(false);
        }
        let cause = match self.update_listener().await {
            Err(refusal @ Error::Refused(_)) => return Err(refusal),
            result => result.err().map(|error| format!(": {error}")).unwrap_or_default(),
        };
        let waits = self.state.require_config()?.range_change.is_some();
        self.state.head.objection = waits.then(|| format!("waiting for the load balancer's listener{cause}"));
        self.save().await.map(|()| waits)
    }
}
