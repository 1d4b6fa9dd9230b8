//! State shared by all requests.

use std::sync::Arc;

use raft::Handle;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::{
    auth::{Caller, Identity, Policy},
    metrics::Metrics,
    rest::{
        guard::{Guard, limiter::Limiter},
        reply::SMALL,
    },
    settings::Settings,
};

/// Extra watch permits reserved for administrators.
const ADMIN_RESERVE: usize = 16;

/// The API of one member: cheap to clone.
#[derive(Clone, Debug)]
pub struct App {
    pub(crate) shared: Arc<Shared>,
}

/// The state behind an [`App`].
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) handle: Handle,
    pub(crate) identity: Identity,
    pub(crate) policy: Policy,
    pub(crate) settings: Settings,
    pub(crate) metrics: Metrics,
    pub(crate) guard: Guard,
    /// Limits concurrent watches.
    pub(crate) watches: Arc<Limiter>,
    /// Limits unsent large responses, in units of [`SMALL`] bytes.
    pub(crate) large_responses: Arc<Limiter>,
    /// The caller of public routes.
    pub(crate) anonymous: Arc<Caller>,
    pub(crate) started: Instant,
    pub(crate) stopping: CancellationToken,
}

impl App {
    /// Creates the API on top of a member's Raft handle.
    pub fn new(handle: Handle, identity: Identity, policy: Policy, settings: Settings) -> Self {
        let watches = Arc::new(Limiter::new(settings.max_watches, ADMIN_RESERVE));
        let room = settings.max_waiting_bytes / SMALL;
        let large_responses = Arc::new(Limiter::new(room, room / 8));
        let guard = Guard::new(&settings);
        let shared = Shared {
            handle: handle.fail_fast(),
            identity,
            policy,
            settings,
            metrics: Metrics::default(),
            guard,
            watches,
            large_responses,
            anonymous: Arc::default(),
            started: Instant::now(),
            stopping: CancellationToken::new(),
        };
        Self { shared: Arc::new(shared) }
    }

    /// Starts a graceful shutdown: readiness fails, and watches end after their buffered events. Other requests are still served until the
    /// listener stops accepting them.
    pub fn stop(&self) {
        self.shared.stopping.cancel();
    }

    /// Adds a metrics source that is called on every scrape. It returns whole families (`# TYPE` and samples) as text, without `# EOF`.
    pub fn add_metrics(&self, source: impl Fn() -> String + Send + Sync + 'static) {
        self.shared.metrics.add(Box::new(source));
    }

    /// Renders all of this member's metrics, for a separate metrics listener.
    pub fn metrics(&self) -> String {
        self.shared.metrics.render(&self.shared.handle)
    }
}
