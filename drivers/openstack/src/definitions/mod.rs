//! Turns a cluster's fields and labels into the nodes and resources that it should have.
//!
//! `checks` validates a request, `resolve` and `machines` make the records, and `spec` derives the cloud's
//! resources from those. The other modules each cover one group of labels.
//!
//! It may read the cloud, to turn names into IDs. It changes nothing, and never calls the cluster.

pub(crate) mod access;
pub(crate) mod api_server;
pub(crate) mod checks;
pub(crate) mod control_plane;
pub(crate) mod definition;
pub(crate) mod dual_stack;
pub(crate) mod inherited;
pub(crate) mod inherited_group;
pub(crate) mod kubelet_tls;
pub(crate) mod machines;
pub(crate) mod networks;
pub(crate) mod reservation;
pub(crate) mod resolve;
mod safe_default;
pub(crate) mod spec;
pub(crate) mod zones;
