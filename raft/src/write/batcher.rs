//! The leader's task that appends concurrent proposals together.
//!
//! A replication round costs every member an fsync and four messages, however few entries it carries. So
//! proposals wait while a round is in flight. After the round they also wait for its writers to return, for
//! as long as the round took; otherwise the writers would split into groups that take turns. A lone writer
//! never waits. Neither does a full batch, so rounds overlap under a high load.
//!
//! This changes only the time at which proposals reach Raft, never their order.

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use futures::future::OptionFuture;
use model::{bundle, version::Gate};
use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, sleep_until},
};

use crate::{
    Settings,
    member_core::MemberCore,
    types::{Command, Origin, ProposalResponder},
    write::{bundler, proposer::Proposal},
};

/// The most proposals that are taken from the queue at once.
const RECEIVE: usize = 1_024;

/// The proposals that the task has not taken yet.
pub(crate) struct Queue {
    pub(super) sender: mpsc::Sender<Proposal>,
    /// The task takes this, so that queued proposals, which refer to the member, are dropped when it stops.
    receiver: Mutex<Option<mpsc::Receiver<Proposal>>>,
}

impl Queue {
    pub(crate) fn new(settings: &Settings) -> Self {
        let (sender, receiver) = mpsc::channel(settings.max_proposals.max(1));
        Self { sender, receiver: Mutex::new(Some(receiver)) }
    }
}

/// Returns the task, which runs until the member stops.
pub(crate) fn run(core: Arc<MemberCore>) -> impl Future<Output = ()> {
    let receiver = core.shared.write.queue.receiver.lock().unwrap_or_else(PoisonError::into_inner).take();
    async move {
        let Some(receiver) = receiver else { return };
        let mut batcher = Batcher::new(receiver, &core.shared.settings);
        let mut may_bundle = false;
        while let Some((batch, round)) = batcher.next().await {
            may_bundle = may_bundle || (batch.len() > 1 && knows_bundles(&core));
            let at_ms = core.shared.write.clock.now_ms();
            let mut rest = batch.into_iter();
            while rest.len() > 0 {
                let footprints =
                    rest.as_slice().iter().map(|proposal| (proposal.footprint, proposal.payload.len()));
                let count = if may_bundle { bundler::next_entry(footprints) } else { 1 };
                let mut proposals = Vec::from_iter(rest.by_ref().take(count));
                let command = take_command(at_ms, &mut proposals);
                let round = round.clone();
                let responder = ProposalResponder::new(move |rejection| {
                    for proposal in &proposals {
                        proposal.proposer.completed(proposal.origin.sequence, rejection);
                    }
                    drop(round);
                });
                if core.raft.client_write_ff(command, Some(responder)).await.is_err() {
                    // Raft has stopped; the task that watches it stops the member.
                    return;
                }
            }
        }
    }
}

/// Whether the applied state allows bundles. Any new entry follows that state in the log, and the cluster
/// version is never lowered.
fn knows_bundles(core: &MemberCore) -> bool {
    let Ok(view) = core.shared.store.state.view() else { return false };
    model::meta::cluster_version(&*view).is_ok_and(|version| Gate::Bundles.is_open(version))
}

/// Moves the proposals' payloads into one entry.
fn take_command(at_ms: u64, proposals: &mut [Proposal]) -> Command {
    if let [only] = proposals {
        return Command { at_ms, origin: only.origin, payload: std::mem::take(&mut only.payload) };
    }
    let payloads = Vec::from_iter(proposals.iter_mut().map(|proposal| std::mem::take(&mut proposal.payload)));
    Command {
        at_ms,
        origin: Origin::default(),
        payload: bundle::pack(payloads.iter().map(|payload| &**payload)).into(),
    }
}

/// A round ends when the last clone is dropped.
type RoundGuard = Arc<oneshot::Sender<()>>;

/// The latest round.
#[derive(Clone, Copy)]
enum Round {
    InFlight { began: Instant, entries: usize },
    Ended { wait_until: Instant, writers: usize },
}

struct Batcher<T> {
    queue: mpsc::Receiver<T>,
    full: usize,
    max_delay: Duration,
    round: Round,
    round_end: oneshot::Receiver<()>,
}

