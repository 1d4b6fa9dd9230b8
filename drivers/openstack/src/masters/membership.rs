//! Finds etcd's members for [the rule](model::cluster::quorum), and expels the dead ones.
//!
//! An expulsion cannot be undone, so it comes as late as possible: only when a successor runs, and has waited
//! a minute for the dead master to return. A zone that builds no server thus costs no further master.

use drivers_core::Error;
use drivers_engines::kubernetes::etcd;
use drivers_engines::kubernetes::etcd::AlarmKind;
use futures::future::join_all;
use infrastructure::Role;
use model::cluster::{
    master,
    master::MIN_MASTERS,
    quorum::{MasterStep, Member, Membership, Objection},
};

use super::{phase::Phase, retirement, succession};
use crate::{
    owner::OwnedCluster,
    records::{
        slot::{Boot, Slot},
        state::State,
    },
};

/// The time for which a successor that runs waits for a dead master.
const PATIENCE_MS: u64 = 60_000;

/// Whether etcd could keep its quorum with a dead member beside the one that leaves.
pub(super) fn may_have_several_dead(state: &State) -> bool {
    !state.lacks_etcd() && state.masters().count() > MIN_MASTERS as usize
}

/// Returns the masters that have booted. Those that `down` does not name count as up.
pub(crate) fn of(state: &State, down: &[String]) -> Membership {
    let booted = state.masters().map(Slot::serving).filter(|slot| slot.boot == Boot::Up);
    let member = |slot: &Slot| Member { name: slot.name(), is_up: !down.contains(&slot.name()) };
    Membership { members: booted.map(member).collect(), removes_dead: true }
}

/// Names the masters whose Node is not ready, or whose etcd has failed.
///
/// With up to three masters it names none, and makes no call. The conductor has seen the API work, and a
/// second dead master would have stopped it.
pub(super) async fn find_down(owned: &OwnedCluster<'_>) -> Result<Vec<String>, Error> {
    if !may_have_several_dead(&owned.state) {
        return Ok(Vec::new());
    }
    let observe = async {
        let api = owned.api().await?;
        let nodes = api.nodes().await?;
        let is_ready = |name: &String| nodes.iter().any(|node| node.name == *name && node.is_ready);
        let (ready, mut down): (Vec<_>, Vec<_>) = owned.state.masters().map(Slot::name).partition(is_ready);
        down.extend(etcd::failed_among(&api.client, ready).await?);
        Ok(down)
    };
    Box::pin(observe)
        .await
        .map_err(|error: Error| retirement::not_yet(format!("cannot tell which masters work: {error}")))
}

/// Fails if a new server for this master could not get the cluster's state, as far as the records tell.
pub(crate) fn check_replaceable(state: &State, slot: &Slot) -> Result<(), Error> {
    let is_safe = if state.lacks_etcd() {
        true
    } else if state.is_permanent(slot) {
        // A server that has not booted has no state to lose.
        slot.volume.is_some() || slot.boot != Boot::Up
    } else {
        of(state, &[]).judge(MasterStep::Replace(&slot.name())).is_ok()
    };
    if is_safe {
        return Ok(());
    }
    Err(Error::Refused(format!(
        "cannot replace the server of {} without losing the cluster's state: that needs {MIN_MASTERS} \
         masters that have booted, or one with a volume for etcd",
        slot.name()
    )))
}

/// Turns the rule's objection to giving up `names` into an error.
pub(super) fn refusal(names: &str, objection: &Objection) -> Error {
    match objection {
        Objection::TooFew => Error::Refused(format!("cannot remove {names}: no other master has booted")),
        // The conductor has just seen that the others suffice, so one has failed this moment.
        _ => retirement::not_yet(format!(
            "cannot delete the server of {names} yet: {}",
            master::describe(objection)
        )),
    }
}

