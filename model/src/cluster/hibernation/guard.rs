//! Refuses the commands that need a cluster to be awake.

use crate::{
    Command, cluster,
    context::{Abort, Context, refuse},
    id::{ClusterId, NodeGroupId, WorkloadId},
    nodegroup,
    operation::{self, Kind},
    outcome::Class,
    snapshot::Trigger,
    tables::Fault,
    workload,
};

/// Checks a command before it runs.
pub(crate) fn admit(context: &Context<'_>, command: &Command) -> Result<(), Abort> {
    let Some(id) = needs_awake(context, command)? else { return Ok(()) };
    let found = cluster::query::by_id(context.tables, id)?;
    // The command itself refuses a cluster that the actor must not see.
    let Some(cluster) = found.filter(|cluster| context.scope().sees(&cluster.project_id)) else {
        return Ok(());
    };
    let is_stored_at_once =
        cluster.is_asleep() && matches!(command, Command::ClusterChange(_) | Command::ClusterUpgrade(_));
    match super::refusal(&cluster) {
        Some(message) if !is_stored_at_once => refuse(Class::Conflict, "cluster-hibernated", message),
        _ => Ok(()),
    }
}

/// Returns the cluster that a command changes, unless that may be hibernated.
fn needs_awake(context: &Context<'_>, command: &Command) -> Result<Option<ClusterId>, Fault> {
    let of_group =
        |id: NodeGroupId| Ok(nodegroup::query::by_id(context.tables, id)?.map(|group| group.cluster));
    let of_workload =
        |id: WorkloadId| Ok(workload::query::by_id(context.tables, id)?.map(|found| found.cluster));
    Ok(Some(match command {
        Command::ClusterUpdate(command) if command.node_count.is_some() || command.health.is_some() => {
            command.id
        }
        Command::ClusterResize(command) => command.id,
        Command::ClusterUpgrade(command) => command.id,
        Command::ClusterChange(command) => command.id,
        Command::ClusterRotate(command) => command.id,
        Command::ClusterCredentials(command) => command.id,
        Command::ClusterHeal(command) => command.id,
        Command::NodeGroupCreate(command) => command.group.cluster,
        Command::NodeGroupUpdate(command) => return of_group(command.group.id),
        Command::NodeGroupDelete(command) => return of_group(command.id),
        Command::WorkloadCreate(command) => command.cluster,
        Command::WorkloadUpdate(command) => return of_workload(command.id),
        Command::WorkloadDelete(command) => return of_workload(command.id),
        Command::WorkloadExecute(command) => return of_workload(command.id),
        Command::SnapshotCreate(command)
            if matches!(command.trigger(), Trigger::Manual | Trigger::Schedule) =>
        {
            command.cluster
        }
        Command::OperationRetry(command) => {
            let old = operation::query::by_id(context.tables, command.operation)?;
            let works_asleep = |kind: Kind| {
                kind.concerns_hibernation() || matches!(kind, Kind::ClusterRestore | Kind::ClusterDelete)
            };
            return Ok(old.filter(|old| !works_asleep(old.kind())).map(|old| old.cluster));
        }
        _ => return Ok(None),
    }))
}
