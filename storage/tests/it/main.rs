//! Storage as a whole: both disks against one suite, log, state, snapshots, identity, and what crashes leave.
#![expect(clippy::unwrap_used, reason = "tests")]

mod backup;
mod conformance;
mod crash;
mod directory;
mod engines;
mod fixture;
mod log;
mod repair;
mod row_cache;
mod snapshot;
mod state;
