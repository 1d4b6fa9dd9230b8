//! Refuses images whose distribution has no cloud-init. Their servers would start, and never become nodes.

use model::{cluster::Cluster, template::TemplateSpec};
use openstack_client::glance;

use super::spec::{Facts, image_in_use};
use crate::{
    error::Error,
    resource::cluster::driver,
    rest::{call::Call, decode::fields::shortened},
};

pub(super) fn problem(image: &str, distro: &str) -> String {
    format!(
        "the image {}, with os_distro={distro}, has no cloud-init to boot a node; {}",
        shortened(image),
        glance::CLOUD_INIT_REMEDY
    )
}

/// Returns the distribution of the image in `facts`, if that is a reason to refuse it.
fn unfit_distro<'a>(call: &Call<'_>, driver: &str, facts: &'a Facts) -> Option<&'a str> {
    let is_checked = call.app.settings.lookups.as_ref()?.settings.check_cloud;
    let is_unfit = is_checked && facts.lacks_cloud_init && driver::creates_servers(call, driver);
    facts.distro.as_deref().filter(|_| is_unfit)
}

/// Checks the image of a new cluster.
///
/// # Errors
/// 400 if it cannot boot a node.
pub(crate) fn check_first(call: &Call<'_>, driver: &str, image: &str, facts: &Facts) -> Result<(), Error> {
    match unfit_distro(call, driver, facts) {
        Some(distro) => Err(Error::invalid(problem(image, distro))),
        None => Ok(()),
    }
}

/// Checks a further image for a cluster with this template.
///
/// # Errors
/// 400 if it cannot boot a node, and 503 if Glance is unavailable.
pub(crate) async fn check_further(
    call: &Call<'_>,
    cluster: &Cluster,
    template: &TemplateSpec,
    image: &str,
    facts: &Facts,
) -> Result<(), Error> {
    let Some(distro) = unfit_distro(call, &cluster.driver, facts) else { return Ok(()) };
    let resolved = cluster.resolved.as_ref().and_then(|ids| ids.image.as_ref());
    let present = image_in_use(call, resolved.unwrap_or(&template.image_id)).await?;
    // The template remembers the distribution of an image that has been deleted.
    let present = present.distro.or_else(|| template.cluster_distro.clone());
    // The cluster runs, so this cloud gives that name to images that do have cloud-init.
    if present.is_some_and(|present| present.eq_ignore_ascii_case(distro)) {
        return Ok(());
    }
    Err(Error::invalid(problem(image, distro)))
}