impl<T> Batcher<T> {
    fn new(queue: mpsc::Receiver<T>, settings: &Settings) -> Self {
        let round = Round::Ended { wait_until: Instant::now(), writers: 0 };
        Self {
            queue,
            full: settings.batch_entries,
            max_delay: settings.batch_delay,
            round,
            round_end: oneshot::channel().1,
        }
    }

    /// Waits for the next batch; `None` if the queue is closed. Not cancel safe.
    async fn next(&mut self) -> Option<(Vec<T>, RoundGuard)> {
        let mut batch = Vec::new();
        let mut first = None;
        loop {
            let now = Instant::now();
            let due = first.map(|first| self.due(first, batch.len()));
            if due.is_some_and(|due| due <= now) {
                let (guard, end) = oneshot::channel();
                self.round = Round::InFlight { began: now, entries: batch.len() };
                self.round_end = end;
                return Some((batch, Arc::new(guard)));
            }
            tokio::select! {
                // The end comes first, so that a writer that has already returned is not counted twice.
                biased;
                _ = &mut self.round_end, if matches!(self.round, Round::InFlight { .. }) => {
                    self.end_round(batch.len());
                }
                received = self.queue.recv_many(&mut batch, RECEIVE) => {
                    if received == 0 {
                        return None;
                    }
                    first.get_or_insert_with(Instant::now);
                }
                Some(()) = OptionFuture::from(due.map(sleep_until)) => {}
            }
        }
    }

    fn end_round(&mut self, waiting: usize) {
        if let Round::InFlight { began, entries } = self.round {
            self.round =
                Round::Ended { wait_until: Instant::now() + began.elapsed(), writers: entries + waiting };
        }
    }

    /// Returns the time at which to append the `waiting` proposals, of which the oldest arrived at `first`.
    fn due(&self, first: Instant, waiting: usize) -> Instant {
        match self.round {
            _ if waiting >= self.full => first,
            Round::Ended { writers, .. } if waiting >= writers => first,
            Round::Ended { wait_until, .. } => wait_until.min(first + self.max_delay),
            Round::InFlight { .. } => first + self.max_delay,
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    /// Proposes at these times. Returns the time and size of each batch, if a round takes `round_ms`.
    async fn batches(arrivals_ms: &'static [u64], round_ms: u64) -> Vec<(u128, usize)> {
        let (sender, receiver) = mpsc::channel(100);
        let began = Instant::now();
        let settings =
            Settings { batch_entries: 4, batch_delay: Duration::from_millis(10), ..Settings::default() };
        tokio::spawn(async move {
            for (number, at) in arrivals_ms.iter().enumerate() {
                sleep_until(began + Duration::from_millis(*at)).await;
                sender.try_send(number).unwrap();
            }
            sleep(Duration::from_secs(1)).await;
        });
        let mut batcher = Batcher::new(receiver, &settings);
        let mut batches = Vec::new();
        let mut order = Vec::new();
        while let Some((batch, round)) = batcher.next().await {
            batches.push((began.elapsed().as_millis(), batch.len()));
            order.extend(batch);
            tokio::spawn(async move {
                sleep(Duration::from_millis(round_ms)).await;
                drop(round);
            });
        }
        assert_eq!(order, Vec::from_iter(0..arrivals_ms.len()));
        batches
    }

    #[tokio::test(start_paused = true)]
    async fn a_lone_writer_never_waits() {
        assert_eq!(batches(&[0, 5, 10, 100], 4).await, [(0, 1), (5, 1), (10, 1), (100, 1)]);
    }

    #[tokio::test(start_paused = true)]
    async fn concurrent_writers_share_a_round() {
        assert_eq!(batches(&[0, 1, 2, 5, 10, 10, 11], 4).await, [(0, 1), (5, 3), (11, 3)]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_writer_that_does_not_return_delays_one_batch_by_one_round() {
        assert_eq!(batches(&[0, 1, 13], 4).await, [(0, 1), (8, 1), (13, 1)]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_round_that_hangs_delays_nothing_beyond_the_delay_or_a_full_batch() {
        assert_eq!(batches(&[0, 1, 9, 20, 21, 22, 23], 60_000).await, [(0, 1), (11, 2), (23, 4)]);
    }
}
