//! Validates tokens with Keystone.
//!
//! Results, including negative ones, are cached under the token's SHA-256. Concurrent requests with the same
//! token share one validation; if an older result exists, they fall back to it after [`REVALIDATION_WAIT`].
//!
//! # Invariants
//! * A token is never accepted after it expires, and is validated again after [`Settings::cache_ttl`]. A
//!   revoked token may be accepted for that long.
//! * While Keystone is down, cached results stay valid for another [`Settings::grace`]; other tokens get 503
//!   with `Retry-After`. After a failure, no call is made for [`BACKOFF`], so a hung Keystone costs one
//!   timeout, not one per request. Any response ends the backoff.
//! * The caches and the concurrent calls are bounded. Invalid tokens have their own cache, so they cannot
//!   evict valid ones.

use std::{
    num::NonZeroUsize,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use lru::LruCache;
use openstack_client::{Session, Token, keystone};
use raft::platform::WallClock;
use sha2::{Digest, Sha256};
use tokio::{
    sync::Semaphore,
    time::{Instant, timeout},
};

use super::{Caller, Unavailable};

/// The longest accepted token, in bytes.
const TOKEN_MAX: usize = 8 * 1024;

/// The capacity of the cache of valid tokens.
const CALLERS_MAX: NonZeroUsize = NonZeroUsize::new(20_000).unwrap();

/// The capacity of the cache of invalid and not yet validated tokens.
const UNKNOWN_MAX: NonZeroUsize = NonZeroUsize::new(5_000).unwrap();

/// Concurrent calls to Keystone.
const CONCURRENCY: usize = 32;

/// The time for which a request with a stale result waits for another request's validation. It exceeds a
/// healthy Keystone's latency, so that concurrent requests do not extend the life of a revoked token.
const REVALIDATION_WAIT: Duration = Duration::from_millis(250);

/// The time without calls after a Keystone failure.
const BACKOFF: Duration = Duration::from_secs(1);

/// Token cache and timeout settings.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// The time for which a validation result is cached. Default 60 s.
    pub cache_ttl: Duration,
    /// The extra time for which it is used while Keystone is unavailable. Default 5 min.
    pub grace: Duration,
    /// The timeout of a Keystone call. Default 5 s.
    pub wait: Duration,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            cache_ttl: Duration::from_secs(60),
            grace: Duration::from_secs(300),
            wait: Duration::from_secs(5),
        }
    }
}

/// A caching Keystone token validator.
#[derive(Debug)]
pub struct Keystone {
    session: Session,
    settings: Settings,
    wall: Arc<dyn WallClock>,
    callers: Mutex<LruCache<[u8; 32], Arc<Slot>>>,
    unknown: Mutex<LruCache<[u8; 32], Arc<Slot>>>,
    permits: Semaphore,
    health: Mutex<Health>,
}

/// Keystone's recent availability.
#[derive(Debug, Default)]
struct Health {
    backoff: Option<Backoff>,
    /// The time of the last successful call.
    answered: Option<Instant>,
}

/// A time without calls after a failure.
#[derive(Debug)]
struct Backoff {
    until: Instant,
    cause: Unavailable,
}

/// The cache entry of one token.
#[derive(Debug, Default)]
struct Slot {
    validation: Mutex<Option<Validation>>,
    /// Locked by the request that is validating the token.
    turn: tokio::sync::Mutex<()>,
}

/// A validation result and the time at which it was requested.
#[derive(Clone, Debug)]
struct Validation {
    at: Instant,
    /// `None` for an invalid token.
    valid: Option<ValidToken>,
}

#[derive(Clone, Debug)]
struct ValidToken {
    caller: Arc<Caller>,
    /// In Unix milliseconds.
    expires_ms: i64,
}

