//! The settings, constants and error helpers that every layer uses.
//!
//! It touches the operator's `store` for snapshots, and nothing else. It knows no record of a cluster.

pub(crate) mod errors;
pub(crate) mod settings;
pub(crate) mod stage;
pub(crate) mod store;
pub(crate) mod text;

/// The driver name.
pub const NAME: &str = drivers_engines::kubernetes::connector::OPENSTACK_DRIVER;

/// The most nodes of a cluster. A change of all their slots must fit into one log entry.
pub const MAX_NODES: u32 = 1000;

/// The state of the current operation.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// With a description for users.
    Working(String),
    Failed(String),
    Done,
}
