//! Responds to booting nodes: redeems their tokens, and records their reports.
//!
//! A token belongs to one server. Its first use binds it to a secret of the node, so that node can repeat a
//! request and no other can make one. The binding is committed before the script is sent, and so is every
//! repetition: a revoked token fails that write.
//!
//! A request with a reason and no result is a heartbeat, which names the step that the boot is waiting for.

use std::time::Duration;

use drivers_core::{DesiredCluster, Error};
use model::{
    cluster::skew::{self, KubeVersion},
    command::RowChange,
    ledger::TOKEN_PREFIX,
    peer::join::{JoinOutcome, JoinRequest, JoinResponse},
};

use super::{
    downloads::Downloads,
    rotation, script, snapshot,
    state::{self, Boot, CONFIG, Credential, HEAD, Heartbeat, MASTERS, Slot, State, Token},
    store::Objects,
};

/// The time within which a token must be redeemed. A bare-metal server can take an hour to build.
const UNCLAIMED: Duration = Duration::from_secs(2 * 3600);
/// The time for which the node that has redeemed a token can use it.
pub(super) const LIFETIME: Duration = Duration::from_secs(24 * 3600);
/// The most log entries that the holder of a token can cause, beside its heartbeats. A report of success is
/// always recorded.
pub(super) const MAX_WRITES: u32 = 100;
/// The least time between two recorded heartbeats. A node sends one per minute.
const HEARTBEAT_MS: u64 = 50_000;

pub(super) async fn respond(
    settings: &super::Settings,
    epoch: u64,
    desired: &DesiredCluster,
    objects: Option<&Objects>,
    downloads: &Downloads,
    request: &JoinRequest,
) -> Result<JoinResponse, Error> {
    let store = desired.ledger.store()?;
    let name = format!("{TOKEN_PREFIX}{}", request.token);
    let Some(row) = store.rows(desired.id, &name).await?.into_iter().find(|row| row.name == name) else {
        return Ok(JoinOutcome::Denied.into());
    };
    let token = match state::decode(&row)? {
        Credential::Boot(token) => token,
        Credential::Rotation(follower) => {
            return rotation::respond(settings, epoch, desired, request, row, follower).await;
        }
    };
    if !admits(&token, request, store.now_ms()) {
        return Ok(JoinOutcome::Denied.into());
    }
    let mut rows = Vec::new();
    for prefix in
        [HEAD, CONFIG, &state::slot_row(MASTERS, ""), &state::slot_row(&token.node.group, token.node.index)]
    {
        rows.extend(store.rows(desired.id, prefix).await?);
    }
    let state = State::decode(&rows)?;
    let Some(slot) = state.slots.get(&token.node) else { return Ok(JoinOutcome::Denied.into()) };
    if let Some(part) = request.part {
        let restore = state
            .restoring()
            .filter(|restore| token.claim.is_some() && slot.is_master() && part < restore.parts);
        let Some((restore, objects)) = restore.zip(objects) else { return Ok(JoinOutcome::Denied.into()) };
        return match downloads
            .run(&request.token, restore.parts, snapshot::read(objects, desired, &restore.prefix, part))
            .await
        {
            Ok(data) => Ok(JoinResponse { data: data.bytes().to_vec(), ..JoinOutcome::Part.into() }),
            Err(Error::Refused(text)) => Ok(JoinResponse { text, ..JoinOutcome::Unfit.into() }),
            Err(error) => Err(error),
        };
    }

    let mut boot = token.boot.clone();
    let mut response = JoinResponse::from(JoinOutcome::Noted);
    match (request.succeeded, version(slot, &request.kubeadm_version)) {
        (Some(true), _) => boot = Boot::Up,
        (Some(false), _) => {
            boot = Boot::Failed(request.reason.trim_start_matches(&format!("{}: ", slot.name())).to_owned())
        }
        (None, _) if is_heartbeat(request) => {}
        (None, Err(reason)) => {
            (boot, response) =
                (Boot::Failed(reason.clone()), JoinResponse { text: reason, ..JoinOutcome::Unfit.into() })
        }
        (None, Ok(version)) if is_due(&state, slot) => {
            let text = script::render(desired, &state, slot, &version, request.systemd_cgroups).await?;
            response = JoinResponse { text, ..JoinOutcome::Script.into() };
        }
        (None, Ok(_)) => {}
    }
    let now_ms = store.now_ms();
    let is_change = token.claim.is_none() || boot != token.boot || response.outcome() == JoinOutcome::Script;
    let is_awaited = boot == Boot::Waiting && slot.boot == Boot::Waiting;
    if is_change
        || (is_awaited
            && token.heartbeat.as_ref().is_none_or(|last| now_ms.saturating_sub(last.at_ms) >= HEARTBEAT_MS))
    {
        if is_change && token.writes >= MAX_WRITES && boot != Boot::Up {
            return Ok(JoinOutcome::Denied.into());
        }
        let heartbeat = is_awaited.then(|| Heartbeat { at_ms: now_ms, step: request.reason.clone() });
        let token = Token {
            claim: Some(request.claim.clone()),
            boot,
            writes: token.writes.saturating_add(is_change.into()),
            heartbeat,
            ..token
        };
        let change =
            RowChange { name, expected_revision: Some(row.revision), value: Some(state::encode(&token)?) };
        store.write(desired.id, epoch, vec![change], None).await?;
    }
    Ok(response)
}

fn is_heartbeat(request: &JoinRequest) -> bool {
    request.succeeded.is_none() && !request.reason.is_empty()
}

fn admits(token: &Token, request: &JoinRequest, now_ms: u64) -> bool {
    let age = Duration::from_millis(now_ms.saturating_sub(token.issued_ms));
    match &token.claim {
        None => age < UNCLAIMED && request.succeeded.is_none() && !is_heartbeat(request),
        Some(claim) => {
            age < LIFETIME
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

/// Whether a node's addresses are known and, for a master, whether it is its turn: etcd admits one new member
/// at a time. During a restore, a worker must not join the state that is being discarded.
fn is_due(state: &State, slot: &Slot) -> bool {
    let has_addresses = slot.addresses.fixed.is_some()
        && (!slot.machine.node.floating_ip || slot.addresses.floating.is_some());
    let waits_for =
        |earlier: &Slot| earlier.id < slot.id && (earlier.boot == Boot::Waiting || state.lacks_etcd());
    let waits = if slot.is_master() {
        slot.hold().is_some() || state.masters().any(waits_for)
    } else {
        state.restoring().is_some()
    };
    has_addresses && slot.server.is_some() && state.endpoint().is_some() && !waits
}
