//! Commands for key pairs.

use prost::Message;

use crate::{
    cluster_secrets::Secrets,
    id::{ClusterId, KeyPairId},
    keypair::KeyPairSpec,
};

/// Create a key pair for the actor's project.
#[derive(Clone, PartialEq, Message)]
pub struct KeyPairCreate {
    /// The key pair's ID; a second one with the same ID is refused.
    #[prost(message, required, tag = "1")]
    pub id: KeyPairId,
    /// The cluster.
    #[prost(message, required, tag = "2")]
    pub cluster: ClusterId,
    /// The requested spec.
    #[prost(message, required, tag = "3")]
    pub spec: KeyPairSpec,
    /// The data key that encrypts the private key, if there is one.
    #[prost(message, optional, tag = "4")]
    pub secrets: Option<Secrets>,
}

/// Remove a key pair.
#[derive(Clone, PartialEq, Message)]
pub struct KeyPairDelete {
    /// The key pair.
    #[prost(message, required, tag = "1")]
    pub id: KeyPairId,
    /// The required revision, or 0 for any.
    #[prost(uint64, tag = "2")]
    pub expected_revision: u64,
}
