//! Determines whether this member can serve requests.
//!
//! Knowing a leader is not enough, because a partitioned member keeps its last one forever. A member is ready
//! while its state holds everything that was committed when a quorum recently acknowledged the leader, and it
//! can call that leader. This is computed on each call, so it also fails when Raft's thread hangs.

use std::time::Duration;

use tokio::time::sleep;

use crate::{Loss, liveness::heartbeat, member_core::MemberCore, store::repair_state::Phase};

/// Interval at which a waiting request checks whether it can still be served.
const POLL: Duration = Duration::from_millis(200);

/// The reason why a member is not ready.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unready {
    /// The member has just started, or an election has just begun. Requests wait.
    Electing,
    /// No leader with a quorum has been heard for longer than a failover takes.
    NoQuorum,
    /// The member hears the leader, but its own calls get no response.
    OneWayLink,
    /// The member follows a leader, but its state is too far behind.
    CatchingUp,
    /// The log or vote may have gone backwards, and the peers have not repaired it yet.
    Repairing,
    /// The same without a known loss, as in a copied directory. An operator may know that it is current.
    Copied,
    /// A quorum of the voters has lost data.
    DataLost,
    /// The member holds committed entries that the leader lacks.
    Conflict,
    /// An fsync of the log hangs.
    DiskStalled,
    /// The member was removed from the Raft group.
    Removed,
    /// The member has stopped, or is stopping.
    Stopped,
}

impl Unready {
    /// Returns a human-readable description.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Electing => "no leader is known",
            Self::NoQuorum => "no leader with a quorum can be reached",
            Self::OneWayLink => "this member hears the leader, but cannot connect to it",
            Self::CatchingUp => "this member is catching up with the leader",
            Self::Repairing => {
                "this member's data may have gone backwards, and it waits for its peers to repair it"
            }
            Self::Copied => {
                "this member's data may have gone backwards, and it waits for its peers to repair it; if its \
                 data directory was only moved or copied after its last stop, stop it, delete the file \
                 REPAIR there, and start it again"
            }
            Self::DataLost => "a quorum of the voters has lost data; see `jeroboam recover`",
            Self::Conflict => {
                "this member holds acknowledged writes that the Raft group has lost; see `jeroboam recover`"
            }
            Self::DiskStalled => "this member's disk does not respond",
            Self::Removed => "this member was removed from the Raft group",
            Self::Stopped => "this member has stopped",
        }
    }
}

/// Returns why the member is not ready, or `None` if it is.
pub(crate) fn unready(core: &MemberCore) -> Option<Unready> {
    let shared = &core.shared;
    let outage = shared.liveness.timing.outage();
    let recent = |age: Option<Duration>| age.is_some_and(|age| age < outage);
    let unless_lost = |reason| {
        if shared.store.losses.all(|_| true).contains(&Loss::Quorum) { Unready::DataLost } else { reason }
    };
    Some(if shared.fatal.get().is_some() {
        Unready::Stopped
    } else if *core.peers.removal().removed().borrow() {
        Unready::Removed
    } else if shared.liveness.timing.disk_wait().is_some_and(|wait| wait >= outage) {
        Unready::DiskStalled
    } else if shared.store.repair.phase() == Phase::Conflict {
        Unready::Conflict
    } else if matches!(shared.store.repair.phase(), Phase::Probing { known_loss: false }) {
        unless_lost(Unready::Copied)
    } else if !shared.store.repair.is_intact() {
        unless_lost(Unready::Repairing)
    } else if recent(shared.liveness.quorum.age(shared.read.progress.applied())) || leads_alone(core) {
        // The connection for reads shares its threads with the requests, so it gets more time.
        if shared.liveness.writes.failed_at(outage).is_some()
            || shared.liveness.reads.failed_at(outage * 2).is_some()
        {
            return Some(Unready::OneWayLink);
        }
        return shared.liveness.leadership.borrow().leader.is_none().then_some(Unready::Electing);
    } else if core.started.elapsed() < outage {
        Unready::Electing
    } else if recent(shared.liveness.quorum.silence()) {
        Unready::CatchingUp
    } else {
        unless_lost(Unready::NoQuorum)
    })
}

/// The only voter is its own quorum, also just after its process was paused.
pub(crate) fn leads_alone(core: &MemberCore) -> bool {
    heartbeat::is_only_voter(core) && heartbeat::quorum_age(core).is_some()
}

/// Returns the reason to reject a new request instead of letting it wait, if there is one.
pub(crate) fn refusal(core: &MemberCore) -> Option<Unready> {
    // A stopped member fails requests by itself, with its reason.
    unready(core).filter(|reason| !matches!(reason, Unready::Electing | Unready::Stopped))
}

/// Resolves when a request that is under way should be given up.
pub(crate) async fn lost(core: &MemberCore) -> Unready {
    loop {
        sleep(POLL).await;
        if let Some(reason) = refusal(core) {
            return reason;
        }
    }
}
