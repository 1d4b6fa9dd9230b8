//! The one that breaks things.
//!
//! * [`fault`]: what is done to a member: kill -9, SIGTERM, SIGSTOP and SIGCONT, and how it is undone.
//! * [`target`]: to which member: the leader, a follower, the owner of a bay.
//! * [`chaos`]: faults at random moments beside a workload.
//!
//! On the [testbed](crate::testbed):
//!
//! * [`spec`]: network, disk, clock and process faults, with their parameters.
//! * [`schedule`]: the overlapping faults of one seed.
//! * [`injector`]: installs and heals faults, and records their effect.
//! * [`damage`], [`wal`]: corruption of the files in a data directory.
//!
//! Every fault has one of three outcomes: installed, skipped for a reason, or a harness error. A skipped fault is
//! counted and never taken for a survived one.

pub mod chaos;
pub mod damage;
pub mod fault;
pub mod injector;
pub mod schedule;
pub mod spec;
pub mod target;
pub mod wal;

pub use fault::Fault;
pub use target::Target;
