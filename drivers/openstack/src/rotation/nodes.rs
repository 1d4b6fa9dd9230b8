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

use super::progress::fingerprint;
use crate::{
    base::settings::Settings,
    boot::node_certificates,
    kubernetes::members,
    records::{
        head::Rotation,
        keys,
        keys::FRONT_PROXY_KEY,
        rows,
        rows::HEAD,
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
    let state = State::decode(
        &[
            store.rows(desired.id, HEAD).await?,
            store.rows(desired.id, &rows::slot_row(&node.group, node.index)).await?,
        ]
        .concat(),
    )?;
    let Some((rotation, slot)) = state.head.rotation.as_ref().zip(state.slots.get(node)) else {
        return Ok(JoinOutcome::Denied.into());
    };
    let write = |value| {
        store.write(
            desired.id,
            epoch,
            vec![RowChange { name: row.name, expected_revision: Some(row.revision), value }],
            None,
        )
    };
    let phase = rotation.phase();
    if request.reason == phase
        && fingerprint(&desired.authorities.in_use().trusted(Purpose::Cluster)) == rotation.ca
    {
        return write(None).await.map(|_| JoinOutcome::Denied.into());
    }

    let mut next = follower.clone();
    let mut text = None;
    if next.operation != rotation.operation {
        next = Follower::new(next.node, rotation.operation.clone());
    }
    // A node names the first phase only after it has generated its new secret.
    if !rotation.is_switching && request.reason.starts_with(&phase) {
        next.is_contested |= *next.claim.get_or_insert_with(|| request.claim.clone()) != request.claim;
    }
    if rotation.is_switching
        && (next.is_contested || next.claim.as_ref().is_some_and(|claim| *claim != request.claim))
    {
        return Ok(JoinOutcome::Denied.into());
    }
    let is_exhausted = next.writes >= MAX_WRITES;
    match (request.succeeded, request.reason.strip_prefix(&phase)) {
        (None, Some("")) => (next.followed, next.failure) = (phase, None),
        _ if is_exhausted => {}
        // The request that only presents the new secret.
        (None, Some(_)) => {}
        (None, _) => text = render(settings, desired, rotation, slot, store.wall_ms()).await?,
        (Some(false), Some(reason)) => next.failure = Some(reason.trim().to_owned()),
        // A report about an earlier phase.
        (Some(_), _) => {}
    }
    // As for a boot script, the write shows that the token is still open.
    if next != follower || text.is_some() {
        write(Some(rows::encode(&Follower { writes: next.writes.saturating_add(1), ..next })?)).await?;
    }
    Ok(text.map_or_else(
        || JoinOutcome::Noted.into(),
        |text| JoinResponse { text, ..JoinOutcome::Script.into() },
    ))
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
    let phase = rotation.phase();
    let mut files = Vec::new();
    let commands = if rotation.is_switching {
        files.extend(node_certificates::credentials(new, slot, now_ms)?);
        files.push(node_certificates::of_kubelet(new, slot, now_ms)?);
        files.push(("ca.crt", new.certificate_pem().to_owned()));
        if slot.is_master() {
            files
                .extend(keys::read(desired).await?.remove(FRONT_PROXY_KEY).map(|key| (FRONT_PROXY_KEY, key)));
        }
        boot::ROTATION_SWITCH
    } else {
        let certificate = rotation.renewed.as_deref().unwrap_or(current.certificate_pem());
        let signer = CertificateAuthority::from_pem(certificate, current.key().pem())
            .map_err(|error| Error::Refused(error.to_string()))?;
        // Anyone with a copy of the node's secret can fetch this phase.
        if !(slot.is_master() && rotation.masters_have_key) {
            files.extend(node_certificates::credentials(&signer, slot, now_ms)?);
        }
        // The node may have switched in a failed rotation, or its certificate may have expired with the CA.
        if !rotation.masters_have_key || rotation.renewed.is_some() {
            files.push(node_certificates::of_kubelet(&signer, slot, now_ms)?);
        }
        files.push(("ca.crt", format!("{certificate}\n{}", new.certificate_pem())));
        // A node from an earlier release has no other way to get these.
        files.extend(members::files(settings).into_iter().chain([("join", boot::JOIN_CLIENT.to_owned())]));
        boot::ROTATION_TRUST
    };
    let replace =
        |(name, text): (&str, String)| format!("replace {name} <<'END'\n{}\nEND\n", text.trim_end());
    Ok(Some([("phase", phase)].into_iter().chain(files).map(replace).chain([commands.to_owned()]).collect()))
}
