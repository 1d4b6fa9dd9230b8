//! `GET /v1/clusters/{cluster}/nodes`: a cluster's nodes as its owner last observed them. Not part of
//! Magnum's API.

use model::{
    cluster,
    node::{Node, query},
};
use schemars::JsonSchema;
use serde::Serialize;
use uuid::Uuid;

use crate::{
    error::Error,
    rest::{
        call::{Call, ident, require_one},
        listing::{Listed, Listing},
        page::{Pager, portion},
        reply::Reply,
        time::Timestamp,
    },
};

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "ClusterNode")]
pub(crate) struct NodeResponse<'a> {
    uuid: Uuid,
    name: Option<&'a str>,
    address: Option<&'a str>,
    external_id: Option<&'a str>,
    nodegroup: Option<&'a str>,
    role: &'static str,
    ready: bool,
    created_at: Timestamp,
}

impl<'a> From<&'a Node> for NodeResponse<'a> {
    fn from(node: &'a Node) -> Self {
        Self {
            uuid: node.id.uuid(),
            name: node.name.as_deref(),
            address: node.address.as_deref(),
            external_id: node.external_id.as_deref(),
            nodegroup: node.group.as_deref(),
            role: if node.master { "master" } else { "worker" },
            ready: !node.not_ready,
            created_at: Timestamp(node.created_ms),
        }
    }
}

impl Listed for NodeResponse<'_> {
    const KEY: &'static str = "nodes";
}

/// Lists the nodes to those who may see the cluster, which already shows their addresses.
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply<Listing<NodeResponse<'static>>>, Error> {
    call.allow_any("cluster:get")?;
    let scope = call.admin_scope("cluster:get_one_all_projects")?;
    let mut pager = Pager::of::<Node>(call)?;
    let reading = call.read().await?;
    let name = call.param(0);
    let cluster = require_one(cluster::query::find(&*reading.view, ident(name), scope)?, "cluster", name)?;
    call.allow_cluster("cluster:get", &cluster)?;
    let nodes = query::of_cluster(&*reading.view, cluster.id)?;
    let find = |uuid| {
        nodes
            .iter()
            .find(|node| node.id.uuid() == uuid)
            .ok_or_else(|| Error::missing(format!("node {uuid} could not be found")))
    };
    let marker = pager.marker.map(find).transpose()?;
    let page = pager.select(marker, |page| Ok(portion(&nodes, page))).await?;
    pager.reply(call, &page, NodeResponse::from).await
}
