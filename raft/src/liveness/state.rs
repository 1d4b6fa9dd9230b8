//! A member's knowledge of the leader and of its own latency.

use tokio::{sync::watch, time::Instant};

use crate::{
    Leadership, Settings,
    liveness::{contact::Contact, probe::LeaderProbe, timing::Timing, uplink::Uplink},
};

/// The timers' part of the member's state.
pub(crate) struct LivenessState {
    pub(crate) timing: Timing,
    pub(crate) leadership: watch::Sender<Leadership>,
    /// The leader's reports, dated by their arrival.
    pub(crate) contact: Contact,
    /// The same reports, dated by when a quorum last acknowledged the leader. On the leader, its own
    /// acknowledgements.
    pub(crate) quorum: Contact,
    pub(crate) probe: LeaderProbe,
    /// The connection that forwards writes to the leader.
    pub(crate) writes: Uplink,
    /// The connection that asks the leader for read indexes.
    pub(crate) reads: Uplink,
}

impl LivenessState {
    pub(crate) fn new(settings: &Settings) -> Self {
        Self {
            timing: Timing::new(settings),
            leadership: watch::Sender::new(Leadership { leader: None, term: 0, since: Instant::now() }),
            contact: Contact::default(),
            quorum: Contact::default(),
            probe: LeaderProbe::default(),
            writes: Uplink::default(),
            reads: Uplink::default(),
        }
    }
}
