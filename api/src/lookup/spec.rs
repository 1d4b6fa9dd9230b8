//! Collects the resources that a spec refers to, and checks the results.

use std::collections::BTreeMap;

use model::{
    cluster::{ClusterSpec, resolved::ResolvedIds, skew::KubeVersion},
    template::TemplateSpec,
};

use super::{
    classic, cloud_init,
    reference::{Reference, Resolved},
};
use crate::{
    error::Error,
    rest::{call::Call, decode::fields::shortened},
};

const ODD_VERSION: &str = "its image's property kube_version is no version such as v1.36.3, so versions and \
                           options are not checked";

/// The label that gives nodes a root volume instead of the flavor's disk.
const ROOT_VOLUME: &str = labels::BOOT_VOLUME_SIZE.name;

/// The facts that lookups have found out.
#[derive(Debug, Default)]
pub(crate) struct Facts {
    /// The image's version of Kubernetes.
    pub(crate) kube_version: Option<KubeVersion>,
    lacks_keepalived: bool,
    /// The image's `os_distro`.
    pub(super) distro: Option<String>,
    pub(super) lacks_cloud_init: bool,
    /// The address range of the fixed subnet.
    pub(crate) subnet: Option<String>,
    /// The IDs of the resources that were looked up.
    pub(crate) ids: ResolvedIds,
}

impl Facts {
    /// # Errors
    /// 400 if the cluster's masters could not run the image.
    pub(crate) fn check_master_image(&self, cluster: &ClusterSpec) -> Result<(), Error> {
        let reason = "master_lb_type=keepalived needs an image with that program, and with the property \
                      keepalived=true in Glance";
        if self.lacks_keepalived && labels::uses_keepalived(cluster) {
            Err(Error::invalid(reason))
        } else {
            Ok(())
        }
    }

    /// Collects the results. The names of the workers' and the masters' flavor may be one reference.
    fn of(
        references: &[Reference<'_>],
        results: Vec<Resolved>,
        flavor: Option<&str>,
        master_flavor: Option<&str>,
    ) -> Self {
        let mut facts = Self::default();
        for (reference, resolved) in references.iter().zip(results) {
            let ids = &mut facts.ids;
            let id = resolved.id();
            match (*reference, resolved) {
                (
                    Reference::Image(_),
                    Resolved::Image { distro, kube_version, has_keepalived, lacks_cloud_init, .. },
                ) => {
                    ids.image = id;
                    facts.kube_version = kube_version;
                    facts.lacks_keepalived = !has_keepalived;
                    facts.distro = Some(distro);
                    facts.lacks_cloud_init = lacks_cloud_init;
                }
                (Reference::FixedSubnet(_), Resolved::Network { range, .. }) => {
                    ids.fixed_subnet = id;
                    facts.subnet = range;
                }
                (Reference::FixedNetwork(_), _) => ids.fixed_network = id,
                (Reference::ExternalNetwork(_), _) => ids.external_network = id,
                (Reference::Flavor(name), _) => {
                    if flavor == Some(name) {
                        ids.flavor.clone_from(&id);
                    }
                    if master_flavor == Some(name) {
                        ids.master_flavor = id;
                    }
                }
                _ => {}
            }
        }
        facts
    }
}

/// Checks a template's references; for an update from `before`, only the changed ones. A new image sets
/// `cluster_distro`.
pub(crate) async fn template(
    call: &Call<'_>,
    spec: &mut TemplateSpec,
    before: Option<&TemplateSpec>,
) -> Result<(), Error> {
    let Some(lookups) = &call.app.settings.lookups else { return Ok(()) };
    let keypair = classic::wants_keypair(call.path);
    let mut distro = None;
    {
        let mut references = of_template(spec, keypair);
        if let Some(before) = before {
            let old = of_template(before, keypair);
            let disks_matter = root_volume(&before.labels) != root_volume(&spec.labels);
            references.retain(|reference| {
                !old.contains(reference) || (disks_matter && matches!(reference, Reference::Flavor(_)))
            });
        }
        let results = Box::pin(lookups.resolve(call.requester(), &references)).await?;
        for (reference, resolved) in references.iter().zip(results) {
            match resolved {
                Resolved::Image {
                    distro: found, kube_version, has_odd_version, lacks_cloud_init, ..
                } => {
                    let warn =
                        |problem: &str| call.warn(&format!("template {}: {problem}", shortened(&spec.name)));
                    // Its clusters may get a driver that boots no server, or other labels.
                    if lacks_cloud_init {
                        warn(&cloud_init::problem(reference.ident(), &found));
                    }
                    if has_odd_version {
                        warn(ODD_VERSION);
                    }
                    if let Some(problem) = kube_version.and_then(|version| removed_option(spec, version)) {
                        warn(&problem);
                    }
                    distro = Some(found);
                }
                Resolved::Flavor { disk: 0, .. } if root_volume(&spec.labels) == 0 => {
                    return Err(diskless(reference.ident()));
                }
                Resolved::Flavor { .. }
                | Resolved::Network { .. }
                | Resolved::ExtraNetwork { .. }
                | Resolved::Exists
                | Resolved::Skipped => {}
            }
        }
    }
    let sets_distro = before.is_some_and(|before| before.cluster_distro != spec.cluster_distro);
    if distro.is_some() && !sets_distro {
        spec.cluster_distro = distro;
    }
    Ok(())
}

/// Checks the references of a new cluster.
pub(crate) async fn cluster(
    call: &Call<'_>,
    spec: &ClusterSpec,
    template: &TemplateSpec,
) -> Result<Facts, Error> {
    let Some(lookups) = &call.app.settings.lookups else { return Ok(Facts::default()) };
    let references = unique([
        Some(Reference::Image(&template.image_id)),
        spec.flavor_id.as_deref().map(Reference::Flavor),
        spec.master_flavor_id.as_deref().map(Reference::Flavor),
        template.external_network_id.as_deref().map(Reference::ExternalNetwork),
        spec.fixed_network.as_deref().map(Reference::FixedNetwork),
        spec.fixed_subnet.as_deref().map(Reference::FixedSubnet),
        spec.keypair.as_deref().map(Reference::Keypair),
    ]);
    let results = lookups.resolve(call.requester(), &references).await?;
    for (reference, resolved) in references.iter().zip(&results) {
        if resolved.is_diskless() && root_volume(&spec.labels) == 0 {
            return Err(diskless(reference.ident()));
        }
    }
    Ok(Facts::of(&references, results, spec.flavor_id.as_deref(), spec.master_flavor_id.as_deref()))
}

/// Checks the flavor and image that a new node group sets explicitly.
pub(crate) async fn machines(
    call: &Call<'_>,
    flavor: Option<&str>,
    image: Option<&str>,
    labels: &BTreeMap<String, String>,
) -> Result<Facts, Error> {
    let Some(lookups) = &call.app.settings.lookups else { return Ok(Facts::default()) };
    let references = unique([image.map(Reference::Image), flavor.map(Reference::Flavor)]);
    let results = lookups.resolve(call.requester(), &references).await?;
    let lacks_disk = results.iter().any(Resolved::is_diskless) && root_volume(labels) == 0;
    if lacks_disk && let Some(flavor) = flavor {
        return Err(diskless(flavor));
    }
    Ok(Facts::of(&references, results, flavor, None))
}

/// The figures of a flavor that count against the quota.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FlavorSize {
    pub(crate) cores: u64,
    pub(crate) ram_mb: u64,
}

