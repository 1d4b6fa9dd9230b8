//! Replaces the keys of a [set](crate::records::key_sets), between the two phases of a CA rotation.
//!
//! By then each node has bound its token to a new secret, so the new keys reach only the masters. The CA
//! switches last, because no kubeconfig works from that moment until the operation ends.
//!
//! A retry starts with the first [stage](KeyStage) and with other keys, whatever stage the masters have reached.
//! So does a CA rotation that finds such a state, or keys that a restore of the members has forgotten.

use drivers_core::{DesiredCluster, Error};
use secrets::Secret;
use tokio::time::Instant;

use crate::{
    base::errors::require,
    kubernetes::{api::Api, restarts, secrets::rewrite_page},
    records::{
        key_sets::KeySets,
        keys,
        rotation::{KeyRotation, KeyStage, Rotation},
        state::State,
    },
};

/// The least time between the pods' new tokens and the end of their old ones. Kubernetes' client libraries read
/// their token once a minute.
const TOKEN_GRACE_MS: u64 = 90_000;
/// One call begins no further page of Secrets after this time.
const REWRITE: std::time::Duration = std::time::Duration::from_secs(10);

/// The result of one call.
pub(super) enum Step {
    Working,
    /// The next stage has begun, and is to be stored with this secret of the provisioner.
    NewKeys(Secret),
    Done,
}

/// Whether the masters' keys may differ from the recorded ones, so that a CA rotation must replace all.
pub(super) async fn are_in_disorder(state: &State, api: &Api<'_>) -> bool {
    let Some(master) = state.booted_masters().next() else { return false };
    state.head.has_unfinished_keys || api.has_unknown_etcd_ca(&master.name()).await
}

/// Begins the first stage.
pub(super) async fn begin(state: &mut State, desired: &DesiredCluster, now_ms: u64) -> Result<Step, Error> {
    state.head.has_unfinished_keys = true;
    enter(state, KeyStage::Accept, now_ms)?;
    keys::with_sets(desired, KeySets::add_next).await.map(Step::NewKeys)
}

fn enter(state: &mut State, stage: KeyStage, now_ms: u64) -> Result<(), Error> {
    let rotation = require(state.head.rotation.as_mut())?;
    rotation.keys = Some(KeyRotation { stage, turn: None, position: String::new() });
    rotation.phase_ms = now_ms;
    rotation.problem = None;
    if stage.takes_turns() {
        have_masters_followed(state, now_ms)?;
    }
    Ok(())
}

/// Gives the turn to the first master that has not completed the stage, if there is one.
fn have_masters_followed(state: &mut State, now_ms: u64) -> Result<bool, Error> {
    let phase = require(state.head.rotation.as_ref())?.phase();
    let behind = state.followers.values().filter(|follower| follower.followed != phase);
    let slots = behind.filter_map(|follower| state.slots.get(&follower.node));
    let next = slots.filter(|slot| slot.is_master()).map(|slot| slot.id.clone()).min();
    let rotation = require(state.head.rotation.as_mut())?;
    let keys = require(rotation.keys.as_mut())?;
    if keys.turn != next {
        keys.turn = next;
        rotation.phase_ms = now_ms;
    }
    Ok(keys.turn.is_none())
}

/// Goes on with the Secrets, and returns whether all are written. An error is noted, and the page is tried again.
async fn have_rewritten(rotation: &mut Rotation, api: &Api<'_>, now_ms: u64) -> Result<bool, Error> {
    let keys = require(rotation.keys.as_mut())?;
    let began = Instant::now();
    while began.elapsed() < REWRITE {
        match rewrite_page(api, &keys.position).await {
            Ok(Some(next)) => keys.position = next,
            Ok(None) => return Ok(true),
            Err(error) => {
                rotation.problem = Some(format!("{:.500}", error.to_string()));
                return Ok(false);
            }
        }
    }
    rotation.problem = None;
    rotation.phase_ms = now_ms;
    Ok(false)
}

/// Makes one call of the current stage. `ca` is the certificate of the cluster's new CA.
pub(super) async fn advance(state: &mut State, api: &Api<'_>, ca: &str, now_ms: u64) -> Result<Step, Error> {
    let rotation = require(state.head.rotation.clone())?;
    let stage = require(rotation.keys.as_ref())?.stage;
    let has_ended = match stage {
        KeyStage::Accept | KeyStage::Use | KeyStage::Drop => have_masters_followed(state, now_ms)?,
        KeyStage::Rewrite => have_rewritten(require(state.head.rotation.as_mut())?, api, now_ms).await?,
        KeyStage::Tokens => state.followers.values().all(|follower| follower.followed == rotation.phase()),
        KeyStage::Restart => {
            let have_restarted = restarts::advance(state, api, &rotation.operation, Some(ca), now_ms).await?;
            have_restarted && now_ms.saturating_sub(rotation.phase_ms) >= TOKEN_GRACE_MS
        }
    };
    if !has_ended {
        return Ok(Step::Working);
    }
    let (next, edit): (KeyStage, Option<fn(&mut KeySets)>) = match stage {
        KeyStage::Accept => (KeyStage::Use, Some(KeySets::promote)),
        KeyStage::Use => (KeyStage::Rewrite, None),
        KeyStage::Rewrite => (KeyStage::Tokens, None),
        KeyStage::Tokens => (KeyStage::Restart, None),
        KeyStage::Restart => (KeyStage::Drop, Some(KeySets::retire_previous)),
        KeyStage::Drop => {
            state.head.has_unfinished_keys = false;
            return Ok(Step::Done);
        }
    };
    enter(state, next, now_ms)?;
    let Some(edit) = edit else { return Ok(Step::Working) };
    let edited = keys::with_sets(api.desired, |sets| {
        edit(sets);
        Ok(())
    });
    edited.await.map(Step::NewKeys)
}
