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
//! * [`procedure`]: the faults that take several steps or an operator, with their parameters.
//! * [`injector`]: installs and heals faults, and records their effect.
//! * [`damage`], [`wal`]: corruption of the files in a data directory.
//! * [`flood`]: unfinished requests that take up a member's memory.
//!
//! A fault is either installed, skipped for a reason, or a harness error. A skipped fault is counted as
//! skipped, never as survived.

pub mod chaos;
pub mod damage;
pub mod fault;
pub mod flood;
pub mod injector;
pub mod procedure;
pub mod schedule;
pub mod spec;
pub mod target;
pub mod wal;

pub use fault::Fault;
pub use target::Target;
