//! The `jeroboam` binary: configuration, startup, shutdown and the command line. The service's logic lives in
//! the other crates.
//!
//! Each of these directories imports only those above it:
//! * [`base`] has the configuration, the errors and the certificate files.
//! * `listeners` accepts and limits the connections of tenants and their clusters.
//! * [`server`] starts, runs and stops a member.
//! * [`tools`] has the operator's commands.
//!
//! Every failure ends the process with a one-line message and an exit status ([`Error`]).
#![deny(clippy::print_stderr, reason = "it panics if the reader has gone; use `jeroboam_client::note!`")]

pub mod base;
#[cfg(test)]
mod fault_points;
#[cfg(feature = "faults")]
pub mod faults;
mod listeners;
pub mod server;
pub mod tools;

pub use base::error::Error;
