//! Decides which settings of a running cluster can change, and which nodes a change replaces. Pure.

use drivers_cloud as cloud;
use drivers_cloud::{addons, kubeadm};
use drivers_core::{DesiredCluster, Error};
use labels::{Change, Label, Labels};
use model::{
    nodegroup::{DEFAULT_MASTER, NodeGroup},
    operation::Machine as Reference,
};

use super::{
    capabilities, control_plane,
    definition::{master_group, of, of_masters},
    kubelet_tls::{self, Level},
    resolve, slots,
    state::{Boot, Slot, State},
    zones,
};

fn fixed(subject: &str) -> Error {
    Error::Refused(format!("{subject} cannot be changed in a running cluster; create a new cluster instead"))
}

/// Returns the declared labels whose values differ.
fn changed(before: &Labels, after: &Labels) -> impl Iterator<Item = &'static Label> {
    labels::ALL.iter().filter(|label| match (label.boolean(before), label.boolean(after)) {
        // An add-on is off without its label.
        (Ok(old), Ok(new)) if label.name.ends_with("_enabled") && addons::honours(label.name) => {
            (old == Some(true)) != (new == Some(true))
        }
        _ => label.given(before) != label.given(after),
    })
}

/// Fails if the labels or the template of `after` cannot replace those of `before`.
pub(super) fn check_settings(before: &DesiredCluster, after: &DesiredCluster) -> Result<(), Error> {
    let ranges = |desired: &DesiredCluster| {
        let ranges = kubeadm::ranges(&desired.spec.labels, desired.template.network_driver.as_deref())?;
        Ok::<_, Error>((ranges.pods.1, ranges.services.1, ranges.node_prefix))
    };
    if before.template.network_driver != after.template.network_driver {
        return Err(fixed("the network_driver"));
    }
    if ranges(before)? != ranges(after)? {
        return Err(fixed("the address ranges of pods and services"));
    }
    match changed(&before.spec.labels, &after.spec.labels)
        .find(|label| label.change == Change::Fixed && !label.is_dormant(&after.spec))
    {
        Some(Label { name, .. }) => Err(fixed(&format!("the label {name}"))),
        None => capabilities::check(after, model::nodegroup::query::counts(&after.groups).masters),
    }
}

/// Fails with this remedy if the API's allowed ranges differ.
pub(super) fn keep_api_ranges(
    before: &DesiredCluster,
    after: &DesiredCluster,
    remedy: &str,
) -> Result<(), Error> {
    match labels::API_RANGES
        .iter()
        .find(|label| label.given(&before.spec.labels) != label.given(&after.spec.labels))
    {
        Some(Label { name, .. }) => {
            Err(Error::Refused(format!("the label {name} cannot be changed {remedy}")))
        }
        None => Ok(()),
    }
}

fn check(before: &DesiredCluster, after: &DesiredCluster) -> Result<(), Error> {
    check_settings(before, after)?;
    if after.spec.label_version == 0 {
        keep_api_ranges(before, after, "until the operator has run `jeroboam upgrade finalize`")?;
    }
    if let Some(Label { name, .. }) = changed(&before.spec.labels, &after.spec.labels)
        .find(|label| after.adoption.is_some() && addons::is_foreign(label.name))
    {
        return Err(Error::Refused(format!(
            "the label {name} cannot be changed, because Magnum has installed this cluster's add-ons; use \
             Helm"
        )));
    }
    let adopts_labels = before.spec.label_version != after.spec.label_version;
    for Label { name, change, .. } in changed(&before.spec.labels, &after.spec.labels) {
        let Change::Elsewhere(remedy) = change else { continue };
        return Err(Error::Refused(format!("the label {name} cannot be changed; {remedy} instead")));
    }
    for (old, new) in before.groups.iter().zip(&after.groups).filter(|(old, new)| old != new || adopts_labels)
    {
        if let Some(Label { name, .. }) = changed(&old.labels, &new.labels)
            .find(|label| label.is_per_group && label.change == Change::Fixed)
        {
            return Err(Error::Refused(format!(
                "the label {name} cannot be changed; create another node group instead"
            )));
        }
        capabilities::check_group(after, new)?;
        cloud::capabilities::check_node_labels(new).map_err(Error::Refused)?;
    }
    Ok(())
}

/// Successors get the image of their group, which would undo a part of an unfinished upgrade.
fn check_images(after: &DesiredCluster, state: &State) -> Result<(), Error> {
    let defaults = after.groups.iter().filter(|group| group.is_default);
    let mut upgraded =
        defaults.flat_map(|group| state.slots.values().filter(|slot| has_other_image(after, group, slot)));
    match upgraded.find(|slot| slot.is_master() || slot.boot == Boot::Up) {
        Some(slot) => Err(Error::Refused(format!(
            "{} has the image of an unfinished upgrade; finish or undo that first",
            slot.name()
        ))),
        None => Ok(()),
    }
}

