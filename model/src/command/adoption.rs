//! Commands for the [adoption](crate::cluster::adoption) of Magnum's clusters.

use prost::Message;

use crate::{
    cluster::{Cluster, adoption::Stage},
    cluster_secrets::{Encrypted, Secrets},
    id::{ClusterId, OperationId},
    ledger::LedgerRow,
    nodegroup::NodeGroup,
};

/// Store a running cluster as held, or replace the records of one that is.
#[derive(Clone, PartialEq, Message)]
pub struct ClusterAdopt {
    /// The cluster, with its original ID, owner and timestamps.
    #[prost(message, required, tag = "1")]
    pub cluster: Cluster,
    /// All of its node groups.
    #[prost(message, repeated, tag = "2")]
    pub groups: Vec<NodeGroup>,
    /// Its encrypted CAs.
    #[prost(message, required, tag = "3")]
    pub secrets: Secrets,
    /// The provisioner's secret, encrypted with the same data key.
    #[prost(message, required, tag = "4")]
    pub provisioner: Encrypted,
    /// Its ledger.
    #[prost(message, repeated, tag = "5")]
    pub rows: Vec<LedgerRow>,
}

/// Move an adopted cluster to another stage.
#[derive(Clone, PartialEq, Message)]
pub struct AdoptionMove {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub id: ClusterId,
    /// The new stage.
    #[prost(enumeration = "Stage", tag = "2")]
    pub stage: i32,
    /// ID of the operation that deletes the records of a returned cluster.
    #[prost(message, required, tag = "3")]
    pub operation: OperationId,
}
