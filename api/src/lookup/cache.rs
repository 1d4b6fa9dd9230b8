//! Caches successful lookups and token catalogs, keyed by the token's digest.

use std::{
    num::NonZeroUsize,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use lru::LruCache;
use openstack_client::{Secret, Token};
use sha2::{Digest, Sha256};
use tokio::time::Instant;

use super::reference::{Reference, Resolved};

/// The capacity of the result cache.
const RESULTS_MAX: NonZeroUsize = NonZeroUsize::new(20_000).unwrap();

/// The capacity of the token cache. An entry with its trimmed catalog takes one or two kilobytes.
const TOKENS_MAX: NonZeroUsize = NonZeroUsize::new(2_000).unwrap();

/// Locked while a lookup is in flight.
type Flight = Arc<tokio::sync::Mutex<()>>;

type Key = [u8; 32];

/// The caches, and the locks that coalesce concurrent lookups.
#[derive(Debug)]
pub(super) struct Cache {
    ttl: Duration,
    results: Mutex<LruCache<Key, (Instant, Resolved)>>,
    tokens: Mutex<LruCache<Key, (Instant, Arc<Token>)>>,
    flights: Mutex<LruCache<Key, Flight>>,
}

impl Cache {
    /// Creates a cache whose results live for `ttl`. The caller checks the age of tokens itself.
    pub(super) fn new(ttl: Duration) -> Self {
        Self {
            ttl,
            results: Mutex::new(LruCache::new(RESULTS_MAX)),
            tokens: Mutex::new(LruCache::new(TOKENS_MAX)),
            flights: Mutex::new(LruCache::new(TOKENS_MAX)),
        }
    }

    /// Returns an unexpired result.
    pub(super) fn resolved(&self, token: &Secret, reference: &Reference<'_>) -> Option<Resolved> {
        let (at, resolved) = lock(&self.results).get(&of(token, reference))?.clone();
        (at.elapsed() < self.ttl).then_some(resolved)
    }

    /// Stores a result, unless the lookup was skipped or the request is about to outdate it.
    pub(super) fn insert(&self, token: &Secret, reference: &Reference<'_>, resolved: &Resolved) {
        // A user who is refused an unshared network has it shared, and retries.
        let is_unshared = matches!(resolved, Resolved::ExtraNetwork { private_to: Some(_), .. });
        if *resolved != Resolved::Skipped
            && !is_unshared
            && !matches!(reference, Reference::FreeFloatingIp(_))
        {
            lock(&self.results).put(of(token, reference), (Instant::now(), resolved.clone()));
        }
    }

    /// Returns the lock shared by all requests with this token and reference.
    pub(super) fn flight(&self, token: &Secret, reference: &Reference<'_>) -> Flight {
        Arc::clone(lock(&self.flights).get_or_insert(of(token, reference), Flight::default))
    }

    /// Returns a token's description and the time at which it was fetched.
    pub(super) fn token(&self, token: &Secret) -> Option<(Instant, Arc<Token>)> {
        lock(&self.tokens).get(&digest(token)).cloned()
    }

    /// Stores a token's description.
    pub(super) fn insert_token(&self, token: &Secret, stands_for: Arc<Token>) {
        lock(&self.tokens).put(digest(token), (Instant::now(), stands_for));
    }
}

fn digest(token: &Secret) -> Key {
    Sha256::digest(token.expose().as_bytes()).into()
}

fn of(token: &Secret, reference: &Reference<'_>) -> Key {
    let mut digested = Sha256::new();
    digested.update(digest(token));
    digested.update(reference.noun());
    digested.update([0_u8]);
    digested.update(reference.ident());
    digested.finalize().into()
}

/// Ignores poisoning: values are replaced atomically, so a panic cannot leave them inconsistent.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
