//! The audit trail of short-lived credentials. The certificates themselves are not stored.

use crate::{
    cluster::update::visible,
    command::ClusterAccess,
    context::{CommandResult, Context, done_to},
    event::{EventDraft, Verdict},
};

/// Writes the event that names the user, the role and the lifetime.
pub(crate) fn record(context: &mut Context<'_>, command: &ClusterAccess) -> CommandResult {
    let cluster = visible(context, command.id)?;
    let detail = format!("{} for {} s", command.role, command.lifetime_s);
    context.event(EventDraft::cluster(&cluster, "access").detail(detail).verdict(Verdict::Success));
    done_to(cluster.id.bytes(), cluster.revision)
}
