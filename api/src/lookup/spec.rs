//! Collects the resources that a spec refers to, and checks the results.

use std::collections::BTreeMap;

use model::{cluster::ClusterSpec, template::TemplateSpec};

use super::{
    classic,
    reference::{Reference, Resolved},
};
use crate::{
    error::Error,
    rest::{call::Call, decode::fields::shortened},
};

/// The label that gives nodes a root volume instead of the flavor's disk.
const ROOT_VOLUME: &str = "boot_volume_size";

/// Checks a template's references; for an update from `before`, only the changed ones. A new image sets `cluster_distro`.
pub(crate) async fn template(call: &Call<'_>, spec: &mut TemplateSpec, before: Option<&TemplateSpec>) -> Result<(), Error> {
    let Some(lookups) = &call.app.settings.lookups else { return Ok(()) };
    let keypair = classic::wants_keypair(call.path);
    let mut distro = None;
    {
        let mut references = of_template(spec, keypair);
        if let Some(before) = before {
            let old = of_template(before, keypair);
            let disks_matter = root_volume(&before.labels) != root_volume(&spec.labels);
            references.retain(|reference| !old.contains(reference) || (disks_matter && matches!(reference, Reference::Flavor(_))));
        }
        let results = lookups.resolve(call, &references).await?;
        for (reference, resolved) in references.iter().zip(results) {
            match resolved {
                Resolved::Distro(found) => distro = Some(found),
                Resolved::Disk(0) if root_volume(&spec.labels) == 0 => return Err(diskless(reference.ident())),
                Resolved::Disk(_) | Resolved::Exists | Resolved::Skipped => {}
            }
        }
    }
    let said = before.is_some_and(|before| before.cluster_distro != spec.cluster_distro);
    if distro.is_some() && !said {
        spec.cluster_distro = distro;
    }
    Ok(())
}

/// Checks the references of a new cluster.
pub(crate) async fn cluster(call: &Call<'_>, spec: &ClusterSpec, template: &TemplateSpec) -> Result<(), Error> {
    let Some(lookups) = &call.app.settings.lookups else { return Ok(()) };
    let references = unique([
        Some(Reference::Image(&template.image_id)),
        spec.flavor_id.as_deref().map(Reference::Flavor),
        spec.master_flavor_id.as_deref().map(Reference::Flavor),
        template.external_network_id.as_deref().map(Reference::ExternalNetwork),
        spec.fixed_network.as_deref().map(Reference::FixedNetwork),
        spec.fixed_subnet.as_deref().map(Reference::FixedSubnet),
        spec.keypair.as_deref().map(Reference::Keypair),
    ]);
    let results = lookups.resolve(call, &references).await?;
    match references.iter().zip(results).find(|(_, resolved)| *resolved == Resolved::Disk(0) && root_volume(&spec.labels) == 0) {
        Some((flavor, _)) => Err(diskless(flavor.ident())),
        None => Ok(()),
    }
}

/// Checks the flavor and image that a new node group sets explicitly.
pub(crate) async fn machines(
    call: &Call<'_>,
    flavor: Option<&str>,
    image: Option<&str>,
    labels: &BTreeMap<String, String>,
) -> Result<(), Error> {
    let Some(lookups) = &call.app.settings.lookups else { return Ok(()) };
    let references = unique([image.map(Reference::Image), flavor.map(Reference::Flavor)]);
    let bare = lookups.resolve(call, &references).await?.contains(&Resolved::Disk(0)) && root_volume(labels) == 0;
    flavor.filter(|_| bare).map_or(Ok(()), |flavor| Err(diskless(flavor)))
}

fn of_template(spec: &TemplateSpec, keypair: bool) -> Vec<Reference<'_>> {
    unique([
        Some(Reference::Image(&spec.image_id)),
        spec.flavor_id.as_deref().map(Reference::Flavor),
        spec.master_flavor_id.as_deref().map(Reference::Flavor),
        spec.external_network_id.as_deref().map(Reference::ExternalNetwork),
        spec.fixed_network.as_deref().map(Reference::FixedNetwork),
        spec.fixed_subnet.as_deref().map(Reference::FixedSubnet),
        spec.keypair_id.as_deref().filter(|_| keypair).map(Reference::Keypair),
    ])
}

/// Removes absent and duplicate references.
fn unique<const N: usize>(references: [Option<Reference<'_>>; N]) -> Vec<Reference<'_>> {
    let mut unique = Vec::new();
    for reference in references.into_iter().flatten() {
        if !unique.contains(&reference) {
            unique.push(reference);
        }
    }
    unique
}

/// Returns the root volume size in gigabytes; 0 if there is none.
fn root_volume(labels: &BTreeMap<String, String>) -> u64 {
    labels.get(ROOT_VOLUME).and_then(|size| size.trim().parse().ok()).unwrap_or(0)
}

fn diskless(flavor: &str) -> Error {
    let flavor = shortened(flavor);
    Error::invalid(format!("the flavor {flavor} has no root disk; choose a flavor with one, or set the label {ROOT_VOLUME}"))
}
