//! A Jepsen-style black-box test harness for Jeroboam.
//!
//! The harness starts real `jeroboam` processes, talks to them over HTTP, injects process, network, disk and
//! clock faults, records everything that clients observe, and checks the record. It shares **no type or
//! crate** with the product, so that it cannot share the product's mistakes.
//!
//! In reading order:
//!
//! 1. [`history`]: the record of a run, in Jepsen's EDN and as JSON lines.
//! 2. [`check`]: one module per invariant; pure functions over a history or a final state.
//! 3. [`rest`]: clients of the public API, with and without retries.
//! 4. [`process`] and [`cluster`]: members as operating system processes. The test kit starts them, and
//!    `cluster` configures them. [`testbed`] gives each member a network namespace and a disk.
//! 5. [`nemesis`]: faults, their targets and their schedule.
//! 6. [`backend`]: scripted Docker, Heat and other backends that journal every call.
//! 7. [`workload`]: the client load during faults.
//! 8. [`chaos`]: the campaigns behind the subcommands of the `chaos` binary.
//! 9. [`report`]: tables, progress and verdicts.
//!
//! A verdict is true, false or unknown, and *unknown is not a pass*. Too few faults, too little traffic or a
//! harness error make it unknown; only a fault of the product makes it false.

pub mod chaos;
pub mod check;
pub mod cluster;
pub mod docker;
mod files;
pub mod history;
pub mod nemesis;
pub mod report;
pub mod rest;
pub mod testbed;
pub mod verdict;
pub mod workload;

pub use testkit::{Clock, Error, RandomSource, Wait, backend, clock, process};
pub use verdict::Verdict;

/// Locks a mutex, even after a panic of another task: that is reported where the task is joined.
fn lock<T>(mutex: &std::sync::Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}

/// The name of a value on the command line.
fn cli_name(value: &impl clap::ValueEnum) -> String {
    value.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
}
