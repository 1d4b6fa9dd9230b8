//! Creates, repairs and deletes a cluster's resources in Nova, Neutron, Cinder and Octavia, without Heat.
//!
//! A [`Spec`] says which resources should exist, and a [`Ledger`] records those that do or may. One
//! [pass](Reconciler::pass) observes the cloud, computes changes and calls with a pure function, commits the
//! changes, makes the calls, and commits their results. The cluster's [`Owner`] stores the ledger, and
//! repeats the pass until its [`Report`] is settled.
//!
//! # Invariants
//! The cloud has no idempotency keys and cannot fence a former owner, so these rules make a crash, a lost
//! response and a late call harmless:
//!
//! * **An intent is committed before its create request, which takes effect at most once.** Each intent has
//!   its own *mark*, which the resource carries from its creation. After an unknown outcome the resource is
//!   searched by that mark. If it does not appear, the intent is abandoned for a new one, and a resource that
//!   appears later is deleted.
//! * **Only IDs that the committed ledger has condemned are deleted**, and no outgoing ones. That is final. A
//!   name is no evidence. Once an intent has its ID, another resource with the same mark is a foreign copy.
//!   Borrowed resources are never condemned.
//! * **A failed request never means absence.** Only a 404 for the ID does, after the service has answered a
//!   list request.
//! * **Only a pass that has read everything is settled.** Until then, passes share their listings of ready
//!   resources in a [`Cache`].
//! * **A server that has been ready is never replaced here.** Its failure is reported; healing has the
//!   brakes.
//! * **Every deletion and every change of the pool passes the [`gate`]**, and so does the decision to give up
//!   a master.
//!
//! Rules, the parts of a load balancer, of a router and of a port, and the associations of floating IPs have
//! no entries: they disappear with their parent, and a repetition is harmless. Each pass repairs them.
//!
//! This crate knows nothing of Kubernetes or Raft. Reading order: `spec`, `node`, `role`, `ledger`,
//! `observation`, `plan`, `gate`, `client`, `reconciler`; then `inspection` and `diagnosis` for the health, and `adoption`
//! for a ledger that is older than the cloud.

mod adoption;
mod cache;
mod client;
mod diagnosis;
pub mod gate;
mod inspection;
mod ledger;
mod node;
mod observation;
mod plan;
mod reconciler;
mod report;
mod role;
pub mod spec;

pub use adoption::{Adoption, FoundServer, Strays, Survey};
pub use cache::Cache;
pub use client::{Listener, Marked, marked};
pub use diagnosis::Cause;
pub use inspection::Inspection;
pub use ledger::{Change, Entry, Failure, InvalidChange, Ledger, State};
pub use plan::room::Batch;
pub use reconciler::{Owner, Reconciler};
pub use report::{Addresses, NodeReport, Problem, Report, Stage};
pub use role::{Kind, Role};
pub use spec::Spec;
