//! The networks that may reach a cluster's API and its SSH port. Both follow the labels and the members'
//! `api_cidr`, and replace no node.

use drivers_cloud::resources;
use drivers_core::{DesiredCluster, Error};
use labels::SSH_ALLOWED_CIDRS;
use model::cluster::adoption::Need;

use super::control_plane;
use crate::{
    base::{settings::Settings, stage},
    records::config::{Config, RangeChange},
};

pub(crate) const ANYWHERE: &str = "0.0.0.0/0";

/// Returns the user's ranges and then the members'; none if the API is open to all.
pub(crate) fn api_sources(settings: &Settings, desired: &DesiredCluster) -> Result<Vec<String>, Error> {
    let mut sources = resources::allowed_cidrs(&desired.spec.labels)?;
    if !sources.is_empty() {
        sources.push(settings.cloud.api_cidr.clone());
    }
    Ok(sources)
}

pub(crate) fn ssh_sources(desired: &DesiredCluster) -> Vec<String> {
    let spec = &desired.spec;
    if !SSH_ALLOWED_CIDRS.is_dormant(spec)
        && let Some(text) = SSH_ALLOWED_CIDRS.given(&spec.labels)
    {
        let ranges = labels::cidrs(text).unwrap_or_default();
        return ranges.iter().map(|range| range.trunc().to_string()).collect();
    }
    // An adopted cluster keeps the rules of its old driver.
    if desired.adoption.is_some() {
        return Vec::new();
    }
    let is_closed_by_default = control_plane::is_new(desired) && spec.keypair.is_none();
    if is_closed_by_default { Vec::new() } else { vec![ANYWHERE.to_owned()] }
}

/// Octavia stores a range without its host bits.
pub(crate) fn normalized(range: &str) -> String {
    match model::network::parse(range) {
        Some(parsed) => parsed.trunc().to_string(),
        None => range.to_owned(),
    }
}

/// Drops the members' range, which is the last.
pub(crate) fn of_user(sources: &[String]) -> Vec<String> {
    sources[..sources.len().saturating_sub(1)].to_vec()
}

/// Takes the API's ranges from the labels and the settings. Until an adoption is committed, its listener stays
/// as Cluster API has left it.
pub(crate) fn follow_ranges(
    config: &mut Config,
    settings: &Settings,
    desired: &DesiredCluster,
    operation: Option<&str>,
) -> Result<(), Error> {
    if !stage::permits(desired, Need::Whole) {
        return Ok(());
    }
    let sources = api_sources(settings, desired)?;
    let former = std::mem::replace(&mut config.api_sources, sources);
    if let Some(balancer) = &mut config.balancer
        && former != config.api_sources
    {
        balancer.allowed_cidrs.clone_from(&config.api_sources);
        let first_change = || RangeChange { original: of_user(&former), ..RangeChange::default() };
        let change = config.range_change.get_or_insert_with(first_change);
        change.former.extend(former.iter().map(|range| normalized(range)));
    }
    if let Some(change) = &mut config.range_change {
        // No operation has asked for a new range of the members, or for a failed change to be taken back.
        let is_requested = of_user(&config.api_sources) != change.original;
        change.operation = if is_requested { operation.map(str::to_owned) } else { None };
    }
    Ok(())
}
