//! Fault injection.
//!
//! * [`fault`]: process faults (kill -9, SIGTERM, SIGSTOP) and their healing.
//! * [`target`]: selects the member: the leader, a follower or a bay's owner.
//! * [`chaos`]: injects faults at random moments while a workload runs.
//!
//! On the [testbed](crate::testbed):
//!
//! * [`spec`]: network, disk, clock and process faults, with their parameters.
//! * [`schedule`]: the overlapping faults of one seed.
//! * [`injector`]: installs and heals faults, and records their effect.
//! * [`damage`], [`wal`]: corruption of the files in a data directory.
//!
//! A fault is either installed, skipped for a reason, or a harness error. A skipped fault is counted as skipped, never as survived.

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
