//! Request and response formats of `/v1/nodes`.

use http::StatusCode;
use model::node::Node;
use serde::{Serialize, Serializer, ser::SerializeMap};

use super::operations;
use crate::{
    error::Error,
    rest::{
        call::Call,
        decode::{Fields, Object, Value},
        link,
        patch::{self, Rules},
        reply::Reply,
        time::Timestamp,
    },
};

const COLLECTION: &str = "nodes";

const PATCH: Rules = Rules { internal: &[], fixed: &[], dictionaries: &[] };

struct NodeResponse<'a> {
    node: &'a Node,
    base: &'a str,
    full: bool,
}

impl Serialize for NodeResponse<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let node = self.node;
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("uuid", &node.id.uuid())?;
        map.serialize_entry("type", &node.kind)?;
        map.serialize_entry("image_id", &node.image_id)?;
        map.serialize_entry("ironic_node_id", &node.ironic_node_id)?;
        map.serialize_entry("links", &link::links(self.base, COLLECTION, node.id))?;
        if self.full {
            map.serialize_entry("created_at", &Timestamp(node.created_ms))?;
            map.serialize_entry("updated_at", &node.updated_ms.map(Timestamp))?;
        }
        map.end()
    }
}

fn reply(call: &Call<'_>, status: StatusCode, node: &Node) -> Result<Reply, Error> {
    Ok(Reply::json(status, &NodeResponse { node, base: &call.base, full: true })?.revision(node.revision))
}

async fn listing(call: &Call<'_>, rule: &str, full: bool) -> Result<Reply, Error> {
    let (nodes, pager) = operations::list(call, rule).await?;
    pager.reply(call, COLLECTION, &nodes, |node| NodeResponse { node, base: &call.base, full })
}

/// `GET /v1/nodes`
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply, Error> {
    listing(call, "node:get_all", false).await
}

/// `GET /v1/nodes/detail`
pub(crate) async fn detail(call: &Call<'_>) -> Result<Reply, Error> {
    listing(call, "node:detail", true).await
}

/// `GET /v1/nodes/{node}`
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply, Error> {
    reply(call, StatusCode::OK, &operations::show(call, call.param(0)).await?)
}

fn read(fields: &mut Fields, node: Node) -> Node {
    Node {
        kind: fields.text("type").some(),
        image_id: fields.text("image_id").some(),
        ironic_node_id: fields.text("ironic_node_id").some(),
        ..node
    }
}

fn read_new(fields: &mut Fields) -> Node {
    fields.read_only(&["links", "created_at", "updated_at", "project_id", "user_id"]);
    // Clients of 2015 send a name, which nodes never had; both are read and dropped.
    fields.text("uuid");
    fields.text("name");
    read(fields, Node::default())
}

/// Declares the request body for the OpenAPI document.
pub(crate) fn declare_fields(fields: &mut Fields) {
    read_new(fields);
}

/// `POST /v1/nodes`
pub(crate) async fn create(call: &Call<'_>) -> Result<Reply, Error> {
    let mut fields = call.fields()?;
    let node = read_new(&mut fields);
    fields.finish()?;
    let created = operations::create(call, node).await?;
    let href = link::href(&call.base, COLLECTION, created.node.id);
    Ok(reply(call, StatusCode::CREATED, &created.node)?.location(&href).replayed(created.replayed))
}

fn document(node: &Node) -> Object {
    let fields = [("type", &node.kind), ("image_id", &node.image_id), ("ironic_node_id", &node.ironic_node_id)];
    fields.into_iter().map(|(name, value)| (name.to_owned(), Value::text(value.as_deref()))).collect()
}

/// `PATCH /v1/nodes/{node}`
pub(crate) async fn update(call: &Call<'_>) -> Result<Reply, Error> {
    let changed = operations::update(call, call.param(0), |node| {
        let mut fields = patch::apply(document(node), &call.body, &PATCH)?;
        let changed = read(&mut fields, node.clone());
        fields.finish()?;
        Ok(changed)
    })
    .await
    .map_err(|error| PATCH.prefer_malformed(&call.body, error))?;
    Ok(reply(call, StatusCode::OK, &changed.node)?.replayed(changed.replayed))
}

/// `DELETE /v1/nodes/{node}`
pub(crate) async fn delete(call: &Call<'_>) -> Result<Reply, Error> {
    let replayed = operations::delete(call, call.param(0)).await?;
    Ok(Reply::nothing().replayed(replayed))
}
