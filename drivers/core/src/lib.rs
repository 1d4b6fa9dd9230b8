//! The traits of drivers, which create, observe and change clusters in external systems.
//!
//! A [`Provisioner`] creates a cluster's endpoint, such as servers in a cloud or a share of an existing
//! Docker Engine. An [`Engine`] is the client for that endpoint. The [`Registry`] selects the provisioner by
//! the cluster's driver name, and the engine by its COE (container orchestration engine).
//!
//! # Invariants
//! * **Effects are idempotent.** An owner can crash at any point, and its successor repeats the step. A
//!   create first looks up the deterministic name and adopts an existing resource. Starting a running
//!   container or removing a missing one succeeds. The exceptions are [`Engine::reboot`] and
//!   [`Engine::execute`], which the conductor runs at most once.
//! * **Resources carry a [`Mark`]** (cluster, epoch and operation) as labels or tags, and **requests carry a
//!   [`Caller`]**, polls included. [`Engine::watch`] has no caller, because it serves all clusters at an
//!   endpoint.
//! * **Every call has a timeout** from [`limit`], and its [`Error`] says whether the effect may still happen.
//! * Drivers keep no state in memory. A backend that cannot hold it needs a [`ledger`]. Members that share an
//!   endpoint need no coordination here.
//!
//! There is no randomness except for keys and tokens. Besides `tokio::time`, clocks and the Raft log are
//! reached only through a ledger.
//!
//! Start with the traits in [`engine`] and [`provision`], then [`registry`]. The crate `drivers-contract` is
//! their conformance suite.

pub mod access;
pub mod authorities;
pub mod cache;
pub mod caller;
mod components;
pub mod desired;
pub mod engine;
pub mod engine_id;
pub mod error;
pub mod ledger;
pub mod limit;
pub mod mark;
pub mod observed;
pub mod provision;
pub mod registry;
pub mod trust;
pub mod tunnel;
pub mod untrusted;
pub mod workload;

pub use openstack_client::KeyStore;

pub use access::{Access, Identity};
pub use authorities::CertificateAuthorities;
pub use caller::Caller;
pub use components::Components;
pub use desired::{DesiredCluster, DesiredContainer};
pub use engine::{About, Bytes, Connector, Engine, Execution, Hint, LogOptions, Watch};
pub use error::{Class, Error};
pub use mark::Mark;
pub use observed::{
    NodeCoverage, ObservedContainer, ObservedEngine, ObservedNode, Phase, Provisioned, TaggedResource,
};
pub use provision::{
    Credentials, Ending, Hibernation, NodeEdit, Nodes, Pending, Progress, Provisioner, Snapshots, Upkeep,
    Volumes,
};
pub use registry::Registry;
pub use trust::{Trust, Trusts};
pub use workload::{DesiredWorkload, ObservedWorkload, WorkloadName};
