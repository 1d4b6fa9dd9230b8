//! Other keys: for the members, who wrap the data keys of all clusters, and for one cluster; and the warning that one needs others.

use prost::Message;

use crate::{
    id::ClusterId,
    safe::{DataKey, Sealed},
};

/// Wrap data keys anew. From the first of these entries on, the data keys of new clusters are wrapped by the same key, too.
#[derive(Clone, PartialEq, Message)]
pub struct SecretsRotate {
    /// The key that wraps those of new clusters before this; refused when it is another by now.
    #[prost(string, tag = "1")]
    pub from: String,
    /// The one that does from now on; often the same.
    #[prost(string, tag = "2")]
    pub to: String,
    /// Data keys that are wrapped by it, [`crate::safe::BATCH`] at most.
    #[prost(message, repeated, tag = "3")]
    pub data_keys: Vec<Rewrapped>,
}

/// The data key that a cluster has, wrapped anew.
#[derive(Clone, PartialEq, Message)]
pub struct Rewrapped {
    /// The cluster; one that is gone is passed over.
    #[prost(message, required, tag = "1")]
    pub cluster: ClusterId,
    /// Its data key.
    #[prost(message, required, tag = "2")]
    pub data_key: DataKey,
    /// [`crate::safe::Safe::generation`] of that; a cluster that has a later one by now is passed over.
    #[prost(uint64, tag = "3")]
    pub generation: u64,
}

/// Give a cluster another data key, and all its secrets sealed under that.
#[derive(Clone, PartialEq, Message)]
pub struct SecretsReseal {
    /// Whose secrets they are.
    #[prost(message, required, tag = "1")]
    pub cluster: ClusterId,
    /// The revision of its safe at which they were read.
    #[prost(uint64, tag = "2")]
    pub expected_revision: u64,
    /// The new one, wrapped as those of new clusters are.
    #[prost(message, required, tag = "3")]
    pub data_key: DataKey,
    /// In the order of [`crate::safe::Contents::secrets`].
    #[prost(message, repeated, tag = "4")]
    pub secrets: Vec<Resealed>,
}

/// One secret under the new data key.
#[derive(Clone, PartialEq, Message)]
pub struct Resealed {
    /// The field that it is sealed for.
    #[prost(string, tag = "1")]
    pub field: String,
    /// The secret.
    #[prost(message, required, tag = "2")]
    pub sealed: Sealed,
}

/// Tell a cluster that its authorities come to their end.
#[derive(Clone, PartialEq, Message)]
pub struct AuthorityWarn {
    /// Whose they are.
    #[prost(message, required, tag = "1")]
    pub cluster: ClusterId,
    /// The revision of its safe at which they were read.
    #[prost(uint64, tag = "2")]
    pub expected_revision: u64,
    /// Within how many days; 0: it has come.
    #[prost(uint32, tag = "3")]
    pub days: u32,
}
