//! Bounds the requests to each service, and honours `Retry-After`.
//!
//! A request that cannot start in time fails as [`Error::Unreachable`], because it was certainly not
//! received. Only a request that got a 429 is sent again: a 503 may come from a proxy whose backend has
//! acted.

use std::{
    collections::BTreeMap,
    num::NonZeroU32,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use async_trait::async_trait;
use bytes::Bytes;
use http::{HeaderMap, Request, StatusCode, header};
use tokio::{
    sync::{Mutex as AsyncMutex, Semaphore, SemaphorePermit},
    time::{Instant, sleep_until, timeout_at},
};

use crate::{
    error::Error,
    transport::{HttpResponse, Transport},
};

/// The pause after a 429 that names none, and the shortest one, so that a retry loop cannot spin.
const MIN_PAUSE: Duration = Duration::from_secs(1);
/// One wrong header must not stop all clusters for hours.
const MAX_PAUSE: Duration = Duration::from_secs(300);

/// The limits for each service.
#[derive(Clone, Copy, Debug)]
pub struct Rate {
    /// The most requests that start in a second.
    pub per_second: NonZeroU32,
    /// The most requests in flight.
    pub concurrent: NonZeroU32,
    /// The longest time until a request starts, including its repetitions.
    pub max_wait: Duration,
}

/// A transport that delays the requests of another one, in the order of their arrival.
#[derive(Debug)]
pub struct Throttle {
    transport: Arc<dyn Transport>,
    rate: Rate,
    services: Mutex<BTreeMap<String, Arc<Service>>>,
}

#[derive(Debug)]
struct Service {
    in_flight: Semaphore,
    /// The earliest start of the next request. The request at the head of the queue holds the lock.
    next_start: AsyncMutex<Instant>,
    paused_until: Mutex<Instant>,
}

impl Service {
    fn paused_until(&self) -> Instant {
        *self.paused_until.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn pause(&self, duration: Duration) {
        let mut until = self.paused_until.lock().unwrap_or_else(PoisonError::into_inner);
        *until = (*until).max(Instant::now() + duration.clamp(MIN_PAUSE, MAX_PAUSE));
    }

    /// Waits for a request's turn; `None` as soon as that is known to come after the deadline.
    async fn admit(&self, interval: Duration, deadline: Instant) -> Option<SemaphorePermit<'_>> {
        let permit = self.in_flight.acquire().await.ok()?;
        let mut next_start = self.next_start.lock().await;
        // A response may extend the pause meanwhile.
        loop {
            let start = self.paused_until().max(*next_start);
            let now = Instant::now();
            if start > deadline {
                return None;
            }
            if start <= now {
                // Timers are late by up to a tick; that must not add up, and an idle time must not become a
                // burst.
                *next_start = (start + interval).max(now + interval / 2);
                return Some(permit);
            }
            sleep_until(start).await;
        }
    }
}

impl Throttle {
    /// Wraps a transport. Sessions that share the result share its limits.
    pub fn new(transport: Arc<dyn Transport>, rate: Rate) -> Self {
        Self { transport, rate, services: Mutex::default() }
    }

    fn service(&self, name: &str) -> Arc<Service> {
        let new = || {
            let in_flight = Semaphore::new(self.rate.concurrent.get() as usize);
            let now = Instant::now();
            Arc::new(Service { in_flight, next_start: AsyncMutex::new(now), paused_until: Mutex::new(now) })
        };
        let mut services = self.services.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(services.entry(name.to_owned()).or_insert_with(new))
    }
}

#[async_trait]
impl Transport for Throttle {
    async fn send(&self, name: &str, request: Request<Bytes>) -> Result<HttpResponse, Error> {
        let service = self.service(name);
        let deadline = Instant::now() + self.rate.max_wait;
        let interval = Duration::from_secs(1) / self.rate.per_second.get();
        let mut rejection = None;
        while let Ok(Some(_permit)) = timeout_at(deadline, service.admit(interval, deadline)).await {
            let response = self.transport.send(name, request.clone()).await?;
            let delay = retry_after(&response.headers);
            if response.status != StatusCode::TOO_MANY_REQUESTS {
                // Cinder uses 413 for its rate limit, and also for quotas, with a delay of 0.
                let asks_for_pause = matches!(
                    response.status,
                    StatusCode::SERVICE_UNAVAILABLE | StatusCode::PAYLOAD_TOO_LARGE
                );
                if asks_for_pause
                    && let Some(delay) = delay
                    && !delay.is_zero()
                {
                    service.pause(delay);
                }
                return Ok(response);
            }
            service.pause(delay.unwrap_or_default());
            rejection = Some(response);
        }
        let reason = if service.paused_until() > Instant::now() {
            "it has asked for a pause"
        } else {
            "too many requests are waiting"
        };
        rejection.ok_or_else(|| Error::Unreachable { service: name.to_owned(), reason: reason.to_owned() })
    }
}

/// Reads `Retry-After` as seconds, or as a date relative to the response's own, so that the local clock does
/// not matter.
fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let text = |name| headers.get(name)?.to_str().ok().map(str::trim);
    let date = |name| httpdate::parse_http_date(text(name)?).ok();
    let seconds = text(header::RETRY_AFTER)?.parse().ok().map(Duration::from_secs);
    seconds.or_else(|| date(header::RETRY_AFTER)?.duration_since(date(header::DATE)?).ok())
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;

    use super::*;

    type Reply = (u16, &'static [(&'static str, &'static str)]);

    /// Gives these replies and then 200s, each after `latency_ms`, and records when the requests arrive.
    #[derive(Debug)]
    struct Script {
        replies: Mutex<std::vec::IntoIter<Reply>>,
        latency_ms: u64,
        began: Instant,
        arrivals_ms: Mutex<Vec<u128>>,
    }

    #[async_trait]
    impl Transport for Script {
        async fn send(&self, _: &str, _: Request<Bytes>) -> Result<HttpResponse, Error> {
            self.arrivals_ms.lock().unwrap().push(self.began.elapsed().as_millis());
            let (status, headers) = self.replies.lock().unwrap().next().unwrap_or((200, &[]));
            tokio::time::sleep(Duration::from_millis(self.latency_ms)).await;
            let headers =
                headers.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect();
            Ok(HttpResponse { status: status.try_into().unwrap(), headers, body: Bytes::new() })
        }
    }

    /// Sends a request to each service at once. Returns their statuses, with 0 for an unsent one, and the
    /// arrival times.
    async fn run(replies: &[Reply], latency_ms: u64, services: &[&str]) -> (Vec<u16>, Vec<u128>) {
        let replies = Mutex::new(Vec::from(replies).into_iter());
        let script =
            Arc::new(Script { replies, latency_ms, began: Instant::now(), arrivals_ms: Mutex::default() });
        let rate = Rate {
            per_second: 10.try_into().unwrap(),
            concurrent: 2.try_into().unwrap(),
            max_wait: Duration::from_secs(10),
        };
        let throttle = Throttle::new(script.clone(), rate);
        let results =
            join_all(services.iter().map(|service| throttle.send(service, Request::default()))).await;
        let status = |result: Result<HttpResponse, Error>| match result {
            Err(Error::Unreachable { .. }) => 0,
            result => result.unwrap().status.as_u16(),
        };
        (results.into_iter().map(status).collect(), script.arrivals_ms.lock().unwrap().clone())
    }

    #[tokio::test(start_paused = true)]
    async fn each_service_has_its_own_rate_and_concurrency() {
        assert_eq!(run(&[], 0, &["Nova", "Nova", "Neutron", "Nova"]).await.1, [0, 0, 100, 200]);
        assert_eq!(
            run(&[], 6000, &["Nova"; 5]).await,
            (vec![200, 200, 200, 200, 0], vec![0, 100, 6000, 6100])
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_429_pauses_the_whole_service_and_is_sent_again() {
        assert_eq!(
            run(&[(429, &[("retry-after", "3")])], 0, &["Nova"; 2]).await,
            (vec![200, 200], vec![0, 3000, 3100])
        );
        let date =
            &[("date", "Wed, 21 Oct 2015 07:28:00 GMT"), ("retry-after", "Wed, 21 Oct 2015 07:28:05 GMT")];
        assert_eq!(run(&[(429, date)], 0, &["Nova"]).await.1, [0, 5000]);
        assert_eq!(
            run(&[(429, &[]), (429, &[("retry-after", "soon")])], 0, &["Nova"]).await.1,
            [0, 1000, 2000]
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_long_pause_fails_requests_without_sending_them() {
        assert_eq!(
            run(&[(429, &[("retry-after", "18446744073709551615")])], 0, &["Nova"; 2]).await,
            (vec![429, 0], vec![0])
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_503_pauses_the_service_but_is_not_sent_again() {
        assert_eq!(
            run(&[(503, &[("retry-after", "2")])], 0, &["Nova"; 2]).await,
            (vec![503, 200], vec![0, 2000])
        );
        assert_eq!(
            run(&[(413, &[("retry-after", "0")])], 0, &["Cinder"; 2]).await,
            (vec![413, 200], vec![0, 100])
        );
    }
}
