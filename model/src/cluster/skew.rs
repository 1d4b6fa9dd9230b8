//! Kubernetes versions, and the combinations that its version skew policy allows. An error is a message for
//! the client.

use std::fmt;

/// The label that selects the version of the control plane.
pub const KUBE_TAG: &str = "kube_tag";

/// The first minor version whose kubelet may be three minor versions behind the API server, instead of two.
const THREE_BEHIND_SINCE: u16 = 25;

/// A release of Kubernetes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KubeVersion {
    major: u16,
    minor: u16,
    patch: u16,
}

impl KubeVersion {
    /// Parses a version such as `v1.34.3`. The `v` is optional, and a distributor's suffix is dropped.
    pub fn parse(text: &str) -> Option<Self> {
        let release = text.trim().trim_start_matches('v').split(['-', '+']).next()?;
        let numbers: Vec<u16> =
            release.split('.').map(|number| number.parse().ok()).collect::<Option<_>>()?;
        let [major, minor, patch] = numbers[..] else { return None };
        Some(Self { major, minor, patch })
    }

    /// Whether this is a release of `major`.`minor` or later.
    pub fn is_at_least(self, major: u16, minor: u16) -> bool {
        (self.major, self.minor) >= (major, minor)
    }

    /// Returns by how many minor versions this is newer than `other`; `None` if it is older or has another
    /// major version.
    pub fn minors_ahead_of(self, other: Self) -> Option<u16> {
        if self.major != other.major {
            return None;
        }
        self.minor.checked_sub(other.minor)
    }
}

impl fmt::Display for KubeVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "v{}.{}.{}", self.major, self.minor, self.patch)
    }
}

/// Returns the version of a control plane, if it is known. The image decides the minor version, and the label
/// may select a patch release.
pub fn control_plane(
    image: Option<KubeVersion>,
    tag: Option<KubeVersion>,
) -> Result<Option<KubeVersion>, String> {
    match (image, tag) {
        (Some(image), Some(tag)) if image.minors_ahead_of(tag) != Some(0) => Err(format!(
            "the label {KUBE_TAG} is {tag}, but the image has Kubernetes {image} (its property \
             kube_version); change or remove the label"
        )),
        _ => Ok(tag.or(image)),
    }
}

/// Checks that a control plane can change from the version `from` to `to`.
pub fn check_upgrade(from: KubeVersion, to: KubeVersion) -> Result<(), String> {
    match to.minors_ahead_of(from) {
        Some(0 | 1) => Ok(()),
        Some(_) => Err(format!(
            "Kubernetes cannot skip a minor version from {from} to {to}; upgrade to v{}.{} first",
            from.major,
            from.minor.saturating_add(1)
        )),
        None => Err(format!(
            "Kubernetes cannot go from {from} to {to}: an earlier minor version cannot read the cluster's \
             data"
        )),
    }
}

/// Checks that the kubelets of the node group `group` can work with a control plane.
pub fn check_kubelet(
    control_plane: KubeVersion,
    (group, kubelet): (&str, KubeVersion),
) -> Result<(), String> {
    let max = if kubelet.minor < THREE_BEHIND_SINCE { 2 } else { 3 };
    let versions =
        format!("node group {group} would run Kubernetes {kubelet} with masters of {control_plane}");
    match control_plane.minors_ahead_of(kubelet) {
        Some(behind) if behind <= max => Ok(()),
        Some(_) => Err(format!(
            "{versions}, but may be at most {max} minor versions older; give the node group a newer image \
             first"
        )),
        None => {
            Err(format!("{versions}, but must not have a newer minor version; upgrade the masters first"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn minor(minor: u16) -> KubeVersion {
        KubeVersion { major: 1, minor, patch: 3 }
    }

    #[test]
    fn versions_are_read_as_images_labels_and_servers_write_them() {
        for text in ["v1.34.3", "1.34.3", " v1.34.3 ", "v1.34.3-rancher1", "v1.34.3+k3s1"] {
            assert_eq!(KubeVersion::parse(text), Some(minor(34)), "{text}");
        }
        for text in ["", "latest", "v1.34", "v1.34.3.1", "v1.x.3", "v1.99999.0"] {
            assert_eq!(KubeVersion::parse(text), None, "{text}");
        }
    }

    #[test]
    fn control_plane_moves_by_at_most_one_minor_version_and_never_back() {
        let allowed: Vec<u16> = (28..40).filter(|to| check_upgrade(minor(33), minor(*to)).is_ok()).collect();
        assert_eq!(allowed, [33, 34]);
        assert_eq!(check_upgrade(minor(33), KubeVersion { patch: 0, ..minor(33) }), Ok(()));
        assert!(check_upgrade(minor(33), KubeVersion { major: 2, ..minor(33) }).is_err());
    }

    #[test]
    fn kubelets_are_never_newer_and_at_most_a_few_minor_versions_older() {
        let allowed = |api| {
            (20..40)
                .filter(|kubelet| check_kubelet(minor(api), ("g", minor(*kubelet))).is_ok())
                .collect::<Vec<u16>>()
        };
        assert_eq!(allowed(34), [31, 32, 33, 34]);
        assert_eq!(allowed(28), [25, 26, 27, 28]);
        assert_eq!(allowed(27), [25, 26, 27]);
    }
}
