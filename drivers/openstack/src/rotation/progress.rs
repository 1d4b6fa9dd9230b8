//! The records of a rotation, and what follows from them. Pure.

use certificates::CertificateAuthority;
use drivers_core::{DesiredCluster, Error, authorities};
use model::cluster::finding::Code;
use model::ledger::digest;

use crate::{
    base::{Verdict, text::summary},
    kubernetes::restarts,
    records::{
        head::Head,
        rotation::{KeyStage, Rotation},
        slot::{Boot, Slot},
        state::State,
        token::Follower,
    },
};
/// The time that the nodes have for one phase. A master waits up to 10 minutes for its API server.
const PHASE_MS: u64 = 15 * 60_000;
/// Nodes that have not made a request are notified this often.
const NOTIFY_MS: u64 = 30_000;
/// After a user's notification has reached one node, the others have this long. A dead node must not keep the owner
/// locked out, because only the owner can replace it.
const GATHER_MS: u64 = 2 * 60_000;
/// A CA that expires within this time is renewed. No operation lasts longer.
const RENEWAL_MS: u64 = 24 * 3_600_000;

/// Returns the digest that stands for a CA.
pub(super) fn fingerprint(certificate: &str) -> String {
    digest(certificate.trim())
}

/// Returns the record of a rotation from `current` to the CA with the certificate `new`.
pub(super) fn begin(
    state: &State,
    operation: String,
    current: &CertificateAuthority,
    new: &str,
    now_ms: u64,
    wall_ms: u64,
) -> Result<Rotation, Error> {
    let mut renewed = None;
    if current.has_expired(wall_ms.saturating_add(RENEWAL_MS)) {
        renewed = Some(authorities::renew(current, wall_ms)?.certificate_pem().to_owned());
    }
    // The last rotation has succeeded, or has stopped before any master could switch.
    let kept_signer = |last: &Rotation| {
        last.ca == fingerprint(current.certificate_pem()) || (last.masters_have_key && !last.is_switching)
    };
    Ok(Rotation {
        operation,
        ca: fingerprint(new),
        is_switching: false,
        phase_ms: now_ms,
        notified_ms: None,
        problem: None,
        renewed,
        masters_have_key: state.head.rotation.as_ref().is_none_or(kept_signer),
        awaits_user: state.head.rotation.as_ref().is_some_and(|last| last.awaits_user),
        noticed_ms: None,
        keys: None,
    })
}

/// Whether a node has no secret with which it could follow. A worker that has never booted is removed by the
/// next change.
fn is_lost(slot: &Slot) -> bool {
    slot.claim.is_none() && (slot.is_master() || slot.boot == Boot::Up)
}

/// Fails if a node would not follow. Replacing it needs the API. So if the CA has expired, or the members are
/// locked out, the first phase goes to the other nodes before that.
pub(super) fn open_tokens(state: &mut State) -> Result<(), Error> {
    for slot in state.slots.values() {
        if let Some(claim) = &slot.claim {
            let new = Follower::new(slot.id.clone(), String::new());
            state.followers.entry(claim.clone()).or_insert(new).is_only_for_errand = false;
        }
    }
    let lost = Vec::from_iter(state.slots.values().filter(|slot| is_lost(slot)));
    let Some(first) = lost.first() else { return Ok(()) };
    let nodes = if lost.len() == 1 { "that node" } else { "those nodes" };
    let remedy = match Obstacle::of(state, first) {
        Obstacle::NeedsFirstPhase if !is_between_phases(state) => return Ok(()),
        Obstacle::NeedsFirstPhase | Obstacle::Replaceable => format!("replace {nodes} first"),
        Obstacle::MayLackQuorum => {
            format!("replace {nodes} first or, if the API is down, restore a snapshot")
        }
        Obstacle::LocksOut => {
            "restore a later backup of the members or, if there is none, restore a snapshot".to_owned()
        }
    };
    let names = summary(lost.iter().map(|slot| slot.name()), ", ");
    Err(Error::Refused(format!("cannot rotate the CA: {names} would not follow; {remedy}")))
}

