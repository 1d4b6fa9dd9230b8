//! Jeroboam's replicated state machine: the records, the commands that change them, and `apply`.
//!
//! `apply` is a pure function from a state and a log entry to a new state, and produces the same bytes on
//! every member. This crate therefore uses no clock, randomness, I/O or `HashMap`: IDs, random values and
//! times are chosen before a command is proposed and travel in it.
//!
//! Suggested reading order: `id`, `tables`, `record` (storage layout); one object (`template` is the
//! simplest, `cluster` the richest); then `command`, `apply`, `outcome`, `idempotency` (retries) and
//! `version` (rolling upgrades). `check` lists the invariants.

pub mod apply;
pub mod bundle;
pub mod catalog;
mod change;
pub mod check;
pub mod cluster;
pub mod cluster_secrets;
pub mod command;
pub mod container;
mod context;
pub mod defaults;
mod delimited;
pub mod driver;
mod dry_run;
pub mod event;
mod fault;
pub mod federation;
pub mod id;
pub mod idempotency;
pub mod keypair;
pub mod ledger;
mod legacy;
pub mod lookup;
pub mod member;
mod message;
pub mod meta;
pub mod network;
pub mod node;
pub mod nodegroup;
pub mod operation;
pub mod outcome;
pub mod ownership;
pub mod peer;
pub mod plan;
#[cfg(feature = "faults")]
pub mod planted;
pub mod quota;
pub mod record;
pub mod scope;
pub mod sink;
pub mod snapshot;
pub mod tables;
pub mod template;
pub mod version;
pub mod weight;
pub mod workload;

#[cfg(feature = "faults")]
#[doc(hidden)]
pub use fail;

pub use apply::{Applied, Entry, apply, apply_all};
pub use change::Change;
pub use command::{Actor, Command, IdempotencyKey, Origin, Proposal};
pub use dry_run::{DryRun, Overlay, preview};
pub use id::MemberId;
pub use idempotency::ORIGIN_WINDOW;

pub use lookup::{Found, Ident, NamePage, Page};
pub use outcome::{Class, Done, Outcome, Refusal};
pub use scope::Scope;
pub use tables::{Fault, KeyRange, MemoryTables, Tables, View, Visit, VisitEach};
pub use version::VERSION;
