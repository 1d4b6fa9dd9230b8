//! Stores, rotates and deletes cluster secrets.

use std::collections::BTreeSet;

use crate::{
    cluster_secrets::{
        BATCH, CertificateAuthority, ClusterSecrets, DataKey, DeferredTrust, Purpose, Secrets, Trust,
        Trustor, query,
    },
    command::{DelegatedTrust, ProvisionerSecret, SecretsRotate},
    context::{Abort, CommandResult, Context, refuse},
    event::EventDraft,
    id::ClusterId,
    message::Message,
    outcome::{Class, Done},
    record,
    tables::Fault,
    version::Gate,
};

/// The CAs that a command must carry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ExpectedCas {
    /// One for each purpose of the cluster's COE. Extra ones are allowed, because older members send all of
    /// them.
    Purposes(&'static [Purpose]),
    /// No CAs: the command carries another secret.
    None,
}

/// Refuses secrets that cannot be stored for this cluster.
pub(crate) fn validate_secrets(
    context: &Context<'_>,
    cluster: ClusterId,
    secrets: &Secrets,
    brings: ExpectedCas,
) -> Result<(), Abort> {
    if !is_wrapped(&secrets.data_key) {
        return refuse(Class::Invalid, "data-key-missing", Message::DataKeyMissing);
    }
    let by = &secrets.data_key.wrapped_by;
    let present = &context.meta.wrapped_by;
    match query::of(context.tables, cluster)? {
        Some(stored) if stored.data_key != secrets.data_key => {
            return refuse(Class::Precondition, "data-key-different", Message::DataKeyChanged);
        }
        None if !present.is_empty() && present != by => {
            let message = Message::EncryptionKeyMismatch { active: present.clone(), used: by.clone() };
            return refuse(Class::Precondition, "key-different", message);
        }
        _ => {}
    }
    let whole = secrets
        .authorities
        .iter()
        .all(|authority| !authority.certificate.is_empty() && !authority.key.bytes.is_empty());
    let complete = match brings {
        ExpectedCas::Purposes(purposes) => covers_purposes(&secrets.authorities, purposes),
        ExpectedCas::None => secrets.authorities.is_empty(),
    };
    if !whole || !complete {
        return refuse(Class::Invalid, "authorities-incomplete", Message::CasMissing);
    }
    if let Some(trustor) = &secrets.trustor
        && (trustor.token.bytes.is_empty() || trustor.password.bytes.is_empty())
    {
        return refuse(Class::Invalid, "lender-incomplete", Message::TrustorIncomplete);
    }
    Ok(())
}

/// Returns whether each of `purposes` has a CA, and no purpose has two.
pub(crate) fn covers_purposes(authorities: &[CertificateAuthority], purposes: &[Purpose]) -> bool {
    let present: BTreeSet<_> = authorities.iter().map(CertificateAuthority::purpose).collect();
    present.len() == authorities.len() && purposes.iter().all(|purpose| present.contains(purpose))
}

pub(super) fn is_wrapped(data_key: &DataKey) -> bool {
    !data_key.wrapped_by.is_empty() && !data_key.key.bytes.is_empty()
}

/// Returns the cluster's secrets, or a new record with the data key of `secrets`.
fn load_or_new(
    context: &mut Context<'_>,
    cluster: ClusterId,
    secrets: &Secrets,
) -> Result<ClusterSecrets, Fault> {
    if context.meta.wrapped_by.is_empty() {
        context.meta.wrapped_by.clone_from(&secrets.data_key.wrapped_by);
    }
    let fresh =
        || ClusterSecrets { cluster, data_key: secrets.data_key.clone(), ..ClusterSecrets::default() };
    Ok(query::of(context.tables, cluster)?.unwrap_or_else(fresh))
}

fn put(context: &mut Context<'_>, stored: ClusterSecrets) {
    let stored = ClusterSecrets { revision: context.index, ..stored };
    // The record has no index rows, so its previous version is not needed.
    record::replace(context.tables, None, &stored);
}

/// Stores the data key for a secret that lives in another record. The caller has validated `secrets`.
pub(crate) fn keep(context: &mut Context<'_>, cluster: ClusterId, secrets: &Secrets) -> Result<(), Fault> {
    let stored = load_or_new(context, cluster, secrets)?;
    if stored.revision == 0 {
        put(context, stored);
    }
    Ok(())
}

/// Stores the CAs of a new cluster. The caller has validated `secrets`.
pub(crate) fn begin(context: &mut Context<'_>, cluster: ClusterId, secrets: &Secrets) -> Result<(), Fault> {
    let stored = load_or_new(context, cluster, secrets)?;
    put(context, ClusterSecrets { authorities: secrets.authorities.clone(), ..stored });
    Ok(())
}

/// Stages the new CAs of a rotation. The caller has validated `secrets`.
pub(crate) fn stage_cas(
    context: &mut Context<'_>,
    cluster: ClusterId,
    secrets: &Secrets,
) -> Result<(), Fault> {
    let stored = load_or_new(context, cluster, secrets)?;
    put(context, ClusterSecrets { coming: secrets.authorities.clone(), ..stored });
    Ok(())
}

/// Makes the staged CAs active after a successful rotation.
pub(crate) fn activate_cas(context: &mut Context<'_>, cluster: ClusterId) -> Result<(), Fault> {
    if let Some(stored) = query::of(context.tables, cluster)?
        && !stored.coming.is_empty()
    {
        let authorities = stored.coming.clone();
        put(context, ClusterSecrets { authorities, coming: Vec::new(), warned_days: None, ..stored });
    }
    Ok(())
}

