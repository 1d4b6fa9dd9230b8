//! Refuses requests that would break Kubernetes' version skew policy ([`skew`]).
//!
//! A version comes from the running API server, from an image's property `kube_version`, or from the label
//! `kube_tag`. An unknown version refuses nothing, because many images lack the property.

use std::collections::BTreeMap;

use labels::{Component, Labels};
use model::{
    cluster::{
        Cluster, ClusterSpec,
        change::is_unfinished,
        skew::{self, KUBE_TAG, KubeVersion},
        support,
    },
    driver::{Setting, Subject},
    nodegroup::NodeGroup,
    snapshot::Snapshot,
    template::TemplateSpec,
};

use super::{
    admission::{self, Warning},
    driver, removed_flags,
};
use crate::{error::Error, rest::call::Call};

/// The first minor version with kubeadm's `v1beta4`.
const OLDEST_KUBEADM: u16 = 31;

/// The versions of the images that state one, by the name or ID that refers to them.
pub(crate) type ImageVersions = BTreeMap<String, KubeVersion>;

/// Whether images decide the Kubernetes version of a cluster.
pub(super) fn apply_to(call: &Call<'_>, driver: &str, subject: Subject<'_>) -> bool {
    driver::capabilities(call, driver).is_some_and(|driver| driver.honours(subject, Setting::Label(KUBE_TAG)))
}

fn tag(labels: &BTreeMap<String, String>) -> Option<KubeVersion> {
    KubeVersion::parse(labels.get(KUBE_TAG)?)
}

fn running(cluster: &Cluster) -> Option<KubeVersion> {
    KubeVersion::parse(cluster.observed.as_ref()?.coe_version.as_deref()?)
}

fn of_masters(cluster: &Cluster) -> Option<KubeVersion> {
    running(cluster).or_else(|| tag(&cluster.wanted.labels))
}

/// Warns of a minor version that has ended, or that this release does not know.
fn support_warning(call: &Call<'_>, version: KubeVersion) -> Warning {
    support::warning(version, call.app.handle.platform().wall.now_ms())
}

/// Refuses a version whose kubeadm cannot read the configuration that the driver `openstack` writes. Heat's
/// nodes can also boot without kubeadm.
fn check_bootable(call: &Call<'_>, driver: &str, version: KubeVersion) -> Result<(), Error> {
    if driver::maintains_clusters(call, driver) && !version.is_at_least(1, OLDEST_KUBEADM) {
        return Err(Error::invalid(format!(
            "the image has Kubernetes {version}, but nodes of the driver {driver} need v1.{OLDEST_KUBEADM} or later"
        )));
    }
    Ok(())
}

/// Checks a new cluster whose image has the version `image`.
///
/// # Errors
/// 400 if its label contradicts the image, or its nodes could not boot with that version.
pub(super) fn create(
    call: &Call<'_>,
    driver: &str,
    cluster: &ClusterSpec,
    image: Option<KubeVersion>,
) -> Result<Warning, Error> {
    let version = skew::control_plane(image, tag(&cluster.labels)).map_err(Error::invalid)?;
    let Some(version) = version else { return Ok(None) };
    check_bootable(call, driver, version)?;
    removed_flags::in_request(&cluster.labels, version)?;
    Ok(support_warning(call, version))
}

/// Checks the labels that a running cluster gains. The others must not keep a repair from being accepted.
///
/// # Errors
/// 400 if they have options that its version lacks.
pub(super) fn relabel(cluster: &Cluster, new: &Labels) -> Result<(), Error> {
    let Some(version) = of_masters(cluster) else { return Ok(()) };
    removed_flags::in_request(&admission::changed(&cluster.wanted.labels, new), version)
}

