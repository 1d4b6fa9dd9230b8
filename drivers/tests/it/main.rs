//! The integration tests of the drivers. They share one binary because each binary costs a link.
#![expect(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "tests")]

#[macro_use]
mod containers;

mod addresses;
mod adopting;
mod backend_faults;
mod docker;
mod encrypted;
mod engine_id;
mod heat;
mod kubernetes;
mod mesos;
mod native;
mod secured;
mod stacks;
mod swarm;
mod swarm_mock;
mod trusts;
mod untrusted;
mod volumes;
mod watching;
