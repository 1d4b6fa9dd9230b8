//! Drivers create, observe and change clusters in external systems.
//!
//! A [`Provisioner`] creates a cluster's endpoint: servers in a cloud ([`native`]), a Heat stack ([`heat`]), or a share of an existing
//! Docker Engine ([`local`]), Kubernetes ([`attach`]) or Marathon ([`mesos`]). An [`Engine`] is the client for that endpoint ([`docker`],
//! [`swarm`], [`kubernetes`], [`mesos`]).
//! The [`Registry`] selects the provisioner by the cluster's driver name, and the engine by its COE (container orchestration engine).
//!
//! # Invariants
//! * **Effects are idempotent.** An owner can crash at any point, and its successor repeats the step. A create first looks up the
//!   deterministic name and adopts an existing resource. Starting a running container or removing a missing one succeeds. The exceptions
//!   are [`Engine::reboot`] and [`Engine::execute`], which the conductor runs at most once.
//! * **Resources carry a [`Mark`]** (cluster, epoch and operation) as labels or tags, and **requests carry a [`Caller`]**, polls included.
//!   [`Engine::watch`] has no caller, because it serves all clusters at an endpoint.
//! * **Every call has a timeout** from [`limit`], and its [`Error`] says whether the effect may still happen.
//! * Drivers keep no state in memory. A backend that cannot hold it needs a [`ledger`]. Members that share an endpoint need no coordination here.
//!
//! There is no randomness except for keys and tokens. Besides `tokio::time`, clocks and the Raft log are reached only through a ledger.
//!
//! Start with the traits in [`engine`] and [`provision`], then [`registry`]. The feature `contract` adds the module `contract`, the
//! conformance suite that every driver must pass.

pub mod access;
pub mod attach;
pub mod authorities;
mod boot;
mod bounded_output;
mod cache;
pub mod caller;
pub mod cloud;
mod components;
#[cfg(feature = "contract")]
pub mod contract;
pub mod desired;
pub mod docker;
pub mod engine;
pub mod engine_id;
pub mod error;
pub mod heat;
pub mod kubernetes;
pub mod ledger;
pub mod limit;
pub mod local;
pub mod mark;
pub mod mesos;
pub mod native;
pub mod observed;
pub mod provision;
pub mod registry;
pub mod swarm;
pub mod trust;
pub mod tunnel;
mod untrusted;
pub mod workload;

pub use access::{Access, Identity};
pub use authorities::CertificateAuthorities;
pub use caller::Caller;
pub use desired::{DesiredCluster, DesiredContainer};
pub use engine::{About, Bytes, Connector, Engine, Execution, Hint, LogOptions, Watch};
pub use error::{Class, Error};
pub use mark::Mark;
pub use observed::{ObservedContainer, ObservedEngine, ObservedNode, Phase, Provisioned, TaggedResource};
pub use openstack::KeyStore;
pub use provision::{Pending, Progress, Provisioner};
pub use registry::Registry;
pub use trust::{Trust, Trusts};
pub use workload::{DesiredWorkload, ObservedWorkload, WorkloadName};
