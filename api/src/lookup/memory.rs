//! What was there a moment ago, by the digest of the token that asked.

use std::{
    num::NonZeroUsize,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use lru::LruCache;
use openstack::{Secret, Token};
use sha2::{Digest, Sha256};
use tokio::time::Instant;

use super::question::{Fact, Question};

/// Facts that are remembered at once.
const FACTS: NonZeroUsize = NonZeroUsize::new(20_000).unwrap();

/// Tokens that are remembered at once, with as much of their catalogs as is needed here: a kilobyte or two.
const TOKENS: NonZeroUsize = NonZeroUsize::new(2_000).unwrap();

/// Locked while somebody is out with a question.
type Flight = Arc<tokio::sync::Mutex<()>>;

type Key = [u8; 32];

/// See the module.
#[derive(Debug)]
pub(super) struct Memory {
    lasts: Duration,
    facts: Mutex<LruCache<Key, (Instant, Fact)>>,
    tokens: Mutex<LruCache<Key, (Instant, Arc<Token>)>>,
    flights: Mutex<LruCache<Key, Flight>>,
}

impl Memory {
    /// Remembers facts for this long; how long a token counts, whoever asks decides.
    pub(super) fn new(lasts: Duration) -> Self {
        Self {
            lasts,
            facts: Mutex::new(LruCache::new(FACTS)),
            tokens: Mutex::new(LruCache::new(TOKENS)),
            flights: Mutex::new(LruCache::new(TOKENS)),
        }
    }

    /// What a question came to.
    pub(super) fn fact(&self, token: &Secret, question: &Question<'_>) -> Option<Fact> {
        let (at, fact) = lock(&self.facts).get(&of(token, question))?.clone();
        (at.elapsed() < self.lasts).then_some(fact)
    }

    /// Takes note of what a question came to.
    pub(super) fn learn(&self, token: &Secret, question: &Question<'_>, fact: &Fact) {
        if *fact != Fact::Unasked {
            lock(&self.facts).put(of(token, question), (Instant::now(), fact.clone()));
        }
    }

    /// The same for all who have this question.
    pub(super) fn flight(&self, token: &Secret, question: &Question<'_>) -> Flight {
        Arc::clone(lock(&self.flights).get_or_insert(of(token, question), Flight::default))
    }

    /// What a token stands for, and when that was said.
    pub(super) fn token(&self, token: &Secret) -> Option<(Instant, Arc<Token>)> {
        lock(&self.tokens).get(&digest(token)).cloned()
    }

    /// Takes note of what a token stands for.
    pub(super) fn meet(&self, token: &Secret, stands_for: Arc<Token>) {
        lock(&self.tokens).put(digest(token), (Instant::now(), stands_for));
    }
}

fn digest(token: &Secret) -> Key {
    Sha256::digest(token.expose().as_bytes()).into()
}

fn of(token: &Secret, question: &Question<'_>) -> Key {
    let mut digested = Sha256::new();
    digested.update(digest(token));
    digested.update(question.noun());
    digested.update([0_u8]);
    digested.update(question.ident());
    digested.finalize().into()
}

/// What is locked here stays whole whoever panics: values are replaced at once.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
