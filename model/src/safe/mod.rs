//! What a cluster keeps secret: its data key, its authorities with their keys, and what it was lent.
//!
//! Nothing of it can be read here. It was sealed before it was proposed: the data key is wrapped by a key of the members, which no log
//! entry ever holds, and everything else is sealed under the data key (`Sealed`). So apply handles secrets as bytes that mean nothing.
//!
//! # Invariants
//! * A cluster has one data key at a time (`contents` replaces it); what is sealed under another one is refused ("data-key-different"), so whoever seals at
//!   the same time as somebody else begins anew with the one that was first.
//! * One key of the members wraps the data keys of all new clusters: the first one that seals anything decides, and what another one wrapped is
//!   refused ("key-different") before there is something that other members cannot open.
//! * That key is replaced by an entry. Those behind it wrap what is there already, a batch each; so once all clusters were gone through in any
//!   order after that entry, nothing is wrapped by another key, and none comes back.
//! * The authorities in use are replaced by a rotation that has succeeded, and by nothing else. Until then those to come wait beside them.
//! * A cluster without a safe is one that a member without a key made. It gets one with its first rotation or key pair.
//!
//! # Absent on purpose
//! Whether all members have the key that takes another one's place: only they know, and are asked before it is proposed.

use std::fmt;

use prost::Message;

pub(crate) mod apply;
pub(crate) mod contents;
pub mod query;
pub mod trust;
pub mod warning;

pub use contents::Contents;
pub use trust::{Lender, Trust};

use crate::{id::ClusterId, record::Record, tables::table};

/// Data keys that one entry wraps anew, at most.
pub const BATCH: usize = 100;

/// Bytes that nobody can read without a key that is not here. `Debug` shows how many there are.
#[derive(Clone, PartialEq, Message)]
#[prost(skip_debug)]
pub struct Sealed {
    /// The sealed bytes.
    #[prost(bytes = "vec", tag = "1")]
    pub bytes: Vec<u8>,
}

impl fmt::Debug for Sealed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Sealed({} bytes)", self.bytes.len())
    }
}

/// The key under which all secrets of one cluster are sealed.
#[derive(Clone, PartialEq, Message)]
pub struct DataKey {
    /// The name of the members' key that wraps it.
    #[prost(string, tag = "1")]
    pub wrapped_by: String,
    /// The key itself, wrapped.
    #[prost(message, required, tag = "2")]
    pub key: Sealed,
}

/// What an authority is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum Purpose {
    /// Everything that is not said below: the engine's API, its nodes, its users.
    Cluster = 0,
    /// The engine's store.
    Etcd = 1,
    /// Programs that extend the engine's API.
    FrontProxy = 2,
}

impl Purpose {
    /// All of them.
    pub const ALL: [Self; 3] = [Self::Cluster, Self::Etcd, Self::FrontProxy];

    /// Those for which a cluster of this engine has an authority: only Kubernetes has a store and extensions of its own.
    pub fn of(coe: &str) -> &'static [Self] {
        if coe == "kubernetes" { &Self::ALL } else { &[Self::Cluster] }
    }

    /// The word on the wire.
    pub fn word(self) -> &'static str {
        match self {
            Self::Cluster => "kubernetes",
            Self::Etcd => "etcd",
            Self::FrontProxy => "front-proxy",
        }
    }

    /// The field under which the key of such an authority is sealed.
    pub fn field(self) -> String {
        format!("authority.{}", self.word())
    }
}

/// One authority of a cluster.
#[derive(Clone, PartialEq, Message)]
pub struct Authority {
    /// What it is for.
    #[prost(enumeration = "Purpose", tag = "1")]
    pub purpose: i32,
    /// Its certificate, PEM: no secret.
    #[prost(string, tag = "2")]
    pub certificate: String,
    /// Its key, PEM, sealed.
    #[prost(message, required, tag = "3")]
    pub key: Sealed,
}

/// What a cluster keeps secret, as stored.
#[derive(Clone, PartialEq, Message)]
pub struct Safe {
    /// Whose it is.
    #[prost(message, required, tag = "1")]
    pub cluster: ClusterId,
    /// Log index of its last change.
    #[prost(uint64, tag = "2")]
    pub revision: u64,
    /// Its data key.
    #[prost(message, required, tag = "3")]
    pub data_key: DataKey,
    /// The authorities in use: one for each purpose of its engine, or none.
    #[prost(message, repeated, tag = "4")]
    pub authorities: Vec<Authority>,
    /// Those that the last rotation brings, until it has succeeded.
    #[prost(message, repeated, tag = "5")]
    pub coming: Vec<Authority>,
    /// How many data keys it had before this one.
    #[prost(uint64, tag = "6")]
    pub generation: u64,
    /// The last [`warning`] about the authorities in use.
    #[prost(uint32, optional, tag = "7")]
    pub warned_days: Option<u32>,
    /// The trust in use, if something was lent to it.
    #[prost(message, optional, tag = "120")]
    pub trust: Option<Trust>,
    /// How many of the names of its trustees may be in use at Keystone: none, the first, or both.
    #[prost(uint32, tag = "121")]
    pub trustees: u32,
    /// The trust that new credentials bring, until it is where it is used.
    #[prost(message, optional, tag = "122")]
    pub coming_trust: Option<Trust>,
}

impl Safe {
    /// The authority in use for this purpose: the one for everything where its engine has none of its own.
    pub fn authority(&self, purpose: Purpose) -> Option<&Authority> {
        let of = |purpose| self.authorities.iter().find(|authority| authority.purpose() == purpose);
        of(purpose).or_else(|| of(Purpose::Cluster))
    }
}

impl Record for Safe {
    const TABLE: u8 = table::SAFE;
    fn key(&self) -> Vec<u8> {
        self.cluster.bytes().to_vec()
    }
}

/// Secrets as they are proposed: sealed, with the data key under which they are.
#[derive(Clone, PartialEq, Message)]
pub struct Secrets {
    /// The cluster's data key: the one it has, or its first one.
    #[prost(message, required, tag = "1")]
    pub data_key: DataKey,
    /// New authorities: one for each purpose of the cluster's engine, or none.
    #[prost(message, repeated, tag = "2")]
    pub authorities: Vec<Authority>,
    /// With what a trust is lent, where one is.
    #[prost(message, optional, tag = "120")]
    pub lender: Option<Lender>,
}
