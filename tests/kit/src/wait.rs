//! Polling with a time limit.
//!
//! The condition is checked at once, and once more after the limit has passed. Its errors end the wait.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::Error;

/// A poll interval and a time limit, which runs from the creation of this value.
#[derive(Clone, Copy, Debug)]
pub struct Wait {
    interval: Duration,
    limit: Duration,
    started: Instant,
}

impl Wait {
    /// Polls every `interval` milliseconds until `limit` has passed.
    pub fn every_ms(interval: u64, limit: Duration) -> Self {
        Self { interval: Duration::from_millis(interval), limit, started: Instant::now() }
    }

    /// Returns the first value that is `done`, or the last one at the limit.
    pub async fn last<T>(
        self,
        mut poll: impl AsyncFnMut() -> Result<T, Error>,
        done: impl Fn(&T) -> bool,
    ) -> Result<T, Error> {
        loop {
            let value = poll().await?;
            if done(&value) || self.started.elapsed() >= self.limit {
                return Ok(value);
            }
            sleep(self.interval).await;
        }
    }

    /// Returns whether the condition held in time.
    pub async fn holds(self, condition: impl AsyncFnMut() -> Result<bool, Error>) -> Result<bool, Error> {
        self.last(condition, |holds| *holds).await
    }

    /// Waits for a condition, or fails with [`Error::Late`].
    pub async fn until(
        self,
        what: &str,
        condition: impl AsyncFnMut() -> Result<bool, Error>,
    ) -> Result<(), Error> {
        if self.holds(condition).await? { Ok(()) } else { Err(Error::late(what, self.limit)) }
    }

    /// Waits for a value, or fails with [`Error::Late`].
    pub async fn find<T>(
        self,
        what: &str,
        poll: impl AsyncFnMut() -> Result<Option<T>, Error>,
    ) -> Result<T, Error> {
        self.last(poll, Option::is_some).await?.ok_or_else(|| Error::late(what, self.limit))
    }
}
