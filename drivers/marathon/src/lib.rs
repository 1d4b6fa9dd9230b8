//! The Marathon engine (COE `mesos`) and the `marathon` provisioner. Nodes are the agents of the leading
//! Mesos master.
//!
//! A container is an app that is created with zero instances, and started or stopped by scaling. A pod is an
//! app with one instance, and a replication controller one with many. Each workload also has a *record*, an
//! app without instances that holds the mark, because changing an app's labels restarts its tasks. A service
//! is only a record, which lists the ports of the apps that it selects. App IDs are derived from our IDs and
//! from manifest names (`name`).
//!
//! Each change starts a deployment that locks the app, and that is polled to its end. If it outlasts the
//! call, the call fails as busy, and a retry keeps waiting. `apps` describes when a lock is overridden, and
//! `placement` how a container is kept from running twice.
//!
//! # Fencing
//! Marathon has no compare-and-swap; an app's `version` is only for rollbacks. So the epoch label is checked
//! right before each change. Another change can slip in between, as with Docker (see
//! [`engine`](drivers_core::engine)).
//!
//! # Limitations
//! Pause, logs and exec (which need the agent's API), multi-container pods, the event stream, volumes and
//! client certificates are not supported.

mod app;
mod apps;
mod client;
mod containers;
mod deployments;
mod engine;
mod groups;
mod manifest;
mod master;
mod name;
mod nodes;
mod placement;
mod provision;
mod queue;
mod run;
mod services;
mod spec;
mod workloads;

use drivers_core::{Components, Error};

pub use engine::{MesosConnector, MesosEngine};
pub use provision::{LABEL, Marathon, MarathonCapabilities, NAME, Server, Settings};

/// Builds the driver, and the Mesos connector that shares its clients.
pub fn build(settings: Option<Settings>) -> Result<Components, Error> {
    let marathon = settings.map(Marathon::new).transpose()?;
    let connector = MesosConnector::new(marathon.as_ref());
    Ok(Components::new(marathon).with_connector("mesos", connector))
}
