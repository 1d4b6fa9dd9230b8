//! Operations on containers and on workloads (pods, services and replication controllers).

pub mod container;
pub mod manifest;
mod once;
mod rollout;
pub mod volumes;

pub(crate) mod act;
pub(crate) mod encryption;
pub(crate) mod execute;
pub(crate) mod sessions;
