//! Checks that at least one image suits a node: it has the `os_distro` property, without which a template is
//! rejected, and a distribution with cloud-init. Names the images with an unsupported Kubernetes.

use model::cluster::{skew::KubeVersion, support};
use openstack_client::{
    Error, Session, Target,
    glance::{CLOUD_INIT_REMEDY, Image},
};
use raft::platform::{OsWallClock, WallClock as _};
use serde::Deserialize;

use super::Finding;

const CHECK: &str = "images";

/// The number of images listed in a finding.
const NAMED: usize = 3;

#[derive(Debug, Deserialize)]
struct Page {
    images: Vec<Image>,
}

/// Checks the first page of images; `None` if the catalog has no Glance.
pub(super) async fn check(session: &Session) -> Option<Finding> {
    match session.get::<Page>(Target::GLANCE, "/images?limit=1000").await {
        Ok(page) => Some(evaluate(&page.images, OsWallClock.now_ms())),
        Err(Error::NoEndpoint { .. }) => None,
        Err(error) => Some(Finding::fail(CHECK, error, "check that the configured user may list images")),
    }
}

fn names(images: &[&Image]) -> String {
    let named = images.iter().take(NAMED).map(|image| image.name.as_deref().unwrap_or(&image.id));
    let more = if images.len() > NAMED { ", …" } else { "" };
    format!("{}{more}", Vec::from_iter(named).join(", "))
}

fn evaluate(images: &[Image], wall_ms: u64) -> Finding {
    let has_distro = |image: &&Image| image.os_distro.as_ref().is_some_and(|distro| !distro.is_empty());
    let with_distro = Vec::from_iter(images.iter().filter(has_distro));
    if with_distro.is_empty() {
        let found = format!("none of {} images has the os_distro property", images.len());
        let cure = "openstack image set --property os_distro=debian IMAGE (use the image's distribution)";
        return Finding::fail(CHECK, found, cure);
    }
    let fit = Vec::from_iter(with_distro.iter().copied().filter(|image| !image.lacks_cloud_init()));
    // No failure, because drivers that boot no servers accept such an image.
    if fit.is_empty() {
        let found = format!("the os_distro of every image has no cloud-init: {}", names(&with_distro));
        return Finding::note(CHECK, found, CLOUD_INIT_REMEDY);
    }
    let found = format!(
        "{} of {} images have an os_distro with cloud-init: {}",
        fit.len(),
        images.len(),
        names(&fit)
    );
    let warning =
        |image: &Image| support::warning(KubeVersion::parse(image.kube_version.as_ref()?)?, wall_ms);
    let unsupported = Vec::from_iter(fit.iter().copied().filter(|image| warning(image).is_some()));
    let Some(first) = unsupported.first().and_then(|image| warning(image)) else {
        return Finding::good(CHECK, found);
    };
    let found = format!("{found}; with an unsupported Kubernetes: {} ({first})", names(&unsupported));
    Finding::note(CHECK, found, "publish a template with a supported version, and hide the others")
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::{super::Verdict, *};

    fn finding(images: Value) -> Finding {
        evaluate(&serde_json::from_value::<Vec<Image>>(images).unwrap(), 0)
    }

    #[test]
    fn an_image_without_cloud_init_does_not_count() {
        let flatcar = json!({"id": "a", "os_distro": "Flatcar"});
        let alone = finding(json!([flatcar]));
        assert_eq!((alone.verdict, alone.cure.as_str()), (Verdict::Note, CLOUD_INIT_REMEDY));
        let both = finding(json!([flatcar, {"id": "b", "os_distro": "fedora-coreos", "cloud_init": "true"}]));
        assert_eq!(both, Finding::good(CHECK, "1 of 2 images have an os_distro with cloud-init: b"));
    }

    #[test]
    fn images_with_an_unsupported_kubernetes_are_named() {
        let image = |version: &str| json!({"id": version, "os_distro": "debian", "kube_version": version});
        assert_eq!(finding(json!([image("v1.36.3")])).verdict, Verdict::Good);
        let mixed = finding(json!([image("v1.36.3"), image("v1.31.1"), image("v1.99.0")]));
        assert_eq!(mixed.verdict, Verdict::Note);
        assert!(
            mixed.found.contains("Kubernetes: v1.31.1, v1.99.0 (Kubernetes v1.31.1 reached"),
            "{mixed:?}"
        );
    }
}
