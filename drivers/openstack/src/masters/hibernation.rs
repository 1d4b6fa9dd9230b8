//! Gives up all masters without successors, and later starts those.
//!
//! A single master with a volume for etcd wakes from that volume. All others wake from a snapshot, which
//! several masters [restore together](crate::records::founding) if they can.

use drivers_cloud::kubeadm;
use drivers_core::Error;
use infrastructure::Role;
use model::{cluster_secrets::Purpose, operation::RestoreTarget, snapshot::Snapshot};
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

/// A CA that expires within this time may do so during the wake-up.
const CA_MARGIN_MS: u64 = 3_600_000;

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
    let admits_workers = starts_together && can_admit_workers(owned).await?;
    // All workers and pods are new anyway.
    if let Some(restore) = &mut owned.state.head.restore {
        restore.has_stale_workers = false;
        restore.is_unfinished = false;
        restore.founding = starts_together.then_some(Founding::Awaited { since_ms: None });
        restore.admits_workers = admits_workers;
    }
    Ok(())
}

/// Whether new workers can join as soon as the API responds, before any master has finished its boot.
async fn can_admit_workers(owned: &OwnedCluster<'_>) -> Result<bool, Error> {
    let OwnedCluster { desired, state, .. } = owned;
    // The masters of an unfinished hibernation may still respond.
    let has_old_servers =
        state.ledger.entries().any(|entry| entry.is_leaving() && matches!(entry.role, Role::Server(_)));
    // The labels of an adopted cluster need not tell its pod range.
    if has_old_servers || state.head.origin.is_some() {
        return Ok(false);
    }
    // kubeadm takes the CA from the cluster, where a master publishes a renewed one only late in its boot.
    let authority = desired.authorities.in_use().open(Purpose::Cluster).await?;
    if authority.has_expired(desired.ledger.store()?.wall_ms().saturating_add(CA_MARGIN_MS)) {
        return Ok(false);
    }
    // The former workers' Nodes still hold their parts of that range, and each master needs a new one.
    let needed = u32::try_from(groups::total_size(desired).saturating_mul(2)).unwrap_or(u32::MAX);
    let ranges = kubeadm::ranges(&desired.spec.labels, desired.template.network_driver.as_deref());
    Ok(ranges.is_ok_and(|ranges| ranges.check_capacity(needed).is_ok()))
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
