//! The client workloads that run during faults.
//!
//! * [`load`]: tasks that run until they are asked to stop.
//! * [`creates`]: open-loop creates at a fixed rate, for measuring outages and lost writes.
//! * [`registers`]: closed-loop reads, writes and conditional updates, for linearizability.
//! * [`health`]: samples what members list while they report "healthy".
//! * [`containers`]: lifecycles of real containers, for the inventory check.

pub mod bays;
pub mod containers;
pub mod creates;
#[cfg(test)]
pub(crate) mod fake;
pub mod health;
pub mod load;
pub mod registers;

pub use load::Load;
