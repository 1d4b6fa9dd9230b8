//! CA rotation, which also replaces the cluster's credentials. Each rotation has a number (`credentials`)
//! that makes the driver call idempotent.
//!
//! The new CAs are generated and encrypted before the rotation is proposed, and staged beside the active
//! ones, which keep signing until it succeeds. A retry uses the same staged CAs.

use crate::{
    cluster::{
        Cluster, Status,
        create::{accepted, begin, set_group_status, timeout_ms},
        credentials::assign_credentials_number,
        single_label,
        update::visible,
        upgrade::ensure_idle,
    },
    cluster_secrets::{
        self, Purpose, Secrets,
        apply::{ExpectedCas, validate_secrets},
    },
    command::ClusterRotate,
    context::{Abort, CommandResult, Context, check_revision, refuse},
    id::{ClusterId, OperationId},
    message::Message,
    operation::{self, Kind, Operation, Request},
    outcome::Class,
    tables::Fault,
    template,
};

/// The label whose change starts a rotation of all keys.
pub const LABEL: &str = "key_rotation";

/// The least time for a rotation of all keys, which restarts each master three times, one after the other.
const ALL_KEYS_TIMEOUT_MS: u64 = 3_600_000;

/// Marks a rotation that also replaces the keys of etcd, of service accounts and of Secrets.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct AllKeys {
    /// The value that [`LABEL`] gets once the rotation has succeeded, if a change of it has asked for this.
    #[prost(string, optional, tag = "1")]
    pub label: Option<String>,
}

/// Starts a CA rotation.
pub(crate) fn rotate(context: &mut Context<'_>, command: &ClusterRotate) -> CommandResult {
    let cluster = visible(context, command.id)?;
    check_revision(command.expected_revision, cluster.revision)?;
    operation::ensure_unused_id(context, command.operation)?;
    validate_cas(context, &cluster, command.secrets.as_ref())?;
    let done = start(context, command.id, command.operation, None, command.all_keys.clone())?;
    if let Some(secrets) = &command.secrets {
        cluster_secrets::apply::stage_cas(context, command.id, secrets)?;
    }
    Ok(done)
}

/// Refuses a rotation without new CAs, unless the cluster has no secrets.
fn validate_cas(context: &Context<'_>, cluster: &Cluster, secrets: Option<&Secrets>) -> Result<(), Abort> {
    match secrets {
        Some(secrets) => {
            validate_secrets(context, cluster.id, secrets, ExpectedCas::Purposes(Purpose::of(&cluster.coe)))
        }
        None if cluster_secrets::query::of(context.tables, cluster.id)?.is_some() => {
            refuse(Class::Invalid, "authorities-incomplete", Message::RotationCasMissing)
        }
        None => Ok(()),
    }
}

/// Retries a rotation with the same CAs and credentials number.
pub(crate) fn retry(context: &mut Context<'_>, old: &Operation, id: OperationId) -> CommandResult {
    start(context, old.cluster, id, Some(old), old.all_keys.clone())
}

fn start(
    context: &mut Context<'_>,
    cluster: ClusterId,
    id: OperationId,
    old: Option<&Operation>,
    all_keys: Option<AllKeys>,
) -> CommandResult {
    let previous = visible(context, cluster)?;
    ensure_idle(&previous)?;
    operation::ensure_capacity(context, &previous)?;
    ensure_tls(context, &previous.template_id)?;
    let (counted, credentials) = assign_credentials_number(previous, old);
    let cluster = begin(context, &counted, Status::UpdateInProgress, id);
    set_group_status(context, &cluster, Status::UpdateInProgress, None, |group| group.is_default)?;
    let least_ms = if all_keys.is_some() { ALL_KEYS_TIMEOUT_MS } else { 0 };
    let request = Request {
        retry_of: old.map(|old| old.id),
        credentials,
        all_keys,
        ..Request::new(id, &cluster, Kind::ClusterRotate, timeout_ms(&cluster.wanted).max(least_ms))
    };
    operation::accept(context, request)?;
    Ok(accepted(&cluster, id))
}

/// Makes the staged CAs active after a rotation has succeeded, and edits its cluster.
pub(super) fn commit(
    context: &mut Context<'_>,
    cluster: &mut Cluster,
    operation: &Operation,
) -> Result<(), Fault> {
    cluster.credentials = operation.credentials;
    if let Some(AllKeys { label: Some(value) }) = &operation.all_keys {
        single_label::set(context, cluster, LABEL, Some(value))?;
    }
    cluster_secrets::apply::activate_cas(context, cluster.id)
}

/// Refuses a cluster that has TLS disabled, and therefore no CA.
fn ensure_tls(context: &Context<'_>, id: &crate::id::TemplateId) -> Result<(), Abort> {
    let template = template::query::by_id(context.tables, *id)?;
    if template.is_some_and(|template| template.spec.tls_disabled) {
        return refuse(Class::Invalid, "tls-disabled", Message::TlsDisabled);
    }
    Ok(())
}
