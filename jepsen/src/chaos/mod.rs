//! The campaigns behind the subcommands of `chaos`. The `Plan` of each is its command line.
//!
//! * [`harness`]: the setup that all campaigns share (directory, seed, recorder, members, client), and their
//!   final checks.
//! * `creates`: a stream of template creates, and its check.
//! * `openstack`: a client of Keystone and the services in its catalog.
//! * [`outage`]: measures the time without acknowledgements.
//! * `outside`: compares the scripted backend's state and journal with the API's lists.
//! * [`failover`], [`durability`], [`linearizable`], [`membership`], [`containers`], [`race`], [`churn`],
//!   [`rolling`], [`hang`], [`storm`], [`scale`], [`balancer`], [`pairs`], [`clients`], [`stacks`],
//!   [`calls`], [`fuzz`], [`kubernetes`], [`volumes`], [`swarm`], [`secrets`], [`authorities`], [`local`],
//!   [`cloud`], [`upgrade`]: one campaign each.
//! * [`matrix`]: every fault point with every fault.
//! * [`procedures`]: every procedure of the operator's manual, interrupted at every step.
//! * [`faults`]: seeded and scripted network, disk and clock faults on the testbed.
//! * [`quick`]: short samples of some campaigns.

pub mod authorities;
pub mod balancer;
pub mod calls;
pub mod churn;
pub mod clients;
pub mod cloud;
pub mod containers;
mod creates;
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
mod openstack;
pub mod outage;
pub(crate) mod outside;
pub mod pairs;
pub mod procedures;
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

use std::{
    num::ParseIntError,
    path::{Path, PathBuf},
    time::Duration,
};

pub use harness::{Harness, Options};

use crate::Error;

/// Returns the binary that was `given`, or else the one with this name beside this program or in Cargo's
/// directory.
pub fn find_binary(given: Option<&Path>, name: &str) -> Result<PathBuf, Error> {
    let beside = std::env::current_exe().ok().map(|own| own.with_file_name(name));
    let target =
        std::env::var_os("CARGO_TARGET_DIR").map(|target| PathBuf::from(target).join("debug").join(name));
    let found = given
        .map(Path::to_owned)
        .or_else(|| [beside, target].into_iter().flatten().find(|path| path.is_file()));
    found.ok_or_else(|| {
        Error::Setup(format!("binary {name} not found; build it, or pass its path (see --help)"))
    })
}

fn seconds(text: &str) -> Result<Duration, ParseIntError> {
    text.parse().map(Duration::from_secs)
}
