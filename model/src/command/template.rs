//! Commands for templates. Create and update carry the complete spec.

use prost::Message;

use crate::{id::TemplateId, template::TemplateSpec};

/// Create a template for the actor's project.
#[derive(Clone, PartialEq, Message)]
pub struct TemplateCreate {
    /// The template's ID; a second one with the same ID is refused.
    #[prost(message, required, tag = "1")]
    pub id: TemplateId,
    /// The complete spec.
    #[prost(message, required, tag = "2")]
    pub spec: TemplateSpec,
}

/// Create a template that another service had before. Only an actor that may change its project can do so.
#[derive(Clone, PartialEq, Message)]
pub struct TemplateImport {
    /// The template's ID; a second one with the same ID is refused.
    #[prost(message, required, tag = "1")]
    pub id: TemplateId,
    /// The complete spec.
    #[prost(message, required, tag = "2")]
    pub spec: TemplateSpec,
    /// The Keystone project that owns it.
    #[prost(string, tag = "3")]
    pub project_id: String,
    /// The Keystone user who created it.
    #[prost(string, tag = "4")]
    pub user_id: String,
    /// The time of its creation, in Unix milliseconds.
    #[prost(uint64, tag = "5")]
    pub created_ms: u64,
    /// The time of its last update.
    #[prost(uint64, optional, tag = "6")]
    pub updated_ms: Option<u64>,
}

/// Replace a template's spec.
#[derive(Clone, PartialEq, Message)]
pub struct TemplateUpdate {
    /// The template.
    #[prost(message, required, tag = "1")]
    pub id: TemplateId,
    /// The revision that the new spec is based on; refused if it is not the current one.
    #[prost(uint64, tag = "2")]
    pub expected_revision: u64,
    /// The complete new spec.
    #[prost(message, required, tag = "3")]
    pub spec: TemplateSpec,
}

/// Remove a template; refused while clusters use it.
#[derive(Clone, PartialEq, Message)]
pub struct TemplateDelete {
    /// The template.
    #[prost(message, required, tag = "1")]
    pub id: TemplateId,
    /// The required revision, or 0 for any.
    #[prost(uint64, tag = "2")]
    pub expected_revision: u64,
}