impl Keystone {
    /// Creates a validator. The session's user must be allowed to validate other users' tokens.
    pub fn new(session: Session, settings: Settings, wall: Arc<dyn WallClock>) -> Self {
        Self {
            session,
            settings,
            wall,
            callers: Mutex::new(LruCache::new(CALLERS_MAX)),
            unknown: Mutex::new(LruCache::new(UNKNOWN_MAX)),
            permits: Semaphore::new(CONCURRENCY),
            health: Mutex::default(),
        }
    }

    /// Returns the caller for a token, or `None` if it is invalid.
    ///
    /// # Errors
    /// Keystone is unavailable and no usable result is cached.
    pub(crate) async fn caller(&self, token: &str) -> Result<Option<Arc<Caller>>, Unavailable> {
        if token.is_empty() || token.len() > TOKEN_MAX {
            return Ok(None);
        }
        let digest: [u8; 32] = Sha256::digest(token.as_bytes()).into();
        let slot = self.slot(digest);
        if let Some(caller) = self.known(&slot, self.settings.cache_ttl) {
            return Ok(caller);
        }
        let longest = self.settings.cache_ttl + self.settings.grace;
        let before = self.known(&slot, longest).flatten();
        let patience = if before.is_some() { REVALIDATION_WAIT } else { self.settings.wait * 3 };
        let Ok(_turn) = timeout(patience, slot.turn.lock()).await else {
            return before.map(Some).ok_or_else(|| Unavailable("timed out waiting for Keystone".to_owned()));
        };
        if let Some(caller) = self.known(&slot, self.settings.cache_ttl) {
            return Ok(caller);
        }
        let asked = Instant::now();
        match self.ask(token).await {
            Ok(token) => {
                let valid = token.map(|token| ValidToken {
                    caller: Arc::new(caller(&token)),
                    expires_ms: token.expires_at.as_millisecond(),
                });
                let validation = Validation { at: asked, valid };
                *lock(&slot.validation) = Some(validation.clone());
                if validation.valid.is_some() {
                    lock(&self.unknown).pop(&digest);
                    lock(&self.callers).put(digest, Arc::clone(&slot));
                }
                // Use the result for this request even if the call outlasted the TTL.
                Ok(self.valid(validation))
            }
            Err(unavailable) => self.known(&slot, longest).ok_or(unavailable),
        }
    }

    /// Whether a token has a fresh result or was once valid. Such tokens are few, so validating them again is
    /// cheap.
    pub(crate) fn knows(&self, token: &str) -> bool {
        if token.is_empty() || token.len() > TOKEN_MAX {
            return true;
        }
        let digest: [u8; 32] = Sha256::digest(token.as_bytes()).into();
        let is_caller = lock(&self.callers).contains(&digest);
        let slot = lock(&self.unknown).get(&digest).map(Arc::clone);
        is_caller || slot.is_some_and(|slot| self.known(&slot, self.settings.cache_ttl).is_some())
    }

    /// The service user's session.
    pub(crate) const fn session(&self) -> &Session {
        &self.session
    }

    /// The time limit of a call to Keystone.
    pub(crate) const fn timeout(&self) -> Duration {
        self.settings.wait
    }

    /// Drops the cached result of a revoked token. Other members accept it until theirs expires.
    pub(crate) fn forget(&self, token: &str) {
        let digest: [u8; 32] = Sha256::digest(token.as_bytes()).into();
        lock(&self.callers).pop(&digest);
    }

    /// Whether the project exists. Fails if Keystone is unavailable.
    pub(crate) async fn has_project(&self, id: &str) -> Result<bool, Unavailable> {
        let found = timeout(self.settings.wait, keystone::has_project(&self.session, id)).await;
        found
            .map_err(|_| Unavailable("timed out waiting for Keystone".to_owned()))?
            .map_err(|error| Unavailable(error.to_string()))
    }

    fn slot(&self, digest: [u8; 32]) -> Arc<Slot> {
        if let Some(slot) = lock(&self.callers).get(&digest) {
            return Arc::clone(slot);
        }
        Arc::clone(lock(&self.unknown).get_or_insert(digest, Arc::default))
    }

