//! Checks the resources that labels name.

use labels::{Label, Labels};
use model::driver::Setting;

use super::{
    reference::{Reference, Resolved},
    suitability::{Candidate, ExtraNetwork, check_cloud, check_extra_networks},
};
use crate::{error::Error, rest::call::Call};

fn references(labels: &Labels, has_effect: impl Fn(&Label) -> bool) -> Vec<Reference<'_>> {
    let list = |label: Label| label.list(labels).ok().filter(|_| has_effect(&label)).into_iter().flatten();
    let one = |label: Label| label.given(labels).filter(|_| has_effect(&label));
    let mut all = Vec::from_iter(
        list(labels::AVAILABILITY_ZONES)
            .chain(list(labels::CONTROL_PLANE_AVAILABILITY_ZONES))
            .map(Reference::Zone),
    );
    all.extend(list(labels::extra_networks(labels)).map(Reference::ExtraNetwork));
    all.extend(list(labels::EXTRA_SECURITY_GROUPS).map(Reference::SecurityGroup));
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
    (old, new): (&Labels, &Labels),
) -> Result<(), Error> {
    let networks = resolve_added(call, candidate, setting, (old, new)).await?;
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
    let networks =
        resolve_added(call, candidate, Setting::Label, (&Labels::new(), &candidate.subject.cluster.labels))
            .await?;
    Box::pin(check_cloud(call, candidate, &networks, nodes)).await
}

/// Returns the extra networks among the added resources.
async fn resolve_added(
    call: &Call<'_>,
    candidate: Candidate<'_>,
    setting: fn(&'static str) -> Setting<'static>,
    (old, new): (&Labels, &Labels),
) -> Result<Vec<ExtraNetwork>, Error> {
    let Some(lookups) = &call.app.settings.lookups else { return Ok(Vec::new()) };
    let [known, mut added] = [old, new].map(|labels| {
        references(labels, |label| labels::honours(candidate.driver, candidate.subject, setting(label.name)))
    });
    added.retain(|reference| !known.contains(reference));
    let results = Box::pin(lookups.resolve(call.requester(), &added)).await?;
    Ok(Vec::from_iter(added.iter().zip(results).filter_map(|(reference, resolved)| {
        let Resolved::ExtraNetwork { id, private_to } = resolved else { return None };
        Some(ExtraNetwork { ident: reference.ident().to_owned(), id, private_to })
    })))
}