/// Returns the size of a flavor, if the caller can see it.
///
/// # Errors
/// 503 if Nova is unavailable.
pub(crate) async fn flavor_size(call: &Call<'_>, flavor: &str) -> Result<Option<FlavorSize>, Error> {
    let Some(lookups) = &call.app.settings.lookups else { return Ok(None) };
    match lookups.resolve(call.requester(), &[Reference::Flavor(flavor)]).await.as_deref() {
        Ok([Resolved::Flavor { cores, ram_mb, .. }]) => {
            Ok(Some(FlavorSize { cores: *cores, ram_mb: *ram_mb }))
        }
        Err(error) if !error.status().is_client_error() => Err(Error::busy(error.to_string())),
        _ => Ok(None),
    }
}

/// Looks up an image that nodes were created from. It may be deleted or hidden by now.
///
/// # Errors
/// 503 if Glance is unavailable.
pub(crate) async fn image_in_use(call: &Call<'_>, image: &str) -> Result<Facts, Error> {
    match machines(call, None, Some(image), &BTreeMap::new()).await {
        Err(error) if error.status().is_client_error() => Ok(Facts::default()),
        facts => facts,
    }
}

fn of_template(spec: &TemplateSpec, with_keypair: bool) -> Vec<Reference<'_>> {
    let keypair = if with_keypair { spec.keypair_id.as_deref() } else { None };
    unique([
        Some(Reference::Image(&spec.image_id)),
        spec.flavor_id.as_deref().map(Reference::Flavor),
        spec.master_flavor_id.as_deref().map(Reference::Flavor),
        spec.external_network_id.as_deref().map(Reference::ExternalNetwork),
        spec.fixed_network.as_deref().map(Reference::FixedNetwork),
        spec.fixed_subnet.as_deref().map(Reference::FixedSubnet),
        keypair.map(Reference::Keypair),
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
pub(crate) fn root_volume(labels: &BTreeMap<String, String>) -> u64 {
    labels.get(ROOT_VOLUME).and_then(|size| size.trim().parse().ok()).unwrap_or(0)
}

fn diskless(flavor: &str) -> Error {
    let flavor = shortened(flavor);
    Error::invalid(format!(
        "the flavor {flavor} has no root disk; choose a flavor with one, or set the label {ROOT_VOLUME}"
    ))
}

/// Describes the first option of a template that its image's version lacks.
fn removed_option(spec: &TemplateSpec, version: KubeVersion) -> Option<String> {
    let removed = labels::removed_flags(&spec.labels, labels::Component::OF_MASTERS, version);
    removed.first().map(|option| format!("the label {} has {option}", option.label))
}
