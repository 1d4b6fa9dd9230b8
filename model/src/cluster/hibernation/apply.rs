//! Starts hibernations and wake-ups, and follows their steps.

use std::collections::BTreeMap;

use super::{Hibernation, LastRequest, Stage, snapshot_id, step};
use crate::{
    Change,
    cluster::{
        Cluster, Health, Observed, Status,
        create::{accepted, begin, set_group_status, timeout_ms},
        finding::Code,
        query,
        update::visible,
        upgrade::ensure_idle,
    },
    command::ClusterHibernation,
    context::{CommandResult, Context, check_revision, done_to, refuse},
    event::EventDraft,
    id::OperationId,
    node,
    nodegroup::{self, NodeGroup},
    operation::{self, Kind, Operation, Request},
    outcome::Class,
    record,
    snapshot::{self, State},
    tables::Fault,
};

/// Starts a hibernation or a wake-up.
pub(crate) fn request(context: &mut Context<'_>, command: &ClusterHibernation) -> CommandResult {
    let cluster = visible(context, command.id)?;
    check_revision(command.expected_revision, cluster.revision)?;
    operation::ensure_unused_id(context, command.operation)?;
    ensure_idle(&cluster)?;
    let name = &cluster.wanted.name;
    match (cluster.hibernation_stage(), command.wakes) {
        (None, true) => refuse(Class::Conflict, "cluster-awake", format!("cluster {name} is not hibernated")),
        (Some(Stage::Asleep), false) => {
            refuse(Class::Conflict, "cluster-hibernated", format!("cluster {name} is hibernated already"))
        }
        (_, true) => start(context, &cluster, Kind::ClusterWake, (command.operation, None)),
        (_, false) => start(context, &cluster, Kind::ClusterHibernate, (command.operation, None)),
    }
}

/// Repeats a hibernation or a wake-up. One that has failed in `Joining` has left the cluster awake.
pub(crate) fn retry(context: &mut Context<'_>, old: &Operation, id: OperationId) -> CommandResult {
    let cluster = visible(context, old.cluster)?;
    ensure_idle(&cluster)?;
    start(context, &cluster, old.kind(), (id, Some(old.id)))
}

fn start(
    context: &mut Context<'_>,
    previous: &Cluster,
    kind: Kind,
    (id, retry_of): (OperationId, Option<OperationId>),
) -> CommandResult {
    operation::ensure_capacity(context, previous)?;
    let stage = match (previous.hibernation_stage(), kind) {
        (None, Kind::ClusterWake) => Stage::Joining,
        (None, _) => Stage::Draining,
        (Some(_), Kind::ClusterWake) => Stage::Waking,
        (Some(_), _) => Stage::Stopping,
    };
    let begun = begin(context, previous, Status::UpdateInProgress, id);
    let mut cluster = begun.clone();
    cluster.hibernation.get_or_insert_default().set_stage(stage);
    note_request(context, &mut cluster);
    record::replace(context.tables, Some(&begun), &cluster);
    set_group_status(context, &cluster, Status::UpdateInProgress, None, |group| !group.leaves())?;
    let stored = cluster.hibernation.as_ref().and_then(|hibernation| hibernation.snapshot);
    let snapshot = if kind == Kind::ClusterWake { stored } else { Some(snapshot_id(id)) };
    let request = Request::new(id, &cluster, kind, timeout_ms(&cluster.wanted));
    operation::accept(context, Request { retry_of, snapshot, ..request })?;
    Ok(accepted(&cluster, id))
}

fn note_request(context: &Context<'_>, cluster: &mut Cluster) {
    let awake_hours = cluster.awake_hours().to_owned();
    cluster.last_hibernation_request = Some(Box::new(LastRequest { wall_ms: context.wall_ms, awake_hours }));
}

/// Lets a restore that has just been accepted wake its cluster.
pub(crate) fn wake_by_restore(context: &mut Context<'_>, previous: &Cluster) {
    let mut cluster = previous.clone();
    let Some(hibernation) = &mut cluster.hibernation else { return };
    hibernation.set_stage(Stage::Waking);
    note_request(context, &mut cluster);
    record::replace(context.tables, Some(previous), &cluster);
}

