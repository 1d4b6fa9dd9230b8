//! What has failed is asked for again: the same kind with the same wish, as a new operation that names the old one.
//!
//! Only the last operation on a thing is done again: an older one would lead back to what somebody has changed his mind about since.

use crate::{
    cluster,
    command::{ClusterDelete, OperationRetry},
    container,
    context::{Answer, Context, Stop, refuse},
    legacy, nodegroup,
    operation::{Kind, Operation, State, apply::ended, cancel::visible, free, query},
    outcome::Class,
    safe::{
        Secrets,
        apply::{Brings, acceptable},
    },
    version::Gate,
    workload,
};

/// Accepts an ended operation once more.
pub(crate) fn retry(context: &mut Context<'_>, command: &OperationRetry) -> Answer {
    let old = visible(context, command.operation)?;
    match old.state() {
        State::Failed | State::Cancelled | State::Unknown => {}
        State::Open => {
            return refuse(Class::Conflict, "operation-open", format!("operation {} has not ended; it goes on by itself", old.id));
        }
        State::Succeeded | State::Superseded => return Err(ended(&old)),
    }
    free(context, command.retry)?;
    last(context, &old)?;
    let secrets = lender(context, &old, command.secrets.as_ref())?;
    match old.kind() {
        kind if kind.leads() && context.is_open(Gate::MergedGroupChanges) => nodegroup::change::retry(context, &old, command.retry),
        Kind::ClusterCreate => cluster::create::again(context, &old, command.retry, secrets),
        Kind::ClusterUpdate | Kind::ClusterResize => legacy::resize::again(context, &old, command.retry),
        Kind::ClusterUpgrade => cluster::upgrade::again(context, &old, command.retry),
        Kind::ClusterRotate => cluster::rotate::again(context, &old, command.retry),
        Kind::ClusterCredentials => cluster::credentials::again(context, &old, command.retry, secrets),
        Kind::NodeGroupCreate | Kind::NodeGroupUpdate | Kind::NodeGroupDelete => legacy::nodegroup::again(context, &old, command.retry),
        Kind::ClusterHeal => cluster::heal::again(context, &old, command.retry),
        Kind::ClusterDelete => {
            let delete = ClusterDelete { id: old.cluster, expected_revision: 0, operation: command.retry, force: old.force };
            cluster::delete::again(context, &delete, Some(old.id))
        }
        Kind::ContainerExecute | Kind::WorkloadExecute => {
            let message = "the output of an execute goes to who asked for it; ask for a new one";
            refuse(Class::Invalid, "execute-not-repeated", message)
        }
        Kind::WorkloadCreate | Kind::WorkloadUpdate | Kind::WorkloadDelete => workload::apply::again(context, &old, command.retry),
        _ => container::apply::again(context, &old, command.retry),
    }
}

/// With what a trust is lent, where the old operation was to lend one and did not come to that: its token was wiped, so it takes another one.
fn lender<'s>(context: &Context<'_>, old: &Operation, secrets: Option<&'s Secrets>) -> Result<Option<&'s Secrets>, Stop> {
    if old.lender.is_none() {
        return Ok(None);
    }
    let Some(secrets) = secrets.filter(|secrets| secrets.lender.is_some()) else {
        let message =
            "a trust is lent to the cluster first, which takes the token of a user of its project: let one ask for it again over REST";
        return refuse(Class::Invalid, "lender-missing", message);
    };
    acceptable(context, old.cluster, secrets, Brings::Nothing)?;
    Ok(Some(secrets))
}

/// Refuses what is not the last operation on its thing. A container's create counts while it has not been made.
fn last(context: &Context<'_>, old: &Operation) -> Result<(), Stop> {
    let newer = query::of_cluster(context.tables, old.cluster, usize::MAX)?
        .into_iter()
        .rev()
        .find(|other| other.subject() == old.subject() && (old.kind() != Kind::ContainerCreate || other.kind() == old.kind()));
    match newer {
        Some(newer) if newer.id != old.id => {
            let message = format!("operation {} came after it; only the last operation on a thing is done again", newer.id);
            refuse(Class::Conflict, "operation-overtaken", message)
        }
        _ => Ok(()),
    }
}
