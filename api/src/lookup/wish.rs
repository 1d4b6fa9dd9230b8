//! What templates and clusters name, and what follows from what is there.

use std::collections::BTreeMap;

use model::{cluster::ClusterWish, template::TemplateWish};

use super::{
    classic,
    question::{Fact, Question},
};
use crate::{call::Call, decode::fields::shortened, error::Error};

/// The label that gives machines a root disk beside their flavor's.
const ROOT_VOLUME: &str = "boot_volume_size";

/// Looks up what a template names, of a change (from `before`) what is new in it. A new image says what the template's distribution is.
///
/// # Errors
/// What is not there, or cannot be found out.
pub(crate) async fn template(call: &Call<'_>, wish: &mut TemplateWish, before: Option<&TemplateWish>) -> Result<(), Error> {
    let Some(lookups) = &call.app.settings.lookups else { return Ok(()) };
    let keypair = classic::wants_keypair(call.path);
    let mut distro = None;
    {
        let mut questions = of_template(wish, keypair);
        if let Some(before) = before {
            let old = of_template(before, keypair);
            let disks_matter = root_volume(&before.labels) != root_volume(&wish.labels);
            questions.retain(|question| !old.contains(question) || (disks_matter && matches!(question, Question::Flavor(_))));
        }
        let facts = lookups.ask(call, &questions).await?;
        for (question, fact) in questions.iter().zip(facts) {
            match fact {
                Fact::Distro(found) => distro = Some(found),
                Fact::Disk(0) if root_volume(&wish.labels) == 0 => return Err(diskless(question.ident())),
                Fact::Disk(_) | Fact::There | Fact::Unasked => {}
            }
        }
    }
    let said = before.is_some_and(|before| before.cluster_distro != wish.cluster_distro);
    if distro.is_some() && !said {
        wish.cluster_distro = distro;
    }
    Ok(())
}

/// Looks up what a new cluster is made of.
///
/// # Errors
/// What is not there, or cannot be found out.
pub(crate) async fn cluster(call: &Call<'_>, wish: &ClusterWish, template: &TemplateWish) -> Result<(), Error> {
    let Some(lookups) = &call.app.settings.lookups else { return Ok(()) };
    let questions = gathered([
        Some(Question::Image(&template.image_id)),
        wish.flavor_id.as_deref().map(Question::Flavor),
        wish.master_flavor_id.as_deref().map(Question::Flavor),
        template.external_network_id.as_deref().map(Question::ExternalNetwork),
        wish.fixed_network.as_deref().map(Question::FixedNetwork),
        wish.fixed_subnet.as_deref().map(Question::FixedSubnet),
        wish.keypair.as_deref().map(Question::Keypair),
    ]);
    let facts = lookups.ask(call, &questions).await?;
    match questions.iter().zip(facts).find(|(_, fact)| *fact == Fact::Disk(0) && root_volume(&wish.labels) == 0) {
        Some((flavor, _)) => Err(diskless(flavor.ident())),
        None => Ok(()),
    }
}

/// Looks up what the machines of a new node group with these labels are made of, as far as the group says so itself.
///
/// # Errors
/// What is not there, or cannot be found out.
pub(crate) async fn machines(
    call: &Call<'_>,
    flavor: Option<&str>,
    image: Option<&str>,
    labels: &BTreeMap<String, String>,
) -> Result<(), Error> {
    let Some(lookups) = &call.app.settings.lookups else { return Ok(()) };
    let questions = gathered([image.map(Question::Image), flavor.map(Question::Flavor)]);
    let bare = lookups.ask(call, &questions).await?.contains(&Fact::Disk(0)) && root_volume(labels) == 0;
    flavor.filter(|_| bare).map_or(Ok(()), |flavor| Err(diskless(flavor)))
}

fn of_template(wish: &TemplateWish, keypair: bool) -> Vec<Question<'_>> {
    gathered([
        Some(Question::Image(&wish.image_id)),
        wish.flavor_id.as_deref().map(Question::Flavor),
        wish.master_flavor_id.as_deref().map(Question::Flavor),
        wish.external_network_id.as_deref().map(Question::ExternalNetwork),
        wish.fixed_network.as_deref().map(Question::FixedNetwork),
        wish.fixed_subnet.as_deref().map(Question::FixedSubnet),
        wish.keypair_id.as_deref().filter(|_| keypair).map(Question::Keypair),
    ])
}

/// Each once.
fn gathered<const N: usize>(questions: [Option<Question<'_>>; N]) -> Vec<Question<'_>> {
    let mut gathered = Vec::new();
    for question in questions.into_iter().flatten() {
        if !gathered.contains(&question) {
            gathered.push(question);
        }
    }
    gathered
}

/// Gigabytes of a root disk of its own; 0: none.
fn root_volume(labels: &BTreeMap<String, String>) -> u64 {
    labels.get(ROOT_VOLUME).and_then(|size| size.trim().parse().ok()).unwrap_or(0)
}

fn diskless(flavor: &str) -> Error {
    let flavor = shortened(flavor);
    Error::invalid(format!(
        "the flavor {flavor} has no root disk; choose another one, or say how large a disk is in the label {ROOT_VOLUME}"
    ))
}
