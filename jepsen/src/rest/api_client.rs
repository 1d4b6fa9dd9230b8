//! An API client that retries across members.
//!
//! After no response, a 429 or a 5xx, the *same* request goes to the next member with the *same* idempotency
//! key, until the deadline. A member failure therefore only delays the client, and the product must
//! deduplicate the retries.

use std::{
    sync::{
        Arc, PoisonError, RwLock,
        atomic::{AtomicU64, AtomicUsize, Ordering},
    },
    time::Duration,
};

use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::{Attempt, Endpoint, Reply, Request};
use crate::Error;

/// The members a client knows; shared, because membership changes while clients run.
#[derive(Clone, Debug, Default)]
pub struct Roster {
    members: Arc<RwLock<Vec<Endpoint>>>,
}

impl Roster {
    /// Creates a roster of these members.
    pub fn of(members: Vec<Endpoint>) -> Self {
        Self { members: Arc::new(RwLock::new(members)) }
    }

    /// Replaces the list.
    pub fn set(&self, members: Vec<Endpoint>) {
        *self.members.write().unwrap_or_else(PoisonError::into_inner) = members;
    }

    /// Returns all members.
    pub fn all(&self) -> Vec<Endpoint> {
        self.members.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns the member at this index, wrapping around.
    pub fn at(&self, place: usize) -> Option<Endpoint> {
        let members = self.members.read().unwrap_or_else(PoisonError::into_inner);
        let place = place.checked_rem(members.len())?;
        members.get(place).cloned()
    }

    /// Returns the first member.
    pub fn first(&self) -> Result<Endpoint, Error> {
        self.at(0).ok_or_else(|| Error::Setup("no member is available".to_owned()))
    }

    /// Returns the result of the first member for which `ask` succeeds.
    pub async fn ask_any<T, F: Future<Output = Result<T, Error>>>(
        &self,
        ask: impl Fn(Endpoint) -> F,
    ) -> Option<T> {
        for member in self.all() {
            if let Ok(result) = ask(member).await {
                return Some(result);
            }
        }
        None
    }
}

/// Attempt counters over all requests of a run.
#[derive(Debug, Default)]
pub struct Tally {
    /// Attempts.
    pub attempts: AtomicU64,
    /// Attempts without a connection.
    pub unreachable: AtomicU64,
    /// Attempts whose response was lost.
    pub lost: AtomicU64,
    /// 503 responses: no leader within the member's bounded wait.
    pub unavailable: AtomicU64,
    /// Other 5xx responses, which are bugs even if the retry succeeds.
    pub broken: AtomicU64,
    /// 429 responses.
    pub throttled: AtomicU64,
}

/// The result of a request after all its attempts.
#[derive(Clone, Debug)]
pub enum Answer {
    /// 2xx.
    Done(Reply),
    /// 4xx: it certainly did not happen.
    Refused(Reply),
    /// No response before the deadline. The request may have taken effect.
    Unknown(String),
}

/// A client that retries across members until a deadline.
#[derive(Clone, Debug)]
pub struct ApiClient {
    roster: Roster,
    /// The limit of one attempt.
    pub attempt: Duration,
    /// The time limit for a request, including retries.
    pub retry_limit: Duration,
    tally: Arc<Tally>,
    turn: Arc<AtomicUsize>,
}

/// Pause after every member has been tried once.
const ROUND_PAUSE: Duration = Duration::from_millis(25);
/// The longest such pause.
const LONGEST_PAUSE: Duration = Duration::from_millis(200);

impl ApiClient {
    /// Creates a client. Requests start at each member in turn.
    pub fn new(roster: Roster, attempt: Duration, retry_limit: Duration) -> Self {
        Self { roster, attempt, retry_limit, tally: Arc::default(), turn: Arc::default() }
    }

    /// Returns a copy with another time limit per attempt.
    pub fn with_attempt(&self, attempt: Duration) -> Self {
        Self { attempt, ..self.clone() }
    }

    /// Returns a copy with another time limit per request.
    pub fn with_retry_limit(&self, retry_limit: Duration) -> Self {
        Self { retry_limit, ..self.clone() }
    }

    /// Returns the attempt counters.
    pub fn tally(&self) -> &Tally {
        &self.tally
    }

    /// Returns the members that the client knows.
    pub fn roster(&self) -> &Roster {
        &self.roster
    }

    /// Sends a request, retrying until it gets a final response or reaches the time limit.
    pub async fn send(&self, request: &Request) -> Answer {
        let deadline = Instant::now() + self.retry_limit;
        let first = self.turn.fetch_add(1, Ordering::Relaxed);
        let mut why = "no member address is known".to_owned();
        let mut pause = ROUND_PAUSE;
        for attempt in 0_usize.. {
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                break;
            }
            if let Some(member) = self.roster.at(first.wrapping_add(attempt)) {
                let limit = self.attempt.min(left);
                match self.judge(member.send(request, limit).await) {
                    Ok(answer) => return answer,
                    Err(reason) => why = format!("{}: {reason}", member.name),
                }
            }
            if (attempt + 1).checked_rem(self.roster.all().len()).unwrap_or(0) == 0 {
                sleep(pause.min(deadline.saturating_duration_since(Instant::now()))).await;
                pause = (pause * 2).min(LONGEST_PAUSE);
            }
        }
        Answer::Unknown(why)
    }

    /// Sends a request that a campaign needs to succeed, and returns the body of the response.
    pub async fn must(&self, request: &Request) -> Result<Value, Error> {
        match self.send(request).await {
            Answer::Done(reply) => Ok(reply.body),
            other => Err(Error::Setup(format!("{} {} failed: {other:?}", request.method, request.path))),
        }
    }

    /// Creates something that a campaign needs, and returns its uuid.
    pub async fn create(&self, request: &Request) -> Result<String, Error> {
        let body = self.must(request).await?;
        body["uuid"]
            .as_str()
            .map(str::to_owned)
            .ok_or_else(|| Error::Setup(format!("{} {}: no uuid in {body}", request.method, request.path)))
    }

    /// Returns a final response, or the reason to try the next member.
    fn judge(&self, attempt: Attempt) -> Result<Answer, String> {
        let count = |counter: &AtomicU64| counter.fetch_add(1, Ordering::Relaxed);
        count(&self.tally.attempts);
        match attempt {
            Attempt::Answered(reply) => match reply.status {
                200..300 => Ok(Answer::Done(reply)),
                429 | 500.. => {
                    count(match reply.status {
                        429 => &self.tally.throttled,
                        503 => &self.tally.unavailable,
                        _ => &self.tally.broken,
                    });
                    Err(format!("{} {}", reply.status, reply.body))
                }
                _ => Ok(Answer::Refused(reply)),
            },
            Attempt::Unreachable(reason) => {
                count(&self.tally.unreachable);
                Err(reason)
            }
            Attempt::Lost(reason) => {
                count(&self.tally.lost);
                Err(reason)
            }
        }
    }
}