/// Removes a master from etcd while its server may still run.
pub(super) async fn leave_etcd(
    owned: &OwnedCluster<'_>,
    slot: &Slot,
    membership: &Membership,
) -> Result<(), Error> {
    let name = slot.name();
    let peer = membership.members.iter().find(|member| member.is_up && member.name != name);
    let peer = peer.ok_or_else(|| refusal(&name, &Objection::TooFew))?;
    let api = owned.api().await?;
    // etcd lets a working member go only after the dead ones.
    api.remove_etcd_members(&peer.name, &Vec::from_iter(owned.state.stale_members())).await?;
    api.remove_etcd_members(&peer.name, slot.serving().addresses.fixed.as_slice()).await?;
    if owned.state.head.etcd_blockers.contains(&name) {
        // An alarm outlives the member that has raised it. The others are known to have room.
        let alarms = api.etcd_alarms(&peer.name).await?;
        for alarm in alarms.iter().filter(|alarm| alarm.kind == AlarmKind::NoSpace) {
            api.clear_etcd_alarm(&peer.name, alarm).await?;
        }
    }
    Ok(())
}

/// Lets the successors that run and are [`Phase::AwaitingExpulsions`] join, and expels the masters that would
/// keep them out. The caller saves both in one commit, before any script names those masters.
///
/// # Errors
/// [`Error::Busy`] with the reason why a successor has to wait.
pub(crate) async fn admit_successors(owned: &mut OwnedCluster<'_>) -> Result<(), Error> {
    let is_due = |slot: &&Slot| {
        Phase::of(&owned.state, slot) == Phase::AwaitingExpulsions && successor_runs(&owned.state, slot)
    };
    let due = Vec::from_iter(owned.state.masters().filter(is_due).cloned());
    for successor in due {
        let down = find_down(owned).await?;
        let in_the_way = dead_members(&owned.state, &successor, &down)?;
        let waited_ms = owned.now_ms.saturating_sub(successor.running_ms.unwrap_or_default());
        if waited_ms < PATIENCE_MS {
            let suspect = match in_the_way.first() {
                Some(dead) => Some(dead.name()),
                None => find_silent(owned).await?,
            };
            if let Some(suspect) = suspect {
                return Err(retirement::not_yet(format!(
                    "{suspect} is down, and leaves etcd unless it returns within a minute, so that {} \
                     can join",
                    successor.name()
                )));
            }
        }
        for dead in in_the_way {
            tracing::warn!(cluster = %owned.uuid, master = dead.name(), "expelling a dead master from etcd");
            succession::expel(&mut owned.state, &dead.id);
        }
        if let Some(former) = owned.state.slots.get_mut(&successor.id).and_then(|slot| slot.former.as_mut()) {
            former.awaits_expulsions = false;
        }
    }
    Ok(())
}

/// Until the next commit, a slot still describes the server that this call has given up.
fn successor_runs(state: &State, slot: &Slot) -> bool {
    let server = state.ledger.live(&Role::Server(slot.id.clone()));
    slot.running_ms.is_some() && server.is_some_and(|server| server.id == slot.server)
}

/// Names a master whose etcd does not respond, which Kubernetes notices only within [`PATIENCE_MS`].
///
/// That is a reason to wait, but not to expel it: the call also needs its kubelet.
async fn find_silent(owned: &OwnedCluster<'_>) -> Result<Option<String>, Error> {
    let api = owned.api().await?;
    let probe = async |name: String| api.etcd_members(name.clone()).await.is_err().then_some(name);
    let probes = Vec::from_iter(owned.state.booted_masters().map(Slot::name)).into_iter().map(probe);
    Ok(join_all(probes).await.into_iter().flatten().next())
}

/// Returns the masters that must leave etcd before `successor` joins.
fn dead_members(state: &State, successor: &Slot, down: &[String]) -> Result<Vec<Slot>, Error> {
    let name = successor.name();
    let dead = of(state, down).judge(MasterStep::Replace(&name));
    let dead = dead.map_err(|objection| {
        retirement::not_yet(format!("{name} cannot join yet: {}", master::describe(&objection)))
    })?;
    let must_leave = |slot: &&Slot| match Phase::of(state, slot) {
        Phase::Serving => dead.contains(&slot.name()),
        // The rule does not count it, but it may have joined etcd before its boot failed.
        Phase::Failed => slot.server.is_some() && down.contains(&slot.name()),
        _ => false,
    };
    Ok(state.masters().filter(must_leave).cloned().collect())
}
