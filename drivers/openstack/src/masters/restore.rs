//! Replaces all masters with ones that start from a snapshot.
//!
//! The snapshot needs only an empty volume. So a single master, which otherwise stays with its volume, can
//! leave a dead host or zone here.

use drivers_core::{DesiredCluster, Error};
use infrastructure::{Change, Role, spec::NodeId};
use model::{cluster::skew::KubeVersion, operation::RestoreTarget};
use openstack_client::{Session, nova};

use super::{phase::Phase, remove, retirement, retirement::Successors, succession, successor};
use crate::{
    base::{
        errors::{failed, require},
        store,
    },
    definitions::zones,
    owner::OwnedCluster,
    records::{groups, head::Restore, slot::Slot, state::State},
};

/// Makes one call of the part of a restore that ends with the release of the old servers.
pub(crate) async fn begin(owned: &mut OwnedCluster<'_>, target: RestoreTarget<'_>) -> Result<(), Error> {
    let is_building =
        |slot: &Slot| matches!(Phase::of(&owned.state, slot), Phase::Preparing | Phase::SuccessorFailed);
    if owned.state.masters().any(is_building) {
        return Ok(());
    }
    if let Some(zone) = target.zone {
        require_available(&owned.session, zone).await?;
    }
    let masters = Vec::from_iter(owned.state.masters().cloned());
    let first = require(masters.first())?;
    let drops_volume = must_drop_volume(owned, first, target.zone).await?;
    let successors = define_successors(owned, &masters, target, drops_volume).await?;
    let clearance = retirement::review_restore(owned, &successors).await?;
    if clearance.overlap.is_some() && first.overlap().is_none() && owned.state.head.sleep.is_none() {
        for (id, successor) in successors {
            let Some(machine) = successor else { continue };
            succession::restart(&mut owned.state, &id, machine, clearance.overlap, owned.now_ms)?;
        }
        return Ok(());
    }

    // A master that has worked goes back to its own zone if the new one builds no server.
    let leaves_dead_zone = drops_volume && !owned.api_is_ready().await;
    let state = &mut owned.state;
    if drops_volume && let Some(volume) = state.ledger.live(&Role::DataVolume(first.id.clone())) {
        state.change(owned.now_ms, &[Change::Condemn(volume.serial)])?;
    }
    // A kubelet registers only once, so these would have no Node in the new data.
    if state.admits_workers_early() {
        state.remove_workers(|_| true);
    }
    let snapshot = target.snapshot;
    state.head.restore = Some(Restore {
        operation: state.head.operation.clone(),
        prefix: store::prefix(snapshot, snapshot.attempts),
        parts: snapshot.contents.as_ref().map_or(0, |contents| contents.parts),
        is_pending: true,
        founding: None,
        admits_workers: false,
        has_stale_workers: true,
        is_unfinished: true,
    });
    retirement::give_up(owned, successors, clearance)?;
    owned.state.head.begin_waking();
    if leaves_dead_zone {
        move_fallback(&mut owned.state, &first.id)?;
    }
    Ok(())
}

/// The API may have skipped its lookups, and Nova's refusal would come after the masters' deletion.
async fn require_available(session: &Session, zone: &str) -> Result<(), Error> {
    let available = nova::zones(session).await.map_err(failed("the availability zones"))?;
    if available.iter().any(|known| known == zone) {
        return Ok(());
    }
    Err(Error::Refused(format!("the availability zone {zone:?} is not available; no master was changed")))
}

/// Whether a single master gets a new volume, because its own is out of reach.
async fn must_drop_volume(owned: &OwnedCluster<'_>, slot: &Slot, zone: Option<&str>) -> Result<bool, Error> {
    if !owned.state.is_pinned(slot) {
        return Ok(false);
    }
    if zone.is_some() && zone != slot.machine.zone() {
        return Ok(true);
    }
    if let Some(refusal) = retirement::silent_host(owned, slot).await? {
        // If the API works, only Nova's service on that host is down, and the data need not be given up.
        return if owned.api_is_ready().await { Err(refusal) } else { Ok(true) };
    }
    let flavor = &slot.machine.node.flavor.id;
    let has_failed = |zone: &str| owned.state.avoids(zone, flavor);
    let list = zones::of(owned.desired, groups::of_masters(owned.desired)?)?;
    let can_move = zone.is_none() && list.iter().any(|zone| !has_failed(zone));
    Ok(can_move && slot.machine.zone().is_some_and(has_failed) && !owned.api_is_ready().await)
}

/// Defines a successor for each master but the surplus.
async fn define_successors(
    owned: &OwnedCluster<'_>,
    masters: &[Slot],
    target: RestoreTarget<'_>,
    drops_volume: bool,
) -> Result<Successors, Error> {
    let contents = target.snapshot.contents.as_ref();
    let stored = contents.and_then(|contents| KubeVersion::parse(&contents.kube_version));
    let volume_zones = &owned.state.require_config()?.volume_zones;
    let mut successors = Successors::from_iter(masters.iter().map(|slot| (slot.id.clone(), None)));
    for slot in masters.iter().rev().skip(remove::surplus(owned)) {
        let machine = if slot.overlap().is_some() {
            slot.machine.clone()
        } else {
            let machine = successor::draft(owned, slot, None).await?;
            let mut spread = successor::spread(owned, slot, &successors)?;
            // The user cannot drop a zone from the list before the restore has brought the API back.
            spread.avoid(&owned.state, &machine.node.flavor.id);
            match target.zone {
                Some(zone) => machine.in_zone(zone, volume_zones),
                None if drops_volume => {
                    // Nova does not tell a dead host from a dead zone.
                    spread.prefer(|zone| Some(zone) != slot.machine.zone());
                    spread.place(machine, volume_zones)
                }
                None => successor::place(&owned.state, slot, machine, spread)?,
            }
        };
        successor::check_version(&owned.session, &machine, stored).await?;
        successors.insert(slot.id.clone(), Some(machine));
    }
    Ok(successors)
}

/// Keeps a rollback in the new zone.
fn move_fallback(state: &mut State, id: &NodeId) -> Result<(), Error> {
    let volume_zones = state.require_config()?.volume_zones.clone();
    if let Some(slot) = state.slots.get_mut(id)
        && let Some(zone) = slot.machine.listed_zone()
        && let Some(former) = &mut slot.former
    {
        former.slot.machine = former.slot.machine.clone().in_zone(zone, &volume_zones);
    }
    Ok(())
}

/// Fails if a restore cannot put the masters into the zone that a user names.
pub(crate) fn check_zone(desired: &DesiredCluster, zone: &str) -> Result<(), Error> {
    // Nova reads the rest as a host, which only the driver's user might be allowed to choose.
    if zone.contains(':') {
        return Err(Error::Refused(
            "availability_zone must be the name of a zone, without colons".to_owned(),
        ));
    }
    let list = zones::of(desired, groups::of_masters(desired)?)?;
    if list.len() > 1 && groups::master_count(desired) > 1 {
        return Err(Error::Refused(
            "these masters are spread over a list of zones; restore without availability_zone, and if a zone \
             fails, retry, which avoids it"
                .to_owned(),
        ));
    }
    Ok(())
}
