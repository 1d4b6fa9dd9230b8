//! Clusters. The current and the classic API show the same records.

pub(crate) mod actions;
pub(crate) mod address;
pub(crate) mod admission;
pub(crate) mod adoption;
pub(crate) mod bulk_delete;
pub(crate) mod change;
pub(crate) mod classic;
mod common;
mod container_network;
pub(crate) mod current;
pub(crate) mod deletion;
pub(crate) mod details;
pub(crate) mod driver;
pub(crate) mod events;
pub(crate) mod filter;
mod findings;
pub(crate) mod hibernation;
pub(crate) mod import;
pub(crate) mod keys;
pub(crate) mod nominal;
pub(crate) mod obstacles;
pub(crate) mod operations;
pub(crate) mod owner_request;
pub(crate) mod plan;
pub(crate) mod planned;
pub(crate) mod privileged;
mod removed_flags;
pub(crate) mod resources;
pub(crate) mod resync;
mod rolls;
pub(crate) mod successors;
pub(crate) mod trust;
pub(crate) mod versions;

pub use common::NODES_MAX;
pub(crate) use common::{LabelDifferences, name};
