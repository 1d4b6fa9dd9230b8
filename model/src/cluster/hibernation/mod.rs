//! Hibernation: a cluster gives up all its servers, and later gets new ones.
//!
//! ```text
//! (awake) ──► Draining ──► Stopping ──► Asleep ──► Waking ──► Joining ──► (awake)
//! ```
//!
//! An operation that ends in `Draining` or `Joining` leaves a cluster that runs, and so is awake. One that
//! fails in `Stopping` or `Waking` leaves that stage: only the driver knows whether a master runs then, and
//! both a hibernation and a wake-up can go on from there.

pub(crate) mod apply;
pub(crate) mod guard;

use prost::Message;
use uuid::Uuid;

use crate::{
    cluster::Cluster,
    id::{OperationId, SnapshotId},
};

/// The label with the hours in which a cluster is awake.
pub const AWAKE_HOURS: &str = "awake_hours";

/// The names of the steps, in their order. Apply follows them.
pub mod step {
    /// Checks that the cluster could wake, empties its nodes, and takes the snapshot.
    pub const DRAIN: &str = "hibernate.drain";
    /// Deletes all servers.
    pub const STOP: &str = "hibernate.stop";
    /// Builds all nodes, and waits for the first master.
    pub const START: &str = "wake.start";
    /// Waits for the other nodes.
    pub const JOIN: &str = "wake.join";
    /// The step of a restore, which wakes a cluster too.
    pub const RESTORE: &str = "provision.restore";
}

/// The state of a cluster that is not fully awake.
#[derive(Clone, PartialEq, Message)]
pub struct Hibernation {
    /// How far it has come.
    #[prost(enumeration = "Stage", tag = "1")]
    pub stage: i32,
    /// The snapshot from which it wakes. A single master with a volume for etcd needs none.
    #[prost(message, optional, tag = "2")]
    pub snapshot: Option<SnapshotId>,
    /// Whether it has got another template in its sleep.
    #[prost(bool, tag = "3")]
    pub is_upgraded: bool,
}

/// See the [module](self).
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub enum Stage {
    /// Its pods are being stopped. All servers run.
    Draining = 0,
    /// Its servers may have been given up.
    Stopping = 1,
    /// It has no server.
    Asleep = 2,
    /// No new master is known to have booted.
    Waking = 3,
    /// Its API is back.
    Joining = 4,
}

impl Stage {
    /// Returns the name used in the API.
    pub fn word(self) -> &'static str {
        match self {
            Self::Draining | Self::Stopping => "hibernating",
            Self::Asleep => "hibernated",
            Self::Waking | Self::Joining => "waking",
        }
    }

    /// Whether the cluster's masters are known to run.
    pub fn has_masters(self) -> bool {
        matches!(self, Self::Draining | Self::Joining)
    }
}

/// The last request to hibernate or to wake. It stands until the schedule next changes its mind, or is edited.
#[derive(Clone, PartialEq, Message)]
pub struct LastRequest {
    /// Its time, in Unix milliseconds.
    #[prost(uint64, tag = "1")]
    pub wall_ms: u64,
    /// The text of [`AWAKE_HOURS`] at that time; empty without the label.
    #[prost(string, tag = "2")]
    pub awake_hours: String,
}

impl Cluster {
    /// Returns the stage of its hibernation, unless it is awake.
    pub fn hibernation_stage(&self) -> Option<Stage> {
        self.hibernation.as_ref().map(|hibernation| hibernation.stage())
    }

    /// Whether it is meant to have no servers, so that there is nothing to observe or to repair.
    pub fn is_stopped(&self) -> bool {
        matches!(self.hibernation_stage(), Some(Stage::Stopping | Stage::Asleep))
    }

    /// Whether it has no server and no operation, so that new settings can be stored at once.
    pub fn is_asleep(&self) -> bool {
        self.hibernation_stage() == Some(Stage::Asleep) && self.status().changeable()
    }

    /// Returns the text of [`AWAKE_HOURS`]; empty without the label.
    pub fn awake_hours(&self) -> &str {
        self.wanted.labels.get(AWAKE_HOURS).map_or("", |text| text.trim())
    }
}

/// Returns the ID of the snapshot that a hibernation takes after it has stopped the pods.
pub fn snapshot_id(operation: OperationId) -> SnapshotId {
    Uuid::new_v5(&operation.uuid(), b"hibernation").into()
}

/// Returns the reason why a cluster that is not awake refuses a request.
pub fn refusal(cluster: &Cluster) -> Option<String> {
    let name = &cluster.wanted.name;
    Some(match cluster.hibernation_stage()? {
        stage if cluster.operation.is_some() && stage != Stage::Asleep => {
            format!("cluster {name} is {}; wait for its operation", stage.word())
        }
        Stage::Asleep => format!("cluster {name} is hibernated; wake it first"),
        stage => {
            format!("cluster {name} has stopped while it was {}; wake it, or hibernate it", stage.word())
        }
    })
}
