//! The alarms for lost data.
//!
//! The member that finds a loss cannot write to the log, so it tells the others in its probes.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use model::MemberId;
use tokio::time::Instant;

/// A report of [`Loss::Quorum`] counts for this long, because it ends without notice when the missing entries
/// return.
const QUORUM_REPORT: Duration = Duration::from_secs(5);

/// A loss of acknowledged writes that needs an operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Loss {
    /// A quorum of the voters has lost data, so no leader is elected.
    Quorum,
    /// This member holds committed entries that the leader lacks.
    Conflict(MemberId),
}

impl std::fmt::Display for Loss {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Quorum => f.write_str(
                "a quorum of the voters has lost data, and writes have stopped; to accept the loss, run \
                 `jeroboam recover` on the member with the longest log",
            ),
            Self::Conflict(member) => write!(
                f,
                "member {member} holds acknowledged writes that the Raft group has lost; do not wipe it: \
                 run `jeroboam recover` on it to get them back, or `jeroboam member remove {member}` to \
                 give them up"
            ),
        }
    }
}

/// The losses that members have reported, this one included.
#[derive(Debug, Default)]
pub(crate) struct LossAlarms(Mutex<BTreeMap<MemberId, (Loss, Instant)>>);

impl LossAlarms {
    fn reports(&self) -> MutexGuard<'_, BTreeMap<MemberId, (Loss, Instant)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Replaces a member's report, and returns whether it is news.
    pub(crate) fn report(&self, member: MemberId, loss: Option<Loss>) -> bool {
        let before = self.of(member);
        match loss {
            Some(loss) => self.reports().insert(member, (loss, Instant::now())),
            None => self.reports().remove(&member),
        };
        before != loss
    }

    /// Returns the loss that a member reports now.
    pub(crate) fn of(&self, member: MemberId) -> Option<Loss> {
        self.reports().get(&member).and_then(current)
    }

    /// Returns the losses that the given members report.
    pub(crate) fn all(&self, is_member: impl Fn(MemberId) -> bool) -> BTreeSet<Loss> {
        self.reports()
            .iter()
            .filter(|(member, _)| is_member(**member))
            .filter_map(|(_, report)| current(report))
            .collect()
    }
}

fn current(&(loss, at): &(Loss, Instant)) -> Option<Loss> {
    (loss != Loss::Quorum || at.elapsed() < QUORUM_REPORT).then_some(loss)
}