    /// Returns the cached result if it is younger than `ago`; `Some(None)` means an invalid token.
    #[expect(clippy::option_option, reason = "a cache miss differs from a cached invalid token")]
    fn known(&self, slot: &Slot, ago: Duration) -> Option<Option<Arc<Caller>>> {
        let validation = lock(&slot.validation).clone()?;
        (validation.at.elapsed() < ago).then(|| self.valid(validation))
    }

    /// Returns the caller unless the token has expired.
    fn valid(&self, validation: Validation) -> Option<Arc<Caller>> {
        let now = i64::try_from(self.wall.now_ms()).unwrap_or(i64::MAX);
        let token = validation.valid?;
        (now < token.expires_ms).then_some(token.caller)
    }

    /// Validates a token with Keystone, unless the backoff is active.
    async fn ask(&self, token: &str) -> Result<Option<Token>, Unavailable> {
        self.check_backoff()?;
        let began = Instant::now();
        let silent = |_| Unavailable(format!("Keystone did not respond within {:?}", self.settings.wait));
        let failed = |error: openstack_client::Error| Unavailable(error.to_string());
        let validate = async {
            // The semaphore is never closed. Keystone may have failed while we waited for the permit.
            let _permit = self.permits.acquire().await.map_err(|_| Unavailable("stopping".to_owned()))?;
            self.check_backoff()?;
            keystone::validate(&self.session, token).await.map_err(failed)
        };
        let asked = async {
            // Renewing the service's own token takes two further calls.
            timeout(self.settings.wait * 2, self.session.granted()).await.map_err(silent)?.map_err(failed)?;
            timeout(self.settings.wait, validate).await.map_err(silent)?
        };
        let answer = asked.await;
        let mut health = lock(&self.health);
        match &answer {
            Ok(_) => *health = Health { backoff: None, answered: Some(Instant::now()) },
            // A later call succeeded, so this failure is outdated.
            Err(_) if health.answered.is_some_and(|at| at > began) => {}
            Err(cause) => {
                tracing::warn!(reason = %cause.0, "token validation failed");
                health.backoff = Some(Backoff { until: Instant::now() + BACKOFF, cause: cause.clone() });
            }
        }
        drop(health);
        answer
    }

    /// Fails while the backoff is active.
    fn check_backoff(&self) -> Result<(), Unavailable> {
        match &lock(&self.health).backoff {
            Some(backoff) if Instant::now() < backoff.until => Err(backoff.cause.clone()),
            _ => Ok(()),
        }
    }
}

/// Ignores poisoning: values are replaced atomically, so a panic cannot leave them inconsistent.
fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn caller(token: &Token) -> Caller {
    let project = token.project.clone().unwrap_or_default();
    Caller {
        project_id: project.id,
        project_name: project.name,
        project_domain_id: project.domain.id,
        project_domain_name: project.domain.name,
        user_id: token.user.id.clone(),
        user_name: token.user.name.clone(),
        user_domain_id: token.user.domain.id.clone(),
        user_domain_name: token.user.domain.name.clone(),
        domain_id: token.domain.as_ref().map(|domain| domain.id.clone()).unwrap_or_default(),
        system_scope: if token.system.is_some_and(|system| system.all) {
            "all".to_owned()
        } else {
            String::new()
        },
        roles: token.roles.iter().map(|role| role.name.clone()).collect(),
        is_admin_project: token.is_admin_project,
        trust_id: token.trust.as_ref().map(|trust| trust.id.clone()).unwrap_or_default(),
        is_application: token.application_credential.is_some(),
        is_limited: token.is_limited(),
        access_rules: token.access_rules().map(<[_]>::to_vec),
    }
}

#[cfg(test)]
#[path = "keystone_tests.rs"]
mod tests;
