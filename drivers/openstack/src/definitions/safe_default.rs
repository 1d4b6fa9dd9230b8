//! The settings that a cluster has without asking, unless it is older than their labels. Pure.

use drivers_core::{DesiredCluster, Error};
use labels::{
    CONTROL_PLANE_PROFILING, KUBELET_CERTIFICATES, Label, Labels, OPEN_MASTER_PORTS,
    RESERVE_SYSTEM_RESOURCES, SECRETS_ENCRYPTION,
};

pub(crate) struct SafeDefault {
    label: Label,
    /// Whether the label, which is set, has the safe value.
    is_chosen: fn(&Label, &Labels) -> bool,
}

pub(super) const ENCRYPTION: SafeDefault = SafeDefault { label: SECRETS_ENCRYPTION, is_chosen: Label::is_on };
pub(super) const NO_PROFILING: SafeDefault =
    SafeDefault { label: CONTROL_PLANE_PROFILING, is_chosen: |label, all| !label.is_on(all) };
pub(super) const VERIFIED_KUBELETS: SafeDefault =
    SafeDefault { label: KUBELET_CERTIFICATES, is_chosen: |label, all| label.given(all) == Some("verified") };
pub(super) const RESERVATION: SafeDefault =
    SafeDefault { label: RESERVE_SYSTEM_RESOURCES, is_chosen: Label::is_on };
pub(super) const OPEN_MASTERS: SafeDefault =
    SafeDefault { label: OPEN_MASTER_PORTS, is_chosen: Label::is_on };

impl SafeDefault {
    fn is_default(&self, desired: &DesiredCluster) -> bool {
        desired.spec.created_version >= self.label.since
    }

    /// Whether the cluster has this setting, by its label or by default.
    pub(crate) fn is_on(&self, desired: &DesiredCluster) -> Result<bool, Error> {
        let labels = &desired.spec.labels;
        if self.label.is_dormant(&desired.spec) || self.label.text(labels)?.is_none() {
            return Ok(self.is_default(desired));
        }
        Ok((self.is_chosen)(&self.label, labels))
    }
}

/// Whether a label that is set only spells out how the cluster's nodes boot without it.
pub(super) fn is_spelled_out(desired: &DesiredCluster, label: &Label) -> bool {
    [ENCRYPTION, NO_PROFILING, VERIFIED_KUBELETS, RESERVATION].iter().any(|safe| {
        safe.label.name == label.name
            && safe.is_default(desired)
            && (safe.is_chosen)(label, &desired.spec.labels)
    })
}
