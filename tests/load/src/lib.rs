//! A closed-loop load generator for REST APIs and for etcd's gRPC API, so that one program measures both
//! sides of a comparison.
//!
//! Each client sends its next request when it has the whole response to the last. Connections are used as
//! each side's usual clients use them: a REST client has an HTTP/1.1 connection of its own, and all gRPC
//! clients of an endpoint share one HTTP/2 connection.

mod call;
mod connection;
#[cfg(test)]
mod tests;

use std::{
    cell::RefCell,
    ops::Range,
    time::{Duration, Instant},
};

use futures::future::try_join_all;
use tokio::time::{sleep, timeout};

pub use crate::call::{Call, NAME, Rest};
use crate::connection::Connection;

/// The cause of a failed request or load.
pub type Error = Box<dyn std::error::Error + Send + Sync>;

/// A request that takes longer has failed.
const TIMEOUT: Duration = Duration::from_secs(30);
/// A client's pause after a failure, so that a dead server is not flooded.
const BACKOFF: Duration = Duration::from_millis(10);

/// A load on one system.
#[derive(Clone, Debug)]
pub struct Load {
    /// `host:port` of each server. The clients are dealt out in this order.
    pub endpoints: Vec<String>,
    /// The request that the clients repeat.
    pub call: Call,
    /// The beginning of the requests' names. It must differ from that of earlier loads on the same data.
    pub prefix: String,
    /// The number of clients, which is the number of requests in flight.
    pub clients: u32,
    /// No request starts after this time. Those in flight are awaited.
    pub duration: Duration,
}

/// The results of a load.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// The time of each successful request, in ascending order.
    latencies: Vec<Duration>,
    /// The number of failed requests.
    pub errors: u64,
    /// The cause of the first of them.
    pub first_error: Option<String>,
    /// The time from the first request to the last response.
    pub elapsed: Duration,
}

impl Report {
    /// Returns the number of successful requests.
    pub const fn successes(&self) -> u64 {
        self.latencies.len() as u64
    }

    /// Returns the time that this percentage of the successful requests did not exceed; `None` if there were
    /// none.
    pub fn percentile(&self, percent: usize) -> Option<Duration> {
        self.latencies.get((self.latencies.len() * percent).div_ceil(100).checked_sub(1)?).copied()
    }
}

impl Load {
    /// Connects all clients, and runs the load on this thread.
    ///
    /// # Errors
    /// Fails if a client cannot connect at the start. Later failures are counted in the report.
    pub fn run(&self) -> Result<Report, Error> {
        self.run_at_most(u64::MAX)
    }

    /// Like [`Self::run`], but ends early after this number of requests.
    pub fn run_at_most(&self, requests: u64) -> Result<Report, Error> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(async {
            let connections = timeout(TIMEOUT, self.connect()).await??;
            let report = RefCell::new(Report::default());
            let numbers = RefCell::new(0..requests);
            let began = Instant::now();
            try_join_all(
                connections.into_iter().map(|connection| self.client(connection, began, &numbers, &report)),
            )
            .await?;
            let mut report = Report { elapsed: began.elapsed(), ..report.into_inner() };
            report.latencies.sort_unstable();
            Ok(report)
        })
    }

    async fn connect(&self) -> Result<Vec<Connection>, Error> {
        if self.endpoints.is_empty() {
            return Err("a load needs an endpoint".into());
        }
        let mut connections: Vec<Connection> = Vec::new();
        for (client, endpoint) in self.endpoints.iter().cycle().take(self.clients as usize).enumerate() {
            let shared = connections.get(client % self.endpoints.len()).and_then(Connection::share);
            connections.push(match shared {
                Some(connection) => connection,
                None => Connection::open(endpoint, self.call.is_grpc())
                    .await
                    .map_err(|error| format!("{endpoint}: {error}"))?,
            });
        }
        Ok(connections)
    }

    async fn client(
        &self,
        mut connection: Connection,
        began: Instant,
        numbers: &RefCell<Range<u64>>,
        report: &RefCell<Report>,
    ) -> Result<(), Error> {
        while began.elapsed() < self.duration {
            let Some(number) = numbers.borrow_mut().next() else { break };
            let request = self.call.request(connection.endpoint(), &self.prefix, number)?;
            let start = Instant::now();
            let response = timeout(TIMEOUT, connection.send(request))
                .await
                .unwrap_or_else(|elapsed| Err(elapsed.into()));
            match response.and_then(|response| self.call.check(response)) {
                Ok(()) => report.borrow_mut().latencies.push(start.elapsed()),
                Err(error) => {
                    report.borrow_mut().errors += 1;
                    report.borrow_mut().first_error.get_or_insert_with(|| error.to_string());
                    sleep(BACKOFF).await;
                }
            }
        }
        Ok(())
    }
}
