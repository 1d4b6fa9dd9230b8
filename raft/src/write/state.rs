//! The state of the write path.

use std::sync::{
    Arc, Mutex,
    atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
};

use crate::{
    Settings,
    transport::wire::ClockReading,
    write::{
        batcher::Queue,
        clock::LogClock,
        notifier::CoalescingNotifier,
        pending::{Bounds, Pending},
    },
};

/// This start's number.
#[derive(Debug)]
pub(crate) struct Incarnation {
    /// Changes only before the member's handle exists.
    pub(super) number: AtomicU64,
    /// Whether an up-to-date state showed no proposal under the number.
    pub(super) verified: AtomicBool,
    pub(super) verifying: Mutex<()>,
}

impl Incarnation {
    pub(crate) const fn new(number: u64) -> Self {
        Self { number: AtomicU64::new(number), verified: AtomicBool::new(false), verifying: Mutex::new(()) }
    }

    pub(crate) fn get(&self) -> u64 {
        self.number.load(Ordering::Relaxed)
    }
}

/// The write path's part of the member's state.
pub(crate) struct WriteState {
    pub(crate) incarnation: Incarnation,
    pub(crate) clock: LogClock,
    pub(crate) pending: Pending,
    /// Wakes the dispatcher.
    pub(crate) notifier: CoalescingNotifier,
    /// The number of proposals that this member, as the leader, has in flight.
    pub(crate) proposals: Arc<AtomicUsize>,
    pub(crate) queue: Queue,
}

impl WriteState {
    pub(crate) fn new(settings: &Settings, incarnation: u64, clock: ClockReading) -> Self {
        let bounds = Bounds {
            writes: settings.max_pending_writes,
            bytes: settings.max_pending_bytes,
            // Beyond apply's deduplication window, a retry could not be told from a new proposal.
            span: usize::try_from(model::idempotency::ORIGIN_SPAN).unwrap_or(usize::MAX),
        };
        Self {
            incarnation: Incarnation::new(incarnation),
            clock: LogClock::new(clock),
            pending: Pending::new(bounds),
            notifier: CoalescingNotifier::default(),
            proposals: Arc::default(),
            queue: Queue::new(settings),
        }
    }
}
