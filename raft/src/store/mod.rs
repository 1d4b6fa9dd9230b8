//! openraft's storage traits on top of the `storage` crate, and the checks that guard the stored data.
//!
//! [`log_store`] and [`state_machine`] implement the traits, and [`compaction`] bounds the log. [`repair`] and [`rebootstrap`] handle lost
//! data,
//! [`divergence`] compares the members' states, and [`disk_monitor`] and [`space`] watch the disk.

pub mod changes;
pub(crate) mod checkpoints;
pub(crate) mod compaction;
pub(crate) mod disk_monitor;
pub(crate) mod divergence;
pub(crate) mod log_store;
pub(crate) mod position;
pub(crate) mod rebootstrap;
pub(crate) mod repair;
pub(crate) mod repair_state;
pub(crate) mod space;
pub(crate) mod state;
pub(crate) mod state_machine;
#[cfg(test)]
mod suite;
