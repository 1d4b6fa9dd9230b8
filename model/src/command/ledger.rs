//! The command with which an owner changes its cluster's [`ledger`](crate::ledger).

use prost::Message;

use crate::{
    cluster_secrets::{DataKey, Encrypted},
    id::ClusterId,
};

/// Changes rows of a ledger, either all or none.
#[derive(Clone, PartialEq, Message)]
pub struct LedgerWrite {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub cluster: ClusterId,
    /// The owner's epoch.
    #[prost(uint64, tag = "2")]
    pub epoch: u64,
    /// The changes.
    #[prost(message, repeated, tag = "3")]
    pub changes: Vec<RowChange>,
    /// Replaces the provisioner's secret.
    #[prost(message, optional, tag = "4")]
    pub secret: Option<ProvisionerSecret>,
}

/// Writes or deletes one row.
#[derive(Clone, PartialEq, Message)]
pub struct RowChange {
    /// The row's name.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The revision that the row must have before the command, with 0 for no row. `None` accepts any.
    #[prost(uint64, optional, tag = "2")]
    pub expected_revision: Option<u64>,
    /// The new value; `None` deletes the row.
    #[prost(bytes = "vec", optional, tag = "3")]
    pub value: Option<Vec<u8>>,
}

/// The secret of a cluster's provisioner, with the data key that has encrypted it.
#[derive(Clone, PartialEq, Message)]
pub struct ProvisionerSecret {
    /// Must be the cluster's current data key.
    #[prost(message, required, tag = "1")]
    pub data_key: DataKey,
    /// The ciphertext.
    #[prost(message, required, tag = "2")]
    pub encrypted: Encrypted,
}
