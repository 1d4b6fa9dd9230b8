//! Request and response formats of `/v1/nodes`.

use model::node::Node;
use schemars::JsonSchema;
use serde::Serialize;
use uuid::Uuid;

use super::operations;
use crate::{
    error::Error,
    rest::{
        call::Call,
        decode::{Fields, Object, Value},
        link::{self, Links},
        listing::{Listed, Listing},
        patch::{self, Rules},
        reply::{NoContent, Reply},
        time::Timestamp,
    },
};

const COLLECTION: &str = "nodes";

const PATCH: Rules = Rules { internal: &[], fixed: &[], dictionaries: &[] };

#[derive(Serialize, JsonSchema)]
pub(crate) struct NodeRow<'a> {
    uuid: Uuid,
    r#type: Option<&'a str>,
    image_id: Option<&'a str>,
    ironic_node_id: Option<&'a str>,
    links: Links<'a>,
}

impl<'a> NodeRow<'a> {
    fn new(node: &'a Node, base: &'a str) -> Self {
        Self {
            uuid: node.id.uuid(),
            r#type: node.kind.as_deref(),
            image_id: node.image_id.as_deref(),
            ironic_node_id: node.ironic_node_id.as_deref(),
            links: link::links(base, COLLECTION, node.id.uuid()),
        }
    }
}

impl Listed for NodeRow<'_> {
    const KEY: &'static str = COLLECTION;
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Node")]
pub(crate) struct NodeResponse<'a> {
    #[serde(flatten)]
    row: NodeRow<'a>,
    created_at: Timestamp,
    updated_at: Option<Timestamp>,
}

impl<'a> NodeResponse<'a> {
    fn new(node: &'a Node, base: &'a str) -> Self {
        Self {
            row: NodeRow::new(node, base),
            created_at: Timestamp(node.created_ms),
            updated_at: node.updated_ms.map(Timestamp),
        }
    }
}

impl Listed for NodeResponse<'_> {
    const KEY: &'static str = COLLECTION;
}

fn reply<const STATUS: u16>(
    call: &Call<'_>,
    node: &Node,
) -> Result<Reply<NodeResponse<'static>, STATUS>, Error> {
    Ok(Reply::json(&NodeResponse::new(node, &call.base))?.revision(node.revision))
}

/// `GET /v1/nodes`
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply<Listing<NodeRow<'static>>>, Error> {
    let (nodes, pager) = operations::list(call, "node:get_all").await?;
    pager.reply(call, &nodes, |node| NodeRow::new(node, &call.base)).await
}

/// `GET /v1/nodes/detail`
pub(crate) async fn detail(call: &Call<'_>) -> Result<Reply<Listing<NodeResponse<'static>>>, Error> {
    let (nodes, pager) = operations::list(call, "node:detail").await?;
    pager.reply(call, &nodes, |node| NodeResponse::new(node, &call.base)).await
}

/// `GET /v1/nodes/{node}`
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply<NodeResponse<'static>>, Error> {
    reply(call, &operations::show(call, call.param(0)).await?)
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
pub(crate) async fn create(call: &Call<'_>) -> Result<Reply<NodeResponse<'static>, 201>, Error> {
    let mut fields = call.fields()?;
    let node = read_new(&mut fields);
    fields.finish()?;
    let created = operations::create(call, node).await?;
    let href = link::href(&call.base, COLLECTION, created.node.id);
    Ok(reply(call, &created.node)?.location(&href).replayed(created.replayed))
}

fn document(node: &Node) -> Object {
    let fields =
        [("type", &node.kind), ("image_id", &node.image_id), ("ironic_node_id", &node.ironic_node_id)];
    fields.into_iter().map(|(name, value)| (name.to_owned(), Value::text(value.as_deref()))).collect()
}

/// `PATCH /v1/nodes/{node}`
pub(crate) async fn update(call: &Call<'_>) -> Result<Reply<NodeResponse<'static>>, Error> {
    let changed = operations::update(call, call.param(0), |node| {
        let mut fields = patch::apply(document(node), &call.body, &PATCH)?;
        let changed = read(&mut fields, node.clone());
        fields.finish()?;
        Ok(changed)
    })
    .await
    .map_err(|error| PATCH.prefer_malformed(&call.body, error))?;
    Ok(reply(call, &changed.node)?.replayed(changed.replayed))
}

/// `DELETE /v1/nodes/{node}`
pub(crate) async fn delete(call: &Call<'_>) -> Result<NoContent, Error> {
    let replayed = operations::delete(call, call.param(0)).await?;
    Ok(Reply::nothing().replayed(replayed))
}
