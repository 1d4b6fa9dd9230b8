//! Federations: a set of one project's clusters, one of which is the host.
//!
//! Magnum's API has federations, but no release implemented them. Jeroboam stores the record and its members.
//! No driver federates clusters, so the status is failed, with the reason [`STATUS_REASON`]. A deleted member
//! stays listed until it is removed.

use std::collections::BTreeMap;

use prost::Message;

pub(crate) mod apply;
pub mod query;

use crate::{
    cluster::Status,
    id::{ClusterId, FederationId},
    record::{Index, Record, text_serial_key, texts_serial_key},
    tables::table,
};

/// The status reason of every federation. The compatibility fixtures pin this text.
pub const STATUS_REASON: &str =
    "no driver federates clusters: who belongs to it is kept, and nothing is set up in the clusters";

/// The maximum number of clusters per federation.
pub const MEMBERS: usize = 256;

/// A federation as stored.
#[derive(Clone, PartialEq, Message)]
pub struct Federation {
    /// The federation's ID.
    #[prost(message, required, tag = "1")]
    pub id: FederationId,
    /// Order of creation among all federations.
    #[prost(uint64, tag = "2")]
    pub serial: u64,
    /// Log index of the last change.
    #[prost(uint64, tag = "3")]
    pub revision: u64,
    /// Keystone project that owns the federation.
    #[prost(string, tag = "4")]
    pub project_id: String,
    /// Keystone user that created the federation.
    #[prost(string, tag = "5")]
    pub user_id: String,
    /// The federation's name; not unique.
    #[prost(string, tag = "6")]
    pub name: String,
    /// The host cluster.
    #[prost(message, required, tag = "7")]
    pub host: ClusterId,
    /// The clusters that belong to it, in the order in which they joined.
    #[prost(message, repeated, tag = "8")]
    pub members: Vec<ClusterId>,
    /// Free-form key-value settings, such as `dns-zone`.
    #[prost(btree_map = "string, string", tag = "9")]
    pub properties: BTreeMap<String, String>,
    /// The Magnum status.
    #[prost(enumeration = "Status", tag = "10")]
    pub status: i32,
    /// Creation time, in Unix milliseconds.
    #[prost(uint64, tag = "11")]
    pub created_ms: u64,
    /// Time of the last update, if any, in Unix milliseconds.
    #[prost(uint64, optional, tag = "12")]
    pub updated_ms: Option<u64>,
}

impl Record for Federation {
    const TABLE: u8 = table::FEDERATION;
    fn key(&self) -> Vec<u8> {
        self.id.bytes().to_vec()
    }
    fn indexes(&self) -> Vec<(Index, Vec<u8>)> {
        vec![
            (Index::FederationByProject, text_serial_key(&self.project_id, self.serial)),
            (Index::FederationByProjectName, texts_serial_key(&self.project_id, &self.name, self.serial)),
            (Index::FederationByName, text_serial_key(&self.name, self.serial)),
            (Index::FederationBySerial, self.serial.to_be_bytes().to_vec()),
        ]
    }
}
