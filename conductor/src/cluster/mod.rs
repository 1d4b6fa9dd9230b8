//! Operations on a cluster itself: create, update, delete.
//!
//! [`decide`] is pure. `act` calls the provisioner, `trust` Keystone and `deposit` Barbican; `nodes` runs the
//! steps that take nodes out of service; `observe` converts driver observations to records.

pub mod decide;

pub(crate) mod job;

pub(crate) mod act;

pub(crate) mod nodes;

pub(crate) mod observe;
pub(crate) mod obstacles;

pub(crate) mod care;
pub(crate) mod deposit;

/// Inspects what runs in a cluster.
pub(crate) mod inspector;
pub(crate) mod trust;
mod versions;
