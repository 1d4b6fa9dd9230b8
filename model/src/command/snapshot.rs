//! Commands for [snapshots](crate::snapshot).

use prost::Message;

use crate::{
    id::{ClusterId, SnapshotId},
    snapshot::{Contents, Trigger},
};

/// Request a snapshot. Repeating it changes nothing.
#[derive(Clone, PartialEq, Message)]
pub struct SnapshotCreate {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub cluster: ClusterId,
    /// The snapshot.
    #[prost(message, required, tag = "2")]
    pub snapshot: SnapshotId,
    /// Its cause.
    #[prost(enumeration = "Trigger", tag = "3")]
    pub trigger: i32,
}

/// Request the deletion of a snapshot.
#[derive(Clone, PartialEq, Message)]
pub struct SnapshotDelete {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub cluster: ClusterId,
    /// The snapshot.
    #[prost(message, required, tag = "2")]
    pub snapshot: SnapshotId,
}

/// An owner's report on a snapshot.
#[derive(Clone, PartialEq, Message)]
pub struct SnapshotReport {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub cluster: ClusterId,
    /// The snapshot.
    #[prost(message, required, tag = "2")]
    pub snapshot: SnapshotId,
    /// The owner's epoch.
    #[prost(uint64, tag = "3")]
    pub epoch: u64,
    /// The number of attempts that the owner has read. Another number refuses the report.
    #[prost(uint32, tag = "4")]
    pub attempts: u32,
    /// The kind of report.
    #[prost(enumeration = "SnapshotProgress", tag = "5")]
    pub progress: i32,
    /// The result of [`SnapshotProgress::Stored`].
    #[prost(message, optional, tag = "6")]
    pub contents: Option<Contents>,
    /// The cause of [`SnapshotProgress::Failed`].
    #[prost(string, optional, tag = "7")]
    pub error: Option<String>,
}

/// The kind of a [`SnapshotReport`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub enum SnapshotProgress {
    /// The owner is about to store the objects of a new attempt.
    Beginning = 0,
    /// All objects are stored.
    Stored = 1,
    /// Taking or deleting the snapshot has failed.
    Failed = 2,
    /// The objects of all attempts are deleted.
    Deleted = 3,
}
