//! The operator's side of the adoption of Magnum's running clusters. It runs in `jeroboam adopt`, so that no
//! member holds the credentials of the management cluster or of Magnum's database.
//!
//! The crate `adoption` judges and describes a cluster, for which an `examination` reads it. `procedure`
//! runs the `steps` on the `members`, on
//! `magnum_host`, on the old `controllers`, and on the cluster itself (`workload`).

pub(crate) mod backend;
pub(crate) mod backup;
mod cloud;
mod controllers;
pub(crate) mod examination;
pub(crate) mod inspection;
pub(crate) mod magnum_host;
pub(crate) mod management;
pub(crate) mod members;
pub(crate) mod procedure;
mod quota;
mod steps;
pub(crate) mod summary;
mod workload;

/// The clusters that are worked on at the same time.
const CONCURRENT_CLUSTERS: usize = 4;
