//! The deterministic simulation and the benchmarks.
//!
//! [`sim`] simulates three members and is run by the `simulate` binary. The `bench` binary compares with
//! etcd. Integration tests are in each crate's own `tests/`.

pub mod sim;
