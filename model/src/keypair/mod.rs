//! A key pair of a cluster: the classic `/v1/x509keypairs`. A store without behaviour: certificates as clients gave them, and a private key
//! that was sealed before it was proposed.

use prost::Message;

pub(crate) mod apply;
pub mod query;

use crate::{
    id::{ClusterId, KeyPairId},
    record::{Index, Record, id_serial_key, text_key, text_serial_key, texts_serial_key},
    safe::Sealed,
    tables::table,
};

/// Key pairs that one cluster may have.
pub const PER_CLUSTER: usize = 1000;

/// The field under which the private key of a key pair is sealed.
pub fn field(id: KeyPairId) -> String {
    format!("keypair.{id}")
}

/// A key pair as stored.
#[derive(Clone, PartialEq, Message)]
pub struct KeyPair {
    /// Its id.
    #[prost(message, required, tag = "1")]
    pub id: KeyPairId,
    /// Order of creation among all key pairs.
    #[prost(uint64, tag = "2")]
    pub serial: u64,
    /// Log index of its last change.
    #[prost(uint64, tag = "3")]
    pub revision: u64,
    /// Keystone project that owns it.
    #[prost(string, tag = "4")]
    pub project_id: String,
    /// Keystone user that made it: with administrators the only one who is shown the private key.
    #[prost(string, tag = "5")]
    pub user_id: String,
    /// Its cluster.
    #[prost(message, required, tag = "6")]
    pub cluster: ClusterId,
    /// What was given.
    #[prost(message, required, tag = "7")]
    pub wish: KeyPairWish,
    /// Wall clock, milliseconds since 1970.
    #[prost(uint64, tag = "8")]
    pub created_ms: u64,
}

/// The fields of a key pair that its user decides.
#[derive(Clone, PartialEq, Message)]
pub struct KeyPairWish {
    /// Its name.
    #[prost(string, optional, tag = "1")]
    pub name: Option<String>,
    /// The certificate of an authority.
    #[prost(string, optional, tag = "2")]
    pub ca_cert: Option<String>,
    /// A certificate.
    #[prost(string, optional, tag = "3")]
    pub certificate: Option<String>,
    /// The private key of the certificate, sealed.
    #[prost(message, optional, tag = "4")]
    pub private_key: Option<Sealed>,
}

impl Record for KeyPair {
    const TABLE: u8 = table::KEY_PAIR;
    fn key(&self) -> Vec<u8> {
        self.id.bytes().to_vec()
    }
    fn indexes(&self) -> Vec<(Index, Vec<u8>)> {
        let name = self.wish.name.as_deref().unwrap_or_default();
        let mut rows = vec![
            (Index::KeyPairByProject, text_serial_key(&self.project_id, self.serial)),
            (Index::KeyPairByProjectName, texts_serial_key(&self.project_id, name, self.serial)),
            (Index::KeyPairByCluster, id_serial_key(self.cluster.bytes(), self.serial)),
        ];
        rows.extend(self.wish.name.as_deref().map(|name| (Index::KeyPairByName, text_key(name))));
        rows
    }
}
