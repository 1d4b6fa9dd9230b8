//! How does one process hold all this?
//!
//! Configuration, wiring, start, stop, the commands of the binary `jeroboam`. Nothing is decided here about the service itself.
//!
//! Read in this order: `cli` (what can be asked), [`config`] (what a member is told; `config/default.toml` is the manual), `run` (a
//! process from its first line, which is `core_dumps`, to its last), [`boot`] (the parts in the order they are built), `serve` (the REST listener,
//! with `tls`, `sources`, `client` and `framing`), `shutdown` (the same parts in the order they are stopped), `runtime` (the two runtimes),
//! [`control`] (how commands talk to a running member), [`certificates`] (files; `renew` looks whether they change), `sealing` (the keys for
//! secrets; in `barbican`, if they are there), `telemetry`, `doctor` (what is looked at before all that).
//!
//! Invariants:
//! * Raft has a runtime and a thread of its own; nothing else is ever spawned there.
//! * What was started in `boot` is stopped in `shutdown`, in reverse, each step with a limit; no task outlives the runtime it runs on.
//! * Every way in which the process can end has one line of words and an exit status ([`Error`]).

mod announce;
pub mod answers;
mod audit;
mod barbican;
pub mod boot;
pub mod certificates;
pub mod cli;
mod client;
pub mod config;
pub mod control;
mod core_dumps;
mod dev;
mod doctor;
mod entry;
mod error;
#[cfg(test)]
mod fault_points;
#[cfg(feature = "faults")]
pub mod faults;
mod framing;
mod identity;
mod metrics;
mod open_files;
mod renew;
mod run;
mod runtime;
mod sealing;
mod serve;
mod shutdown;
mod signals;
mod sources;
mod systemd;
mod telemetry;
mod tls;

pub use error::Error;
