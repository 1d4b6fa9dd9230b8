//! The leader's heartbeat timer.
//!
//! openraft's own timer is off, because its interval is also the timeout of a heartbeat, and a round trip may
//! take longer than that.

use std::{sync::Arc, time::Duration};

use openraft::{Instant as _, ServerState, async_runtime::watch::WatchReceiver};
use tokio::time::{MissedTickBehavior, interval};

use crate::{member_core::MemberCore, types::index_of};

pub(crate) fn is_only_voter(core: &MemberCore) -> bool {
    let own = core.shared.identity.member.0;
    core.raft.server_metrics().borrow_watched().membership_config.voter_ids().eq([own])
}

/// On a leader, returns the time since a quorum last acknowledged or elected it.
pub(crate) fn quorum_age(core: &MemberCore) -> Option<Duration> {
    let elected = core.shared.liveness.leadership.borrow().since;
    let alone = is_only_voter(core);
    let metrics = core.raft.metrics();
    let metrics = metrics.borrow_watched();
    if metrics.state != ServerState::Leader {
        return None;
    }
    if alone {
        return Some(Duration::ZERO);
    }
    Some(metrics.last_quorum_acked.as_ref().map_or_else(|| elected.elapsed(), |acked| acked.elapsed()))
}

/// Sends heartbeats while this member leads, until it stops.
pub(crate) async fn run(core: Arc<MemberCore>) {
    let shared = &core.shared;
    let mut leadership = shared.liveness.leadership.subscribe();
    let mut ticks = interval(shared.settings.heartbeat);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            biased;
            Ok(()) = leadership.changed() => {}
            _ = ticks.tick() => {}
        }
        let Some(age) = quorum_age(&core) else { continue };
        let committed = index_of(core.raft.metrics().borrow_watched().local_committed.as_ref());
        shared.liveness.quorum.record(committed, shared.read.progress.applied(), age);
        let trouble = age.max(shared.liveness.timing.disk_wait().unwrap_or_default());
        if yields(trouble, shared.liveness.timing.lease()) {
            continue;
        }
        if core.raft.trigger().heartbeat().await.is_err() {
            return;
        }
    }
}

/// A leader that hears no quorum, or whose disk hangs, may still reach its followers and keep them from
/// electing another. So it alternates between silence, long enough for an election, and heartbeats, in case
/// it is the only possible leader.
fn yields(trouble: Duration, lease: Duration) -> bool {
    let Some(overdue) = trouble.checked_sub(lease * 2) else { return false };
    let slot = overdue.as_nanos().checked_div((lease * 3).as_nanos());
    slot.is_some_and(|slot| slot % 2 == 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_without_a_quorum_alternates_between_silence_and_heartbeats() {
        let silent = [0, 599, 600, 1499, 1500, 2399, 2400]
            .map(|ms| yields(Duration::from_millis(ms), Duration::from_millis(300)));
        assert_eq!(silent, [false, false, true, true, false, false, true]);
    }
}
