//! Delays the responses to lease requests: the leader grants at once, and the response arrives late.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use bytes::Bytes;
use model::{MemberId, peer::method};
use raft::{ByteStream, CallHandler, Refused};
use tokio::{
    sync::Notify,
    time::{Instant, sleep},
};

/// The response delay and last request time of each member. Clones share state.
#[derive(Clone, Default)]
pub(crate) struct Routes {
    inner: Arc<Mutex<Inner>>,
    asked: Arc<Notify>,
}

#[derive(Default)]
struct Inner {
    back: BTreeMap<MemberId, Duration>,
    asked: BTreeMap<MemberId, Instant>,
}

impl Routes {
    fn inner<T>(&self, work: impl FnOnce(&mut Inner) -> T) -> T {
        work(&mut self.inner.lock().unwrap())
    }

    /// Sets the delay of grants to a member.
    pub(crate) fn back_to(&self, member: u64, time: Duration) {
        self.inner(|inner| inner.back.insert(MemberId(member), time));
    }

    /// Waits for a member's next lease request and returns its arrival time.
    pub(crate) async fn asks(&self, member: u64) -> Instant {
        let since = Instant::now();
        loop {
            let arrived = self.asked.notified();
            if let Some(at) =
                self.inner(|inner| inner.asked.get(&MemberId(member)).copied()).filter(|at| *at > since)
            {
                return at;
            }
            arrived.await;
        }
    }

    /// Wraps a member's RPC handler with these delays.
    pub(crate) fn under(&self, answers: Arc<dyn CallHandler>) -> Arc<dyn CallHandler> {
        Arc::new(DelayedService { answers, ways: self.clone() })
    }
}

struct DelayedService {
    answers: Arc<dyn CallHandler>,
    ways: Routes,
}

#[async_trait::async_trait]
impl CallHandler for DelayedService {
    async fn call(&self, from: MemberId, name: &str, body: Bytes) -> Result<Bytes, Refused> {
        if name != method::GRANT {
            return self.answers.call(from, name, body).await;
        }
        self.ways.inner(|inner| inner.asked.insert(from, Instant::now()));
        self.ways.asked.notify_waiters();
        let answer = self.answers.call(from, name, body).await;
        let back = self.ways.inner(|inner| inner.back.get(&from).copied());
        if let Some(time) = back {
            sleep(time).await;
        }
        answer
    }

    fn is_urgent(&self, name: &str) -> bool {
        self.answers.is_urgent(name)
    }

    async fn stream(&self, from: MemberId, name: &str, body: Bytes) -> Result<ByteStream<Refused>, Refused> {
        self.answers.stream(from, name, body).await
    }
}
