//! Commands for key rotation, the encryption of stored specs, and CA expiry warnings.

use prost::Message;

use crate::{
    cluster_secrets::{DataKey, Encrypted, envelope::Envelope},
    id::ClusterId,
};

/// Rewrap data keys with an encryption key. From the first such entry on, that key also wraps the data keys
/// of new clusters.
#[derive(Clone, PartialEq, Message)]
pub struct SecretsRotate {
    /// The expected active encryption key; the command is refused if it has changed.
    #[prost(string, tag = "1")]
    pub from: String,
    /// The new active key; equal to `from` after the first batch.
    #[prost(string, tag = "2")]
    pub to: String,
    /// At most [`crate::cluster_secrets::BATCH`] data keys, wrapped by `to`.
    #[prost(message, repeated, tag = "3")]
    pub data_keys: Vec<Rewrapped>,
}

/// A cluster's data key, wrapped by another encryption key.
#[derive(Clone, PartialEq, Message)]
pub struct Rewrapped {
    /// The cluster; skipped if it is deleted.
    #[prost(message, required, tag = "1")]
    pub cluster: ClusterId,
    /// The rewrapped data key.
    #[prost(message, required, tag = "2")]
    pub data_key: DataKey,
    /// The key's [`crate::cluster_secrets::ClusterSecrets::generation`]; skipped if the cluster has a newer
    /// one.
    #[prost(uint64, tag = "3")]
    pub generation: u64,
}

/// Replace a cluster's data key and re-encrypt all its secrets.
#[derive(Clone, PartialEq, Message)]
pub struct SecretsReseal {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub cluster: ClusterId,
    /// The revision at which the secrets were read.
    #[prost(uint64, tag = "2")]
    pub expected_revision: u64,
    /// The new data key, wrapped by the active encryption key.
    #[prost(message, required, tag = "3")]
    pub data_key: DataKey,
    /// In the order of [`crate::cluster_secrets::Contents::secrets`].
    #[prost(message, repeated, tag = "4")]
    pub secrets: Vec<Reencrypted>,
}

/// One secret under the new data key.
#[derive(Clone, PartialEq, Message)]
pub struct Reencrypted {
    /// The field name under which the secret is encrypted.
    #[prost(string, tag = "1")]
    pub field: String,
    /// The secret.
    #[prost(message, required, tag = "2")]
    pub encrypted: Encrypted,
}

/// Record a warning that a cluster's CAs expire.
#[derive(Clone, PartialEq, Message)]
pub struct CaExpiryWarning {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub cluster: ClusterId,
    /// The revision at which the secrets were read.
    #[prost(uint64, tag = "2")]
    pub expected_revision: u64,
    /// The threshold in days; 0 if a CA has expired.
    #[prost(uint32, tag = "3")]
    pub days: u32,
}

/// Encrypt the spec of a container or a workload that is stored in plain text.
#[derive(Clone, PartialEq, Message)]
pub struct SpecEncrypt {
    /// The ID of the container or workload.
    #[prost(bytes = "vec", tag = "1")]
    pub object: Vec<u8>,
    /// The revision at which the spec was read.
    #[prost(uint64, tag = "2")]
    pub expected_revision: u64,
    /// The data key that the envelope was made with.
    #[prost(message, required, tag = "3")]
    pub data_key: DataKey,
    /// The spec's confidential parts.
    #[prost(message, required, tag = "4")]
    pub envelope: Envelope,
}
