//! The effect of an operation on a cluster's servers, as its driver predicts it. Nothing here is stored.

use crate::{cluster::Cluster, nodegroup::NodeGroup, template::TemplateSpec};

/// The records that define a cluster's nodes.
#[derive(Clone, Copy, Debug)]
pub struct Records<'a> {
    /// The cluster.
    pub cluster: &'a Cluster,
    /// Its template.
    pub template: &'a TemplateSpec,
    /// Its node groups.
    pub groups: &'a [NodeGroup],
}

/// One node that is created, replaced or deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerChange {
    /// The name of its node group.
    pub group: String,
    /// The server that is deleted.
    pub old: Option<Server>,
    /// The server that is created.
    pub new: Option<Server>,
}

/// A server, with the resources that count against the project's quota.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Server {
    /// The node's name.
    pub name: String,
    /// Nova's ID, if the server exists.
    pub id: Option<String>,
    /// The flavor's ID, or else its name.
    pub flavor: String,
    /// The flavor's cores and megabytes of RAM, if the cluster already uses it.
    pub size: Option<(u64, u64)>,
    /// Its zone, unless the cloud chooses it.
    pub zone: Option<String>,
    /// The sizes of its volumes in gigabytes.
    pub volumes: Vec<u64>,
    /// Whether it has a floating IP.
    pub has_floating_ip: bool,
}
