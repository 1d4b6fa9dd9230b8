//! openraft's storage traits on top of the `storage` crate, and the checks that guard the stored data.
//!
//! [`log_store`] and [`state_machine`] implement the traits, and [`compaction`] bounds the log. Against lost
//! data, [`repair`] and [`survey`] ask the peers before voting, [`conflict`] keeps committed entries, and
//! [`rebootstrap`] stops a second Raft group. [`divergence`] compares the members' states, and
//! [`disk_monitor`] and [`space`] watch the disk.

pub mod changes;
pub(crate) mod checkpoints;
pub(crate) mod compaction;
pub(crate) mod conflict;
pub(crate) mod disk_monitor;
pub(crate) mod divergence;
mod erasure;
pub(crate) mod history;
pub(crate) mod log_store;
pub(crate) mod loss;
pub(crate) mod position;
pub(crate) mod probe;
pub(crate) mod rebootstrap;
pub(crate) mod repair;
pub(crate) mod repair_state;
pub(crate) mod space;
pub(crate) mod state;
pub(crate) mod state_machine;
#[cfg(test)]
mod suite;
pub(crate) mod survey;
