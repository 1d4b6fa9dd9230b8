//! Refuses the commands that the stage of an adopted cluster does not permit.

use super::Need;
use crate::{
    Command,
    cluster::{self, Cluster},
    context::{Abort, Context, refuse},
    id::{ClusterId, NodeGroupId},
    nodegroup::{self, NodeGroup, ROLE_MASTER},
    operation::{self, Kind, Subject},
    outcome::Class,
    tables::Fault,
};

/// Checks a command before it runs. Healing, bulk deletions and fleet upgrades select their clusters
/// themselves.
pub(crate) fn admit(context: &Context<'_>, command: &Command) -> Result<(), Abort> {
    let (id, need) = match command {
        Command::ClusterUpdate(command) if command.node_count.is_some() || command.health.is_none() => {
            (command.id, Need::Workers)
        }
        Command::ClusterResize(command) => match group(context, command.group)? {
            Some(group) if group.role == ROLE_MASTER => (command.id, Need::Whole),
            _ => (command.id, Need::Workers),
        },
        Command::ClusterResync(command) => (command.id, Need::Workers),
        Command::NodeGroupUpdate(command) => return of_group(context, command.group.id, Need::Workers),
        Command::NodeGroupDelete(command) => return of_group(context, command.id, Need::Whole),
        Command::NodeGroupCreate(command) => (command.group.cluster, Need::Whole),
        Command::ClusterUpgrade(command) => (command.id, Need::Whole),
        Command::ClusterRotate(command) => (command.id, Need::Whole),
        Command::ClusterChange(command) => (command.id, Need::Whole),
        Command::ClusterRestore(command) => (command.id, Need::Whole),
        Command::ClusterHibernation(command) => (command.id, Need::Whole),
        Command::ClusterDelete(command) => (command.id, Need::Deletion),
        Command::OperationRetry(command) => {
            let Some(old) = operation::query::by_id(context.tables, command.operation)? else {
                return Ok(());
            };
            if old.kind() == Kind::ClusterDelete {
                (old.cluster, Need::Deletion)
            } else if old.subject() == Subject::Cluster {
                // An operation that needs more cannot have begun before the commit.
                (old.cluster, Need::Workers)
            } else {
                return Ok(());
            }
        }
        Command::ClusterCredentials(command) if adopted(context, command.id)?.is_some() => {
            return unsupported(
                "an adopted cluster has no trust; replace the application credential in its Secret \
                 cloud-config",
            );
        }
        Command::SnapshotCreate(command) => {
            let adoption = adopted(context, command.cluster)?.and_then(|cluster| cluster.adoption);
            if adoption.is_some_and(|adoption| adoption.is_stack()) {
                return unsupported("the etcd of a Heat stack of Magnum is out of reach");
            }
            return Ok(());
        }
        _ => return Ok(()),
    };
    ensure(context, id, need)
}

/// Refuses unless the cluster permits `need`.
pub(crate) fn ensure(context: &Context<'_>, id: ClusterId, need: Need) -> Result<(), Abort> {
    let refusal = adopted(context, id)?.and_then(|cluster| cluster.refusal(need));
    match refusal {
        Some(message) => refuse(Class::Conflict, "cluster-held", message),
        None => Ok(()),
    }
}

fn unsupported(message: &'static str) -> Result<(), Abort> {
    refuse(Class::Conflict, "cluster-adopted", message)
}

/// The command itself refuses a cluster that the actor must not see.
fn adopted(context: &Context<'_>, id: ClusterId) -> Result<Option<Cluster>, Fault> {
    Ok(cluster::query::by_id(context.tables, id)?
        .filter(|cluster| cluster.adoption.is_some() && context.scope().sees(&cluster.project_id)))
}

fn group(context: &Context<'_>, id: Option<NodeGroupId>) -> Result<Option<NodeGroup>, Fault> {
    let Some(id) = id else { return Ok(None) };
    nodegroup::query::by_id(context.tables, id)
}

fn of_group(context: &Context<'_>, id: NodeGroupId, need: Need) -> Result<(), Abort> {
    match nodegroup::query::by_id(context.tables, id)? {
        Some(group) => ensure(context, group.cluster, need),
        None => Ok(()),
    }
}