/// Returns the trustor in `secrets`, if any, and records that one more trustee may exist from now on. The
/// caller has validated `secrets`.
pub(crate) fn delegate(
    context: &mut Context<'_>,
    cluster: ClusterId,
    secrets: Option<&Secrets>,
) -> Result<Option<Trustor>, Fault> {
    let Some(secrets) = secrets.filter(|secrets| secrets.trustor.is_some()) else { return Ok(None) };
    let stored = load_or_new(context, cluster, secrets)?;
    let trustees = stored.trustees.max(stored.next_turn() + 1);
    put(context, ClusterSecrets { trustees, ..stored });
    Ok(secrets.trustor.clone())
}

/// Stores a new trust: as the active one if there is none, otherwise as pending. Without a `trustor`, it is
/// the deferred one.
pub(crate) fn delegated(
    context: &mut Context<'_>,
    cluster: ClusterId,
    trustor: Option<Trustor>,
    delegated: &DelegatedTrust,
) -> Result<(), Fault> {
    if let Some(mut stored) = query::of(context.tables, cluster)? {
        let deferred = stored.deferred_trust.take().map(|deferred| deferred.password);
        let Some(password) = trustor.map(|trustor| trustor.password).or(deferred) else { return Ok(()) };
        if delegated.is_deferred {
            let deferred = DeferredTrust { password, optional_roles: delegated.optional_roles.clone() };
            put(context, ClusterSecrets { deferred_trust: Some(deferred), ..stored });
            return Ok(());
        }
        let trust = Trust {
            turn: stored.next_turn(),
            trustee_user_id: delegated.trustee_user_id.clone(),
            trust_id: delegated.trust_id.clone(),
            password,
        };
        let stored = if stored.trust.is_none() {
            ClusterSecrets { trust: Some(trust), ..stored }
        } else {
            let former_trust_ids = former_trusts(context, &stored, stored.pending_trust.as_ref());
            ClusterSecrets { pending_trust: Some(trust), former_trust_ids, ..stored }
        };
        put(context, stored);
    }
    Ok(())
}

fn former_trusts(context: &Context<'_>, stored: &ClusterSecrets, replaced: Option<&Trust>) -> Vec<String> {
    const KEPT: usize = 8;
    let mut ids = stored.former_trust_ids.clone();
    if let Some(replaced) = replaced
        && context.is_open(Gate::TenantIsolation)
    {
        ids.insert(0, replaced.trust_id.clone());
    }
    ids.truncate(KEPT);
    ids
}

/// Makes the pending trust active, once the nodes have it.
pub(crate) fn activate_trust(context: &mut Context<'_>, cluster: ClusterId) -> Result<(), Fault> {
    if let Some(stored) = query::of(context.tables, cluster)?
        && stored.pending_trust.is_some()
    {
        let former_trust_ids = former_trusts(context, &stored, stored.trust.as_ref());
        let trust = stored.pending_trust.clone();
        put(context, ClusterSecrets { trust, pending_trust: None, former_trust_ids, ..stored });
    }
    Ok(())
}

/// Stores the provisioner's secret, unless another data key has encrypted it.
pub(crate) fn store_provisioner_secret(
    context: &mut Context<'_>,
    cluster: ClusterId,
    secret: ProvisionerSecret,
) -> Result<(), Abort> {
    let Some(stored) =
        query::of(context.tables, cluster)?.filter(|stored| stored.data_key == secret.data_key)
    else {
        return refuse(Class::Precondition, "data-key-different", Message::DataKeyChanged);
    };
    put(context, ClusterSecrets { provisioner: Some(secret.encrypted), ..stored });
    Ok(())
}

/// Rewraps data keys. The secrets and their revisions do not change.
pub(crate) fn rotate(context: &mut Context<'_>, command: &SecretsRotate) -> CommandResult {
    let SecretsRotate { from, to, data_keys } = command;
    let present = &context.meta.wrapped_by;
    if from != present {
        let message = Message::EncryptionKeyChanged { expected: from.clone(), active: present.clone() };
        return refuse(Class::Conflict, "key-changed", message);
    }
    let is_valid = |data_key: &DataKey| is_wrapped(data_key) && data_key.wrapped_by == *to;
    if to.is_empty()
        || data_keys.len() > BATCH
        || !data_keys.iter().all(|rewrapped| is_valid(&rewrapped.data_key))
    {
        return refuse(Class::Invalid, "data-key-missing", Message::RewrapInvalid { max: BATCH });
    }
    if to != from {
        context.meta.wrapped_by.clone_from(to);
        context.event(EventDraft::operators("secrets", to.clone(), "rotated").detail(from.clone()));
    }
    let mut number = 0;
    for rewrapped in data_keys {
        if let Some(stored) = query::of(context.tables, rewrapped.cluster)?
            && stored.generation == rewrapped.generation
        {
            let stored = ClusterSecrets { data_key: rewrapped.data_key.clone(), ..stored };
            record::replace(context.tables, None, &stored);
            number += 1;
        }
    }
    Ok(Done { revision: context.index, number, ..Done::default() })
}

/// Deletes the secrets of a deleted cluster.
pub(crate) fn remove(context: &mut Context<'_>, cluster: ClusterId) -> Result<(), Fault> {
    if let Some(stored) = query::of(context.tables, cluster)? {
        record::delete(context.tables, &stored);
    }
    Ok(())
}
