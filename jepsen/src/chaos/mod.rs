//! The campaigns behind the subcommands of `chaos`.
//!
//! * [`harness`]: the setup that all campaigns share (directory, seed, recorder, members, client), and their final checks.
//! * [`outage`]: measures the time without acknowledgements.
//! * `outside`: compares the scripted backend's state and journal with the API's lists.
//! * [`failover`], [`durability`], [`linearizable`], [`membership`], [`containers`], [`race`], [`churn`], [`rolling`], [`hang`], [`storm`],
//!   [`scale`], [`balancer`], [`pairs`], [`clients`], [`stacks`], [`calls`], [`fuzz`], [`kubernetes`], [`volumes`], [`swarm`], [`secrets`],
//!   [`authorities`], [`local`], [`cloud`], [`upgrade`]: one campaign each.
//! * [`matrix`]: every fault point with every fault.
//! * [`faults`]: seeded and scripted network, disk and clock faults on the testbed.
//! * [`quick`]: short samples of some campaigns.

pub mod authorities;
pub mod balancer;
pub mod calls;
pub mod churn;
pub mod clients;
pub mod cloud;
pub mod containers;
pub mod durability;
pub mod failover;
pub mod faults;
pub mod fuzz;
pub mod hang;
pub mod harness;
pub mod kubernetes;
pub mod linearizable;
pub mod local;
pub mod matrix;
pub mod membership;
pub mod outage;
pub(crate) mod outside;
pub mod pairs;
pub mod quick;
pub mod race;
pub mod rolling;
pub mod scale;
pub mod secrets;
pub mod stacks;
pub mod storm;
pub mod swarm;
pub mod upgrade;
pub mod volumes;

pub use harness::{Harness, Options};