/// Stores the new settings of a cluster that is asleep. Its next nodes boot with them.
pub(crate) fn store_settings(
    context: &mut Context<'_>,
    previous: &Cluster,
    changed: Cluster,
) -> CommandResult {
    let cluster = store(context, previous, changed);
    let draft = EventDraft::cluster(&cluster, "updated");
    context.event(draft.detail("the new settings take effect when the cluster wakes"));
    done_to(cluster.id.bytes(), cluster.revision)
}

fn store(context: &mut Context<'_>, previous: &Cluster, changed: Cluster) -> Cluster {
    let cluster = Cluster { revision: context.index, updated_ms: Some(context.wall_ms), ..changed };
    record::replace(context.tables, Some(previous), &cluster);
    context.changes.push(Change::Cluster(cluster.id));
    cluster
}

/// Records that the servers may be gone, before the first call that could delete one.
pub(crate) fn step_begun(
    context: &mut Context<'_>,
    operation: &Operation,
    name: &str,
    epoch: u64,
) -> Result<(), Fault> {
    if operation.kind() != Kind::ClusterHibernate || name != step::STOP {
        return Ok(());
    }
    let Some(previous) = query::by_id(context.tables, operation.cluster)? else { return Ok(()) };
    let mut cluster = previous.clone();
    let own = snapshot::by_id(context.tables, cluster.id, snapshot_id(operation.id))?;
    let own = own.filter(|snapshot| snapshot.state() == State::Ready).map(|snapshot| snapshot.id);
    let hibernation = cluster.hibernation.get_or_insert_default();
    // Without a snapshot of its own, the operation finishes an earlier one that has stopped the masters.
    **hibernation = Hibernation {
        stage: Stage::Stopping.into(),
        snapshot: own.or(hibernation.snapshot),
        ..**hibernation
    };
    cluster.observed = previous.observed.as_ref().map(|observed| asleep(observed, context.at_ms));
    store(context, &previous, cluster);

    let nodes = node::query::of_cluster(context.tables, previous.id)?;
    node::removed::delete(context, previous.id, &nodes, epoch, false)?;
    for group in nodegroup::query::of_cluster(context.tables, previous.id)? {
        if !group.node_addresses.is_empty() {
            nodegroup::apply::store(
                context,
                &group,
                NodeGroup { node_addresses: Vec::new(), ..group.clone() },
            );
        }
    }
    Ok(())
}

/// Keeps what users need to reach the cluster later, and the version that its data has.
fn asleep(observed: &Observed, at_ms: u64) -> Observed {
    let finding = (Code::Hibernated.part().to_owned(), Code::Hibernated.text("the cluster is hibernated"));
    Observed {
        node_addresses: Vec::new(),
        master_addresses: Vec::new(),
        health: Some(Health::Unknown.into()),
        health_reason: BTreeMap::from([finding]),
        at_ms,
        ..observed.clone()
    }
}

/// Records that a master has booted.
pub(crate) fn step_done(context: &mut Context<'_>, operation: &Operation, name: &str) -> Result<(), Fault> {
    if ![step::START, step::RESTORE].contains(&name) {
        return Ok(());
    }
    let Some(previous) = query::by_id(context.tables, operation.cluster)? else { return Ok(()) };
    let mut cluster = previous.clone();
    let Some(hibernation) = &mut cluster.hibernation else { return Ok(()) };
    hibernation.set_stage(Stage::Joining);
    store(context, &previous, cluster);
    Ok(())
}

/// Edits a cluster whose operation ends. `has_hibernated` tells that this is a hibernation that has succeeded.
pub(crate) fn operation_ended(cluster: &mut Cluster, has_hibernated: bool) {
    cluster.hibernation.take_if(|hibernation| hibernation.stage().has_masters());
    if let Some(hibernation) = &mut cluster.hibernation
        && has_hibernated
    {
        hibernation.set_stage(Stage::Asleep);
    }
}
