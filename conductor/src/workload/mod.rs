//! Operations on containers and on workloads (pods, services and replication controllers).

pub mod container;
pub mod manifest;
mod once;
pub mod volumes;

pub(crate) mod act;
pub(crate) mod encryption;
pub(crate) mod sessions;
