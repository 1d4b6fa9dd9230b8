//! The delivery loop of one sink during one term: read after the cursor, deliver, advance the cursor, wait.
//!
//! Runs until dropped, which is safe at any await: events delivered since the last cursor update are
//! delivered again.

use std::time::Duration;

use model::{
    Scope,
    command::{Command, SinkAdvance, SinkOpen},
    event::{self, Event},
    meta::Meta,
    sink,
};
use raft::{Changed, Changes, handle::SharedView};
use tokio::time::{Instant, sleep, timeout};

use crate::{
    error::TaskError,
    outbox::{Sink, SinkError},
    reconcile::retry,
    shared::Shared,
};

/// Most events in one delivery.
const BATCH: usize = 256;

/// Delay before a delivery, to batch events.
const GATHER: Duration = Duration::from_millis(50);

/// Interval of cursor updates during a backlog. A failover repeats at most this much, plus one batch.
const CHECKPOINT_INTERVAL: Duration = Duration::from_millis(500);

/// Time limit of one delivery. Sinks have their own, shorter limits.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(60);

/// Most change notifications coalesced into one wake-up.
const DRAIN: usize = 10_000;

/// Longest wait without a change notification.
const IDLE: Duration = Duration::from_secs(5);

/// Delivers events to one sink.
pub(super) struct Delivery<'a> {
    shared: &'a Shared,
    sink: &'a dyn Sink,
    term: u64,
    failures: u32,
}

/// Progress of the delivery in this term.
struct Cursor {
    /// The replicated cursor.
    saved: u64,
    /// Position of the last delivered event.
    reached: u64,
    /// Records delivered since the cursor was last replicated.
    records: u64,
    saved_at: Instant,
}

impl<'a> Delivery<'a> {
    pub(super) fn new(shared: &'a Shared, sink: &'a dyn Sink, term: u64) -> Self {
        Self { shared, sink, term, failures: 0 }
    }

    /// Delivers for as long as the term lasts.
    pub(super) async fn run(mut self) {
        let mut changes = self.shared.handle.changes();
        loop {
            if let Err(error) = self.serve(&mut changes).await {
                tracing::debug!(sink = self.sink.name(), %error, "event delivery was interrupted");
            }
            sleep(self.shared.jittered(Duration::from_millis(500))).await;
        }
    }

    /// Delivers from the replicated cursor. Returns when the caller must start over.
    async fn serve(&mut self, changes: &mut Changes) -> Result<(), TaskError> {
        let Some(cursor) = self.open().await? else { return Ok(()) };
        let mut progress = Cursor { saved: cursor, reached: cursor, records: 0, saved_at: Instant::now() };
        loop {
            let view = self.shared.view().await?;
            let (events, reached) = event::query::after(&*view, progress.reached, BATCH, Scope::All)?;
            if !self.update_lag(&view, &progress)? {
                return Ok(()); // the sink was removed, or its cursor moved
            }
            if events.is_empty() {
                if !self.checkpoint(&mut progress).await? {
                    return Ok(());
                }
                wait(changes).await;
                continue;
            }
            if !self.confirm_leadership().await? {
                return Ok(());
            }
            model::fault_point!("outbox::delivery::before");
            let taken = timeout(DELIVERY_TIMEOUT, self.sink.take(&events)).await;
            model::fault_point!("outbox::delivery::after", Ok(()));
            let timed_out =
                || SinkError(format!("delivery timed out after {} s", DELIVERY_TIMEOUT.as_secs()));
            match taken.unwrap_or_else(|_| Err(timed_out())) {
                Ok(records) => {
                    self.failures = 0;
                    self.shared.metrics.sink_delivered(self.sink.name(), records);
                    progress.reached = reached;
                    progress.records = progress.records.saturating_add(records);
                    if progress.saved_at.elapsed() >= CHECKPOINT_INTERVAL
                        && !self.checkpoint(&mut progress).await?
                    {
                        return Ok(());
                    }
                }
                Err(error) => self.back_off(&events, &error).await,
            }
        }
    }

