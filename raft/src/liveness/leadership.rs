//! The current leader and term.

use model::MemberId;
use tokio::time::Instant;

/// The leader, as this member sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leadership {
    /// The leader, if one is known. It may already have been deposed.
    pub leader: Option<MemberId>,
    /// The leader's term, or that of the election in progress.
    pub term: u64,
    /// The instant at which this member first saw this leader and term.
    pub since: Instant,
}
