//! The tests of the engines with the drivers `local`, `attach` and `marathon`, and those that cover all
//! drivers.
#![expect(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "tests")]

#[macro_use]
mod containers;

mod addresses;
mod adopting;
mod backend_faults;
mod contract_kit;
mod docker;
mod engine_id;
mod kubernetes;
mod mesos;
mod secured;
mod swarm;
mod swarm_mock;
mod trusts;
mod untrusted;
mod watching;
