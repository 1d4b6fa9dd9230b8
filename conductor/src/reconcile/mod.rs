//! The reconciliation loop that drives each cluster towards its spec.
//!
//! *Level-triggered.* A wake-up carries no data. The worker rereads the state, and pure functions
//! ([`crate::cluster::decide`], [`crate::workload::container`]) choose the next action. Periodic polls and
//! resyncs cover lost wake-ups.
//!
//! *One worker per cluster* and epoch (`worker`). The `supervisor` starts it on assignment, and stops and
//! awaits it when the assignment ends. Operations on different containers run concurrently, those on one
//! container in order. An execute leaves that order once its command has started.
//!
//! *The owner polls* a cluster (`poller`), at an adaptive interval (`poll_schedule`). Engine events
//! (`watches`) bring a poll forward but never replace one.
//!
//! *A step* (`step`) records its intent, checks the lease, calls the backend and records the outcome, all
//! under the epoch. A later owner continues from the recorded intent.
//!
//! Reading order: `next`, `in_doubt`, `retry`, `poll_schedule`, `cluster_view`, `step`, `worker`, `poller`,
//! `poll`, `diff`, `sweep`, `baseline`, `healer`, `lost_replicas`, `repairer`, `report`, `startup`, `startup_throttle`,
//! `poll_limiter`, `watches`, `supervisor`.

pub mod next;

pub mod in_doubt;

pub mod retry;

pub(crate) mod poll_schedule;

pub(crate) mod cluster_view;

pub(crate) mod worker_handle;

pub(crate) mod effect;

pub(crate) mod pacer;

pub(crate) mod step;

pub(crate) mod worker;

pub(crate) mod poller;

pub(crate) mod poll;

pub(crate) mod diff;

pub(crate) mod sweep;

pub(crate) mod baseline;

pub(crate) mod healer;

mod lost_replicas;

pub(crate) mod repairer;

pub(crate) mod report;
pub(crate) mod restarts;

mod startup;

pub(crate) mod startup_throttle;

pub(crate) mod poll_limiter;

pub(crate) mod watches;

pub(crate) mod supervisor;