/// What it takes to replace a node that would not follow.
enum Obstacle {
    Replaceable,
    /// The members reach the API only once the other nodes have completed the first phase.
    NeedsFirstPhase,
    /// The CA has expired, and the masters that get new certificates may be too few for etcd.
    MayLackQuorum,
    /// It is a master that trusts no CA of the members.
    LocksOut,
}

impl Obstacle {
    fn of(state: &State, lost: &Slot) -> Self {
        let rotation = state.head.rotation.as_ref();
        if rotation.is_some_and(|rotation| rotation.renewed.is_some()) {
            let lost_masters = state.masters().filter(|slot| is_lost(slot)).count();
            let may_lack_quorum = lost_masters > 1 || state.is_permanent(lost);
            return if may_lack_quorum { Self::MayLackQuorum } else { Self::NeedsFirstPhase };
        }
        if lost.is_master() {
            // The health may not have the finding yet.
            let is_locked_out = state.head.causes.contains_key(Code::CaUnknown.part())
                || rotation.is_some_and(|rotation| rotation.awaits_user);
            return if is_locked_out { Self::LocksOut } else { Self::Replaceable };
        }
        // Unlike the lock-out, this lasts through the whole first phase.
        let readmits_members = rotation.is_some_and(|rotation| !rotation.masters_have_key);
        if readmits_members { Self::NeedsFirstPhase } else { Self::Replaceable }
    }
}

/// Whether all nodes have completed the first phase, and the second has not begun.
pub(super) fn is_between_phases(state: &State) -> bool {
    let Some(rotation) = state.head.rotation.as_ref().filter(|rotation| !rotation.is_switching) else {
        return false;
    };
    let phase = rotation.phase();
    let has_followed = |follower: &Follower| follower.followed == phase && !follower.is_contested;
    rotation.keys.is_some() || state.followers.values().all(has_followed)
}

pub(super) fn begin_switch(state: &mut State, now_ms: u64) {
    let Some(rotation) = &mut state.head.rotation else { return };
    rotation.keys = None;
    rotation.is_switching = true;
    rotation.phase_ms = now_ms;
}

fn following(state: &State) -> impl Iterator<Item = (&Slot, &Follower)> {
    state.followers.values().filter_map(|follower| Some((state.slots.get(&follower.node)?, follower)))
}

/// Whether no node has made a request in this rotation.
pub(super) fn is_unnoticed(state: &State) -> bool {
    let operation = state.head.rotation.as_ref().map(|rotation| &rotation.operation);
    state.followers.values().all(|follower| Some(&follower.operation) != operation)
}

/// Starts the first phase of a rotation that has waited for its user, once the nodes poll.
pub(super) fn end_wait_for_user(state: &mut State, now_ms: u64) {
    if is_unnoticed(state) {
        return;
    }
    let operation = state.head.rotation.as_ref().map(|rotation| &rotation.operation);
    let all_poll = following(state).all(|(_, follower)| Some(&follower.operation) == operation);
    let Some(rotation) = state.head.rotation.as_mut().filter(|rotation| rotation.awaits_user) else { return };
    let noticed_ms = *rotation.noticed_ms.get_or_insert(now_ms);
    if all_poll || now_ms.saturating_sub(noticed_ms) >= GATHER_MS {
        rotation.awaits_user = false;
        rotation.problem = None;
        rotation.phase_ms = now_ms;
    }
}

/// Returns the names of the nodes that have made no request in this rotation, if it is time to notify them.
pub(super) fn silent_nodes(state: &State, now_ms: u64) -> Vec<String> {
    let Some(rotation) = &state.head.rotation else { return Vec::new() };
    if rotation.notified_ms.is_some_and(|last_ms| now_ms.saturating_sub(last_ms) < NOTIFY_MS) {
        return Vec::new();
    }
    let silent = following(state).filter(|(_, follower)| follower.operation != rotation.operation);
    silent.map(|(slot, _)| slot.name()).collect()
}

