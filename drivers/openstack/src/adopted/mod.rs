//! Clusters that Magnum has created, in the [stages](model::cluster::adoption) of their adoption.
//!
//! `import` builds their records. The nodes of Cluster API become slots, and new nodes take the old settings
//! (`inherited`). `handover` keeps two controllers from writing at once. A Heat `stack` is only shown and
//! deleted.
//!
//! # Invariants
//! * No call changes the cloud or the cluster unless the stage permits it and, before the commit, Cluster API
//!   is seen to be paused.
//! * A cluster that is handed back loses only the workers that were added here.

pub(super) mod handover;
pub(super) mod import;
pub(super) mod inherited;
mod nodes;
pub(super) mod stack;

use adoption::description::Stack;
use drivers_core::DesiredCluster;
use model::cluster::adoption::{Need, Stage};
use serde::{Deserialize, Serialize};

/// The part of an adopted cluster's records that its deletion needs.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Origin {
    /// The name by which the cloud controller knows the cluster.
    pub cloud_name: String,
    /// The serial of the first resource that was created here.
    pub first_own_serial: u64,
    pub stack: Option<Stack>,
    /// The stacks whose deletion the current operation has requested.
    #[serde(default)]
    pub deleting: Vec<String>,
}

pub(super) fn stage(desired: &DesiredCluster) -> Option<Stage> {
    desired.adoption.as_ref().map(|adoption| adoption.stage())
}

pub(super) fn permits(desired: &DesiredCluster, need: Need) -> bool {
    stage(desired).is_none_or(|stage| stage.permits(need))
}
