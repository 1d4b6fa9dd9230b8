//! Reports on a cluster whose adoption is not committed, and hands one back to Cluster API.

use drivers_core::{DesiredCluster, Error, provision::Condition};
use infrastructure::{Entry, Role};
use model::cluster::{
    adoption::{Need, Stage},
    finding::Code,
    obstacle::{Obstacle, Reach},
    resync::Findings,
};

use super::stack;
use crate::{
    base::{settings::Settings, stage, text::summary},
    kubernetes::{api::Api, control},
    owner::OwnedCluster,
    records::{rows, slot::Slot, state::State},
};

pub(crate) async fn obstacles(settings: &Settings, desired: &DesiredCluster) -> Result<Vec<Obstacle>, Error> {
    if desired.adoption.is_none() {
        return Ok(Vec::new());
    }
    let state = rows::read(desired).await?;
    let mut obstacles = Vec::new();
    if let Some(reason) = control::conflict(settings, desired, &state).await? {
        obstacles.push(Obstacle { reason, ..Obstacle::default() });
    }
    // This stops only a commit, because a held cluster accepts no other change.
    if stage::of(desired) == Some(Stage::Held)
        && state.config.is_some()
        && control::has_other_owner(&Api::new(settings, desired, &state).await?).await?
    {
        let reason = "Cluster API still works on it".to_owned();
        let code = Some(Code::AdoptionConflict.word().to_owned());
        obstacles.push(Obstacle { reason, code, ..Obstacle::default() });
    }
    let inherited = state.slots.values().filter(|slot| slot.serving().machine.is_inherited);
    let names = summary(inherited.map(Slot::name), ", ");
    if !names.is_empty() {
        let remedy = "first upgrade the cluster to another image";
        let reason = format!("nodes of Cluster API cannot follow a CA rotation ({names}); {remedy}");
        obstacles.push(Obstacle { reason, reach: Reach::AllNodes.into(), ..Obstacle::default() });
    }
    Ok(obstacles)
}

/// Adds the adoption to a cluster's health. `is_poll` permits a call to the cluster.
pub(crate) async fn add_condition(
    settings: &Settings,
    desired: &DesiredCluster,
    is_poll: bool,
    condition: &mut Condition,
) -> Result<(), Error> {
    let Some(stage) = stage::of(desired).filter(|stage| *stage != Stage::Committed) else { return Ok(()) };
    let of_masters = if stage.permits(Need::Workers) { ", and no master is healed or renewed" } else { "" };
    condition.findings.insert("warning.adoption".to_owned(), format!("{}{of_masters}", stage.limits()));
    if !stage.permits(Need::Workers) {
        condition.is_frozen = true;
        condition.is_due = false;
    } else if is_poll {
        let state = rows::read(desired).await?;
        match control::conflict(settings, desired, &state).await {
            Ok(None) => {}
            Ok(Some(reason)) => {
                condition.is_frozen = true;
                condition.findings.insert("adoption".to_owned(), reason);
            }
            // The poll itself reports an API that does not respond.
            Err(_) => condition.is_frozen = true,
        }
    }
    Ok(())
}

/// Describes each change that the owner would make to a held cluster as soon as it may.
pub(crate) async fn first_plan(owned: OwnedCluster<'_>) -> Result<Findings, Error> {
    let adopted_stack = owned.state.head.origin.as_ref().and_then(|origin| origin.stack.as_ref());
    let notes = if let Some(adopted_stack) = adopted_stack {
        stack::missing(&owned.session, adopted_stack).await?
    } else {
        owned.api().await?.check_readiness().await?;
        let spec = owned.spec_of(&owned.state)?;
        // The adopted entries were recorded at time 0, and a missing resource counts only after some seconds.
        let now_ms = u64::MAX;
        owned.reconciler().differences(&spec, &owned.state.ledger, now_ms).await
    };
    Ok(Findings { epoch: owned.epoch, notes, ..Findings::default() })
}

/// Drops all records but those of the workers that were added here. A shared resource that was created again
/// here stays too, because the cluster runs on it.
pub(crate) fn hand_back(state: &mut State) {
    let Some(origin) = state.head.origin.take() else { return };
    let is_of_added_worker = |role: &Role| match role.node() {
        Some(node) => state.slots.get(node).is_none_or(|slot| !slot.machine.is_inherited),
        None => matches!(role, Role::ServerGroup(_)),
    };
    let goes_back =
        |entry: &Entry| entry.serial < origin.first_own_serial || !is_of_added_worker(&entry.role);
    state.ledger = state.ledger.without(goes_back);
    state.config = None;
    state.head.initialized = false;
    state.head.audit = None;
    state.slots.clear();
}