pub(crate) fn verdict(state: &State, now_ms: u64) -> Verdict {
    let Some(rotation) = &state.head.rotation else { return Verdict::Done };
    let phase = rotation.phase();
    let mut failures = Vec::new();
    let mut behind = Vec::new();
    for (slot, follower) in following(state) {
        if follower.operation == rotation.operation
            && let Some(failure) = follower.failure()
        {
            failures.push(format!("{}: {failure}", slot.name()));
        }
        if follower.followed != phase && rotation.involves(slot) {
            behind.push(slot.name());
        }
    }
    if !failures.is_empty() {
        return Verdict::Failed(summary(failures.into_iter(), "; "));
    }
    let stage = rotation.keys.as_ref().map(|keys| keys.stage);
    if behind.is_empty() && stage != Some(KeyStage::Rewrite) {
        if rotation.is_switching {
            return Verdict::Done;
        }
        let awaited = restarts::awaited(state, &rotation.operation);
        let otherwise = if stage.is_some() { "replacing the keys" } else { "restarting pods" };
        return Verdict::Working(awaited.unwrap_or_else(|| otherwise.to_owned()));
    }
    let names = summary(behind.into_iter(), ", ");
    let waiting = match &rotation.problem {
        Some(problem) if stage == Some(KeyStage::Rewrite) => format!("writing the Secrets again; {problem}"),
        _ if let Some(stage) = stage => describe(stage, &names),
        _ if rotation.is_switching => format!("waiting for nodes to switch to the new CA: {names}"),
        _ if rotation.awaits_user => format!(
            "waiting for you to notify the nodes, because they have a newer CA than the records; with a kubeconfig \
             that still works, {}run `kubectl annotate nodes --all --overwrite jeroboam.rotation={}`",
            advise_drain(state),
            rotation.phase_ms
        ),
        Some(problem) => format!("waiting for nodes to trust both CAs: {names}; {problem}"),
        None => format!("waiting for nodes to trust both CAs: {names}"),
    };
    if now_ms.saturating_sub(rotation.phase_ms) >= PHASE_MS {
        return Verdict::Failed(format!("timed out after {} minutes {waiting}", PHASE_MS / 60_000));
    }
    Verdict::Working(waiting)
}

/// Returns the clause that names the workers which the first phase cuts off, if there are any.
fn advise_drain(state: &State) -> String {
    let names = summary(state.slots.values().filter(|slot| is_lost(slot)).map(Slot::name), ", ");
    if names.is_empty() { names } else { format!("drain {names}, which will be cut off, and then ") }
}

/// `names` are the nodes that have yet to complete the stage.
fn describe(stage: KeyStage, names: &str) -> String {
    match stage {
        KeyStage::Accept => format!("waiting for {names} to accept the new keys"),
        KeyStage::Use => format!("waiting for {names} to use the new keys"),
        KeyStage::Rewrite => "writing the Secrets again".to_owned(),
        KeyStage::Tokens => format!("waiting for nodes to renew the tokens of their pods: {names}"),
        KeyStage::Restart => "restarting pods".to_owned(),
        KeyStage::Drop => format!("waiting for {names} to drop the old keys, and to purge etcd's files"),
    }
}

/// Describes a rotation that has ended after the masters got new keys, or after the nodes began to drop the CA
/// that is still recorded.
pub(crate) fn unfinished(head: &Head, desired: &DesiredCluster) -> Option<String> {
    if head.has_unfinished_keys {
        let cause = "a rotation of all keys has not ended, so the old ones may be valid";
        return Some(Code::RotationUnfinished.text(cause));
    }
    has_half_switched(head, desired).then(|| Code::RotationUnfinished.text("a rotation has stopped halfway"))
}

/// Whether nodes may have dropped the CA that is still recorded.
pub(crate) fn has_half_switched(head: &Head, desired: &DesiredCluster) -> bool {
    let recorded = fingerprint(desired.authorities.signer_certificate());
    head.rotation.as_ref().is_some_and(|rotation| rotation.is_switching && rotation.ca != recorded)
}
