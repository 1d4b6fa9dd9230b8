//! Checks that at least one image has the `os_distro` property. A template whose image lacks it is rejected.

use openstack_client::{Error, Session, Target, glance::Image};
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
        Ok(page) => Some(evaluate(&page.images)),
        Err(Error::NoEndpoint { .. }) => None,
        Err(error) => Some(Finding::fail(CHECK, error, "check that the configured user may list images")),
    }
}

fn evaluate(images: &[Image]) -> Finding {
    let fit: Vec<&Image> = images
        .iter()
        .filter(|image| image.os_distro.as_ref().is_some_and(|distro| !distro.is_empty()))
        .collect();
    if fit.is_empty() {
        let cure =
            "openstack image set --property os_distro=fedora-coreos IMAGE (use the image's distribution)";
        return Finding::fail(
            CHECK,
            format!("none of {} images has the os_distro property", images.len()),
            cure,
        );
    }
    let names: Vec<&str> =
        fit.iter().take(NAMED).map(|image| image.name.as_deref().unwrap_or(&image.id)).collect();
    let more = if fit.len() > NAMED { ", …" } else { "" };
    Finding::good(
        CHECK,
        format!(
            "{} of {} images have the os_distro property: {}{more}",
            fit.len(),
            images.len(),
            names.join(", ")
        ),
    )
}
