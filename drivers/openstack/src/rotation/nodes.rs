//! Responds to the nodes that poll the join route during a rotation.

use certificates::CertificateAuthority;
use drivers_boot as boot;
use drivers_core::{DesiredCluster, Error};
use model::{
    cluster_secrets::Purpose,
    command::RowChange,
    ledger::LedgerRow,
    peer::join::{JoinOutcome, JoinRequest, JoinResponse},
};

use super::{errand, progress::fingerprint};
use crate::{
    base::{errors::require, settings::Settings},
    boot::{file::NodeFile, node_certificates},
    definitions::control_plane,
    kubernetes::members,
    records::{
        keys::{self, ACCOUNTS_KEY, ETCD_KEY, FRONT_PROXY_KEY},
        rotation::{KeyStage, Rotation},
        rows::{self, HEAD},
        slot::Slot,
        state::State,
        token::{Follower, MAX_WRITES},
    },
};

/// Responds to a node whose token is in `row`. The request's reason is the phase that it has completed, or a
/// phase and its failure.
pub(crate) async fn respond(
    settings: &Settings,
    epoch: u64,
    desired: &DesiredCluster,
    request: &JoinRequest,
    row: LedgerRow,
    follower: Follower,
) -> Result<JoinResponse, Error> {
    let store = desired.ledger.store()?;
    let node = &follower.node;
    let mut needed_rows = store.rows(desired.id, HEAD).await?;
    needed_rows.extend(store.rows(desired.id, &rows::slot_row(&node.group, node.index)).await?);
    let state = State::decode(&needed_rows)?;
    let Some(slot) = state.slots.get(node) else { return Ok(JoinOutcome::Denied.into()) };
    let change_row = |value| vec![RowChange { name: row.name, expected_revision: Some(row.revision), value }];

    if let Some(errand) = &state.head.errand
        && errand.masters.contains(&request.token)
        && follower.errand_done != Some(errand.begun_ms)
    {
        let mut next = follower.clone();
        let response = errand::respond(errand, request, &mut next);
        if next != follower && next.writes < MAX_WRITES {
            next.writes += 1;
            store.write(desired.id, epoch, change_row(Some(rows::encode(&next)?)), None).await?;
        }
        return Ok(response);
    }
    let rotation = state.head.rotation.as_ref().filter(|_| !follower.is_only_for_errand);
    let Some(rotation) = rotation else { return Ok(JoinOutcome::Denied.into()) };
    let phase = rotation.phase();
    // Once the new CA is in use and the node has completed the last phase, its token is closed.
    if request.reason == phase && is_in_use(desired, rotation) {
        store.write(desired.id, epoch, change_row(None), None).await?;
        return Ok(JoinOutcome::Denied.into());
    }

    let mut next = if follower.operation == rotation.operation {
        follower.clone()
    } else {
        Follower {
            errand_done: follower.errand_done,
            ..Follower::new(node.clone(), rotation.operation.clone())
        }
    };
    let is_other_party = next.claim.as_ref().is_some_and(|claim| *claim != request.claim);
    if rotation.has_bound_tokens() {
        if next.is_contested || is_other_party {
            return Ok(JoinOutcome::Denied.into());
        }
        if !rotation.involves(slot) {
            return Ok(JoinOutcome::Noted.into());
        }
    } else if request.reason.starts_with(&phase) {
        // A node names the first phase only after it has generated its new secret.
        next.claim.get_or_insert_with(|| request.claim.clone());
        next.is_contested |= is_other_party;
    }

    let mut script = None;
    match Message::of(request, &phase) {
        Message::Completed => {
            next.followed = phase;
            next.failure = None;
        }
        _ if next.writes >= MAX_WRITES => {}
        Message::Fetch if rotation.awaits_user => {}
        // Each attempt would restart the master's etcd, although the operation has failed.
        Message::Fetch if rotation.keys.is_some() && next.failure.is_some() => {}
        Message::Fetch => script = render(settings, desired, rotation, slot, store.wall_ms()).await?,
        Message::Failed(reason) => next.failure = Some(reason.to_owned()),
        Message::Other => {}
    }
    // As for a boot script, the write shows that the token is still open.
    if next != follower || script.is_some() {
        next.writes = next.writes.saturating_add(1);
        let value = rows::encode(&next)?;
        store.write(desired.id, epoch, change_row(Some(value)), None).await?;
    }
    match script {
        Some(text) => Ok(JoinResponse { text, ..JoinOutcome::Script.into() }),
        None => Ok(JoinOutcome::Noted.into()),
    }
}

/// The meaning of a node's request in the current phase.
enum Message<'a> {
    /// The node needs the phase's files.
    Fetch,
    Completed,
    /// With the reason.
    Failed(&'a str),
    /// It only presents its new secret, or reports on an earlier phase.
    Other,
}

impl<'a> Message<'a> {
    fn of(request: &'a JoinRequest, phase: &str) -> Self {
        let after_phase = request.reason.strip_prefix(phase);
        match (request.succeeded, after_phase) {
            (None, None) => Self::Fetch,
            (None, Some("")) => Self::Completed,
            (Some(false), Some(reason)) => Self::Failed(reason.trim()),
            _ => Self::Other,
        }
    }
}

