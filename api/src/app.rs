//! State shared by all requests.

use std::sync::{Arc, PoisonError, RwLock, Weak};

use raft::Handle;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::{
    auth::{Caller, Identity, Policy, Tokens},
    metrics::{Metrics, exposition},
    rest::{
        guard::{Guard, limiter::Limiter},
        memory::Budget,
        scan::Scans,
    },
    settings::{Limits, Settings},
};

/// Extra watch permits reserved for administrators.
const ADMIN_RESERVE: usize = 16;

/// The API of one member: cheap to clone.
#[derive(Clone, Debug)]
pub struct App {
    current: Arc<RwLock<Arc<Shared>>>,
}

/// The state behind an [`App`]. A reload replaces it as a whole, so a request sees one version of the policy,
/// the tokens and the limits.
#[derive(Clone, Debug)]
pub(crate) struct Shared {
    current: Weak<RwLock<Arc<Self>>>,
    pub(crate) handle: Handle,
    pub(crate) identity: Identity,
    pub(crate) policy: Arc<Policy>,
    pub(crate) settings: Settings,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) guard: Guard,
    /// Limits concurrent watches.
    pub(crate) watches: Arc<Limiter>,
    pub(crate) memory: Arc<Budget>,
    pub(crate) scans: Arc<Scans>,
    /// The caller of public routes.
    pub(crate) anonymous: Arc<Caller>,
    pub(crate) started: Instant,
    pub(crate) stopping: CancellationToken,
}

impl Shared {
    /// Returns the state that has replaced this one, if there was a reload since. Requests that last, such as
    /// watches, switch to it.
    pub(crate) fn reloaded(self: &Arc<Self>) -> Option<Arc<Self>> {
        let current = self.current.upgrade()?.read().unwrap_or_else(PoisonError::into_inner).clone();
        (!Arc::ptr_eq(&current, self)).then_some(current)
    }
}

impl App {
    /// Creates the API on top of a member's Raft handle.
    pub fn new(handle: Handle, identity: Identity, policy: Policy, settings: Settings) -> Self {
        let watches = Arc::new(Limiter::new(settings.max_watches, ADMIN_RESERVE));
        let memory = Arc::new(Budget::new(settings.request_memory_bytes));
        let metrics = Arc::<Metrics>::default();
        let budget = Arc::clone(&memory);
        metrics.add(Box::new(move || {
            let budget = Arc::clone(&budget);
            exposition::encode(move |out| budget.write_metrics(out))
        }));
        let guard = Guard::new(&settings);
        let shared = |current: &Weak<_>| Shared {
            current: current.clone(),
            handle: handle.fail_fast(),
            identity,
            policy: Arc::new(policy),
            settings,
            metrics,
            guard,
            watches,
            memory,
            scans: Arc::default(),
            anonymous: Arc::default(),
            started: Instant::now(),
            stopping: CancellationToken::new(),
        };
        Self { current: Arc::new_cyclic(|current| RwLock::new(Arc::new(shared(current)))) }
    }

    /// Returns the state for a new request.
    pub(crate) fn shared(&self) -> Arc<Shared> {
        self.current.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Replaces the policy, the limits and, if given, the static tokens, all at once. Running requests finish
    /// with the old ones.
    pub fn reload(&self, policy: Policy, tokens: Option<Tokens>, limits: Limits) {
        let mut current = self.current.write().unwrap_or_else(PoisonError::into_inner);
        let settings = current.settings.clone().with_limits(limits);
        current.watches.resize(settings.max_watches);
        current.memory.resize(settings.request_memory_bytes);
        let identity = match tokens {
            Some(tokens) => Identity::Tokens(Arc::new(tokens)),
            None => current.identity.clone(),
        };
        *current = Arc::new(Shared {
            identity,
            policy: Arc::new(policy),
            guard: current.guard.with_rates(&settings),
            settings,
            ..Shared::clone(&current)
        });
    }

    /// Starts a graceful shutdown: readiness fails, and watches end after their buffered events. Other
    /// requests are still served until the listener stops accepting them.
    pub fn stop(&self) {
        self.shared().stopping.cancel();
    }

    /// Adds a metrics source that is called on every scrape. It returns whole families (`# TYPE` and samples)
    /// as text, without `# EOF`.
    pub fn add_metrics(&self, source: impl Fn() -> String + Send + Sync + 'static) {
        self.shared().metrics.add(Box::new(source));
    }

    /// Renders all of this member's metrics, for a separate metrics listener.
    pub fn metrics(&self) -> String {
        let shared = self.shared();
        shared.metrics.render(&shared.handle)
    }
}
