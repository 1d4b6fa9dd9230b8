//! Queries for nodes.

use std::collections::BTreeMap;

use crate::{
    id::{ClusterId, NodeId},
    lookup::Page,
    node::Node,
    record::{self, Index, text_key},
    scope::Scope,
    tables::{Fault, View},
};

/// Returns a node by ID, in any project.
pub fn by_id(view: &(impl View + ?Sized), id: NodeId) -> Result<Option<Node>, Fault> {
    record::get(view, id.bytes())
}

/// Finds a visible node by ID. Nodes cannot be looked up by name.
pub fn find(view: &(impl View + ?Sized), id: NodeId, scope: Scope<'_>) -> Result<Option<Node>, Fault> {
    Ok(by_id(view, id)?.filter(|node| scope.sees(&node.project_id)))
}

/// Returns one page of the visible nodes, including classic rows.
pub fn list(view: &(impl View + ?Sized), scope: Scope<'_>, page: &Page) -> Result<Vec<Node>, Fault> {
    match scope {
        Scope::All => record::page(view, Index::NodeBySerial, &[], page),
        Scope::Project(project) => record::page(view, Index::NodeByProject, &text_key(project), page),
    }
}

/// Returns the nodes of a cluster in order of creation.
pub fn of_cluster(view: &(impl View + ?Sized), cluster: ClusterId) -> Result<Vec<Node>, Fault> {
    record::page(view, Index::NodeByCluster, cluster.bytes(), &Page::ALL)
}

/// Returns the addresses of a cluster's nodes by name. They are floating IPs if the nodes have any.
pub fn addresses(view: &(impl View + ?Sized), cluster: ClusterId) -> Result<BTreeMap<String, String>, Fault> {
    Ok(of_cluster(view, cluster)?.into_iter().filter_map(|node| node.name.zip(node.address)).collect())
}
