//! Takes snapshots of etcd, and reads them back for a new master.
//!
//! It may call the cluster's API and the operator's store. It never calls the cloud, and changes no record.
//! The replacement of the masters in a restore is in `masters`.

pub(crate) mod downloads;
pub(crate) mod restorable;
pub(crate) mod snapshot;
