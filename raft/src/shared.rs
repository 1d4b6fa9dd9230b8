//! The state shared by a member's handle and tasks.

use std::{sync::Arc, time::Duration};

use model::MemberId;
use storage::{DataDirectory, Log, State};
use tokio::sync::watch;
use uuid::Uuid;

use crate::{
    Error, Reading, Settings, codec,
    counters::AtomicCounters,
    liveness::state::LivenessState,
    membership::state::MembershipState,
    platform::Platform,
    read::state::ReadState,
    store::state::StoreState,
    tasks::Tasks,
    transport::{state::HandlerSlot, wire::ClockReading},
    write::state::WriteState,
};

/// The ids of this member and its Raft group.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Identity {
    pub(crate) cluster: Uuid,
    pub(crate) member: MemberId,
}

/// A member's state, by subsystem. Created before the Raft instance, because the log store and the state
/// machine need it too.
#[derive(derive_more::Debug)]
#[debug("Shared({identity:?}, ..)")]
pub(crate) struct Shared {
    pub(crate) identity: Identity,
    pub(crate) settings: Settings,
    pub(crate) platform: Platform,
    pub(crate) store: StoreState,
    pub(crate) write: WriteState,
    pub(crate) read: ReadState,
    pub(crate) liveness: LivenessState,
    pub(crate) membership: MembershipState,
    pub(crate) call_handler: HandlerSlot,
    pub(crate) fatal: Fatal,
    pub(crate) tasks: Arc<Tasks>,
    pub(crate) counters: AtomicCounters,
}

/// The arguments of [`Shared::new`].
pub(crate) struct Parts {
    pub(crate) directory: DataDirectory,
    pub(crate) settings: Settings,
    pub(crate) platform: Platform,
    pub(crate) log: Log,
    pub(crate) state: State,
    pub(crate) applied: codec::AppliedRecord,
    pub(crate) clock: ClockReading,
    pub(crate) tasks: Arc<Tasks>,
}

impl Shared {
    pub(crate) fn new(parts: Parts) -> Self {
        let Parts { directory, settings, platform, log, state, applied, clock, tasks } = parts;
        let index = applied.log_id.map_or(0, |id| id.index);
        let incarnation = directory.identity().incarnation;
        Self {
            identity: Identity {
                cluster: directory.identity().cluster,
                member: MemberId(directory.identity().member),
            },
            store: StoreState::new(&settings, directory, log, state),
            write: WriteState::new(&settings, incarnation, clock),
            read: ReadState::new(index),
            liveness: LivenessState::new(&settings),
            membership: MembershipState::default(),
            call_handler: HandlerSlot::default(),
            fatal: Fatal::default(),
            tasks,
            counters: AtomicCounters::default(),
            settings,
            platform,
        }
    }

    pub(crate) fn incarnation(&self) -> u64 {
        self.write.incarnation.get()
    }

    /// Stops the member and fails all pending reads and writes. An earlier reason takes precedence over
    /// `message`.
    pub(crate) fn fail(&self, message: &str) {
        if !message.is_empty() {
            self.fatal.set(message);
        }
        let reason = self.fatal.get().unwrap_or_default();
        self.write.pending.fail(&reason);
        self.read.queue.fail(&reason);
    }

    /// Returns the current state as a read result with the given staleness.
    pub(crate) fn reading(&self, age: Duration) -> Result<Reading, Error> {
        let view = self.store.state.view().map_err(Error::storage)?;
        let index = view.index();
        Ok(Reading { view, index, age })
    }
}

/// The reason why this member has stopped. Only the first one is kept.
#[derive(Debug)]
pub(crate) struct Fatal(watch::Sender<Option<String>>);

impl Default for Fatal {
    fn default() -> Self {
        Self(watch::Sender::new(None))
    }
}

impl Fatal {
    /// Sets and logs the reason, unless there already is one.
    pub(crate) fn set(&self, reason: impl Into<String>) {
        self.0.send_if_modified(|present| {
            if present.is_some() {
                return false;
            }
            let reason = reason.into();
            tracing::error!(%reason, "this member is stopping after a fatal error");
            *present = Some(reason);
            true
        });
    }

    /// Like [`Self::set`], but logs no error. For a graceful shutdown.
    pub(crate) fn close(&self, reason: &str) {
        self.0.send_if_modified(|present| {
            if present.is_some() {
                return false;
            }
            *present = Some(reason.to_owned());
            true
        });
    }

    pub(crate) fn get(&self) -> Option<String> {
        self.0.borrow().clone()
    }

    /// Waits until a reason is set.
    pub(crate) async fn wait(&self) -> String {
        let mut receiver = self.0.subscribe();
        match receiver.wait_for(Option::is_some).await {
            Ok(reason) => reason.clone().unwrap_or_default(),
            // The sender lives as long as `self`.
            Err(_) => std::future::pending().await,
        }
    }
}
