//! Operations on node records.

use model::{
    Command, Page, View,
    command::{NodeCreate, NodeDelete, NodeUpdate},
    id::NodeId,
    node::{Node, query},
};
use uuid::Uuid;

use crate::{
    error::Error,
    rest::{
        call::{Applied, Call, PolicyObject},
        decode::fields::shortened,
        page::{Key, Pager, Row},
    },
};

/// The node after a write, and whether the request was a replay.
#[derive(Debug)]
pub(super) struct WriteResult {
    pub(super) node: Node,
    pub(super) replayed: bool,
}

fn missing(name: &str) -> Error {
    Error::missing(format!("node {} could not be found", shortened(name)))
}

/// Nodes are found by their id only.
fn id(name: &str) -> Result<NodeId, Error> {
    Uuid::try_parse(name).map(NodeId::new).map_err(|_| missing(name))
}

/// Finds a node in the caller's project and checks `rule` on it.
fn find(call: &Call<'_>, view: &(impl View + ?Sized), name: &str, rule: &str) -> Result<Node, Error> {
    let node = query::find(view, id(name)?, call.own_scope())?.ok_or_else(|| missing(name))?;
    let object =
        PolicyObject { project_id: &node.project_id, user_id: &node.user_id, id: node.id.uuid(), name: "" };
    call.allow_to(rule, object)?;
    Ok(node)
}

/// Returns one page of the caller's nodes.
pub(super) async fn list(call: &Call<'_>, rule: &str) -> Result<(Vec<Node>, Pager), Error> {
    call.allow(rule)?;
    let mut pager = Pager::of::<Node>(call)?;
    let reading = call.read().await?;
    let view = &*reading.view;
    let marker = match pager.marker {
        Some(uuid) => Some(
            query::find(view, NodeId::new(uuid), call.own_scope())?
                .ok_or_else(|| missing(&uuid.to_string()))?,
        ),
        None => None,
    };
    let rows = pager.select(marker.as_ref(), |page: &Page| query::list(view, call.own_scope(), page)).await?;
    Ok((rows, pager))
}

/// Returns a node by id.
pub(super) async fn show(call: &Call<'_>, name: &str) -> Result<Node, Error> {
    call.allow_any("node:get")?;
    let reading = call.read().await?;
    find(call, &*reading.view, name, "node:get")
}

/// Creates a node record.
pub(super) async fn create(call: &Call<'_>, mut node: Node) -> Result<WriteResult, Error> {
    call.allow("node:create")?;
    node.id = NodeId::new(call.uuid());
    let applied = call.write(Command::NodeCreate(NodeCreate { node: node.clone() })).await?;
    node.created_ms = call.app.handle.platform().wall.now_ms();
    read_back(call, &applied, node).await
}

/// Updates a node. `change` computes the new record from the current one, and runs again after a concurrent
/// write.
pub(super) async fn update(
    call: &Call<'_>,
    name: &str,
    change: impl Fn(&Node) -> Result<Node, Error>,
) -> Result<WriteResult, Error> {
    call.allow_any("node:update")?;
    let mut attempt = 1;
    loop {
        let reading = call.read_newest().await?;
        if let Some(applied) = call.prior_outcome(&reading)? {
            return read_back(call, &applied, Node::default()).await;
        }
        let node = find(call, &*reading.view, name, "node:update")?;
        drop(reading);
        call.check_revision(node.revision)?;
        let updated = change(&node)?;
        let command = NodeUpdate { node: updated.clone(), expected_revision: node.revision };
        match call.write(Command::NodeUpdate(command)).await {
            Ok(applied) => return read_back(call, &applied, updated).await,
            Err(error) if call.should_retry(attempt, &error) => attempt += 1,
            Err(error) => return Err(error),
        }
    }
}

/// Deletes a node record. Returns whether the request was a replay.
pub(super) async fn delete(call: &Call<'_>, name: &str) -> Result<bool, Error> {
    call.allow_any("node:delete")?;
    let reading = call.read_newest().await?;
    if let Some(applied) = call.prior_outcome(&reading)? {
        return Ok(applied.replayed);
    }
    let node = find(call, &*reading.view, name, "node:delete")?;
    drop(reading);
    let expected_revision = call.bound_revision(node.revision)?;
    Ok(call.write(Command::NodeDelete(NodeDelete { id: node.id, expected_revision })).await?.replayed)
}

async fn read_back(call: &Call<'_>, applied: &Applied, written: Node) -> Result<WriteResult, Error> {
    let reading = call.read_after(applied.index).await?;
    let node = match query::by_id(&*reading.view, NodeId::new(applied.object()))? {
        Some(present) if applied.replayed || present.revision == applied.done.revision => present,
        None if applied.replayed => {
            return Err(Error::missing("the first attempt succeeded, and the node has since been deleted")
                .replayed(true));
        }
        _ => Node { revision: applied.done.revision, ..written },
    };
    Ok(WriteResult { node, replayed: applied.replayed })
}

impl Row for Node {
    fn serial(&self) -> u64 {
        self.serial
    }
    fn uuid(&self) -> Uuid {
        self.id.uuid()
    }
    fn column(&self, name: &str) -> Option<Key> {
        Some(match name {
            "uuid" => Key::Text(self.id.to_string()),
            "type" => Key::from(self.kind.as_deref()),
            "image_id" => Key::from(self.image_id.as_deref()),
            "ironic_node_id" => Key::from(self.ironic_node_id.as_deref()),
            "project_id" => Key::from(self.project_id.as_str()),
            "user_id" => Key::from(self.user_id.as_str()),
            "created_at" => Key::Number(self.created_ms),
            "updated_at" => Key::from(self.updated_ms),
            _ => return None,
        })
    }
}
