//! Whether this member can serve requests.
//!
//! Knowing a leader is not enough: a member that is cut off keeps its last one for ever. A member is ready while its state holds everything that was
//! committed when a quorum recently acknowledged the leader. This is computed on each call, so it also fails when Raft's thread hangs.

use std::time::Duration;

use tokio::time::sleep;

use crate::{heartbeat, inner::Inner};

/// How often a waiting request checks whether it can still be served.
const POLL: Duration = Duration::from_millis(200);

/// Why a member is not ready.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unready {
    /// It has just started, or an election has just begun. Requests wait.
    Electing,
    /// It has heard from no leader with a quorum for longer than a failover takes.
    NoQuorum,
    /// It follows a leader, but its state is too far behind.
    CatchingUp,
    /// Its log or vote may have gone backwards, and its peers have not repaired it yet.
    Repairing,
    /// An fsync of its log does not return.
    DiskStalled,
    /// It was removed from the cluster.
    Removed,
    /// It has stopped, or is stopping.
    Stopped,
}

impl Unready {
    /// The reason, for people.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Electing => "no leader is known",
            Self::NoQuorum => "no leader with a quorum can be reached",
            Self::CatchingUp => "this member is catching up with the leader",
            Self::Repairing => "this member's data may have gone backwards, and it waits for its peers to repair it",
            Self::DiskStalled => "this member's disk does not respond",
            Self::Removed => "this member was removed from the cluster",
            Self::Stopped => "this member has stopped",
        }
    }
}

/// `None` if the member is ready.
pub(crate) fn unready(inner: &Inner) -> Option<Unready> {
    let shared = &inner.shared;
    let outage = shared.timing.outage();
    let recent = |age: Option<Duration>| age.is_some_and(|age| age < outage);
    Some(if shared.fatal.get().is_some() {
        Unready::Stopped
    } else if *inner.peers.removal().told().borrow() {
        Unready::Removed
    } else if shared.timing.disk_wait().is_some_and(|wait| wait >= outage) {
        Unready::DiskStalled
    } else if !shared.repair.is_intact() {
        Unready::Repairing
    } else if recent(shared.quorum.age(shared.progress.applied())) || leads_alone(inner) {
        return shared.leadership.borrow().leader.is_none().then_some(Unready::Electing);
    } else if inner.started.elapsed() < outage {
        Unready::Electing
    } else if recent(shared.quorum.silence()) {
        Unready::CatchingUp
    } else {
        Unready::NoQuorum
    })
}

/// The only voter is its own quorum, also just after its process was paused.
pub(crate) fn leads_alone(inner: &Inner) -> bool {
    heartbeat::is_only_voter(inner) && heartbeat::quorum_age(inner).is_some()
}

/// Why a new request should be refused instead of waiting.
pub(crate) fn refusal(inner: &Inner) -> Option<Unready> {
    // A stopped member fails requests by itself, with its reason.
    unready(inner).filter(|reason| !matches!(reason, Unready::Electing | Unready::Stopped))
}

/// Resolves when a request that is under way should be given up.
pub(crate) async fn lost(inner: &Inner) -> Unready {
    loop {
        sleep(POLL).await;
        if let Some(reason) = refusal(inner) {
            return reason;
        }
    }
}
