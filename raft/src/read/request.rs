//! The request and result types of a read.

use std::{sync::Arc, time::Duration};

use model::View;

/// An immutable view of the state at one log index.
pub type SharedView = Arc<dyn View + Send + Sync>;

/// The consistency level of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consistency {
    /// Sees every write that any member acknowledged before the read began.
    Linearizable,
    /// Sees every entry up to this log index (read-your-writes).
    AtLeast(u64),
    /// Sees this member's current state, however stale.
    Stale,
}

/// The result of a read.
#[derive(Clone, derive_more::Debug)]
#[debug("Reading({index:?}, {age:?}, ..)")]
pub struct Reading {
    /// The rows.
    pub view: SharedView,
    /// The last entry applied to `view`.
    pub index: u64,
    /// The maximum staleness: the time since the leader last confirmed that this member was up to date. Zero
    /// for a linearizable read.
    pub age: Duration,
}
