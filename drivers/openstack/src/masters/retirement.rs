//! The one way in which the servers of masters are given up: past the rule, and past the
//! [gate](infrastructure::gate).

use std::{collections::BTreeMap, time::Duration};

use drivers_core::Error;
use infrastructure::{
    gate::{Clearance, Objection, Retirement},
    spec::NodeId,
};
use model::cluster::{
    adoption::Need,
    quorum::{MasterStep, Membership},
};
use openstack_client::nova;

use super::{membership, succession};
use crate::{
    base::{
        errors::{failed, require},
        stage,
        text::summary,
    },
    owner::OwnedCluster,
    records::slot::{Machine, Slot},
};
/// The pause after an objection that may end by itself.
const RETRY: Duration = Duration::from_secs(5);

/// The masters whose servers go, each with its next definition unless it is removed.
pub(crate) type Successors = BTreeMap<NodeId, Option<Machine>>;

/// Returns the error for an objection that may end by itself.
pub(super) fn not_yet(reason: String) -> Error {
    Error::Busy { reason, retry_after: RETRY }
}

/// Asks whether these masters may go one by one, while the others keep etcd running.
pub(super) async fn review(
    owned: &OwnedCluster<'_>,
    successors: &Successors,
    membership: &Membership,
) -> Result<Clearance, Error> {
    let state = &owned.state;
    let mut leaving = Vec::new();
    for (id, successor) in successors {
        let slot = require(state.slots.get(id))?;
        // One without a claim would not follow that rotation.
        if slot.claim.is_some() {
            require_known_keys(owned, slot, successor.is_some()).await?;
        }
        // Otherwise etcd has no members, or the successor of a single master takes over its member.
        if !state.lacks_etcd() && !state.is_permanent(slot) {
            leaving.push((slot.name(), successor.is_some()));
        }
    }
    let mut steps = Vec::new();
    for (name, has_successor) in &leaving {
        steps.push(if *has_successor { MasterStep::Replace(name) } else { MasterStep::Remove(name) });
    }
    ask(owned, successors, membership, &steps).await
}

/// Fails if a master has keys of a rotation that the members' backup lacked, and that the successor of
/// `leaving` would need.
async fn require_known_keys(
    owned: &OwnedCluster<'_>,
    leaving: &Slot,
    has_successor: bool,
) -> Result<(), Error> {
    let state = &owned.state;
    // Only such a rotation lets the members reach several masters again, so other replacements need not ask.
    let is_readmitted = state.head.rotation.as_ref().is_some_and(|rotation| !rotation.masters_have_key);
    let mut witnesses = Vec::new();
    if state.is_permanent(leaving) {
        witnesses.push(leaving);
    }
    if has_successor && is_readmitted {
        witnesses.extend(state.booted_masters().filter(|other| other.id != leaving.id));
    }
    for witness in witnesses {
        if !owned.has_unknown_keys(witness).await {
            continue;
        }
        let explanation = if witness.id == leaving.id {
            "it has newer keys than the records, and its successor might not read the Secrets; rotate the CA \
             again first"
        } else {
            "the masters have newer keys than the records, and would reject its successor; rotate the CA \
             again first or, if a master is lost, restore a snapshot"
        };
        return Err(Error::Refused(format!("cannot delete the server of {}: {explanation}", leaving.name())));
    }
    Ok(())
}

/// Asks whether all masters may go together, with etcd's data.
pub(super) async fn review_restore(
    owned: &OwnedCluster<'_>,
    successors: &Successors,
) -> Result<Clearance, Error> {
    ask(owned, successors, &membership::of(&owned.state, &[]), &[]).await
}

async fn ask(
    owned: &OwnedCluster<'_>,
    successors: &Successors,
    membership: &Membership,
    steps: &[MasterStep<'_>],
) -> Result<Clearance, Error> {
    if !stage::permits(owned.desired, Need::Whole) {
        return Err(Error::Refused(
            "the masters of an adopted cluster cannot change before the commit".to_owned(),
        ));
    }
    let state = &owned.state;
    let leaving = Vec::from_iter(successors.keys().cloned());
    let names = summary(leaving.iter().filter_map(|id| state.slots.get(id)).map(Slot::name), ", ");
    membership.judge_all(steps).map_err(|objection| membership::refusal(&names, &objection))?;

    let before = state.clone().serving();
    let mut after = state.clone();
    for (id, successor) in successors {
        match successor {
            Some(machine) => require(after.slots.get_mut(id))?.machine = machine.clone(),
            None => after.remove_master(id),
        }
    }
    let retirement = Retirement {
        before: &owned.spec_of(&before)?,
        after: &owned.spec_of(&after)?,
        leaving: &leaving,
        membership,
        steps,
        has_served: before.booted_masters().any(|slot| leaving.contains(&slot.id)),
    };
    // The masters of a hibernated cluster have no servers.
    let action = if state.head.is_asleep() { "start" } else { "delete the server of" };
    match owned.reconciler().review(retirement, &state.ledger).await {
        Ok(clearance) => Ok(clearance),
        Err(Objection::Transient(reason)) => Err(not_yet(format!("cannot {action} {names} yet: {reason}"))),
        Err(Objection::Final(reason)) => Err(Error::Refused(format!("cannot {action} {names}: {reason}"))),
    }
}

/// Condemns the servers for which the gate has issued `clearance`.
pub(super) fn give_up(
    owned: &mut OwnedCluster<'_>,
    successors: Successors,
    clearance: Clearance,
) -> Result<(), Error> {
    let state = &mut owned.state;
    // Removals come first, because the number of masters decides what a successor takes over.
    for (id, _) in successors.iter().filter(|(_, successor)| successor.is_none()) {
        state.remove_master(id);
    }
    for (id, successor) in successors {
        let Some(machine) = successor else { continue };
        let is_built = state.slots.get(&id).is_some_and(|slot| slot.overlap().is_some());
        if is_built {
            succession::release(state, &id, owned.now_ms)?;
        }
        // A successor that shares a host has shown that it can be built. Another can get the host that
        // becomes free.
        if !is_built || clearance.is_crowded {
            succession::restart(state, &id, machine, None, owned.now_ms)?;
        }
    }
    Ok(())
}

/// Returns a refusal if a single master's guest may keep writing to etcd's volume after Nova has dropped its
/// server, because its host does not respond.
pub(super) async fn silent_host(owned: &OwnedCluster<'_>, slot: &Slot) -> Result<Option<Error>, Error> {
    let Some(server) = &slot.server else { return Ok(None) };
    if !owned.state.is_pinned(slot) {
        return Ok(None);
    }
    let is_silent =
        nova::host_is_silent(&owned.session, server).await.map_err(failed("the master's console log"))?;
    Ok(is_silent.then(|| {
        Error::State(format!(
            "cannot delete the server of {}: the host of the server {server} does not respond, so its successor could not \
             get etcd's volume safely; have an operator start that host, or evacuate it",
            slot.name()
        ))
    }))
}
