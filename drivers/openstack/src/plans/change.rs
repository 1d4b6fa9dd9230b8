//! Selects the nodes that a change replaces or removes.

use std::collections::BTreeSet;

use drivers_cloud::addons;
use drivers_core::{DesiredCluster, Error};
use infrastructure::spec::NodeId;
use labels::{Change, Kind, Label};
use model::{
    nodegroup::{DEFAULT_MASTER, NodeGroup},
    operation::Machine as Reference,
    version::ROLL_OPTIONS,
};

use super::{divergence::has_other_image, permitted, permitted::changed};
use crate::{
    definitions::{control_plane, definition, kubelet_tls, kubelet_tls::Level, zones},
    masters::membership,
    records::{
        groups,
        slot::{Boot, Slot},
        slots,
        state::State,
    },
};

/// One change of a cluster with these records.
struct Request<'a> {
    before: &'a DesiredCluster,
    after: &'a DesiredCluster,
    state: &'a State,
    kubelets: Level,
    /// Whether workers can get other node labels and taints in place.
    relabels: bool,
}

/// The exceptions to the refusal of changes during an unfinished upgrade.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Upgrade {
    /// None is unfinished.
    Complete,
    /// The change only moves nodes, which takes an upgrade out of a dead zone.
    AwaitsMove,
    /// The change only sets the number of masters, because no upgrade can replace one of two.
    AwaitsResize,
    /// The change only sets the pace, without which the upgrade may not fit into the quota.
    AwaitsPace,
}

/// Checks a change, and returns the nodes that it replaces or removes, masters first. `down` names the
/// masters that are not ready.
pub(crate) fn outdated(
    before: &DesiredCluster,
    after: &DesiredCluster,
    state: &State,
    down: &[String],
    cluster_version: u32,
) -> Result<Vec<Reference>, Error> {
    permitted::check(before, after)?;
    check_encryption(before, after, state)?;
    if state
        .config
        .as_ref()
        .is_some_and(|config| config.inherited.is_some() && !config.has_filtering_listener())
    {
        let reason = "in an adopted cluster without an amphora; edit its masters' security group instead";
        permitted::keep_api_ranges(before, after, reason)?;
    }
    kubelet_tls::check_change(state, before, after)?;
    let relabels = cluster_version >= ROLL_OPTIONS;
    let request = Request { before, after, state, kubelets: kubelet_tls::level(after)?, relabels };
    let upgrade = request.check_upgrade()?;
    if upgrade == Upgrade::AwaitsPace {
        return Ok(Vec::new());
    }

    let mut masters = Vec::new();
    let mut workers = Vec::new();
    for (old, new) in request.groups().filter(|(_, new)| !new.leaves()) {
        let group = GroupChange::new(&request, old, new, upgrade)?;
        if new.name == DEFAULT_MASTER {
            masters = group.masters(down)?;
        } else if upgrade == Upgrade::Complete || (upgrade == Upgrade::AwaitsMove && !new.is_default) {
            workers.extend(group.workers());
        }
    }
    if let Some(master) = masters.first().filter(|slot| state.is_permanent(slot)) {
        request.check_only_master(master)?;
    }
    Ok(masters.into_iter().chain(workers).map(reference).collect())
}

fn reference(slot: &Slot) -> Reference {
    Reference {
        external_id: slot.external_id(),
        name: slot.name(),
        group: slot.machine.group.clone(),
        master: slot.is_master(),
        pinned: false,
    }
}

/// Fails if, during the change, one master would write Secrets that another cannot read.
fn check_encryption(before: &DesiredCluster, after: &DesiredCluster, state: &State) -> Result<(), Error> {
    let has_encrypted = state.masters().any(|slot| slot.machine.encrypts());
    control_plane::check_provider(before, after, has_encrypted)?;
    let starts_encrypting = control_plane::should_encrypt(after) && !control_plane::should_encrypt(before);
    if starts_encrypting
        && state.masters().count() > 1
        && let Some(master) = state.without_secrets_key().next()
    {
        return Err(Error::Refused(format!(
            "{} could not read encrypted Secrets; first set the label secrets_encryption to false, which \
             gives all masters the key, and then to true",
            master.name()
        )));
    }
    Ok(())
}

