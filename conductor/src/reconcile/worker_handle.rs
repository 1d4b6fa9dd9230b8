//! Handles through which other tasks wake a worker, stop it, or register for command output.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use drivers_core::About;
use model::{
    id::{ClusterId, OperationId},
    peer::{Output, Owned},
};
use tokio::{
    sync::{Notify, mpsc},
    time::Instant,
};
use tokio_util::sync::CancellationToken;

use crate::cluster::inspector::Inspector;

/// Output chunks buffered for a caller.
pub(crate) const OUTPUT_QUEUE: usize = 16;

/// First pause of a handover: the worker starts no new step for this long, so that running ones can end. Each
/// further pause doubles, up to [`MAX_PAUSE`], because with continuously overlapping calls some pause must
/// outlast the longest call.
const FIRST_PAUSE: Duration = Duration::from_secs(1);

/// The longest pause: longer than a container may take to stop.
const MAX_PAUSE: Duration = Duration::from_secs(16);

/// Minimum time of normal work between pauses, and at least twice the pause, so that one long call does not
/// block its whole cluster.
const WORK: Duration = Duration::from_secs(4);

/// Lifetime of a handover request unless the leader repeats it.
const REQUEST_TTL: Duration = Duration::from_secs(6);

/// The leader's request to hand the cluster over.
#[derive(Clone, Copy, Debug)]
struct HandoverRequest {
    reason: i32,
    since: Instant,
    until: Instant,
}

/// State shared between a worker and the rest of the member.
#[derive(Debug)]
pub(crate) struct WorkerHandle {
    pub(crate) epoch: u64,
    /// Signals that something changed.
    pub(crate) wake: Notify,
    /// Graceful stop: start nothing new, finish running steps, release the cluster.
    pub(crate) park: CancellationToken,
    /// Ownership is lost: drop everything.
    pub(crate) lost: CancellationToken,
    pub(crate) inspector: Inspector,
    poll_requested: AtomicBool,
    /// The engine reported an event since the last poll began.
    hinted: AtomicBool,
    /// The subjects of this worker's running calls.
    acting: Mutex<BTreeSet<About>>,
    handover: Mutex<Option<HandoverRequest>>,
    callers: Mutex<BTreeMap<OperationId, mpsc::Sender<Output>>>,
    /// The executes whose commands have started since the worker last asked.
    started: Mutex<Vec<OperationId>>,
}

impl WorkerHandle {
    pub(crate) fn new(epoch: u64) -> Self {
        Self {
            epoch,
            wake: Notify::new(),
            park: CancellationToken::new(),
            lost: CancellationToken::new(),
            inspector: Inspector::new(),
            poll_requested: AtomicBool::new(false),
            hinted: AtomicBool::new(false),
            acting: Mutex::default(),
            handover: Mutex::new(None),
            callers: Mutex::new(BTreeMap::new()),
            started: Mutex::default(),
        }
    }

    /// Records or refreshes the leader's handover request.
    pub(crate) fn request_handover(&self, reason: i32) {
        let now = Instant::now();
        self.handover(|handover| {
            let since = match handover {
                Some(earlier) if earlier.until > now => earlier.since,
                _ => now,
            };
            *handover = Some(HandoverRequest { reason, since, until: now + REQUEST_TTL });
        });
        self.wake.notify_one();
    }

