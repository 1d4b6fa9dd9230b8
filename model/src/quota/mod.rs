//! Quotas: per-project limits on the number of objects. Apply checks them, so concurrent creates cannot
//! exceed a limit together.
//!
//! Usage is counted by the entries that create and delete objects, so a check takes constant time.

use prost::Message;

pub(crate) mod apply;
pub(crate) mod counter;
pub mod query;
mod resource;

pub use resource::Resource;

use crate::{
    record::{self, Index, Record, text_key},
    tables::{Fault, Tables, View, table},
};

/// Clusters a project may have when no quota says otherwise (Magnum's `max_clusters_per_project`).
pub const DEFAULT_CLUSTERS: u32 = 20;

/// The name of Magnum's only resource.
pub const CLUSTER: &str = Resource::Cluster.name();

/// A quota as stored.
#[derive(Clone, PartialEq, Message)]
pub struct Quota {
    /// Order of creation; shown to clients as `id`.
    #[prost(uint64, tag = "1")]
    pub serial: u64,
    /// Log index of the last change.
    #[prost(uint64, tag = "2")]
    pub revision: u64,
    /// Keystone project.
    #[prost(string, tag = "3")]
    pub project_id: String,
    /// The name of a [`Resource`].
    #[prost(string, tag = "4")]
    pub resource: String,
    /// The limit.
    #[prost(uint32, tag = "5")]
    pub hard_limit: u32,
    /// Creation time, in Unix milliseconds.
    #[prost(uint64, tag = "6")]
    pub created_ms: u64,
    /// Time of the last update, if any, in Unix milliseconds.
    #[prost(uint64, optional, tag = "7")]
    pub updated_ms: Option<u64>,
}

impl Record for Quota {
    const TABLE: u8 = table::QUOTA;
    fn key(&self) -> Vec<u8> {
        [text_key(&self.project_id), text_key(&self.resource)].concat()
    }
    fn indexes(&self) -> Vec<(Index, Vec<u8>)> {
        vec![(Index::QuotaBySerial, self.serial.to_be_bytes().to_vec())]
    }
}

/// The number of a project's clusters, in any status. A count of 0 has no row.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Usage {
    /// The project.
    #[prost(string, tag = "1")]
    pub(crate) project_id: String,
    #[prost(uint64, tag = "2")]
    pub(crate) clusters: u64,
}

/// The first key byte of the usage rows in the metadata table.
pub(crate) const USAGE: u8 = b'u';

fn usage_key(project: &str) -> Vec<u8> {
    [&[USAGE], project.as_bytes()].concat()
}

impl Record for Usage {
    const TABLE: u8 = table::META;
    fn key(&self) -> Vec<u8> {
        usage_key(&self.project_id)
    }
}

impl Usage {
    pub(crate) fn read(view: &(impl View + ?Sized), project: &str) -> Result<Self, Fault> {
        let usage = record::get(view, &usage_key(project))?;
        Ok(usage.unwrap_or_else(|| Self { project_id: project.to_owned(), clusters: 0 }))
    }

    pub(crate) fn increment(tables: &mut (impl Tables + ?Sized), project: &str) -> Result<(), Fault> {
        let mut usage = Self::read(tables, project)?;
        usage.clusters = usage.clusters.saturating_add(1);
        record::replace(tables, None, &usage);
        Ok(())
    }

    pub(crate) fn decrement(tables: &mut (impl Tables + ?Sized), project: &str) -> Result<(), Fault> {
        let mut usage = Self::read(tables, project)?;
        usage.clusters = usage.clusters.saturating_sub(1);
        if usage.clusters == 0 {
            record::delete(tables, &usage);
        } else {
            record::replace(tables, None, &usage);
        }
        Ok(())
    }
}
