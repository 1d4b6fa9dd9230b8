//! Lets an administrator set the status of a stuck cluster after repairing it by other means.
//!
//! No external resource is touched. The cluster's open operation is cancelled, so its owner stops acting on
//! it, and an event records the user, both statuses and the reason. A node group marked for deletion stays
//! marked, because its size is already zero.

use crate::{
    Change,
    cluster::{Cluster, Status, create::set_group_status, hibernation, update::visible},
    command::ClusterReset,
    context::{Abort, CommandResult, Context, done_to, refuse},
    event::EventDraft,
    message::Message,
    nodegroup::NodeGroup,
    operation::{
        self, State,
        end::{End, close},
    },
    outcome::Class,
    record,
};

/// The statuses that can be set: the final ones that Jeroboam itself produces.
pub const ENDS: [Status; 5] = [
    Status::CreateComplete,
    Status::CreateFailed,
    Status::UpdateComplete,
    Status::UpdateFailed,
    Status::DeleteFailed,
];

/// Sets the status of a cluster.
pub(crate) fn reset(context: &mut Context<'_>, command: &ClusterReset) -> CommandResult {
    let status = validate(context, command)?;
    let previous = visible(context, command.id)?;
    if previous.status() == status {
        return done_to(previous.id.bytes(), previous.revision);
    }
    for id in [previous.operation, previous.queued_operation].into_iter().flatten() {
        let Some(running) = operation::query::by_id(context.tables, id)? else { continue };
        let reason = Some(format!("an operator set the status of the cluster to {}", status.word()));
        close(context, &running, &End { state: State::Cancelled, reason, ..End::default() })?;
    }
    let reason = Some(command.reason.clone()).filter(|reason| !reason.is_empty());
    let mut cluster = Cluster {
        revision: context.index,
        status: status.into(),
        status_reason: reason.clone(),
        operation: None,
        queued_operation: None,
        next_template_id: None,
        updated_ms: Some(context.wall_ms),
        ..previous.clone()
    };
    hibernation::apply::operation_ended(&mut cluster, false);
    record::replace(context.tables, Some(&previous), &cluster);
    context.changes.push(Change::Cluster(cluster.id));
    let words = format!("{} to {}: {}", previous.status().word(), status.word(), command.reason);
    context.event(EventDraft::cluster(&cluster, "reset").detail(words));
    let whole = matches!(previous.status(), Status::DeleteInProgress | Status::DeleteFailed);
    let going = |group: &NodeGroup| group.leaves() && !whole;
    set_group_status(context, &cluster, Status::DeleteFailed, reason.as_deref(), going)?;
    set_group_status(context, &cluster, status, reason.as_deref(), |group| {
        !group.status().idle() && !going(group)
    })?;
    done_to(cluster.id.bytes(), cluster.revision)
}

fn validate(context: &Context<'_>, command: &ClusterReset) -> Result<Status, Abort> {
    if !context.actor.all_projects {
        return refuse(Class::Forbidden, "reset-forbidden", Message::ResetForbidden);
    }
    match Status::try_from(command.status) {
        Ok(status) if ENDS.contains(&status) => Ok(status),
        _ => {
            let words: Vec<_> = ENDS.iter().map(|status| status.word()).collect();
            refuse(
                Class::Invalid,
                "status-invalid",
                Message::ResetStatusInvalid { allowed: words.join(", ") },
            )
        }
    }
}
