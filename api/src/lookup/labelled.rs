//! Checks the resources that labels name.

use labels::{Label, Labels};
use model::driver::Setting;

use super::{
    reference::{Reference, Resolved},
    suitability::{Candidate, ExtraNetwork, check_cloud, check_extra_networks},
};
use crate::{error::Error, rest::call::Call};

fn references(labels: &Labels, has_effect: impl Fn(&Label) -> bool) -> Vec<Reference<'_>> {
    let list = |label: Label| match label.list(labels) {
        Ok(names) if has_effect(&label) => names,
        _ => Vec::new(),
    };
    let one = |label: Label| if has_effect(&label) { label.given(labels) } else { None };
    let mut all = Vec::new();
    all.extend(list(labels::AVAILABILITY_ZONES).into_iter().map(Reference::Zone));
    all.extend(list(labels::CONTROL_PLANE_AVAILABILITY_ZONES).into_iter().map(Reference::Zone));
    all.extend(list(labels::extra_networks(labels)).into_iter().map(Reference::ExtraNetwork));
    all.extend(list(labels::EXTRA_SECURITY_GROUPS).into_iter().map(Reference::SecurityGroup));
    all.extend(one(labels::API_SERVER_FLOATING_IP).map(Reference::FreeFloatingIp));
    all.extend(one(labels::MASTER_LB_FLAVOR).map(Reference::BalancerFlavor));
    all
}

/// Checks the resources that the labels `new` name and `old` do not. `setting` tells whether they are a
/// cluster's or a group's.
///
/// # Errors
/// 400 if one does not exist, or does not suit the cluster.
pub(crate) async fn in_labels(
    call: &Call<'_>,
    candidate: Candidate<'_>,
    setting: fn(&'static str) -> Setting<'static>,
    old: &Labels,
    new: &Labels,
) -> Result<(), Error> {
    let networks = resolve_added(call, candidate, setting, old, new).await?;
    Box::pin(check_extra_networks(call, candidate, &networks)).await
}

/// Checks the labels of a new cluster with this many nodes, masters included, and that the cloud can serve
/// it.
///
/// # Errors
/// 400 with the first missing resource or obstacle.
pub(crate) async fn in_new_cluster(
    call: &Call<'_>,
    candidate: Candidate<'_>,
    nodes: u32,
) -> Result<(), Error> {
    let labels = &candidate.subject.cluster.labels;
    let networks = resolve_added(call, candidate, Setting::Label, &Labels::new(), labels).await?;
    Box::pin(check_cloud(call, candidate, &networks, nodes)).await
}

/// Returns the extra networks among the added resources.
async fn resolve_added(
    call: &Call<'_>,
    candidate: Candidate<'_>,
    setting: fn(&'static str) -> Setting<'static>,
    old: &Labels,
    new: &Labels,
) -> Result<Vec<ExtraNetwork>, Error> {
    let Some(lookups) = &call.app.settings.lookups else { return Ok(Vec::new()) };
    let has_effect =
        |label: &Label| labels::honours(candidate.driver, candidate.subject, setting(label.name));
    let known = references(old, has_effect);
    let mut added = references(new, has_effect);
    added.retain(|reference| !known.contains(reference));
    let results = Box::pin(lookups.resolve(call.requester(), &added)).await?;
    let mut networks = Vec::new();
    for (reference, resolved) in added.iter().zip(results) {
        if let Resolved::ExtraNetwork { id, private_to } = resolved {
            networks.push(ExtraNetwork { ident: reference.ident().to_owned(), id, private_to });
        }
    }
    Ok(networks)
}

/// Checks an availability zone that a request names by itself.
pub(crate) async fn zone(call: &Call<'_>, name: &str) -> Result<(), Error> {
    if let Some(lookups) = &call.app.settings.lookups {
        Box::pin(lookups.resolve(call.requester(), &[Reference::Zone(name)])).await?;
    }
    Ok(())
}
