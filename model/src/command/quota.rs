//! Commands for quotas.

use prost::Message;

/// Create or update a project's quota.
#[derive(Clone, PartialEq, Message)]
pub struct QuotaSet {
    /// Keystone project.
    #[prost(string, tag = "1")]
    pub project_id: String,
    /// The name of a [`crate::quota::Resource`].
    #[prost(string, tag = "2")]
    pub resource: String,
    /// The limit.
    #[prost(uint32, tag = "3")]
    pub hard_limit: u32,
    /// `Some(true)`: only if there is none yet; `Some(false)`: only if there is one.
    #[prost(bool, optional, tag = "4")]
    pub create: Option<bool>,
}

/// Create a quota that another service had before; refused if the project has one for this resource.
#[derive(Clone, PartialEq, Message)]
pub struct QuotaImport {
    /// Keystone project.
    #[prost(string, tag = "1")]
    pub project_id: String,
    /// The name of a [`crate::quota::Resource`].
    #[prost(string, tag = "2")]
    pub resource: String,
    /// The limit.
    #[prost(uint32, tag = "3")]
    pub hard_limit: u32,
    /// The time of its creation, in Unix milliseconds.
    #[prost(uint64, tag = "4")]
    pub created_ms: u64,
    /// The time of its last update.
    #[prost(uint64, optional, tag = "5")]
    pub updated_ms: Option<u64>,
}

/// Remove a project's quota.
#[derive(Clone, PartialEq, Message)]
pub struct QuotaDelete {
    /// Keystone project.
    #[prost(string, tag = "1")]
    pub project_id: String,
    /// The name of a [`crate::quota::Resource`].
    #[prost(string, tag = "2")]
    pub resource: String,
}
