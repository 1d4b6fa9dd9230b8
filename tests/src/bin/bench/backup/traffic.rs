//! Creates and lists templates through all members, without retries, and records every request.

use std::{
    cell::{Cell, RefCell},
    time::{Duration, Instant},
};

use crate::{
    jeroboam::TOKEN,
    lists::ask::{Client, Order},
};

/// Clients that each send one request after the other.
pub(super) const CLIENTS: usize = 16;

/// The requests that have ended since the last [`Traffic::take`].
#[derive(Default)]
pub(super) struct Record {
    times: Vec<Duration>,
    pub(super) failures: Vec<String>,
    /// The names of the acknowledged templates.
    pub(super) created: Vec<String>,
}

#[derive(Default)]
pub(super) struct Traffic {
    record: RefCell<Record>,
    next: Cell<u64>,
    stopped: Cell<bool>,
}

impl Traffic {
    /// Runs the clients until [`Self::stop`], and lets their last requests end.
    pub(super) async fn run(&self, members: &[Client]) {
        futures::future::join_all(members.iter().cycle().take(CLIENTS).map(|member| self.client(member)))
            .await;
    }

    pub(super) fn stop(&self) {
        self.stopped.set(true);
    }

    pub(super) fn take(&self) -> Record {
        self.record.take()
    }

    async fn client(&self, member: &Client) {
        while !self.stopped.get() {
            let name = format!("load-{}", self.next.replace(self.next.get() + 1));
            if self.note(member.make(TOKEN, &name)).await {
                self.record.borrow_mut().created.push(name);
            }
            self.note(member.rows(Order::Creation, 10, None)).await;
        }
    }

    async fn note<T>(&self, request: impl Future<Output = crate::Result<T>>) -> bool {
        let began = Instant::now();
        let failure = request.await.err().map(|error| error.to_string());
        let mut record = self.record.borrow_mut();
        record.times.push(began.elapsed());
        record.failures.extend(failure.clone());
        failure.is_none()
    }
}

impl Record {
    /// Describes the requests of a period that lasted `took`.
    pub(super) fn describe(&mut self, took: Duration) -> String {
        self.times.sort();
        let count = self.times.len();
        let percentile = |percent: usize| {
            self.times.get(count.saturating_sub(1) * percent / 100).copied().unwrap_or_default()
        };
        let failed = self.failures.len();
        let median = percentile(50);
        let slow = percentile(99);
        let worst = percentile(100);
        format!("{count} in {took:.1?}, {failed} failed; p50 {median:.1?}, p99 {slow:.1?}, max {worst:.1?}")
    }
}
