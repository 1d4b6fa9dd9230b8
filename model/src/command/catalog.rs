//! Commands for the [version catalog](crate::catalog).

use prost::Message;

use crate::{
    catalog::{Support, fleet::Limits},
    id::{ClusterId, OperationId, TemplateId},
};

/// Set a template's entry. Another successor ends its fleet upgrade.
#[derive(Clone, PartialEq, Message)]
pub struct CatalogSet {
    /// The template.
    #[prost(message, required, tag = "1")]
    pub template: TemplateId,
    /// Its new state.
    #[prost(enumeration = "Support", tag = "2")]
    pub support: i32,
    /// The template that its clusters should be upgraded to.
    #[prost(message, optional, tag = "3")]
    pub successor: Option<TemplateId>,
}

/// Start, resume or stop the fleet upgrade of a template.
#[derive(Clone, PartialEq, Message)]
pub struct FleetSet {
    /// The template.
    #[prost(message, required, tag = "1")]
    pub template: TemplateId,
    /// The entry's revision, or 0 for any.
    #[prost(uint64, tag = "2")]
    pub expected_revision: u64,
    /// The limits with which it runs; `None` stops it.
    #[prost(message, optional, tag = "3")]
    pub limits: Option<Limits>,
    /// The ID behind the successor's image.
    #[prost(string, optional, tag = "4")]
    pub resolved_image: Option<String>,
    /// The successor's version of Kubernetes.
    #[prost(string, tag = "5")]
    pub kube_version: String,
}

/// Count the finished upgrades of a wave and, if none is left, start the next wave. Proposed by the leader.
#[derive(Clone, PartialEq, Message)]
pub struct FleetAdvance {
    /// The template.
    #[prost(message, required, tag = "1")]
    pub template: TemplateId,
    /// The entry's revision.
    #[prost(uint64, tag = "2")]
    pub expected_revision: u64,
    /// The upgrades to start. Those that are not due, or beyond the size of the wave, are skipped.
    #[prost(message, repeated, tag = "3")]
    pub candidates: Vec<WaveMember>,
}

/// One upgrade of a wave.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct WaveMember {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub cluster: ClusterId,
    /// ID of the operation.
    #[prost(message, required, tag = "2")]
    pub operation: OperationId,
}
