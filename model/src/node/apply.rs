//! Commands for classic node rows. The nodes of a cluster are written only by its owner.

use crate::{
    Change,
    command::{NodeCreate, NodeDelete, NodeUpdate},
    context::{Abort, CommandResult, Context, check_revision, done_to, refuse, require_revision},
    event::EventDraft,
    id::NodeId,
    message::Message,
    node::{Node, query},
    outcome::Class,
    quota::{Resource, counter},
    record,
};

/// Creates a row.
pub(crate) fn create(context: &mut Context<'_>, command: &NodeCreate) -> CommandResult {
    let spec = &command.node;
    if record::exists::<Node>(context.tables, spec.id.bytes())? {
        return refuse(Class::Conflict, "node-exists", Message::Exists { noun: "node", id: spec.id.uuid() });
    }
    counter::charge_actor(context, Resource::Node)?;
    let node = Node {
        serial: context.serial(|meta| &mut meta.nodes),
        revision: context.index,
        project_id: context.actor.project_id.clone(),
        user_id: context.actor.user_id.clone(),
        kind: spec.kind.clone(),
        id: spec.id,
        image_id: spec.image_id.clone(),
        ironic_node_id: spec.ironic_node_id.clone(),
        created_ms: context.wall_ms,
        ..Node::default()
    };
    record::replace(context.tables, None, &node);
    context.changes.push(Change::Node(node.id));
    context.event(EventDraft::node(&node, "created"));
    done_to(node.id.bytes(), node.revision)
}

fn find_mutable(context: &Context<'_>, id: NodeId) -> Result<Node, Abort> {
    let Some(node) = query::find(context.tables, id, context.scope())? else {
        return refuse(Class::Missing, "node-missing", format!("node {id} could not be found"));
    };
    if node.cluster.is_some() {
        return refuse(Class::Conflict, "node-of-cluster", Message::NodeManaged { node: id });
    }
    Ok(node)
}

/// Updates a row's kind, image and Ironic ID.
pub(crate) fn update(context: &mut Context<'_>, command: &NodeUpdate) -> CommandResult {
    let previous = find_mutable(context, command.node.id)?;
    require_revision(command.expected_revision, previous.revision)?;
    let mut node = Node {
        kind: command.node.kind.clone(),
        image_id: command.node.image_id.clone(),
        ironic_node_id: command.node.ironic_node_id.clone(),
        ..previous.clone()
    };
    if node != previous {
        node.revision = context.index;
        node.updated_ms = Some(context.wall_ms);
        record::replace(context.tables, Some(&previous), &node);
        context.changes.push(Change::Node(node.id));
        context.event(EventDraft::node(&node, "updated"));
    }
    done_to(node.id.bytes(), node.revision)
}

/// Removes a row.
pub(crate) fn delete(context: &mut Context<'_>, command: &NodeDelete) -> CommandResult {
    let node = find_mutable(context, command.id)?;
    check_revision(command.expected_revision, node.revision)?;
    record::delete(context.tables, &node);
    counter::release(context.tables, Resource::Node, &node.project_id)?;
    context.changes.push(Change::Node(node.id));
    context.event(EventDraft::node(&node, "deleted"));
    done_to(node.id.bytes(), context.index)
}
