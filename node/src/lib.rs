//! The `jeroboam` binary: configuration, startup, shutdown and the command line. The service's logic lives in
//! the other crates.
//!
//! * [`cli`] parses commands, and [`control`] carries them to a running member. The tenants' commands are in
//!   `jeroboam_client`.
//! * [`config`] loads the configuration; `config/default.toml` is its reference.
//! * `run` is the server's main function: [`boot`] starts the `components` on the runtimes of `runtime`, and
//!   `shutdown` stops them.
//! * `serve` is the REST listener, with `tls`, `connections`, `source_limit`, `client`, `framing` and
//!   `linger`.
//! * [`certificates`], `encryption` and `barbican` load certificates and master keys; `reload` polls them for
//!   changes.
//! * `membership` restarts, creates or joins the Raft group; `discovery` does so from DNS names, without
//!   tokens.
//! * `import` migrates from Magnum, and `adopt` inspects its running clusters.
//! * `autoscaler` serves the cluster autoscalers of the driver `openstack`.
//! * `backup` writes backups, on request and on a schedule.
//! * `doctor` runs preflight checks. `diagnostics` writes reports and reloads the configuration, on the
//!   signals of `signals`.
//!
//! Invariants:
//! * Raft has its own runtime and thread; nothing else is spawned there.
//! * `shutdown` stops what `boot` started, in reverse order and with a time limit per step; no task outlives
//!   its runtime.
//! * Every failure ends the process with a one-line message and an exit status ([`Error`]).
#![deny(clippy::print_stderr, reason = "it panics if the reader has gone; use `jeroboam_client::note!`")]

mod adopt;
mod alarms;
mod audit;
mod autoscaler;
mod backup;
mod barbican;
pub mod boot;
pub mod certificates;
pub mod cli;
mod client;
mod components;
pub mod config;
mod connections;
pub mod control;
mod core_dumps;
mod dev;
mod diagnostics;
mod discovery;
mod doctor;
mod encryption;
mod error;
#[cfg(test)]
mod fault_points;
#[cfg(feature = "faults")]
pub mod faults;
mod framing;
mod identity;
mod import;
mod linger;
mod membership;
mod metrics;
mod open_files;
pub mod peer_router;
mod private_file;
mod registration;
mod reload;
mod run;
mod runtime;
mod serve;
mod setup;
mod shutdown;
mod signals;
mod source_limit;
mod systemd;
mod telemetry;
mod tls;
mod tunnel;

pub use error::Error;