impl<'a> Request<'a> {
    /// Returns each group before and after the change.
    fn groups(&self) -> impl Iterator<Item = (&'a NodeGroup, &'a NodeGroup)> + use<'a> {
        self.before.groups.iter().zip(&self.after.groups)
    }

    fn changed_labels(&self) -> impl Iterator<Item = &'static Label> + use<'a> {
        changed(self.after, &self.before.spec.labels, &self.after.spec.labels)
    }

    fn keeps_definitions(&self) -> bool {
        self.groups().all(|(old, new)| definition::of(self.before, old) == definition::of(self.after, new))
    }

    /// Fails during an unfinished upgrade, because successors get the image of their group, which would undo
    /// a part of it.
    fn check_upgrade(&self) -> Result<Upgrade, Error> {
        // The masters' slots keep their earlier image until the cluster wakes.
        if self.state.head.is_asleep() {
            return Ok(Upgrade::Complete);
        }
        let mut upgraded = Vec::new();
        for group in self.after.groups.iter().filter(|group| group.is_default) {
            upgraded
                .extend(self.state.slots.values().filter(|slot| has_other_image(self.after, group, slot)));
        }
        let Some(slot) = upgraded.iter().find(|slot| slot.is_master() || slot.boot == Boot::Up) else {
            return Ok(Upgrade::Complete);
        };
        if self.only_changes(|label| label.change == Change::Zones) {
            return Ok(Upgrade::AwaitsMove);
        }
        if self.only_changes(|label| label.kind == Kind::Amount) {
            return Ok(Upgrade::AwaitsPace);
        }
        if self.state.masters().count() == 2 && self.keeps_definitions() {
            return Ok(Upgrade::AwaitsResize);
        }
        Err(Error::Refused(format!(
            "{} has the image of an unfinished upgrade; finish or undo that first",
            slot.name()
        )))
    }

    /// Whether nothing changes but some of these labels.
    fn only_changes(&self, is_permitted: fn(&Label) -> bool) -> bool {
        let mut labels = Vec::from_iter(self.changed_labels());
        for (old, new) in self.groups() {
            let has_same_image = groups::image_of(self.before, old) == groups::image_of(self.after, new);
            if !has_same_image || groups::size(old) != groups::size(new) {
                return false;
            }
            labels.extend(changed(self.after, &old.labels, &new.labels));
        }
        !labels.is_empty() && labels.iter().all(|label| is_permitted(label)) && self.keeps_definitions()
    }

    /// Fails unless the successor of a single master can take over its volume.
    fn check_only_master(&self, master: &Slot) -> Result<(), Error> {
        membership::check_replaceable(self.state, master)?;
        if master.volume.is_none() {
            return Ok(());
        }
        let changes = |label: Label| self.changed_labels().any(|changed| changed.name == label.name);
        let has_list = !zones::of(self.after, groups::of_masters(self.after)?)?.is_empty();
        // A restore may have moved the master, and the label can then follow it.
        let new_zone = labels::AVAILABILITY_ZONE.given(&self.after.spec.labels);
        let is_there = new_zone.is_some() && new_zone == master.machine.zone();
        let moves = changes(labels::AVAILABILITY_ZONE) && !has_list && !is_there;
        if moves {
            return Err(Error::Refused(
                "the zone of the only master's volume cannot be changed in a running cluster; first restore \
                 a snapshot with that availability_zone"
                    .to_owned(),
            ));
        }
        if changes(labels::DOCKER_VOLUME_TYPE) {
            return Err(permitted::fixed("the type of the only master's volume"));
        }
        Ok(())
    }
}

/// The part of a change that concerns one group.
struct GroupChange<'a> {
    request: &'a Request<'a>,
    group: &'a NodeGroup,
    upgrade: Upgrade,
    slots: Vec<&'a Slot>,
    zones: Vec<String>,
    misplaced: BTreeSet<NodeId>,
    stored_definition: String,
    wanted_definition: String,
    /// Whether the number of masters changes. Their lesser differences then wait for the next change: a
    /// failed one may have left two masters, and their number must be able to change first.
    resizes_masters: bool,
}

