//! Decides which settings of a running cluster can change.

use drivers_cloud::addons;
use drivers_core::{DesiredCluster, Error};
use labels::{Change, Label, Labels};
use model::nodegroup::NodeGroup;

use crate::{definitions::checks, records::groups};
pub(super) fn fixed(subject: &str) -> Error {
    Error::Refused(format!("{subject} cannot be changed in a running cluster; create a new cluster instead"))
}

/// Returns the declared labels whose values differ, in `cluster` or one of its groups.
pub(super) fn changed(
    cluster: &DesiredCluster,
    before: &Labels,
    after: &Labels,
) -> impl Iterator<Item = &'static Label> {
    labels::ALL.iter().filter(|label| match (label.boolean(before), label.boolean(after)) {
        // Without its label, an add-on is as the operator's default was.
        (Ok(old), Ok(new)) if label.name.ends_with("_enabled") && addons::honours(label.name) => {
            let default = cluster.spec.is_enabled_by_default(label.name);
            old.unwrap_or(default) != new.unwrap_or(default)
        }
        _ => label.given(before) != label.given(after),
    })
}

/// Fails if the labels or the template of `after` cannot replace those of `before`.
pub(crate) fn check_settings(before: &DesiredCluster, after: &DesiredCluster) -> Result<(), Error> {
    // An adopted cluster keeps the pod network of its old driver, whatever its template says.
    if after.adoption.is_none() {
        if before.template.network_driver != after.template.network_driver {
            return Err(fixed("the network_driver"));
        }
        addons::check_network_step(before, after)?;
    }
    let network_driver = after.template.network_driver.as_deref();
    let old = drivers_cloud::kubeadm::ranges(&before.spec.labels, network_driver)?;
    let new = drivers_cloud::kubeadm::ranges(&after.spec.labels, network_driver)?;
    if old.pods.1 != new.pods.1 || old.services.1 != new.services.1 || old.node_prefix != new.node_prefix {
        return Err(fixed("the address ranges of pods and services"));
    }
    for label in changed(after, &before.spec.labels, &after.spec.labels) {
        if label.change == Change::Fixed && !label.is_dormant(&after.spec) {
            return Err(fixed(&format!("the label {}", label.name)));
        }
    }
    checks::check(after, groups::master_count(after))
}

/// Fails with this remedy if the API's allowed ranges differ.
pub(crate) fn keep_api_ranges(
    before: &DesiredCluster,
    after: &DesiredCluster,
    remedy: &str,
) -> Result<(), Error> {
    for label in labels::API_RANGES {
        if label.given(&before.spec.labels) != label.given(&after.spec.labels) {
            return Err(Error::Refused(format!("the label {} cannot be changed {remedy}", label.name)));
        }
    }
    Ok(())
}

/// Fails if a change from `before` to `after` is impossible, whatever nodes the cluster has.
pub(crate) fn check(before: &DesiredCluster, after: &DesiredCluster) -> Result<(), Error> {
    check_settings(before, after)?;
    if after.spec.label_version == 0 {
        keep_api_ranges(before, after, "until the operator has run `jeroboam upgrade finalize`")?;
    }
    let of_cluster = Vec::from_iter(changed(after, &before.spec.labels, &after.spec.labels));
    if after.adoption.is_some()
        && let Some(Label { name, .. }) = of_cluster.iter().find(|label| addons::is_foreign(label.name))
    {
        return Err(Error::Refused(format!(
            "the label {name} cannot be changed, because Magnum has installed this cluster's add-ons; use \
             Helm"
        )));
    }
    for Label { name, change, .. } in of_cluster {
        if let Change::Elsewhere(remedy) = change {
            return Err(Error::Refused(format!("the label {name} cannot be changed; {remedy} instead")));
        }
    }
    // Labels that were dormant take effect then, also in groups that the request does not name.
    let wakes_labels = before.spec.label_version != after.spec.label_version;
    for (old, new) in before.groups.iter().zip(&after.groups) {
        if old != new || wakes_labels {
            check_group(after, old, new)?;
        }
    }
    Ok(())
}

fn check_group(after: &DesiredCluster, old: &NodeGroup, new: &NodeGroup) -> Result<(), Error> {
    let is_fixed = |label: &&Label| label.is_per_group && label.change == Change::Fixed;
    if let Some(Label { name, .. }) = changed(after, &old.labels, &new.labels).find(is_fixed) {
        return Err(Error::Refused(format!(
            "the label {name} cannot be changed; create another node group instead"
        )));
    }
    checks::check_group(after, new)?;
    drivers_cloud::capabilities::check_node_labels(new).map_err(Error::Refused)
}
