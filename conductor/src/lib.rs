//! Assigns clusters to members and reconciles each cluster with its spec.
//!
//! The leader assigns every cluster to one member through the Raft log; the entry's index is the *epoch*.
//! That member, the *owner*, reconciles the cluster one recorded step at a time and streams its logs and
//! command output.
//!
//! Design rules:
//! * **Level-triggered.** A wake-up carries no data, and nothing depends on its delivery.
//! * **One worker per cluster** across all members. Leases provide this normally; epochs keep it safe when
//!   they fail.
//! * **Record the intent, check before creating, record the outcome**, all under the epoch. Apply refuses
//!   reports from an old epoch.
//! * **A call without a response may still take effect.** It is *in doubt* until its time limit has passed,
//!   whichever member sent it.
//! * **Deletion is a state.** Records are removed last, after the backend has confirmed that the resource is
//!   gone.
//! * **Decisions are pure functions**: [`ownership::plan`], [`cluster::decide`], [`workload::container`],
//!   [`reconcile::retry`].
//!
//! There are no locks between members, no reliance on wall clocks and no detached tasks. All durable state is
//! in the log.
//!
//! Reading order: `ownership`, `reconcile`, `cluster`, `workload`, `access`, `outbox`, `rpc`, `run`.

pub mod ownership;

pub mod reconcile;

pub mod cluster;

pub mod workload;

pub mod outbox;

mod access;

mod credentials;

mod rpc;

mod deadline;
mod error;

mod expire;
mod fleet;
mod ledger;

pub mod metrics;

mod placement;

pub mod reencrypt;

mod run;

mod settings;

mod shared;
mod snapshots;
pub mod tunnels;

mod orphans;

mod awake_hours;
mod ca_expiry;

mod waiters;

pub use ca_expiry::Validity;
pub use error::Error;
pub use metrics::{BOUNDS_MS, Bays, Counts, DurationHistogram, Metrics, SinkCounts};

pub use run::Conductor;
pub use settings::Settings;