impl<'a> GroupChange<'a> {
    fn new(
        request: &'a Request<'a>,
        old: &NodeGroup,
        new: &'a NodeGroup,
        upgrade: Upgrade,
    ) -> Result<Self, Error> {
        let Request { before, after, state, .. } = *request;
        let slots = Vec::from_iter(state.slots.values().filter(|slot| slot.machine.group == new.name));
        let kept = Vec::from_iter(slots.iter().copied().filter(|slot| slot.is_kept()));
        let list = zones::of(after, new)?;
        let has_new_list = zones::of(before, old).ok().as_ref() != Some(&list);
        // A master whose zone the cloud has chosen does not keep the workers from spreading.
        let has_own_list = labels::CONTROL_PLANE_AVAILABILITY_ZONES.given(&after.spec.labels).is_some();
        let would_leave_volume = |slot: &&Slot| {
            state.is_pinned(slot)
                && slot.machine.is_outside(&list)
                && (has_own_list || slot.machine.zone().is_some())
        };
        if has_new_list && slots.iter().any(would_leave_volume) {
            return Err(Error::Refused(
                "the only master must stay in the zone of its volume; go to three masters first or, if that \
                 zone is down, restore a snapshot"
                    .to_owned(),
            ));
        }
        Ok(Self {
            request,
            group: new,
            upgrade,
            misplaced: zones::misplaced(state, &list, &kept, has_new_list),
            resizes_masters: new.name == DEFAULT_MASTER && kept.len() != groups::size(new) && !has_new_list,
            slots,
            zones: list,
            stored_definition: definition::of(before, old),
            wanted_definition: definition::of(after, new),
        })
    }

    fn is_outdated(&self, slot: &Slot) -> bool {
        let Request { after, state, kubelets, relabels, .. } = *self.request;
        let lacks_encryption =
            slot.is_master() && control_plane::should_encrypt(after) && !slot.machine.encrypts();
        let differs = self.misplaced.contains(&slot.id)
            || lacks_encryption
            || kubelet_tls::is_below(state, kubelets, slot);
        if differs && !self.resizes_masters {
            return true;
        }
        if self.upgrade == Upgrade::AwaitsMove && has_other_image(after, self.group, slot) {
            // It has the upgrade's labels too, and is ahead of the settings instead of behind them.
            return false;
        }
        if relabels && definition::can_be_relabelled(after, self.group, &slot.machine) {
            return false;
        }
        match &slot.machine.definition {
            Some(own) => *own != self.wanted_definition,
            // It has booted before definitions were recorded, and so before masters followed the add-ons in
            // the API.
            None => {
                let changes_addons = self.request.changed_labels().any(|label| addons::honours(label.name));
                self.stored_definition != self.wanted_definition || (slot.is_master() && changes_addons)
            }
        }
    }

    fn workers(&self) -> Vec<&'a Slot> {
        let must_go =
            |slot: &&Slot| self.is_outdated(slot) || has_other_image(self.request.after, self.group, slot);
        // Every operation gives up the workers that have failed to boot.
        self.slots.iter().copied().filter(|slot| !slot.has_failed()).filter(must_go).collect()
    }

    /// Returns the surplus, the dead and the newest first, and then the masters to replace.
    fn masters(&self, down: &[String]) -> Result<Vec<&'a Slot>, Error> {
        let size = groups::size(self.group);
        let count = self.slots.len();
        let mut kept = self.slots.clone();
        // Without a surplus, the rollout takes the dead first by itself.
        slots::sort_for_removal(&mut kept, if count > size { down } else { &[] });
        let surplus = kept.split_off(size.min(count));
        if count != size && kept.iter().any(|slot| self.is_outdated(slot)) {
            return Err(Error::Refused(
                "the number of masters cannot change together with their settings; make two changes"
                    .to_owned(),
            ));
        }
        kept.retain(|slot| self.is_outdated(slot) || slot.has_failed());
        // The zone that was dropped may be dead, and the dead go first.
        kept.sort_by_key(|slot| !slot.machine.is_outside(&self.zones));
        Ok(surplus.into_iter().rev().chain(kept).collect())
    }
}
