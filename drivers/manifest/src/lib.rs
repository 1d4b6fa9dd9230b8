//! What does a manifest ask for?
//!
//! A manifest is one object in the words of Kubernetes, as JSON or YAML: a pod, a service or a replication controller. [`wish`] reads it, says
//! everything that is wrong with it in one sentence, and gives what is kept of it; [`object`] is what an engine is told. Both read the same
//! text in the same way, which is kubectl's, so what was accepted can be applied.
//!
//! [`fetch()`] brings a manifest from where somebody else keeps it, with bounds on all that another side decides: time, bytes, redirects,
//! and the addresses that a member may be sent to ([`Reach`]).
//!
//! Absent on purpose: whether a cluster would take it. Only its engine knows.

mod fetch;
mod parse;
mod reach;
mod read;

pub use fetch::fetch;
pub use parse::object;
pub use reach::{Range, Reach};
pub use read::wish;

/// What is wrong with a manifest, or with where it was to come from: always a matter of who sent it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Error(pub String);

fn wrong<T>(words: impl Into<String>) -> Result<T, Error> {
    Err(Error(words.into()))
}
