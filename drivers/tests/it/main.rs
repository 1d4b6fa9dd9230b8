//! The integration tests of the drivers. They share one binary because each binary costs a link.
#![expect(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "tests")]

#[macro_use]
mod containers;

mod addresses;
mod adopting;
mod docker;
mod engine_id;
mod heat;
mod kubernetes;
mod mesos;
mod rows;
mod sealed;
mod secured;
mod stacks;
mod swarm;
mod swarming;
mod troubles;
mod trusts;
mod volumes;
mod watching;