    /// Confirms with a quorum that this member is still the leader.
    async fn confirm_leadership(&self) -> Result<bool, TaskError> {
        self.shared.handle.read_index(self.shared.deadline()).await?;
        // The round may have been served by another leader.
        let now = self.shared.handle.leadership();
        let now = now.borrow();
        Ok(now.leader == Some(self.shared.member()) && now.term == self.term)
    }

    /// Backs off before the same events are delivered again.
    async fn back_off(&mut self, events: &[Event], error: &SinkError) {
        self.failures = self.failures.saturating_add(1);
        self.shared.metrics.sink_failed(self.sink.name());
        let pause = retry::pause(self.failures, None, &*self.shared.rng);
        let first = events.first().map_or_else(String::new, Event::place);
        tracing::warn!(
            sink = self.sink.name(),
            first,
            attempt = self.failures,
            ?pause,
            %error,
            "failed to deliver events to a sink; will retry"
        );
        sleep(pause).await;
    }

    /// Registers the sink if necessary and returns its cursor; `None` if it cannot be registered yet.
    async fn open(&self) -> Result<Option<u64>, TaskError> {
        let name = self.sink.name();
        if let Some(row) = sink::query::by_name(&*self.shared.fresh_view().await?, name)? {
            return Ok(Some(row.cursor));
        }
        let open = SinkOpen { name: name.to_owned() };
        if let Err(refusal) = self.shared.write(Command::SinkOpen(open)).await? {
            // Refused until the cluster version supports sinks.
            tracing::debug!(sink = name, reason = refusal.message, "cannot register the sink yet");
            return Ok(None);
        }
        Ok(sink::query::by_name(&*self.shared.view().await?, name)?.map(|row| row.cursor))
    }

    /// Replicates the cursor. Returns false if another leader has moved it.
    async fn checkpoint(&self, progress: &mut Cursor) -> Result<bool, TaskError> {
        if progress.reached > progress.saved {
            let from = progress.saved;
            let to = progress.reached;
            let advance = SinkAdvance {
                name: self.sink.name().to_owned(),
                term: self.term,
                from,
                to,
                records: progress.records,
            };
            if let Err(refusal) = self.shared.write(Command::SinkAdvance(advance)).await? {
                tracing::info!(
                    sink = self.sink.name(),
                    reason = refusal.message,
                    "the sink's cursor was moved by another leader"
                );
                return Ok(false);
            }
            model::fault_point!("outbox::cursor::after", Err(raft::Error::Timeout.into()));
        }
        *progress = Cursor {
            saved: progress.reached,
            reached: progress.reached,
            records: 0,
            saved_at: Instant::now(),
        };
        Ok(true)
    }

    /// Updates the lag metrics. Returns false if the sink was removed, or its cursor was moved past pruned
    /// events.
    fn update_lag(&self, view: &SharedView, progress: &Cursor) -> Result<bool, TaskError> {
        let Some(row) = sink::query::by_name(&**view, self.sink.name())? else { return Ok(false) };
        let meta = Meta::read(&**view)?;
        self.shared.metrics.set_sink_lag(self.sink.name(), sink::query::lag(&meta, &row), row.lost);
        Ok(row.cursor <= progress.reached.max(progress.saved))
    }
}

/// Waits for a change, then briefly for more.
async fn wait(changes: &mut Changes) {
    // The timeout covers lost notifications.
    if let Ok(Changed::Closed) = timeout(IDLE, changes.recv()).await {
        return sleep(IDLE).await;
    }
    sleep(GATHER).await;
    for _ in 0..DRAIN {
        if !matches!(timeout(Duration::ZERO, changes.recv()).await, Ok(Changed::Some(_) | Changed::Lagged)) {
            return;
        }
    }
}
