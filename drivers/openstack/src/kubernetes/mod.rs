//! The owner's own calls to a cluster's Kubernetes API, and through it to etcd.
//!
//! It may read and change objects in the cluster. It never calls the cloud, and commits no record: a function
//! that makes progress notes that in the records that it is given.

pub(crate) mod admission;
pub(crate) mod adopted_nodes;
pub(crate) mod api;
pub(crate) mod autoscaler;
pub(crate) mod control;
pub(crate) mod members;
pub(crate) mod node_labels;
pub(crate) mod objects;
pub(crate) mod restarts;
mod root_ca;
pub(crate) mod secrets;
pub(crate) mod trust;
