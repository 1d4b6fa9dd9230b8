//! The checkers: pure functions over recorded data, one module per invariant.
//!
//! * [`operation`]: pairs history events into operations, the input of the other checkers.
//! * [`index`]: revision order *is* a linearization of reads, writes and conditional updates.
//! * [`search`]: a linearization *exists*, regardless of revisions and indexes.
//! * [`sets`]: no acknowledged create is lost or duplicated, and no refused one exists.
//! * [`health`]: a group that reports "healthy" has lost nothing.
//! * [`inventory`]: Docker's listing matches the API's.
//! * [`effects`]: the backend's journal shows no duplicate, stale effect or orphan.
//! * [`statuses`]: no status goes backwards.
//! * [`undisturbed`]: graceful owner changes do not fail, repeat or stall operations.
//! * [`replicas`]: state digests are equal at equal applied indexes.
//! * [`coverage`]: the run had enough faults and load to be meaningful.
//! * [`timeline`]: extracts the events around a violation.
//!
//! A checker returns its findings. It never prints, and never panics on a malformed history.

pub mod coverage;
pub mod effects;
pub mod health;
pub mod index;
pub mod inventory;
pub mod operation;
pub mod replicas;
pub mod search;
pub mod sets;
pub mod statuses;
#[cfg(test)]
pub(crate) mod synthetic;
pub mod timeline;
pub mod undisturbed;

pub use operation::{Operation, Outcome};

/// A violation of an invariant, with its position in the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The short name of the invariant.
    pub invariant: &'static str,
    /// A description of the violation.
    pub words: String,
    /// The object, when it concerns one.
    pub key: Option<std::sync::Arc<str>>,
    /// The line of the history where it shows.
    pub at: Option<u64>,
}

impl Finding {
    /// Creates a finding about one object, without a line of the history.
    pub fn about(invariant: &'static str, key: &str, words: String) -> Self {
        Self { invariant, words, key: Some(key.into()), at: None }
    }
}

impl std::fmt::Display for Finding {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{}: {}", self.invariant, self.words)?;
        if let Some(key) = &self.key {
            write!(formatter, " (object {key})")?;
        }
        if let Some(at) = self.at {
            write!(formatter, " (line {at} of the history)")?;
        }
        Ok(())
    }
}
