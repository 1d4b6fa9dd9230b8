//! Mesos through Marathon (coe `mesos`): what is to run is told to Marathon as apps, and the machines are the agents that the leading master of
//! Mesos knows.
//!
//! A container is an app of at most one instance: made with none, started and stopped by their number. A pod is an app of one instance, a
//! replication controller one of many; beside it stands an app of none, its record, because a change of labels replaces what runs and the mark
//! changes more often than the manifest. A service is a record only, which says which ports the apps that it selects have.
//! Ids of apps are derived from ours and from the names in manifests (`name`); labels carry the mark.
//!
//! Marathon answers a change with a deployment, which locks the app until it has come to its end. It is polled to its end; what takes longer
//! than a call is "busy", and the same call again waits on. `lead` says when a lock is broken.
//!
//! # Fences
//! Marathon compares nothing before it changes: the field `version` of an app is for going back to an older one. So the epoch in the labels is
//! compared by us, right before each change, and a change of an older owner is refused; between the comparison and the change another
//! may come, as with Docker ([`engine`](crate::engine)).
//!
//! # Deliberately absent
//! Pausing, output and executions, which Marathon does not have and whose place is the agent's own API; Marathon's pods of several
//! containers; its event stream; volumes; client certificates.
//!
//! Nothing of it has been tried on a real Mesos, which cannot be had any more where this is tested: what it is tested with is a double that
//! holds requests against Marathon's published definitions (`jepsen/src/backend/marathon`).
//!
//! Read in this order: `name`, `client`, `app`, `wish`, `lead`, `containers`, `manifest`, `services`, `workloads`, `nodes`, `engine`, `provision`.

mod app;
mod client;
mod containers;
mod engine;
mod lead;
mod manifest;
mod name;
mod nodes;
mod provision;
mod services;
mod wish;
mod workloads;

pub use engine::{MesosConnector, MesosEngine};
pub use provision::{LABEL, Marathon, MarathonCapabilities, NAME, Server, Settings};
