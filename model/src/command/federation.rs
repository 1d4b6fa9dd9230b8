//! The command for federations. Create, update and delete share one message.

use prost::Message;

use crate::federation::Federation;

/// Create, update or delete a federation.
#[derive(Clone, PartialEq, Message)]
pub struct FederationSet {
    /// The complete federation; for a deletion, only its ID.
    #[prost(message, required, tag = "1")]
    pub federation: Federation,
    /// For an update, the revision that it is based on. For a deletion, the required revision, or 0 for any.
    #[prost(uint64, tag = "2")]
    pub expected_revision: u64,
    /// The action.
    #[prost(enumeration = "FederationChange", tag = "3")]
    pub change: i32,
}

/// The action of a [`FederationSet`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum FederationChange {
    /// Create the federation.
    Create = 0,
    /// Update the federation.
    Update = 1,
    /// Delete the federation.
    Delete = 2,
}
