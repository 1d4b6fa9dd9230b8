//! Checks that a follower can call its leader.
//!
//! Heartbeats arrive over the leader's connections, but forwarded writes and reads use the follower's. A
//! firewall can block only those, and the follower would then look healthy and serve nothing. A follower that
//! gets no response is not ready, and stops honouring the leader's lease: if a quorum has the same problem,
//! it elects another.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use model::MemberId;
use tokio::time::{Instant, sleep};

use crate::{
    member_core::MemberCore,
    transport::{Destination, Purpose, method, wire},
};

/// The interval between two checks of one connection.
const INTERVAL: Duration = Duration::from_millis(500);

/// One connection to the leader.
#[derive(Debug, Default)]
pub(crate) struct Uplink(Mutex<Option<Instant>>);

impl Uplink {
    fn since(&self) -> MutexGuard<'_, Option<Instant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the time at which the connection had been without a response for `limit`, if it still is.
    pub(crate) fn failed_at(&self, limit: Duration) -> Option<Instant> {
        self.since().map(|since| since + limit).filter(|failed| *failed <= Instant::now())
    }

    async fn watch(&self, core: &MemberCore, leader: MemberId, purpose: Purpose) {
        // A pre-vote for term 0 changes nothing, and every release responds to it.
        let request = wire::encode(&wire::VoteRequest::default());
        loop {
            if let Some(addresses) = core.addresses(leader) {
                self.since().get_or_insert_with(Instant::now);
                let to = Destination { member: leader, address: &addresses.peer, purpose };
                let within = core.shared.settings.rpc_timeout();
                let response =
                    Box::pin(core.peers.unary(to, method::PRE_VOTE, request.clone(), within)).await;
                match response {
                    Ok(_) => *self.since() = None,
                    Err(error) => tracing::debug!(%leader, %error, "failed to call the leader"),
                }
            }
            sleep(INTERVAL).await;
        }
    }
}

/// Checks the connections to each leader until the member stops.
pub(crate) async fn run(core: Arc<MemberCore>) {
    let liveness = &core.shared.liveness;
    let mut leadership = liveness.leadership.subscribe();
    loop {
        let leader =
            leadership.borrow_and_update().leader.filter(|leader| *leader != core.shared.identity.member);
        let watch = async {
            let Some(leader) = leader else { return std::future::pending().await };
            tokio::join!(
                liveness.writes.watch(&core, leader, Purpose::General),
                liveness.reads.watch(&core, leader, Purpose::Read)
            )
        };
        tokio::select! {
            biased;
            // The sender lives as long as `core`.
            _ = leadership.changed() => {}
            _ = watch => {}
        }
        *liveness.writes.since() = None;
        *liveness.reads.since() = None;
    }
}