/// Whether only lists of zones change. Masters that an upgrade has given other settings would lose those.
fn only_moves_nodes(before: &DesiredCluster, after: &DesiredCluster, state: &State) -> bool {
    let groups = || before.groups.iter().zip(&after.groups);
    let of_groups = groups().flat_map(|(old, new)| changed(&old.labels, &new.labels));
    let labels = Vec::from_iter(changed(&before.spec.labels, &after.spec.labels).chain(of_groups));
    let rest = |desired, group| {
        (of(desired, group), slots::size(group), resolve::image_of(desired, group).to_owned())
    };
    !labels.is_empty()
        && labels.iter().all(|label| label.change == Change::Zones)
        && groups().all(|(old, new)| rest(before, old) == rest(after, new))
        && check_masters(after, state).is_ok()
}

fn has_other_image(desired: &DesiredCluster, group: &NodeGroup, slot: &Slot) -> bool {
    slot.machine.group == group.name && slot.machine.image != resolve::image_of(desired, group)
}

/// Names the first group whose nodes do not match the settings that users see.
pub(super) fn divergence(desired: &DesiredCluster, state: &State) -> Option<String> {
    let kubelets = kubelet_tls::level(desired).unwrap_or(Level::Any);
    desired.groups.iter().find_map(|group| {
        let nodes =
            || state.slots.values().map(Slot::serving).filter(|slot| slot.machine.group == group.name);
        let wanted = of(desired, group);
        let count = nodes().filter(|slot| slot.is_master() || !slot.has_failed()).count();
        let zones = zones::of(desired, group).unwrap_or_default();
        let encrypts = control_plane::should_encrypt(desired);
        let difference = if nodes().any(|slot| has_other_image(desired, group, slot)) {
            "nodes with the image of an unfinished upgrade; finish or undo it".to_owned()
        } else if nodes().any(|slot| slot.machine.definition.as_ref().is_some_and(|own| *own != wanted)) {
            "nodes with the settings of an unfinished change; repeat or undo it".to_owned()
        } else if !state
            .misplaced(
                &zones,
                &Vec::from_iter(nodes().filter(|slot| slot.is_master() || !slot.has_failed())),
                false,
            )
            .is_empty()
        {
            "nodes that are not spread over its zones; set the list of zones again".to_owned()
        } else if nodes().any(|slot| slot.is_master() && encrypts && !slot.machine.encrypts()) {
            "nodes that do not encrypt Secrets yet; set the label secrets_encryption again".to_owned()
        } else if nodes().any(|slot| !slot.has_failed() && state.is_below(kubelets, slot)) {
            "nodes that do not follow the label kubelet_certificates yet; set it again".to_owned()
        } else {
            (count != slots::size(group))
                .then(|| format!("{count} nodes instead of {}; resize it", slots::size(group)))?
        };
        Some(format!("{} has {difference}", group.name))
    })
}

/// Fails if a master lacks the settings of `desired`.
pub(super) fn check_masters(desired: &DesiredCluster, state: &State) -> Result<(), Error> {
    let wanted = of_masters(desired)?;
    match state
        .masters()
        .map(Slot::serving)
        .find(|slot| slot.machine.definition.as_ref().is_some_and(|own| *own != wanted))
    {
        Some(slot) => Err(Error::Refused(format!(
            "{} has got another server since the request; send the change again",
            slot.name()
        ))),
        None => Ok(()),
    }
}

