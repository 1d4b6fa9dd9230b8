//! Gives masters new servers. The head of [`super`] has the steps.

use drivers_core::Error;
use model::{cluster::quorum::Membership, template::TemplateSpec};

use super::{membership, phase::Phase, retirement, retirement::Successors, succession, successor};
use crate::{
    owner::OwnedCluster,
    records::{
        slot::{Machine, Slot},
        state::State,
    },
};
/// The two halves of a replacement. The conductor drains the master between them.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Half {
    Prepare,
    Finish,
}

/// Takes the selected masters through one half. `to` is the target of an upgrade.
///
/// Returns whether the call must be repeated, because a successor is not prepared yet.
pub(crate) async fn selected(
    owned: &mut OwnedCluster<'_>,
    selects: impl Fn(&State, &Slot) -> bool,
    to: Option<&TemplateSpec>,
    half: Half,
) -> Result<bool, Error> {
    let state = &owned.state;
    let masters = Vec::from_iter(state.masters().filter(|slot| selects(state, slot.serving())).cloned());
    let mut is_incomplete = false;
    for slot in masters {
        match (Phase::of(&owned.state, &slot), half) {
            // The passes build it, and the operation's verdict reports its failure.
            (Phase::Preparing | Phase::Prepared | Phase::SuccessorFailed, Half::Prepare) => {}
            (Phase::Preparing | Phase::SuccessorFailed, Half::Finish) => is_incomplete = true,
            (Phase::Prepared, Half::Finish) => {
                membership::check_replaceable(&owned.state, slot.serving())?;
                advance(owned, &slot, slot.machine.clone(), half).await?;
            }
            (
                Phase::Starting
                | Phase::Serving
                | Phase::AwaitingExpulsions
                | Phase::Joining
                | Phase::Failed
                | Phase::Expelled,
                _,
            ) => {
                membership::check_replaceable(&owned.state, &slot)?;
                let machine = successor::draft(owned, &slot, to).await?;
                let spread = successor::spread(owned, &slot, &Successors::new())?;
                let machine = successor::place(&owned.state, &slot, machine, spread)?;
                advance(owned, &slot, machine, half).await?;
            }
        }
    }
    Ok(is_incomplete)
}

/// Makes all checks, and then the commit of this half. `Half::Finish` repeats the checks, because the drain
/// before it can take long.
async fn advance(
    owned: &mut OwnedCluster<'_>,
    slot: &Slot,
    machine: Machine,
    half: Half,
) -> Result<(), Error> {
    if !owned.state.head.initialized {
        // No master has booted, so there is nothing to lose.
        return succession::restart(&mut owned.state, &slot.id, machine, None, owned.now_ms);
    }
    successor::check_downgrade(owned, slot, &machine).await?;
    let down = membership::find_down(owned).await?;
    let members = membership::of(&owned.state, &down);
    let successors = Successors::from([(slot.id.clone(), Some(machine.clone()))]);
    let clearance = retirement::review(owned, &successors, &members).await?;
    if let Some(refusal) = retirement::silent_host(owned, slot).await? {
        return Err(refusal);
    }
    match half {
        // Nothing of the successor fits beside the master, so all is left to the second half.
        Half::Prepare if clearance.overlap.is_none() => Ok(()),
        Half::Prepare => {
            succession::restart(&mut owned.state, &slot.id, machine, clearance.overlap, owned.now_ms)
        }
        Half::Finish => {
            if must_leave_first(&owned.state, slot, &members) {
                membership::leave_etcd(owned, slot, &members).await?;
            }
            retirement::give_up(owned, successors, clearance)
        }
    }
}

/// Whether etcd may have more members than the rule has counted, so that it could stop with this server,
/// or this member keeps it full.
fn must_leave_first(state: &State, slot: &Slot, members: &Membership) -> bool {
    let peers = members.members.iter().filter(|member| member.name != slot.name()).count();
    match peers {
        0 => false,
        // Its successor needs writes, and it would raise the alarm again until its server has gone.
        _ if state.head.etcd_blockers.contains(&slot.name()) => true,
        // A master that has failed late in its boot may be the second of two members.
        1 => true,
        // Members without a server raise the quorum.
        _ => !state.head.stale_members.is_empty(),
    }
}