    fn handover<T>(&self, work: impl FnOnce(&mut Option<HandoverRequest>) -> T) -> T {
        work(&mut self.handover.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Whether the worker should release the cluster as soon as no step is running.
    pub(crate) fn should_release(&self) -> bool {
        self.park.is_cancelled()
            || self.handover(|handover| handover.is_some_and(|handover| handover.until > Instant::now()))
    }

    /// Returns the end of the current handover pause; `None` if steps may start.
    pub(crate) fn paused_until(&self) -> Option<Instant> {
        let now = Instant::now();
        if self.park.is_cancelled() {
            return Some(now + REQUEST_TTL);
        }
        let handover = self.handover(|handover| handover.filter(|handover| handover.until > now))?;
        let (begins, pause) = round(now.duration_since(handover.since));
        let ends = handover.since + begins + pause;
        (now < ends).then_some(ends)
    }

    /// Returns the start of the next handover pause.
    pub(crate) fn next_pause(&self) -> Option<Instant> {
        let now = Instant::now();
        let handover = self.handover(|handover| handover.filter(|handover| handover.until > now))?;
        let (begins, pause) = round(now.duration_since(handover.since));
        Some(handover.since + begins + round_length(pause))
    }

    /// Returns the reason of the requested handover; 0 if there is none and the member is stopping.
    pub(crate) fn handover_reason(&self) -> i32 {
        self.handover(|handover| handover.map_or(0, |handover| handover.reason))
    }

    /// Requests a poll soon, because a live read differed from the records.
    pub(crate) fn request_poll(&self) {
        self.poll_requested.store(true, Ordering::Relaxed);
        self.wake.notify_one();
    }

    /// Returns whether a poll was requested, and clears the request.
    pub(crate) fn take_poll_request(&self) -> bool {
        self.poll_requested.swap(false, Ordering::Relaxed)
    }

    /// Whether a poll or command output is wanted.
    pub(crate) fn has_requests(&self) -> bool {
        self.poll_requested.load(Ordering::Relaxed)
            || self.hinted()
            || self.callers(|callers| !callers.is_empty())
    }

    /// Notes an engine event. Events coalesce. Those about the subject of a running call are ignored, because
    /// the step reports it.
    pub(crate) fn hint(&self, about: About) {
        if !self.acting(|acting| acting.contains(&about)) && !self.hinted.swap(true, Ordering::Relaxed) {
            self.wake.notify_one();
        }
    }

    /// Whether an event arrived since the last poll began.
    pub(crate) fn hinted(&self) -> bool {
        self.hinted.load(Ordering::Relaxed)
    }

    /// Clears the event flag when a poll begins.
    pub(crate) fn clear_hint(&self) {
        self.hinted.store(false, Ordering::Relaxed);
    }

    /// Marks the start or end of a call on a subject.
    pub(crate) fn set_acting(&self, about: About, begins: bool) {
        self.acting(|acting| if begins { acting.insert(about) } else { acting.remove(&about) });
    }

    fn acting<T>(&self, work: impl FnOnce(&mut BTreeSet<About>) -> T) -> T {
        work(&mut self.acting.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn callers<T>(&self, work: impl FnOnce(&mut BTreeMap<OperationId, mpsc::Sender<Output>>) -> T) -> T {
        work(&mut self.callers.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Registers the caller that receives an execute's output; `None` if another one is still connected.
    pub(crate) fn register_caller(&self, operation: OperationId) -> Option<mpsc::Receiver<Output>> {
        let (sender, receiver) = mpsc::channel(OUTPUT_QUEUE);
        let registered = self.callers(|callers| {
            let is_free = callers.get(&operation).is_none_or(mpsc::Sender::is_closed);
            if is_free {
                callers.insert(operation, sender);
            }
            is_free
        });
        self.wake.notify_one();
        registered.then_some(receiver)
    }

    /// Whether a caller has asked for an execute's output. It may have disconnected since, and still expects
    /// the command to run.
    pub(crate) fn has_caller(&self, operation: OperationId) -> bool {
        self.callers(|callers| callers.contains_key(&operation))
    }

    /// Removes and returns the sender of an execute's output.
    pub(crate) fn take_caller(&self, operation: OperationId) -> Option<mpsc::Sender<Output>> {
        self.callers(|callers| callers.remove(&operation))
    }

    /// Tells the worker that the engine has started an execute's command.
    pub(crate) fn note_started(&self, operation: OperationId) {
        self.started.lock().unwrap_or_else(PoisonError::into_inner).push(operation);
        self.wake.notify_one();
    }

    /// Returns the executes that have started since the last call.
    pub(crate) fn take_started(&self) -> Vec<OperationId> {
        std::mem::take(&mut self.started.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Returns the operations with a waiting caller.
    pub(crate) fn awaited_operations(&self) -> Vec<OperationId> {
        self.callers(|callers| callers.keys().copied().collect())
    }
}

/// The handles of all running workers, by cluster.
#[derive(Debug, Default)]
pub(crate) struct WorkerHandles {
    handles: Mutex<BTreeMap<ClusterId, Arc<WorkerHandle>>>,
}

impl WorkerHandles {
    pub(super) fn locked<T>(&self, work: impl FnOnce(&mut BTreeMap<ClusterId, Arc<WorkerHandle>>) -> T) -> T {
        work(&mut self.handles.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Returns a cluster's worker, if this member has one.
    pub(crate) fn of(&self, cluster: ClusterId) -> Option<Arc<WorkerHandle>> {
        self.locked(|handles| handles.get(&cluster).cloned())
    }

    /// Lists the clusters with a worker, and their epochs.
    pub(crate) fn owned(&self) -> Vec<Owned> {
        self.locked(|handles| {
            handles.iter().map(|(cluster, handle)| Owned { cluster: *cluster, epoch: handle.epoch }).collect()
        })
    }
}

/// Returns the start and the pause of the round that is current `after` a handover request.
fn round(after: Duration) -> (Duration, Duration) {
    let mut begins = Duration::ZERO;
    let mut pause = FIRST_PAUSE;
    while after >= begins + round_length(pause) {
        begins += round_length(pause);
        pause = (pause * 2).min(MAX_PAUSE);
    }
    (begins, pause)
}

/// Returns the length of a pause plus the work period after it.
fn round_length(pause: Duration) -> Duration {
    pause + WORK.max(pause * 2)
}

#[cfg(test)]
mod tests {
    use model::id::{ContainerId, WorkloadId};
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn handover_request_pauses_work_briefly_and_expires() {
        let handle = WorkerHandle::new(3);
        assert!(!handle.should_release() && handle.paused_until().is_none() && handle.next_pause().is_none());
        handle.request_handover(3);
        let began = Instant::now();
        assert_eq!((handle.paused_until(), handle.handover_reason()), (Some(began + FIRST_PAUSE), 3));
        advance(FIRST_PAUSE).await;
        assert!(handle.should_release(), "a moment without work is enough at any time");
        assert_eq!((handle.paused_until(), handle.next_pause()), (None, Some(began + FIRST_PAUSE + WORK)));
        advance(Duration::from_secs(3)).await;
        handle.request_handover(3);
        assert_eq!(handle.paused_until(), None, "a reminder does not begin anew");
        advance(Duration::from_secs(1)).await;
        assert_eq!(
            handle.paused_until(),
            Some(began + (FIRST_PAUSE + WORK) + FIRST_PAUSE * 2),
            "each pause is longer than the one before"
        );
        advance(REQUEST_TTL).await;
        assert!(
            !handle.should_release() && handle.paused_until().is_none() && handle.next_pause().is_none(),
            "nobody repeats it"
        );
    }

    #[test]
    fn only_a_disconnected_caller_is_replaced() {
        let handle = WorkerHandle::new(3);
        let operation = OperationId::default();
        let first = handle.register_caller(operation).unwrap();
        assert!(handle.register_caller(operation).is_none());
        drop(first);
        assert!(handle.has_caller(operation), "a client that hangs up does not cancel its command");
        let mut second = handle.register_caller(operation).unwrap();
        handle.take_caller(operation).unwrap().try_send(Output::default()).unwrap();
        assert!(second.try_recv().is_ok());
    }

    #[test]
    fn hints_for_the_object_in_progress_are_ignored() {
        let handle = WorkerHandle::new(3);
        let one = About::Container(ContainerId::default());
        let other = About::Workload(WorkloadId::default());
        handle.set_acting(one, true);
        handle.hint(one);
        assert!(!handle.hinted());
        handle.hint(other);
        assert!(handle.hinted());
        handle.clear_hint();
        handle.set_acting(one, false);
        assert!(!handle.hinted());
        handle.hint(one);
        assert!(handle.hinted());
    }

    #[test]
    fn handover_pauses_grow_to_a_limit() {
        let mut rounds = Vec::new();
        for second in 0..120 {
            rounds.push(round(Duration::from_secs(second)));
        }
        rounds.dedup();
        let seconds: Vec<_> =
            rounds.iter().map(|(begins, pause)| (begins.as_secs(), pause.as_secs())).collect();
        assert_eq!(seconds, [(0, 1), (5, 2), (11, 4), (23, 8), (47, 16), (95, 16)]);
    }
}
