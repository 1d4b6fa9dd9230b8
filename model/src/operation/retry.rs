//! Retries a failed operation as a new one with the same kind and parameters.
//!
//! Only the latest operation on an object can be retried, because an older one would undo later changes.

use crate::{
    cluster,
    cluster_secrets::{
        Secrets,
        apply::{ExpectedCas, validate_secrets},
    },
    command::{ClusterDelete, OperationRetry},
    container,
    context::{Abort, CommandResult, Context, refuse},
    legacy,
    message::Message,
    nodegroup,
    operation::{Kind, Operation, State, apply::already_ended, cancel::visible, ensure_unused_id, query},
    outcome::Class,
    version::Gate,
    workload,
};

/// Accepts the retry of an ended operation.
pub(crate) fn retry(context: &mut Context<'_>, command: &OperationRetry) -> CommandResult {
    let old = visible(context, command.operation)?;
    match old.state() {
        State::Failed | State::Cancelled | State::Unknown => {}
        State::Open => {
            return refuse(
                Class::Conflict,
                "operation-open",
                Message::OperationStillOpen { operation: old.id },
            );
        }
        State::Succeeded | State::Superseded => return Err(already_ended(&old)),
    }
    ensure_unused_id(context, command.retry)?;
    ensure_latest(context, &old)?;
    let secrets = trustor(context, &old, command.secrets.as_ref())?;
    match old.kind() {
        kind if kind.leads() && context.is_open(Gate::MergedGroupChanges) => {
            nodegroup::change::retry(context, &old, command.retry)
        }
        Kind::ClusterCreate => cluster::create::retry(context, &old, command.retry, secrets),
        Kind::ClusterUpdate | Kind::ClusterResize => legacy::resize::again(context, &old, command.retry),
        Kind::ClusterUpgrade => cluster::upgrade::retry(context, &old, command.retry),
        Kind::ClusterChange => cluster::change::retry(context, &old, command.retry),
        Kind::ClusterRestore => cluster::restore::retry(context, &old, command.retry),
        Kind::ClusterHibernate | Kind::ClusterWake => {
            cluster::hibernation::apply::retry(context, &old, command.retry)
        }
        Kind::ClusterRotate => cluster::rotate::retry(context, &old, command.retry),
        Kind::ClusterCredentials => cluster::credentials::retry(context, &old, command.retry, secrets),
        Kind::NodeGroupCreate | Kind::NodeGroupUpdate | Kind::NodeGroupDelete => {
            legacy::nodegroup::again(context, &old, command.retry)
        }
        Kind::ClusterHeal => cluster::heal::retry(context, &old, command.retry),
        Kind::ClusterDelete => {
            let delete = ClusterDelete {
                id: old.cluster,
                expected_revision: 0,
                operation: command.retry,
                force: old.force,
                deletes_volumes: old.deletes_volumes,
            };
            cluster::delete::delete_as(context, &delete, Some(old.id))
        }
        Kind::ContainerExecute | Kind::WorkloadExecute => {
            let message = Message::ExecuteNotRetryable;
            refuse(Class::Invalid, "execute-not-repeated", message)
        }
        Kind::WorkloadCreate | Kind::WorkloadUpdate | Kind::WorkloadDelete => {
            workload::apply::retry(context, &old, command.retry)
        }
        _ => container::apply::retry(context, &old, command.retry),
    }
}

/// Returns the retry's credentials if the old operation failed before creating its trust. Its own token was
/// wiped, so a new one is required.
fn trustor<'s>(
    context: &Context<'_>,
    old: &Operation,
    secrets: Option<&'s Secrets>,
) -> Result<Option<&'s Secrets>, Abort> {
    if old.trustor.is_none() {
        return Ok(None);
    }
    let Some(secrets) = secrets.filter(|secrets| secrets.trustor.is_some()) else {
        let message = Message::TrustorMissing;
        return refuse(Class::Invalid, "lender-missing", message);
    };
    validate_secrets(context, old.cluster, secrets, ExpectedCas::None)?;
    Ok(Some(secrets))
}

/// Refuses an operation that is not the latest on its object. A container's creation is compared only with
/// other creations.
fn ensure_latest(context: &Context<'_>, old: &Operation) -> Result<(), Abort> {
    let operations = query::of_cluster(context.tables, old.cluster, usize::MAX)?;
    let newer = operations.into_iter().rev().find(|other| {
        other.subject() == old.subject()
            && (old.kind() != Kind::ContainerCreate || other.kind() == old.kind())
    });
    match newer {
        Some(newer) if newer.id != old.id => {
            let message = Message::NewerOperation { newer: newer.id };
            refuse(Class::Conflict, "operation-overtaken", message)
        }
        _ => Ok(()),
    }
}
