//! Gives up all masters without successors, and later starts those.
//!
//! A single master with a volume for etcd wakes from that volume. All others wake from a snapshot, which
//! several masters [restore together](crate::records::founding) if they can.

use drivers_core::Error;
use model::{operation::RestoreTarget, snapshot::Snapshot};
use openstack_client::Collection;

use super::{
    replace::{self, Half},
    restore, retirement,
    retirement::Successors,
    succession,
};
use crate::{
    base::errors::failed,
    owner::OwnedCluster,
    records::{founding::Founding, groups, head::Sleep, slot::Slot, state::State},
};

/// Returns the only master, if etcd's data outlives its server.
fn pinned(state: &State) -> Option<&Slot> {
    state.masters().find(|slot| state.is_pinned(slot))
}

/// Fails if the masters must not be given up. `has_snapshot` tells that there is, or will be, a snapshot.
pub(crate) async fn check(owned: &OwnedCluster<'_>, has_snapshot: bool) -> Result<(), Error> {
    let state = &owned.state;
    if !has_snapshot && pinned(state).is_none() {
        let reason = "cannot hibernate: etcd's data could not be kept, because that needs a snapshot, or a single \
                      master with a volume for etcd";
        return Err(Error::Refused(reason.to_owned()));
    }
    // The new masters get the image of their group, which could not read the data of a newer one.
    let image = groups::image_of(owned.desired, groups::of_masters(owned.desired)?);
    if let Some(slot) = state.masters().find(|slot| slot.machine.image != image) {
        return Err(Error::Refused(format!(
            "cannot hibernate: {} has the image of an unfinished upgrade; finish or undo that first",
            slot.name()
        )));
    }
    let successors: Successors =
        state.masters().map(|slot| (slot.id.clone(), Some(slot.machine.clone()))).collect();
    retirement::review_restore(owned, &successors).await?;
    if let Some(slot) = pinned(state)
        && let Some(refusal) = retirement::silent_host(owned, slot).await?
    {
        return Err(refusal);
    }
    Ok(())
}

/// Condemns the masters' servers, also those that an unfinished wake-up has built.
pub(crate) fn stop(owned: &mut OwnedCluster<'_>) -> Result<(), Error> {
    let state = &mut owned.state;
    if !state.head.is_asleep() {
        for slot in Vec::from_iter(state.masters().cloned()) {
            succession::restart(state, &slot.id, slot.machine, None, owned.now_ms)?;
        }
        state.head.sleep = Some(Sleep::Asleep);
        if let Some(restore) = &mut state.head.restore {
            restore.founding = None;
        }
    }
    // No operation waits for them to boot.
    for slot in state.slots.values_mut() {
        slot.operation.clear();
    }
    Ok(())
}

/// Gives the masters new servers with the present settings, once in each operation.
pub(crate) async fn start(owned: &mut OwnedCluster<'_>, snapshot: Option<&Snapshot>) -> Result<(), Error> {
    if owned.state.head.sleep.is_none() || owned.state.head.is_wake_up() {
        return Ok(());
    }
    if has_volume(owned).await? {
        replace::selected(owned, |_, slot| slot.is_master(), None, Half::Finish).await?;
        owned.state.head.begin_waking();
        return Ok(());
    }
    let Some(snapshot) = snapshot else {
        let reason = "cannot wake: etcd's volume has been deleted, and the hibernation has no snapshot";
        return Err(Error::Refused(reason.to_owned()));
    };
    let is_first_attempt = owned.state.restoring().is_none();
    restore::begin(owned, RestoreTarget { snapshot, zone: None }).await?;
    // A single master needs no other to succeed, so it goes first wherever a failure is likely.
    let starts_together =
        is_first_attempt && owned.state.masters().count() > 1 && owned.state.masters().all(is_unchanged);
    // All workers and pods are new anyway.
    if let Some(restore) = &mut owned.state.head.restore {
        restore.has_stale_workers = false;
        restore.is_unfinished = false;
        restore.founding = starts_together.then_some(Founding::Awaited { since_ms: None });
    }
    Ok(())
}

/// Whether a master has booted with this definition before. Only then does the snapshot have its kubeadm
/// configuration, which founders do not upload.
fn is_unchanged(slot: &Slot) -> bool {
    let next = &slot.machine;
    slot.last_booted_with_image()
        .is_some_and(|last| last.kube_tag == next.kube_tag && last.definition == next.definition)
}

/// Whether etcd's volume still has the data. It is attached to nothing, so its user may have deleted it.
async fn has_volume(owned: &OwnedCluster<'_>) -> Result<bool, Error> {
    let Some(volume) = pinned(&owned.state).and_then(|slot| slot.volume.as_ref()) else { return Ok(false) };
    // An earlier attempt has given up that volume's data for a snapshot's.
    if owned.state.restoring().is_some() {
        return Ok(false);
    }
    let found =
        Collection::VOLUMES.show(&owned.session, volume, "").await.map_err(failed("etcd's volume"))?;
    Ok(found.is_some_and(|volume| volume["status"] != "deleting"))
}
