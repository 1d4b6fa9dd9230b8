//! The engine for a single Docker Engine or a compatible API (COE `swarm`).
//!
//! A container is named `jeroboam-<id>` and carries our labels. Docker rejects a duplicate name with 409,
//! which makes create-or-adopt safe. Docker cannot fence by epoch; [`engine`](drivers_core::engine) explains
//! why unique names and never reused IDs suffice.
//!
//! Every request for a cluster carries its [`Caller`](drivers_core::Caller) as headers, for a fencing proxy.
//!
//! Requests name no API version, so each engine uses its newest; the fields that we read exist since Docker
//! 1.12.
//!
//! Each further replica is a container of its own, `jeroboam-<id>-<index>` (`replicas`).

mod changes;
mod client;
pub mod containers;
mod engine;
pub(crate) mod events;
pub(crate) mod health_check;
pub mod images;
mod meter;
pub mod name;
pub mod networks;
pub(crate) mod observe;
pub(crate) mod output;
pub(crate) mod replicas;
mod rollout;
mod rollout_plan;
pub(crate) mod session;
pub mod spec;
pub(crate) mod transport;
pub mod volumes;

pub use client::Client;
pub use client::{CallError, with_timeout};
pub use engine::LOCAL_DRIVER;
pub use engine::{DockerConnector, DockerEngine};
pub use spec::split_command;
