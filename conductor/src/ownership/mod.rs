//! Cluster ownership: which member reconciles which cluster, and whether it may act now.
//!
//! Three separate concepts:
//! * the *assignment* ([`model::ownership`]): a replicated record of cluster, member, incarnation and epoch;
//! * the *plan* ([`plan`]): a pure function, run by the leader (`balancer`);
//! * the *lease* ([`lease`]): granted by the leader ([`grants`]) for a few seconds, on monotonic clocks only.
//!
//! The lease keeps two members from acting at once as long as clocks behave. When they do not, safety comes
//! from the epoch, which apply checks on every report and fencing backends check on every call.
//! `tests/lease-model` explores the protocol exhaustively and names the bugs that break it; each has a
//! comment at the line that prevents it.
//!
//! Reading order: `plan`, `grants`, `lease`, `renew`, `cluster_index`, `cluster_counts`, `cache`,
//! `candidates`, `handover`, `balancer`, `preview`, `stale_health`.

pub mod plan;

pub mod grants;

pub mod lease;

pub(crate) mod renew;

pub(crate) mod cluster_index;

pub(crate) mod cluster_counts;

pub(crate) mod cache;

pub(crate) mod candidates;

pub(crate) mod handover;

pub(crate) mod balancer;

pub(crate) mod preview;

pub(crate) mod stale_health;