/// Whether the rotation's CA has become the cluster's.
fn is_in_use(desired: &DesiredCluster, rotation: &Rotation) -> bool {
    fingerprint(&desired.authorities.in_use().trusted(Purpose::Cluster)) == rotation.ca
}

/// Returns the lines that replace a node's files, or `None` if a later rotation has staged another CA and not
/// yet begun.
async fn render(
    settings: &Settings,
    desired: &DesiredCluster,
    rotation: &Rotation,
    slot: &Slot,
    now_ms: u64,
) -> Result<Option<String>, Error> {
    let current = desired.authorities.in_use().open(Purpose::Cluster).await?;
    let pending = desired.authorities.coming(Purpose::Cluster).await?;
    let new = pending.as_ref().unwrap_or(&current);
    if fingerprint(new.certificate_pem()) != rotation.ca {
        return Ok(None);
    }
    let mut files = vec![NodeFile::new("phase", rotation.phase())];
    let commands = if let Some(keys) = &rotation.keys {
        let (of_stage, call) = stage_of_keys(desired, keys.stage).await?;
        files.extend(of_stage);
        format!("{}\n{call}\n", boot::ROTATION_KEYS)
    } else if rotation.is_switching {
        files.extend(files_to_switch(desired, new, slot, now_ms).await?);
        boot::ROTATION_SWITCH.to_owned()
    } else {
        files.extend(files_to_trust(settings, rotation, &current, new, slot, now_ms)?);
        boot::ROTATION_TRUST.to_owned()
    };
    let mut script = String::new();
    for NodeFile { name, text } in files {
        script.push_str(&format!("replace {name} <<'END'\n{}\nEND\n", text.trim_end()));
    }
    script.push_str(&commands);
    Ok(Some(script))
}

/// Returns the files of a stage, and its call of a function in `drivers/boot/src/rotation-keys.sh`.
async fn stage_of_keys(desired: &DesiredCluster, stage: KeyStage) -> Result<(Vec<NodeFile>, String), Error> {
    let sets = keys::sets(desired).await?;
    Ok(match stage {
        KeyStage::Accept => {
            let next = require(sets.next())?;
            let mut files = node_certificates::of_set(next);
            files.push(NodeFile::new("secrets.key", control_plane::secrets_key(next).to_string()));
            (files, format!("accept_new_keys {}", next.name))
        }
        KeyStage::Use => {
            let set = &sets.current;
            let files =
                [NodeFile::new(ETCD_KEY, &set.etcd_key), NodeFile::new(ACCOUNTS_KEY, &set.accounts_key)];
            (files.into(), format!("use_new_keys {}", set.name))
        }
        KeyStage::Tokens => (Vec::new(), "renew_tokens".to_owned()),
        KeyStage::Drop => (Vec::new(), "drop_old_keys".to_owned()),
        KeyStage::Rewrite | KeyStage::Restart => (Vec::new(), String::new()),
    })
}

/// Returns the files of the first phase, in which a node trusts both CAs.
fn files_to_trust(
    settings: &Settings,
    rotation: &Rotation,
    current: &CertificateAuthority,
    new: &CertificateAuthority,
    slot: &Slot,
    now_ms: u64,
) -> Result<Vec<NodeFile>, Error> {
    let certificate = rotation.renewed.as_deref().unwrap_or(current.certificate_pem());
    let signer = CertificateAuthority::from_pem(certificate, current.key().pem())
        .map_err(|error| Error::Refused(error.to_string()))?;
    let mut files = Vec::new();
    // Anyone with a copy of the node's secret can fetch this phase, so the CA's key is sent only if needed.
    let has_key = slot.is_master() && rotation.masters_have_key;
    if !has_key {
        files.extend(node_certificates::credentials(&signer, slot, now_ms)?);
    }
    // The node may have switched in a failed rotation, or its certificate may have expired with the CA.
    if !rotation.masters_have_key || rotation.renewed.is_some() {
        files.push(node_certificates::of_kubelet(&signer, slot, now_ms)?);
    }
    files.push(NodeFile::new("ca.crt", format!("{certificate}\n{}", new.certificate_pem())));
    // A node from an earlier release has no other way to get these.
    files.push(NodeFile::new(members::URL_FILE, &settings.join_url));
    files.push(NodeFile::new(members::AUTHORITIES_FILE, members::authorities(settings)));
    files.push(NodeFile::new("join", boot::JOIN_CLIENT));
    Ok(files)
}

/// Returns the files of the second phase, in which a node uses only the new CA.
async fn files_to_switch(
    desired: &DesiredCluster,
    new: &CertificateAuthority,
    slot: &Slot,
    now_ms: u64,
) -> Result<Vec<NodeFile>, Error> {
    let mut files = node_certificates::credentials(new, slot, now_ms)?;
    files.push(node_certificates::of_kubelet(new, slot, now_ms)?);
    files.push(NodeFile::new("ca.crt", new.certificate_pem()));
    if slot.is_master() {
        let mut keys = keys::read(desired).await?;
        if let Some(key) = keys.remove(FRONT_PROXY_KEY) {
            files.push(NodeFile::new(FRONT_PROXY_KEY, key));
        }
    }
    Ok(files)
}
