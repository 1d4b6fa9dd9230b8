//! Snapshots of a cluster's etcd. The log holds their records; the data is in the operator's store.
//!
//! A snapshot is no operation: it changes no status, and runs beside any. Its record precedes its objects and
//! outlives them, and each attempt writes objects of its own, so a late write of a former owner cannot damage
//! a finished snapshot.

use prost::Message;

use crate::{
    cluster::{Cluster, Status},
    id::{ClusterId, SnapshotId},
    record::{self, Index, Record},
    tables::{Fault, KeyRange, View, Visit, table},
};

pub(crate) mod apply;

/// The label with the seconds between scheduled snapshots.
pub const INTERVAL: &str = "etcd_snapshot_interval";
/// The label with the number of scheduled snapshots that are kept.
pub const RETENTION: &str = "etcd_snapshot_retention";
/// The least value of [`INTERVAL`].
pub const MIN_INTERVAL_S: u32 = 60;
/// The greatest value of [`RETENTION`].
pub const MAX_RETENTION: u32 = 100;
/// Applies without the label.
pub const DEFAULT_RETENTION: u32 = 7;
/// A scheduled snapshot that has failed is repeated after this time at the latest.
const RETRY_MS: u64 = 600_000;

/// A snapshot as stored.
#[derive(Clone, PartialEq, Message)]
pub struct Snapshot {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub cluster: ClusterId,
    /// The snapshot's ID.
    #[prost(message, required, tag = "2")]
    pub id: SnapshotId,
    /// The log index of its request.
    #[prost(uint64, tag = "3")]
    pub serial: u64,
    /// Its cause.
    #[prost(enumeration = "Trigger", tag = "4")]
    pub trigger: i32,
    /// Its state.
    #[prost(enumeration = "State", tag = "5")]
    pub state: i32,
    /// The number of attempts that may have stored objects. The last one holds the contents.
    #[prost(uint32, tag = "6")]
    pub attempts: u32,
    /// The log time of its request.
    #[prost(uint64, tag = "7")]
    pub requested_ms: u64,
    /// The start of its last attempt, in Unix milliseconds.
    #[prost(uint64, tag = "8")]
    pub created_ms: u64,
    /// The result, once it is stored.
    #[prost(message, optional, tag = "9")]
    pub contents: Option<Contents>,
    /// The cause of a failure to take or to delete it.
    #[prost(string, optional, tag = "10")]
    pub error: Option<String>,
}

/// The description of a stored snapshot.
#[derive(Clone, PartialEq, Message)]
pub struct Contents {
    /// The number of objects.
    #[prost(uint32, tag = "1")]
    pub parts: u32,
    /// The size of etcd's database.
    #[prost(uint64, tag = "2")]
    pub bytes: u64,
    /// The version of the API server at the time.
    #[prost(string, tag = "3")]
    pub kube_version: String,
    /// The driver's record of the nodes that it knows.
    #[prost(bytes = "vec", tag = "4")]
    pub nodes: Vec<u8>,
}

/// The cause of a snapshot. Each has its own retention.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub enum Trigger {
    /// A user's request. It stays until it is deleted.
    Manual = 0,
    /// The cluster's schedule.
    Schedule = 1,
    /// An operation that is about to change the masters.
    MasterChange = 2,
    /// A hibernation.
    Hibernation = 3,
}

/// The state of a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub enum State {
    /// The owner has yet to finish it.
    Creating = 0,
    /// It can be restored.
    Ready = 1,
    /// It could not be taken.
    Failed = 2,
    /// The owner has yet to delete its objects.
    Deleting = 3,
}

impl Trigger {
    /// Returns the name used in the API.
    pub fn word(self) -> &'static str {
        match self {
            Self::Manual => "manual",
            Self::Schedule => "schedule",
            Self::MasterChange => "master_change",
            Self::Hibernation => "hibernation",
        }
    }

    /// Whether an operation waits for such a snapshot.
    pub fn is_awaited(self) -> bool {
        matches!(self, Self::MasterChange | Self::Hibernation)
    }
}

impl State {
    /// Returns the name used in the API.
    pub fn word(self) -> &'static str {
        match self {
            Self::Creating => "CREATING",
            Self::Ready => "READY",
            Self::Failed => "FAILED",
            Self::Deleting => "DELETING",
        }
    }
}

impl Record for Snapshot {
    const TABLE: u8 = table::SNAPSHOT;

    fn key(&self) -> Vec<u8> {
        key(self.cluster, self.id)
    }

    fn indexes(&self) -> Vec<(Index, Vec<u8>)> {
        match self.state() {
            State::Creating | State::Deleting => vec![(Index::SnapshotUnfinished, Vec::new())],
            State::Ready | State::Failed => Vec::new(),
        }
    }
}

fn key(cluster: ClusterId, id: SnapshotId) -> Vec<u8> {
    [*cluster.bytes(), *id.bytes()].concat()
}

/// Returns one snapshot of a cluster.
pub fn by_id(
    view: &(impl View + ?Sized),
    cluster: ClusterId,
    id: SnapshotId,
) -> Result<Option<Snapshot>, Fault> {
    record::get(view, &key(cluster, id))
}

/// Returns a cluster's snapshots, the newest first.
pub fn of_cluster(view: &(impl View + ?Sized), cluster: ClusterId) -> Result<Vec<Snapshot>, Fault> {
    let mut found = Vec::new();
    view.scan(KeyRange::prefix(&record::full_key(table::SNAPSHOT, cluster.bytes())), &mut |key, value| {
        found.push(record::decode(key, value));
        Visit::Continue
    })?;
    let mut snapshots: Vec<Snapshot> = found.into_iter().collect::<Result<_, _>>()?;
    snapshots.sort_by_key(|snapshot| std::cmp::Reverse(snapshot.serial));
    Ok(snapshots)
}

/// Returns up to `limit` snapshots of all clusters that their owners have to take or to delete.
pub fn unfinished(view: &(impl View + ?Sized), limit: usize) -> Result<Vec<Snapshot>, Fault> {
    let keys = record::keys_by::<Snapshot>(view, Index::SnapshotUnfinished, &[], 32, limit)?;
    record::collect(view, keys.iter().map(Vec::as_slice))
}

/// Whether a cluster in this status has an etcd.
fn has_etcd(status: Status) -> bool {
    !matches!(
        status,
        Status::CreateInProgress | Status::CreateFailed | Status::DeleteInProgress | Status::DeleteFailed
    )
}

/// Whether the cluster's schedule asks for a snapshot at this log time.
pub fn is_due(view: &(impl View + ?Sized), cluster: &Cluster, now_ms: u64) -> Result<bool, Fault> {
    let seconds = cluster.wanted.labels.get(INTERVAL).and_then(|text| text.trim().parse::<u32>().ok());
    let Some(seconds) = seconds else { return Ok(false) };
    if seconds < MIN_INTERVAL_S || !has_etcd(cluster.status()) || cluster.hibernation.is_some() {
        return Ok(false);
    }
    let interval_ms = u64::from(seconds) * 1000;
    let snapshots = of_cluster(view, cluster.id)?;
    let Some(last) = snapshots.iter().find(|snapshot| snapshot.trigger() == Trigger::Schedule) else {
        return Ok(true);
    };
    let pause_ms = if last.state() == State::Failed { interval_ms.min(RETRY_MS) } else { interval_ms };
    Ok(last.state() != State::Creating && now_ms >= last.requested_ms.saturating_add(pause_ms))
}
