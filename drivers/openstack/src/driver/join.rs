//! Responds to booting nodes: redeems their tokens, and records their reports.
//!
//! A token belongs to one server. Its first use binds it to a secret of the node, so that node can repeat a
//! request and no other can make one. The binding is committed before the script is sent, and so is every
//! repetition: a revoked token fails that write.
//!
//! A request with a reason and no result is a heartbeat, which names the step that the boot is waiting for.

use std::time::Duration;

use drivers_core::{DesiredCluster, Error};
use infrastructure::{gate::Overlap, spec::NodeId};
use model::{
    cluster::{skew, skew::KubeVersion},
    command::RowChange,
    ledger::TOKEN_PREFIX,
    peer::join::{JoinOutcome, JoinRequest, JoinResponse},
};

use super::OpenStack;
use crate::{
    base::settings::Settings,
    boot::{rehearsal, script, script::Image},
    masters::{phase, phase::Phase},
    records::{
        head::Restore,
        rows,
        rows::{CONFIG, HEAD},
        slot::{Boot, MASTERS, Slot},
        state::State,
        token::{Credential, Heartbeat, MAX_WRITES, TOKEN_LIFETIME, Token},
    },
    rotation,
    snapshots::snapshot,
};

/// The time within which a token must be redeemed. A bare-metal server can take an hour to build.
const UNCLAIMED: Duration = Duration::from_secs(2 * 3600);
/// The least time between two recorded heartbeats. A node sends one per minute.
const HEARTBEAT_MS: u64 = 50_000;

pub(crate) async fn respond(
    driver: &OpenStack,
    epoch: u64,
    desired: &DesiredCluster,
    request: &JoinRequest,
) -> Result<JoinResponse, Error> {
    let store = desired.ledger.store()?;
    let name = format!("{TOKEN_PREFIX}{}", request.token);
    let Some(row) = store.rows(desired.id, &name).await?.into_iter().find(|row| row.name == name) else {
        return Ok(JoinOutcome::Denied.into());
    };
    let token = match rows::decode(&row)? {
        Credential::Boot(token) => token,
        Credential::Rotation(follower) => {
            return rotation::nodes::respond(driver.settings(), epoch, desired, request, row, follower).await;
        }
    };
    if !admits(&token, request, store.now_ms()) {
        return Ok(JoinOutcome::Denied.into());
    }
    let state = read_for(desired, &token.node).await?;
    let Some(slot) = state.slots.get(&token.node) else { return Ok(JoinOutcome::Denied.into()) };
    if let Some(part) = request.part {
        if token.claim.is_none() || !slot.is_master() {
            return Ok(JoinOutcome::Denied.into());
        }
        return send_part(driver, desired, state.restore_for(slot), &request.token, part).await;
    }

    let (reported, response) = handle(driver.settings(), desired, &state, slot, &token, request).await?;
    let boot = reported.unwrap_or_else(|| token.boot.clone());
    let now_ms = store.now_ms();
    let has_rehearsed = token.has_rehearsed || (is_heartbeat(request) && request.reason == rehearsal::ENDED);
    let is_change = token.claim.is_none()
        || boot != token.boot
        || has_rehearsed != token.has_rehearsed
        || response.outcome() == JoinOutcome::Script;
    if is_change && token.writes >= MAX_WRITES && boot != Boot::Up {
        return Ok(JoinOutcome::Denied.into());
    }
    let is_awaited = boot == Boot::Waiting && slot.boot == Boot::Waiting;
    let was_heard =
        token.heartbeat.as_ref().is_some_and(|last| now_ms.saturating_sub(last.at_ms) < HEARTBEAT_MS);
    if is_change || (is_awaited && !was_heard) {
        // The nodes of a large group usually fail alike, and their logs would swell the ledger.
        let keeps_log = request.succeeded == Some(false) && state.head.failed_boot.is_none();
        let token = Token {
            has_rehearsed,
            log: if keeps_log { request.log.clone() } else { token.log },
            claim: Some(request.claim.clone()),
            boot,
            writes: token.writes.saturating_add(is_change.into()),
            heartbeat: is_awaited.then(|| Heartbeat { at_ms: now_ms, step: request.reason.clone() }),
            ..token
        };
        let change =
            RowChange { name, expected_revision: Some(row.revision), value: Some(rows::encode(&token)?) };
        store.write(desired.id, epoch, vec![change], None).await?;
    }
    Ok(response)
}

/// Reads only the rows that one node's script needs, because a thousand nodes may boot at once.
async fn read_for(desired: &DesiredCluster, node: &NodeId) -> Result<State, Error> {
    let store = desired.ledger.store()?;
    let mut found = Vec::new();
    for prefix in [HEAD, CONFIG, &rows::slot_row(MASTERS, ""), &rows::slot_row(&node.group, node.index)] {
        found.extend(store.rows(desired.id, prefix).await?);
    }
    State::decode(&found)
}

