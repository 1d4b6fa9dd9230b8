//! The Docker swarm mode engine (COE `swarm-mode`), built on the client in `docker`.
//!
//! A container is a service named `jeroboam-<id>`. It is created with zero replicas, started or stopped by
//! scaling, and scheduled by the swarm. Ports are published on the node of each replica. The routing mesh
//! would need IPVS, and fails silently in a kernel without it.
//!
//! # Fencing
//! Every update carries the service version that was read; after a conflict the service is read again. The
//! epoch label is checked before each update. So of two concurrent owners the older one loses, whatever the
//! order of their calls.
//!
//! # Limitations
//! Swarm mode cannot pause. Exec goes to the container's node, whose engine must listen on its swarm address
//! and the manager's port. Further networks, secrets and configs are not supported, because the REST API
//! cannot express them.

mod address;
mod engine;
mod exits;
mod network;
mod nodes;
mod observe;
mod ports;
mod rollout;
mod services;
mod spec;
mod volumes;

pub use engine::{SwarmConnector, SwarmEngine};
