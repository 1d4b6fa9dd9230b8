//! Defines the next server of a master: its version, its settings and its zone.

use drivers_core::Error;
use infrastructure::spec::NodeId;
use model::{cluster::skew::KubeVersion, template::TemplateSpec};
use openstack_client::{Session, glance};

use super::retirement::Successors;
use crate::{
    base::errors::failed,
    definitions::{machines, zones, zones::Spread},
    owner::OwnedCluster,
    records::{
        groups,
        slot::{Machine, Slot},
        state::State,
    },
};
/// Defines a new master with the image of `to`, or else of the masters that run. It has yet to be placed.
pub(crate) async fn define(
    owned: &OwnedCluster<'_>,
    to: Option<&TemplateSpec>,
    replaced: Option<&NodeId>,
) -> Result<Machine, Error> {
    let OwnedCluster { session, desired, state, .. } = owned;
    let config = state.require_config()?;
    let group = groups::of_masters(desired)?;
    let recorded_image = groups::image_of(desired, group);
    let mut machine = match (to, state.newest_master()) {
        (Some(to), _) => machines::machine(session, config, &[], desired, group, &to.image_id).await?,
        // After an unfinished upgrade, etcd's data may be newer than the group's image. A hibernated cluster
        // has no such upgrade, but may have got a newer image.
        (None, Some(newest)) if newest.image != recorded_image && state.head.sleep.is_none() => {
            let machine = machines::machine(session, config, &[], desired, group, &newest.image).await?;
            Machine { kube_tag: newest.kube_tag.clone(), ..machine }
        }
        (None, _) => machines::machine(session, config, &[], desired, group, recorded_image).await?,
    };
    // It turns on nothing that a node which stays could not follow.
    if let Some(own) = &mut machine.control_plane {
        let is_replaced = |slot: &Slot| Some(&slot.id) == replaced;
        own.encrypts &= state.without_secrets_key().all(is_replaced);
        own.verifies_kubelets &= state.with_unsigned_kubelet().all(is_replaced);
    }
    Ok(machine)
}

/// Defines the successor of `slot`, which has yet to be placed.
pub(super) async fn draft(
    owned: &OwnedCluster<'_>,
    slot: &Slot,
    to: Option<&TemplateSpec>,
) -> Result<Machine, Error> {
    let mut machine = match define(owned, to, Some(&slot.id)).await {
        Err(Error::Refused(reason)) => {
            return Err(Error::Refused(format!("cannot replace a master: {reason}")));
        }
        machine => machine?,
    };
    machine.node.name.clone_from(&slot.machine.node.name);
    Ok(machine)
}

/// Counts the masters in each zone without `slot`. The successors that are `defined` count in place of their
/// predecessors.
pub(crate) fn spread(owned: &OwnedCluster<'_>, slot: &Slot, defined: &Successors) -> Result<Spread, Error> {
    let list = zones::of(owned.desired, groups::of_masters(owned.desired)?)?;
    let machines = owned.state.masters().map(|master| match defined.get(&master.id) {
        Some(Some(successor)) => successor,
        _ => &master.machine,
    });
    let mut spread = Spread::new(&list, machines);
    spread.vacate(&slot.machine);
    Ok(spread)
}

/// Chooses the zone of a successor. That of a single master stays with etcd's volume.
pub(crate) fn place(
    state: &State,
    slot: &Slot,
    machine: Machine,
    mut spread: Spread,
) -> Result<Machine, Error> {
    let volume_zones = &state.require_config()?.volume_zones;
    let mut machine = match slot.machine.zone() {
        _ if !state.is_pinned(slot) => spread.place(machine, volume_zones),
        Some(zone) if machine.is_spread || slot.machine.is_spread => machine.in_zone(zone, volume_zones),
        // The label availability_zone, or the cloud, puts it where it was.
        _ => machine,
    };
    if state.is_permanent(slot) {
        machine.node.data_volume.clone_from(&slot.machine.node.data_volume);
    }
    Ok(machine)
}

async fn version(session: &Session, machine: &Machine) -> Result<Option<KubeVersion>, Error> {
    let images = glance::images(session, &machine.node.image).await.map_err(failed("the image"))?;
    let of_image = images.first().and_then(|image| image.kube_version.as_deref());
    Ok(KubeVersion::parse(of_image.unwrap_or(&machine.kube_tag)))
}

/// Fails if a new master could not read data of the version `stored`.
pub(super) async fn check_version(
    session: &Session,
    machine: &Machine,
    stored: Option<KubeVersion>,
) -> Result<(), Error> {
    match (version(session, machine).await?, stored) {
        (Some(new), Some(stored)) if new.minors_ahead_of(stored).is_none() => Err(Error::Refused(format!(
            "a master with Kubernetes {new} cannot read data of {stored}; complete the unfinished upgrade"
        ))),
        _ => Ok(()),
    }
}

/// Fails if the successor of `slot` is older than every master that stays. etcd adopts the version of its
/// oldest member as soon as the predecessor has left.
pub(super) async fn check_downgrade(
    owned: &OwnedCluster<'_>,
    slot: &Slot,
    machine: &Machine,
) -> Result<(), Error> {
    let state = &owned.state;
    // A single master's data stays, on its volume.
    let writers = state.masters().filter(|other| other.id != slot.id || state.is_permanent(slot));
    let mut versions = Vec::new();
    for other in Vec::from_iter(writers.filter_map(Slot::last_booted)) {
        if other.machine.node.image == machine.node.image {
            return Ok(());
        }
        versions.push(version(&owned.session, &other.machine).await?);
    }
    let oldest = versions.into_iter().min().flatten();
    check_version(&owned.session, machine, oldest).await
}
