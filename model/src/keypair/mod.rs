//! X.509 key pairs (the classic `/v1/x509keypairs`). They are only stored: the certificates as given, and the
//! private key encrypted before it is proposed.

use prost::Message;

pub(crate) mod apply;
pub mod query;

use crate::{
    cluster_secrets::Encrypted,
    id::{ClusterId, KeyPairId},
    record::{Index, Record, id_serial_key, text_key, text_serial_key, texts_serial_key},
    tables::table,
};

/// The maximum number of key pairs per cluster.
pub const PER_CLUSTER: usize = 1000;

/// Returns the field name under which a key pair's private key is encrypted.
pub fn field(id: KeyPairId) -> String {
    format!("keypair.{id}")
}

/// A key pair as stored.
#[derive(Clone, PartialEq, Message)]
pub struct KeyPair {
    /// The key pair's ID.
    #[prost(message, required, tag = "1")]
    pub id: KeyPairId,
    /// Order of creation among all key pairs.
    #[prost(uint64, tag = "2")]
    pub serial: u64,
    /// Log index of the last change.
    #[prost(uint64, tag = "3")]
    pub revision: u64,
    /// Keystone project that owns the key pair.
    #[prost(string, tag = "4")]
    pub project_id: String,
    /// The creating Keystone user. Only this user and administrators may see the private key.
    #[prost(string, tag = "5")]
    pub user_id: String,
    /// The cluster.
    #[prost(message, required, tag = "6")]
    pub cluster: ClusterId,
    /// The user-provided fields.
    #[prost(message, required, tag = "7")]
    pub spec: KeyPairSpec,
    /// Creation time, in Unix milliseconds.
    #[prost(uint64, tag = "8")]
    pub created_ms: u64,
}

/// The fields of a key pair that the user sets.
#[derive(Clone, PartialEq, Message)]
pub struct KeyPairSpec {
    /// The key pair's name.
    #[prost(string, optional, tag = "1")]
    pub name: Option<String>,
    /// The CA certificate.
    #[prost(string, optional, tag = "2")]
    pub ca_cert: Option<String>,
    /// A certificate.
    #[prost(string, optional, tag = "3")]
    pub certificate: Option<String>,
    /// The certificate's encrypted private key.
    #[prost(message, optional, tag = "4")]
    pub private_key: Option<Encrypted>,
}

impl Record for KeyPair {
    const TABLE: u8 = table::KEY_PAIR;
    fn key(&self) -> Vec<u8> {
        self.id.bytes().to_vec()
    }
    fn indexes(&self) -> Vec<(Index, Vec<u8>)> {
        let name = self.spec.name.as_deref().unwrap_or_default();
        let mut rows = vec![
            (Index::KeyPairByProject, text_serial_key(&self.project_id, self.serial)),
            (Index::KeyPairByProjectName, texts_serial_key(&self.project_id, name, self.serial)),
            (Index::KeyPairByCluster, id_serial_key(self.cluster.bytes(), self.serial)),
        ];
        if let Some(name) = &self.spec.name {
            rows.push((Index::KeyPairByName, text_key(name)));
        }
        rows
    }
}
