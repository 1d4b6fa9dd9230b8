//! Refuses options that a node's version of Kubernetes lacks. Its kubelet or control plane would not start.

use labels::{Component, Labels, RemovedFlag};
use model::{
    cluster::{Cluster, skew::KubeVersion, upgrade::relabel},
    template::TemplateSpec,
};

use crate::error::Error;

fn describe(found: &[RemovedFlag], remedy: impl Fn(&RemovedFlag) -> &'static str) -> Result<(), String> {
    let Some(first) = found.first() else { return Ok(()) };
    // A change of a label replaces nodes, so all of its flags are named at once.
    let of_label = found.iter().filter(|flag| flag.label == first.label);
    let flags = Vec::from_iter(of_label.map(ToString::to_string)).join(", and ");
    Err(format!("the label {} has {flags}; {}", first.label, remedy(first)))
}

/// Checks the labels that a request sets for a whole cluster.
///
/// # Errors
/// 400 if `version` lacks a flag.
pub(super) fn in_request(labels: &Labels, version: KubeVersion) -> Result<(), Error> {
    let found = labels::removed_flags(labels, Component::OF_MASTERS, version);
    describe(&found, |_| "give the label a value without that").map_err(Error::invalid)
}

/// Checks the labels of a cluster for a node group with `version`.
///
/// # Errors
/// 400 if that lacks a flag.
pub(super) fn in_group(labels: &Labels, version: KubeVersion) -> Result<(), Error> {
    let found = labels::removed_flags(labels, Component::OF_WORKERS, version);
    let remedy = "remove that from the cluster's label first, or choose an image with an earlier version";
    describe(&found, |_| remedy).map_err(Error::invalid)
}

/// The nodes that an upgrade creates.
pub(super) struct NewNodes<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) from: &'a TemplateSpec,
    pub(super) to: &'a TemplateSpec,
    pub(super) components: &'a [Component],
    /// Whether they get the new template's labels. Otherwise no request can change their options.
    pub(super) follow_labels: bool,
}

impl NewNodes<'_> {
    pub(super) fn check(&self, version: KubeVersion) -> Result<(), String> {
        let present = &self.cluster.wanted.labels;
        let mut upgraded = self.cluster.wanted.clone();
        if self.follow_labels {
            relabel(&mut upgraded, self.from, self.to, true);
        }
        let is_own = |name| present.get(name).is_some_and(|value| self.from.labels.get(name) != Some(value));
        let upgraded = self.cluster.labels_in_effect(&upgraded.labels);
        describe(&labels::removed_flags(&upgraded, self.components, version), |flag| {
            if !self.follow_labels {
                "this cluster's driver cannot change the label, so create a new cluster"
            } else if is_own(flag.label) {
                "remove that from the cluster's label first, in a change of its own"
            } else {
                "upgrade to a template whose label is without that"
            }
        })
    }
}
