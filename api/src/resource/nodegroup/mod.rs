//! Node groups: `/v1/clusters/{cluster}/nodegroups`, from version 1.9 on.
//!
//! As in Magnum, invalid node labels and taints ([`node_metadata`]) are a 409, not a 400.

pub(crate) mod current;
pub(super) mod node_metadata;
mod operations;
