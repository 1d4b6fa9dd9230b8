//! Starts the conductor's tasks and shuts them down in order.

use std::sync::Arc;

use drivers_core::{Registry, ledger::LedgerHandle};
use raft::{CallHandler, Handle, platform::RandomSource};
use tokio::{sync::Notify, task::JoinSet};
use tokio_util::sync::CancellationToken;

use crate::{
    awake_hours, ca_expiry,
    credentials::Credentials,
    error::Error,
    expire, fleet,
    ledger::RaftLedger,
    metrics::Metrics,
    orphans::Spared,
    outbox::{self, Sink},
    ownership::{balancer, grants::Grants, lease::Lease, renew, stale_health},
    reconcile::{
        poll_limiter::PollLimiter, report, startup_throttle::StartupThrottle, supervisor::Supervisor,
        watches::Watches, worker_handle::WorkerHandles,
    },
    rpc::PeerService,
    settings::Settings,
    shared::Shared,
    snapshots,
    tunnels::Tunnels,
    workload::encryption,
};

/// Reconciles the clusters that this member owns and, on the leader, assigns clusters to members.
#[derive(Debug)]
pub struct Conductor {
    shared: Arc<Shared>,
    grants: Arc<Grants>,
    handles: Arc<WorkerHandles>,
    sinks: Vec<Arc<dyn Sink>>,
    tunnels: Arc<Tunnels>,
}

impl Conductor {
    /// Creates the conductor. Nothing runs before [`Self::run`].
    pub fn new(handle: Handle, registry: Registry, settings: Settings, rng: Arc<dyn RandomSource>) -> Self {
        let grants = Arc::new(Grants::new(settings.lease, settings.margin));
        let metrics = Arc::new(Metrics::default());
        let lease = Lease::default();
        let credentials = Credentials::default();
        let spared = Spared::default();
        let polls = PollLimiter::default();
        let tunnels = Arc::new(Tunnels::new(handle.clone()));
        let keyring = settings.keyring.clone();
        let store = RaftLedger {
            handle: handle.clone(),
            registry: registry.clone(),
            keyring,
            tunnels: Arc::clone(&tunnels),
            timeout: settings.write,
        };
        let ledger = LedgerHandle::new(Arc::new(store));
        let shared = Arc::new(Shared {
            handle,
            registry,
            settings,
            rng,
            lease,
            metrics,
            credentials,
            ledger,
            spared,
            polls,
        });
        Self { shared, grants, handles: Arc::default(), sinks: Vec::new(), tunnels }
    }

    /// Sets the sinks that receive every event while this member is the leader. All members should have the
    /// same.
    #[must_use]
    pub fn with_sinks(mut self, sinks: Vec<Arc<dyn Sink>>) -> Self {
        self.sinks = sinks;
        self
    }

    /// Returns the conductor's metrics.
    pub fn metrics(&self) -> Arc<Metrics> {
        Arc::clone(&self.shared.metrics)
    }

    /// Returns the receiver of the connections that the masters of private clusters open.
    pub fn tunnels(&self) -> Arc<Tunnels> {
        Arc::clone(&self.tunnels)
    }

    /// Returns the handler of peer RPCs. Pass it to [`Handle::serve`], directly or wrapped, before
    /// [`Self::run`].
    pub fn answers(&self) -> Arc<dyn CallHandler> {
        Arc::new(PeerService {
            shared: Arc::clone(&self.shared),
            grants: Arc::clone(&self.grants),
            handles: Arc::clone(&self.handles),
            tunnels: self.tunnels(),
            sessions: Arc::default(),
        })
    }

    /// Runs until `stop`, then lets running steps end within [`Settings::stop`] and releases all clusters.
    /// Assigning and renewing stop last, so that others can take over while this member is still the leader.
    ///
    /// Not cancel safe: if dropped, it stops at once and its clusters move only after its lease has expired.
    ///
    /// # Errors
    /// Fails if the state cannot be read or a task panicked. The process should exit.
    pub async fn run(self, stop: CancellationToken) -> Result<(), Error> {
        let leaving = CancellationToken::new();
        let park = CancellationToken::new();
        let last = CancellationToken::new();
        let renew_now = Arc::new(Notify::new());
        let (reports, reporter) = report::reports(Arc::clone(&self.shared));
        let mut parts: JoinSet<Result<(), Error>> = JoinSet::new();
        parts.spawn(ok(reporter.run(last.clone())));
        parts.spawn(ok(balancer::run(Arc::clone(&self.shared), Arc::clone(&self.grants), last.clone())));
        let renewals =
            renew::run(Arc::clone(&self.shared), Arc::clone(&renew_now), leaving.clone(), last.clone());
        parts.spawn_on(ok(renewals), self.shared.handle.platform().raft.handle());
        parts.spawn(ok(ca_expiry::run(Arc::clone(&self.shared), last.clone())));
        parts.spawn(ok(expire::run(Arc::clone(&self.shared), last.clone())));
        let tunnels = self.tunnels();
        parts.spawn(until(last.clone(), async move { tunnels.keep_alive().await }));
        parts.spawn(until(last.clone(), fleet::run(Arc::clone(&self.shared))));
        parts.spawn(until(last.clone(), snapshots::run(Arc::clone(&self.shared))));
        parts.spawn(until(last.clone(), awake_hours::run(Arc::clone(&self.shared))));
        parts.spawn(until(last.clone(), encryption::run(Arc::clone(&self.shared))));
        parts.spawn(ok(stale_health::run(Arc::clone(&self.shared), Arc::clone(&self.grants), last.clone())));
        parts.spawn(ok(outbox::retention::run(Arc::clone(&self.shared), last.clone())));
        parts.spawn(ok(outbox::run::run(Arc::clone(&self.shared), self.sinks, last.clone())));
        let shared = Arc::clone(&self.shared);
        let handles = Arc::clone(&self.handles);
        let watches = Arc::new(Watches::new(self.shared.settings.watches));
        parts.spawn(Arc::clone(&watches).run(Arc::clone(&shared), Arc::clone(&handles), last.clone()));
        let supervisor =
            Supervisor { shared, handles, reports, throttle: StartupThrottle::default(), watches, renew_now };
        let mut workers: JoinSet<Result<(), Error>> = JoinSet::new();
        workers.spawn(supervisor.run(park.clone()));

        let ended = tokio::select! {
            () = stop.cancelled() => Ok(()),
            ended = parts.join_next() => outcome(ended),
            ended = workers.join_next() => outcome(ended),
        };
        // Decline new clusters before releasing the current ones.
        leaving.cancel();
        renew::leave(&self.shared).await;
        park.cancel();
        let mut result = ended;
        while let Some(ended) = workers.join_next().await {
            result = result.and(outcome(Some(ended)));
        }
        last.cancel();
        while let Some(ended) = parts.join_next().await {
            result = result.and(outcome(Some(ended)));
        }
        self.shared.lease.surrender();
        result
    }
}

async fn ok(part: impl Future<Output = ()>) -> Result<(), Error> {
    part.await;
    Ok(())
}

async fn until(stop: CancellationToken, part: impl Future<Output = ()>) -> Result<(), Error> {
    stop.run_until_cancelled(part).await;
    Ok(())
}

fn outcome(ended: Option<Result<Result<(), Error>, tokio::task::JoinError>>) -> Result<(), Error> {
    match ended {
        None => Ok(()),
        Some(Ok(result)) => result,
        Some(Err(error)) => Err(Error::Task(error.to_string())),
    }
}
