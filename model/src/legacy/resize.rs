//! Resizes below [`Gate::MergedGroupChanges`](crate::version::Gate): only a resize of the same group
//! supersedes a running one, and it forgets the nodes whose removal has not begun.

use crate::{
    cluster::{
        Cluster, Status,
        create::{accepted, begin, set_group_status, timeout_ms},
        resize::{Target, group, set_node_count},
        update::{ensure_changeable, visible},
    },
    context::{Abort, CommandResult, Context, refuse},
    id::OperationId,
    node::{self, Node},
    nodegroup::NodeGroup,
    operation::{self, Machine, Operation, Request, Rollout, end::supersede},
    outcome::Class,
    record,
    tables::Fault,
};

/// Retries a failed resize.
pub(crate) fn again(context: &mut Context<'_>, old: &Operation, id: OperationId) -> CommandResult {
    let cluster = visible(context, old.cluster)?;
    ensure_changeable(&cluster, true)?;
    operation::ensure_capacity(context, &cluster)?;
    let Some(node_count) = old.node_count else {
        return refuse(
            Class::Conflict,
            "operation-unrepeatable",
            format!("operation {} does not say which size it led to", old.id),
        );
    };
    let roll = old.roll.clone().unwrap_or_default();
    let named: Vec<String> = roll.resume().into_iter().map(|machine| machine.external_id).collect();
    let target = Target {
        kind: old.kind(),
        group: old.group,
        node_count,
        named: &named,
        batch_max: roll.batch_max,
        operation: id,
        retry_of: Some(old.id),
        rollback: old.rollback,
    };
    lead(context, &cluster, cluster.clone(), &target)
}

/// Starts a resize, superseding a running one. `cluster` is `previous` with the request's other changes.
pub(crate) fn lead(
    context: &mut Context<'_>,
    previous: &Cluster,
    cluster: Cluster,
    target: &Target<'_>,
) -> CommandResult {
    let running = gives_way(context, previous, target)?;
    let known = group(context, previous, target.group)?;
    let begun =
        running.as_ref().and_then(|running| running.roll.clone()).map(|roll| roll.batch).unwrap_or_default();
    let condemned = condemned(context, &known, target.node_count, target.named, begun)?;
    supersede(context, previous, "a later change of size took its place", |other| {
        Some(other.id) == previous.operation
    })?;
    record::replace(context.tables, Some(previous), &cluster);
    let cluster = begin(context, &cluster, Status::UpdateInProgress, target.operation);
    set_group_status(context, &cluster, Status::UpdateInProgress, None, |group| group.id == known.id)?;
    let present = set_node_count(context, &cluster, target.group, target.node_count)?;
    let request = Request {
        previous_node_count: running.and_then(|running| running.previous_node_count).or(present),
        node_count: Some(target.node_count),
        retry_of: target.retry_of,
        rollback: target.rollback,
        group: target.group,
        roll: (!condemned.is_empty()).then(|| Rollout::new(target.batch_max, condemned)),
        ..Request::new(target.operation, &cluster, target.kind, timeout_ms(&cluster.wanted))
    };
    operation::accept(context, request)?;
    Ok(accepted(&cluster, target.operation))
}

/// Returns the running resize of the same group, which a new one supersedes. Refuses if any other operation
/// runs.
fn gives_way(
    context: &Context<'_>,
    cluster: &Cluster,
    target: &Target<'_>,
) -> Result<Option<Operation>, Abort> {
    let Some(id) = cluster.operation else { return Ok(None) };
    let Some(running) = operation::query::by_id(context.tables, id)? else { return Ok(None) };
    let same = running.kind().resizes()
        && group(context, cluster, running.group)?.id == group(context, cluster, target.group)?.id;
    if !same {
        let message = format!(
            "cluster {} cannot be changed while operation {id} ({}) is in progress; wait for its end, or \
             cancel it",
            cluster.id,
            running.kind().word()
        );
        return refuse(Class::Invalid, "cluster-not-idle", message);
    }
    Ok(Some(running))
}

/// Returns the nodes to remove: the interrupted batch, the named nodes, and the remaining surplus.
pub(crate) fn condemned(
    context: &Context<'_>,
    group: &NodeGroup,
    node_count: u32,
    named: &[String],
    begun: Vec<Machine>,
) -> Result<Vec<Machine>, Fault> {
    let mut nodes = node::query::of_cluster(context.tables, group.cluster)?;
    nodes.retain(|node| node.group.as_ref() == Some(&group.name) && node.external_id.is_some());
    let known = nodes.len();
    let mut condemned = begun;
    let condemn = |condemned: &mut Vec<Machine>, node: &Node| {
        if let Some(machine) = Machine::of(node)
            && !condemned.iter().any(|other| other.is(node))
        {
            condemned.push(machine);
        }
    };
    for node in nodes.iter().filter(|node| named.iter().any(|name| called(node, name))) {
        condemn(&mut condemned, node);
    }
    nodes.sort_by_key(|node| (!node.not_ready, std::cmp::Reverse(node.serial)));
    let wanted = usize::try_from(node_count).unwrap_or(usize::MAX);
    for node in &nodes {
        let leaving = condemned.iter().filter(|machine| nodes.iter().any(|node| machine.is(node))).count();
        let stay = known.saturating_sub(leaving);
        if stay <= wanted {
            break;
        }
        condemn(&mut condemned, node);
    }
    Ok(condemned)
}

/// Returns whether `word` is the node's external ID, name or UUID.
fn called(node: &Node, word: &str) -> bool {
    let is = |name: &Option<String>| name.as_deref() == Some(word);
    is(&node.external_id)
        || is(&node.name)
        || uuid::Uuid::parse_str(word).is_ok_and(|uuid| uuid == node.id.uuid())
}
