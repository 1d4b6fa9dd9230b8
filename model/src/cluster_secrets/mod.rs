//! A cluster's secrets: its data key, its CAs and their keys, and its Keystone trust.
//!
//! Secrets are encrypted before they are proposed, so apply sees only opaque bytes. The members' encryption
//! key, which never enters the log, wraps the data key, and the data key encrypts everything else
//! (`Encrypted`).
//!
//! # Invariants
//! * A cluster has one data key at a time (`contents` replaces it). A secret encrypted with another one is
//!   refused (`data-key-different`), so the loser of a race encrypts again with the winner's key.
//! * One encryption key wraps the data keys of all new clusters. The first secret selects it, and data keys
//!   wrapped by another are refused (`key-different`) before anything is stored that other members cannot
//!   decrypt.
//! * One entry replaces the encryption key, and later entries rewrap existing data keys in batches. After one
//!   pass over all clusters, in any order, no data key is or will be wrapped by an old key.
//! * Only a successful rotation replaces the active CAs. Until then the new ones are staged beside them.
//! * A cluster has no secrets only if a member without an encryption key created it. It gets them with its
//!   first rotation or key pair.
//!
//! Apply does not check that all members have a new encryption key. Only they know, so they are asked before
//! the rotation is proposed.

use std::fmt;

use prost::Message;

pub(crate) mod apply;
pub(crate) mod contents;
pub mod envelope;
pub mod query;
pub mod trust;
pub mod warning;

pub use contents::Contents;
pub use trust::{DeferredTrust, Trust, Trustor};

use crate::{id::ClusterId, record::Record, tables::table};

/// The maximum number of data keys that one entry rewraps.
pub const BATCH: usize = 100;

/// The field name under which the provisioner's secret is encrypted.
pub const PROVISIONER: &str = "provisioner";

/// A ciphertext. `Debug` shows only its length.
#[derive(Clone, PartialEq, Message)]
#[prost(skip_debug)]
pub struct Encrypted {
    /// The encrypted bytes.
    #[prost(bytes = "vec", tag = "1")]
    pub bytes: Vec<u8>,
}

impl fmt::Debug for Encrypted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Encrypted({} bytes)", self.bytes.len())
    }
}

/// The key that encrypts all secrets of one cluster.
#[derive(Clone, PartialEq, Message)]
pub struct DataKey {
    /// The ID of the encryption key that wraps it.
    #[prost(string, tag = "1")]
    pub wrapped_by: String,
    /// The key itself, wrapped.
    #[prost(message, required, tag = "2")]
    pub key: Encrypted,
}

/// The purpose of a CA.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum Purpose {
    /// The general CA: for the COE's API, nodes and users.
    Cluster = 0,
    /// The CA for etcd.
    Etcd = 1,
    /// The CA for API extension servers.
    FrontProxy = 2,
}

impl Purpose {
    /// All purposes.
    pub const ALL: [Self; 3] = [Self::Cluster, Self::Etcd, Self::FrontProxy];

    /// Returns the purposes for which a cluster of this COE has a CA. Only Kubernetes has more than one.
    pub fn of(coe: &str) -> &'static [Self] {
        if coe == "kubernetes" { &Self::ALL } else { &[Self::Cluster] }
    }

    /// Returns the name used in the API.
    pub fn word(self) -> &'static str {
        match self {
            Self::Cluster => "kubernetes",
            Self::Etcd => "etcd",
            Self::FrontProxy => "front-proxy",
        }
    }

    /// Returns the field name under which this CA's key is encrypted.
    pub fn field(self) -> String {
        format!("authority.{}", self.word())
    }
}

/// A CA of a cluster.
#[derive(Clone, PartialEq, Message)]
pub struct CertificateAuthority {
    /// The CA's purpose.
    #[prost(enumeration = "Purpose", tag = "1")]
    pub purpose: i32,
    /// The public certificate, in PEM.
    #[prost(string, tag = "2")]
    pub certificate: String,
    /// The encrypted private key, in PEM.
    #[prost(message, required, tag = "3")]
    pub key: Encrypted,
}

/// The stored secrets of a cluster.
#[derive(Clone, PartialEq, Message)]
pub struct ClusterSecrets {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub cluster: ClusterId,
    /// Log index of the last change.
    #[prost(uint64, tag = "2")]
    pub revision: u64,
    /// The cluster's data key.
    #[prost(message, required, tag = "3")]
    pub data_key: DataKey,
    /// The active CAs: one for each purpose of the COE, or none.
    #[prost(message, repeated, tag = "4")]
    pub authorities: Vec<CertificateAuthority>,
    /// The CAs staged by the last rotation, until it succeeds.
    #[prost(message, repeated, tag = "5")]
    pub coming: Vec<CertificateAuthority>,
    /// The number of times the data key was replaced.
    #[prost(uint64, tag = "6")]
    pub generation: u64,
    /// The threshold of the last expiry [`warning`] for the active CAs, in days.
    #[prost(uint32, optional, tag = "7")]
    pub warned_days: Option<u32>,
    /// The active Keystone trust, if any.
    #[prost(message, optional, tag = "120")]
    pub trust: Option<Trust>,
    /// The number of trustee names that may exist in Keystone: 0, 1 or 2.
    #[prost(uint32, tag = "121")]
    pub trustees: u32,
    /// The pending trust of a credential rotation, until the nodes have it.
    #[prost(message, optional, tag = "122")]
    pub pending_trust: Option<Trust>,
    /// The IDs of the last trusts that were replaced, the newest first. Each works until its trustee is
    /// deleted.
    #[prost(string, repeated, tag = "123")]
    pub former_trust_ids: Vec<String>,
    /// Set instead of `trust` while no add-on needs one.
    #[prost(message, optional, tag = "124")]
    pub deferred_trust: Option<DeferredTrust>,
    /// Keys that the provisioner has generated for the nodes, encrypted as the field [`PROVISIONER`].
    #[prost(message, optional, tag = "220")]
    pub provisioner: Option<Encrypted>,
}

impl ClusterSecrets {
    /// Returns the active CA for `purpose`, falling back to the general CA.
    pub fn authority(&self, purpose: Purpose) -> Option<&CertificateAuthority> {
        let of = |purpose| self.authorities.iter().find(|authority| authority.purpose() == purpose);
        of(purpose).or_else(|| of(Purpose::Cluster))
    }
}

impl Record for ClusterSecrets {
    const TABLE: u8 = table::CLUSTER_SECRETS;
    fn key(&self) -> Vec<u8> {
        self.cluster.bytes().to_vec()
    }
}

/// The encrypted secrets in a command, with their data key.
#[derive(Clone, PartialEq, Message)]
pub struct Secrets {
    /// The cluster's current data key, or its first one.
    #[prost(message, required, tag = "1")]
    pub data_key: DataKey,
    /// New CAs: one for each purpose of the cluster's COE, or none.
    #[prost(message, repeated, tag = "2")]
    pub authorities: Vec<CertificateAuthority>,
    /// The credentials for creating a trust, if one is needed.
    #[prost(message, optional, tag = "120")]
    pub trustor: Option<Trustor>,
}
