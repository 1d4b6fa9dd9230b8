//! Credential rotation, which keeps the cluster's CAs.
//!
//! Credentials are numbered to make the driver call idempotent: a retry reuses its number, and any other
//! rotation gets a new one.
//!
//! If trusts are enabled, the rotation also creates a trust from the requesting user, so a cluster can
//! outlive the user who created it.

use crate::{
    cluster::{
        Cluster, Status,
        create::{accepted, begin, set_group_status, timeout_ms},
        update::visible,
        upgrade::ensure_idle,
    },
    cluster_secrets::{
        self, Secrets,
        apply::{ExpectedCas, validate_secrets},
    },
    command::ClusterCredentials,
    context::{CommandResult, Context, check_revision},
    id::{ClusterId, OperationId},
    operation::{self, Kind, Operation, Request},
};

/// Starts a credential rotation.
pub(crate) fn rotate(context: &mut Context<'_>, command: &ClusterCredentials) -> CommandResult {
    check_revision(command.expected_revision, visible(context, command.id)?.revision)?;
    operation::ensure_unused_id(context, command.operation)?;
    if let Some(secrets) = &command.secrets {
        validate_secrets(context, command.id, secrets, ExpectedCas::None)?;
    }
    start(context, command.id, command.operation, None, command.secrets.as_ref())
}

/// Returns the updated cluster and the number of the new credentials. `old` is the operation being retried.
pub(super) fn assign_credentials_number(cluster: Cluster, old: Option<&Operation>) -> (Cluster, u64) {
    let last = cluster.credentials.max(cluster.credentials_last);
    let number = old.map_or(last.saturating_add(1), |old| old.credentials);
    (Cluster { credentials_last: last.max(number), ..cluster }, number)
}

/// Retries a rotation with the same credentials number.
pub(crate) fn retry(
    context: &mut Context<'_>,
    old: &Operation,
    id: OperationId,
    secrets: Option<&Secrets>,
) -> CommandResult {
    start(context, old.cluster, id, Some(old), secrets)
}

fn start(
    context: &mut Context<'_>,
    cluster: ClusterId,
    id: OperationId,
    old: Option<&Operation>,
    secrets: Option<&Secrets>,
) -> CommandResult {
    let previous = visible(context, cluster)?;
    ensure_idle(&previous)?;
    operation::ensure_capacity(context, &previous)?;
    let (counted, credentials) = assign_credentials_number(previous, old);
    let cluster = begin(context, &counted, Status::UpdateInProgress, id);
    set_group_status(context, &cluster, Status::UpdateInProgress, None, |group| group.is_default)?;
    // The order matters: a delegation raises the number of trustees.
    let trustor = cluster_secrets::apply::delegate(context, cluster.id, secrets)?;
    let returns = cluster_secrets::query::trustees(context.tables, cluster.id)? > 1;
    let request = Request {
        retry_of: old.map(|old| old.id),
        credentials,
        trustor,
        returns,
        ..Request::new(id, &cluster, Kind::ClusterCredentials, timeout_ms(&cluster.wanted))
    };
    operation::accept(context, request)?;
    Ok(accepted(&cluster, id))
}