/// Returns the result of the boot, if the request decides it, and the response.
async fn handle(
    settings: &Settings,
    desired: &DesiredCluster,
    state: &State,
    slot: &Slot,
    token: &Token,
    request: &JoinRequest,
) -> Result<(Option<Boot>, JoinResponse), Error> {
    let noted = JoinResponse::from(JoinOutcome::Noted);
    match request.succeeded {
        Some(true) => return Ok((Some(Boot::Up), noted)),
        Some(false) => {
            let reason = request.reason.trim_start_matches(&format!("{}: ", slot.name()));
            return Ok((Some(Boot::Failed(reason.to_owned())), noted));
        }
        None if is_heartbeat(request) => return Ok((None, noted)),
        None => {}
    }
    let version = match version(slot, &request.kubeadm_version) {
        Ok(version) => version,
        Err(reason) => {
            let response = JoinResponse { text: reason.clone(), ..JoinOutcome::Unfit.into() };
            return Ok((Some(Boot::Failed(reason)), response));
        }
    };
    let image = Image { version: &version, systemd_cgroups: request.systemd_cgroups };
    let text = if is_due(state, slot) {
        script::render(settings, desired, state, slot, image).await?
    } else if must_rehearse(state, slot, token) {
        rehearsal::render(settings, desired, state, slot, image).await?
    } else {
        return Ok((None, noted));
    };
    Ok((None, JoinResponse { text, ..JoinOutcome::Script.into() }))
}

/// Sends a master one part of the snapshot that is being restored.
async fn send_part(
    driver: &OpenStack,
    desired: &DesiredCluster,
    restore: Option<&Restore>,
    token: &str,
    part: u32,
) -> Result<JoinResponse, Error> {
    let restore = restore.filter(|restore| part < restore.parts);
    let Some((restore, objects)) = restore.zip(driver.objects.as_ref()) else {
        return Ok(JoinOutcome::Denied.into());
    };
    let read = snapshot::read(objects, desired, &restore.prefix, part);
    match driver.downloads.run(token, restore.parts, read).await {
        Ok(data) => Ok(JoinResponse { data: data.bytes().to_vec(), ..JoinOutcome::Part.into() }),
        Err(Error::Refused(text)) => Ok(JoinResponse { text, ..JoinOutcome::Unfit.into() }),
        Err(error) => Err(error),
    }
}

fn is_heartbeat(request: &JoinRequest) -> bool {
    request.succeeded.is_none() && !request.reason.is_empty()
}

fn admits(token: &Token, request: &JoinRequest, now_ms: u64) -> bool {
    let age = Duration::from_millis(now_ms.saturating_sub(token.issued_ms));
    match &token.claim {
        None => age < UNCLAIMED && request.succeeded.is_none() && !is_heartbeat(request),
        Some(claim) => {
            age < TOKEN_LIFETIME
                && *claim == request.claim
                && (token.boot != Boot::Up || request.succeeded == Some(true))
        }
    }
}

/// Returns the Kubernetes version of a node with this kubeadm. The error is the reason why the node cannot
/// boot.
fn version(slot: &Slot, kubeadm: &str) -> Result<String, String> {
    let image = KubeVersion::parse(kubeadm)
        .filter(|image| image.is_at_least(1, 31))
        .ok_or("the image lacks kubeadm 1.31 or later")?;
    let tag = KubeVersion::parse(&slot.machine.kube_tag);
    let mismatch =
        |_| format!("the label kube_tag is {}, but the image has Kubernetes {image}", slot.machine.kube_tag);
    Ok(skew::control_plane(Some(image), tag).map_err(mismatch)?.unwrap_or(image).to_string())
}

/// Whether a node may get its script now.
fn is_due(state: &State, slot: &Slot) -> bool {
    let has_floating_ip = !slot.machine.node.floating_ip || slot.addresses.floating.is_some();
    let is_known = slot.server.is_some() && slot.addresses.fixed.is_some() && has_floating_ip;
    if !is_known || state.endpoint().is_none() {
        return false;
    }
    if !slot.is_master() {
        // It must not join the state that a restore is discarding. A wake-up that admits workers early has
        // no old server that could respond.
        return state.restoring().is_none() || state.admits_workers_early();
    }
    if !Phase::of(state, slot).admits_script() || state.awaits_founders() {
        return false;
    }
    if state.founders_with(slot).is_some() {
        return true;
    }
    let is_founding = |other: &Slot| other.boot == Boot::Waiting && state.founders_with(other).is_some();
    if state.pending_founders().is_some() || state.masters().any(is_founding) {
        return false;
    }
    // etcd admits one new member at a time, and only the first master starts it.
    let goes_first = |other: &Slot| other.id < slot.id && (other.boot == Boot::Waiting || state.lacks_etcd());
    !state.masters().any(goes_first)
}

/// Whether a node stands beside the master that it succeeds, and has yet to show that it runs pods.
fn must_rehearse(state: &State, slot: &Slot, token: &Token) -> bool {
    let is_known = slot.server.is_some() && slot.addresses.fixed.is_some() && state.endpoint().is_some();
    let is_untried = token.boot == Boot::Waiting && !token.has_rehearsed;
    slot.overlap() == Some(Overlap::Server) && is_known && is_untried && phase::rehearses(state)
}