/// Checks a change, and returns the nodes that it replaces or removes, masters first.
pub(super) fn outdated(
    before: &DesiredCluster,
    after: &DesiredCluster,
    state: &State,
) -> Result<Vec<Reference>, Error> {
    check(before, after)?;
    let encrypts = control_plane::should_encrypt(after);
    control_plane::check_provider(before, after, state.masters().any(|slot| slot.machine.encrypts()))?;
    let starts_encrypting = encrypts && !control_plane::should_encrypt(before) && state.masters().count() > 1;
    if let Some(master) = state.without_secrets_key().next().filter(|_| starts_encrypting) {
        let remedy = "first set the label secrets_encryption to false, which gives all masters the key, and \
                      then to true";
        return Err(Error::Refused(format!("{} could not read encrypted Secrets; {remedy}", master.name())));
    }
    state.check_kubelet_change(before, after)?;
    let kubelets = kubelet_tls::level(after)?;
    let is_same = |(old, new)| of(before, old) == of(after, new);
    let only_moves = only_moves_nodes(before, after, state);
    let replaces_workers = match check_images(after, state) {
        Ok(()) => true,
        // The refusal asks for an upgrade. That fails with two masters or in a dead zone, so those must be
        // able to change first.
        Err(_)
            if only_moves
                || (state.masters().count() == 2 && before.groups.iter().zip(&after.groups).all(is_same)) =>
        {
            false
        }
        Err(refusal) => return Err(refusal),
    };
    let old_labels = &before.spec.labels;
    let new_labels = &after.spec.labels;
    let changes_addons = changed(old_labels, new_labels).any(|label| addons::honours(label.name));
    let mut nodes: Vec<&Slot> = Vec::new();
    for (old, new) in before.groups.iter().zip(&after.groups).filter(|(_, new)| !new.leaves()) {
        let stored = of(before, old);
        let wanted = of(after, new);
        let own = state.slots.values().filter(|slot| slot.machine.group == new.name);
        let zones = zones::of(after, new)?;
        let working = Vec::from_iter(own.clone().filter(|slot| slot.is_master() || !slot.has_failed()));
        let has_new_zones = zones::of(before, old).ok().as_ref() != Some(&zones);
        // One whose zone the cloud has chosen does not keep the workers from spreading.
        let is_meant = |slot: &Slot| {
            slot.machine.zone().or(labels::CONTROL_PLANE_AVAILABILITY_ZONES.given(new_labels)).is_some()
        };
        if has_new_zones
            && own
                .clone()
                .any(|slot| state.is_pinned(slot) && slot.machine.is_outside(&zones) && is_meant(slot))
        {
            return Err(Error::Refused(
                "the only master must stay in the zone of its volume; go to three masters first".to_owned(),
            ));
        }
        let misplaced = state.misplaced(&zones, &working, has_new_zones);
        // A failed change may have left two masters, and their number must be able to change first.
        let is_resized = new.name == DEFAULT_MASTER && working.len() != slots::size(new) && !has_new_zones;
        let is_outdated = |slot: &&Slot| match &slot.machine.definition {
            _ if !is_resized
                && (misplaced.contains(&slot.id)
                    || (slot.is_master() && encrypts && !slot.machine.encrypts())) =>
            {
                true
            }
            _ if !is_resized && state.is_below(kubelets, slot) => true,
            Some(definition) => *definition != wanted,
            // It has booted before definitions were recorded, and so before masters followed the add-ons in
            // the API.
            None => stored != wanted || (slot.is_master() && changes_addons),
        };
        if new.name == DEFAULT_MASTER {
            nodes.splice(0..0, masters(own.collect(), slots::size(new), &zones, is_outdated)?);
        } else if replaces_workers || (only_moves && !new.is_default) {
            // Every operation gives up the workers that have failed to boot.
            nodes.extend(own.filter(|slot| {
                !slot.has_failed() && (is_outdated(slot) || has_other_image(after, new, slot))
            }));
        }
    }
    if let Some(master) = nodes.first().filter(|slot| state.is_permanent(slot)) {
        state.check_restart(master)?;
        let has_list = !zones::of(after, master_group(after)?)?.is_empty();
        let of_volume =
            [labels::DOCKER_VOLUME_TYPE.name, if has_list { "" } else { labels::AVAILABILITY_ZONE.name }];
        if master.volume.is_some()
            && changed(old_labels, new_labels).any(|label| of_volume.contains(&label.name))
        {
            return Err(fixed("the zone or the type of the only master's volume"));
        }
    }
    let reference = |slot: &Slot| Reference {
        external_id: slot.external_id(),
        name: slot.name(),
        group: slot.machine.group.clone(),
        master: slot.is_master(),
        pinned: false,
    };
    Ok(nodes.into_iter().map(reference).collect())
}

/// Returns the surplus of masters, those that have not booted and the newest first; or else those to replace.
fn masters<'a>(
    mut all: Vec<&'a Slot>,
    size: usize,
    zones: &[String],
    is_outdated: impl Fn(&&Slot) -> bool,
) -> Result<Vec<&'a Slot>, Error> {
    let count = all.len();
    zones::sort_for_removal(&mut all);
    let surplus = all.split_off(size.min(count));
    if count != size && all.iter().any(&is_outdated) {
        return Err(Error::Refused(
            "the number of masters cannot change together with their settings; make two changes".to_owned(),
        ));
    }
    all.retain(|slot| is_outdated(slot) || slot.has_failed());
    // The zone that was dropped may be dead, and no other master is replaced while one is down.
    all.sort_by_key(|slot| !slot.machine.is_outside(zones));
    Ok(surplus.into_iter().rev().chain(all).collect())
}
