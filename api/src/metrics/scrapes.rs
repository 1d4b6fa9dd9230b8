//! The response that scrapes share while there is no memory for a copy each.
//!
//! `/metrics` needs no token, so anyone can leave its responses unread. It must still answer during an
//! overload.

use std::{
    collections::HashMap,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use bytes::Bytes;
use tokio::time::Instant;

/// How long a response is shared.
const LIFETIME: Duration = Duration::from_secs(1);

/// The latest shared response of each content type.
#[derive(Debug, Default)]
pub(crate) struct SharedScrapes(Mutex<HashMap<&'static str, (Instant, Bytes)>>);

impl SharedScrapes {
    /// Returns a recent response, or else `fresh`, which the next scrapes then share.
    pub(crate) fn share(&self, content_type: &'static str, fresh: Bytes) -> Bytes {
        let mut latest = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        latest.retain(|_, (rendered, _)| rendered.elapsed() < LIFETIME);
        latest.entry(content_type).or_insert((Instant::now(), fresh)).1.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_response_is_shared_for_a_second_within_its_format() {
        let scrapes = SharedScrapes::default();
        let share = |content_type, text: &'static str| scrapes.share(content_type, text.into());
        assert_eq!([share("a", "1"), share("a", "2"), share("b", "3")], ["1", "1", "3"]);
        tokio::time::advance(LIFETIME).await;
        assert_eq!(share("a", "4"), "4");
    }
}