/// Checks a node group that is new or gets another image. `image` is the version of that image.
///
/// # Errors
/// 400 if its nodes could not work with the masters, or with the cluster's options.
pub(crate) fn create_group(
    call: &Call<'_>,
    cluster: &Cluster,
    template: &TemplateSpec,
    group: &NodeGroup,
    image: Option<KubeVersion>,
) -> Result<Warning, Error> {
    if !apply_to(call, &cluster.driver, Subject { cluster: &cluster.wanted, template }) {
        return Ok(None);
    }
    let masters = of_masters(cluster);
    let has_image_of_masters = group.image_id.as_ref() == Some(&template.image_id);
    let kubelet = if has_image_of_masters { image.or(masters) } else { image };
    let Some(kubelet) = kubelet else { return Ok(None) };
    if let Some(masters) = masters {
        skew::check_kubelet(masters, (&group.name, kubelet)).map_err(Error::invalid)?;
    }
    check_bootable(call, &cluster.driver, kubelet)?;
    removed_flags::in_group(&cluster.labels_in_effect(&cluster.wanted.labels), kubelet)?;
    Ok(support_warning(call, kubelet).map(|warning| format!("node group {}: {warning}", group.name)))
}

/// Checks that the cluster's masters can read a snapshot.
///
/// # Errors
/// 400 if that would be a downgrade, or skip a minor version.
pub(super) fn restore(cluster: &Cluster, snapshot: &Snapshot) -> Result<(), Error> {
    let stored = snapshot.contents.as_ref().and_then(|contents| KubeVersion::parse(&contents.kube_version));
    let Some(from) = stored else { return Ok(()) };
    let Some(to) = running(cluster) else { return Ok(()) };
    skew::check_upgrade(from, to).map_err(|reason| {
        Error::invalid(format!("the snapshot does not suit the masters' version: {reason}"))
    })
}

/// An upgrade to be checked.
pub(super) struct Upgrade<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) groups: &'a [NodeGroup],
    /// The additional node group that is upgraded; `None` for the masters and the default workers.
    pub(super) only: Option<&'a NodeGroup>,
    pub(super) from: &'a TemplateSpec,
    pub(super) to: &'a TemplateSpec,
    pub(super) images: &'a ImageVersions,
}

impl Upgrade<'_> {
    /// Returns a warning if the versions cannot be checked, or the new one is not supported.
    ///
    /// # Errors
    /// 400 if the upgrade would break the cluster, or would change only its label.
    pub(super) fn check(&self, call: &Call<'_>) -> Result<Warning, Error> {
        self.refusal(call).map_err(|reason| Error::invalid(format!("cannot upgrade: {reason}")))
    }

    fn refusal(&self, call: &Call<'_>) -> Result<Warning, String> {
        let Self { cluster, from, to, images, .. } = *self;
        let Some(target) = skew::control_plane(images.get(&to.image_id).copied(), tag(&to.labels))? else {
            return Ok(Some(format!(
                "version skew was not checked: the image has no property kube_version, and the template no \
                 label {KUBE_TAG}"
            )));
        };
        self.check_skew(target)?;
        let components = if self.only.is_some() { Component::OF_WORKERS } else { Component::OF_MASTERS };
        let follow_labels = driver::maintains_clusters(call, &cluster.driver);
        removed_flags::NewNodes { cluster, from, to, components, follow_labels }.check(target)?;
        Ok(support_warning(call, target))
    }

    fn check_skew(&self, target: KubeVersion) -> Result<(), String> {
        let Self { cluster, from, to, images, .. } = *self;
        let running = running(cluster);
        let recorded = images.get(&from.image_id).copied().or_else(|| tag(&from.labels));
        if let Some(group) = self.only {
            if let Some(masters) = running {
                skew::check_kubelet(masters, (&group.name, target))?;
            }
            return Ok(());
        }
        if let Some(running) = running {
            skew::check_upgrade(running, target)?;
        }
        // After a failed upgrade, the masters may have the old version as well as the one that an API server
        // reports.
        let unsettled = running.is_none() || is_unfinished(cluster);
        if unsettled && let Some(recorded) = recorded {
            skew::check_upgrade(recorded, target)?;
        }
        let unchanged = [running, tag(&from.labels)].contains(&Some(target));
        if from.image_id == to.image_id && tag(&to.labels).is_some() && !unchanged {
            return Err(format!(
                "the label {KUBE_TAG} takes effect only together with another image, and both templates \
                 have the same"
            ));
        }
        for group in self.groups.iter().filter(|group| !group.is_default) {
            let image = group.image_id.as_ref().and_then(|image| images.get(image).copied());
            if let Some(kubelet) = image.or_else(|| tag(&group.labels)) {
                skew::check_kubelet(target, (&group.name, kubelet))?;
            }
        }
        Ok(())
    }
}
