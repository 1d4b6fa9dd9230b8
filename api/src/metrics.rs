//! Prometheus metrics. Request metrics are recorded as they happen; all others are read at scrape time.

mod consensus;
pub mod exposition;
pub(crate) mod format;
mod scrapes;

use std::{
    sync::{Mutex, PoisonError},
    time::Duration,
};

use http::{Method, StatusCode};
use prometheus_client::{
    encoding::{EncodeLabelSet, text::encode},
    metrics::{counter::Counter, family::Family, gauge::Gauge, histogram::Histogram},
    registry::{Registry, Unit},
};
use raft::Handle;

use self::{exposition::Name, scrapes::SharedScrapes};

/// Upper bounds of the request histogram, seconds.
const BOUNDS: [f64; 14] =
    [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 10.0, 60.0];

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Answered {
    route: &'static str,
    method: &'static str,
    code: u16,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Limited {
    by: &'static str,
}

/// Renders another component's metrics in the text format.
type Source = Box<dyn Fn() -> String + Send + Sync>;

/// The registry and the API's own metrics.
#[derive(derive_more::Debug)]
#[debug("Metrics(..)")]
pub(crate) struct Metrics {
    registry: Registry,
    sources: Mutex<Vec<Source>>,
    requests: Family<Answered, Histogram>,
    watches: Gauge,
    limited: Family<Limited, Counter>,
    pub(crate) scrapes: SharedScrapes,
}

impl Default for Metrics {
    fn default() -> Self {
        let mut registry = Registry::default();
        let requests = Family::new_with_constructor((|| Histogram::new(BOUNDS)) as fn() -> Histogram);
        let watches = Gauge::default();
        let limited = Family::<Limited, Counter>::default();
        // A counter that starts above zero shows no increase.
        for by in ["source", "project"] {
            drop(limited.get_or_create(&Limited { by }));
        }
        for name in Name::Renamed("http_request_duration", "http_request").all() {
            let help = "Time from receiving the request headers to sending the response";
            registry.register_with_unit(name, help, Unit::Seconds, requests.clone());
        }
        for name in Name::Both("watch_streams").all() {
            registry.register(name, "Open watch streams", watches.clone());
        }
        for name in Name::Renamed("http_rate_limited_requests", "http_limited").all() {
            registry.register(name, "Requests rejected with 429 by a rate limit", limited.clone());
        }
        Self {
            registry,
            sources: Mutex::default(),
            requests,
            watches,
            limited,
            scrapes: SharedScrapes::default(),
        }
    }
}

impl Metrics {
    /// Records a completed request.
    pub(crate) fn answered(&self, route: &'static str, method: &Method, status: StatusCode, took: Duration) {
        let labels = Answered { route, method: named(method), code: status.as_u16() };
        self.requests.get_or_create(&labels).observe(took.as_secs_f64());
    }

    /// Counts a request rejected by the rate limit for a `source` or a `project`.
    pub(crate) fn limited(&self, by: &'static str) {
        self.limited.get_or_create(&Limited { by }).inc();
    }

    /// The gauge of open watches.
    pub(crate) const fn watches(&self) -> &Gauge {
        &self.watches
    }

    /// Adds a source to every later scrape.
    pub(crate) fn add(&self, source: Source) {
        self.sources.lock().unwrap_or_else(PoisonError::into_inner).push(source);
    }

    /// Renders all metrics in the text format.
    pub(crate) fn render(&self, handle: &Handle) -> String {
        let status = handle.status();
        let mut text = exposition::encode(move |out| consensus::write(out, &status));
        for source in self.sources.lock().unwrap_or_else(PoisonError::into_inner).iter() {
            text.push_str(&source());
        }
        let mut rest = String::new();
        // Writing to a string cannot fail.
        if encode(&mut rest, &self.registry).is_ok() {
            text.push_str(&rest);
        }
        text
    }
}

/// Only known methods become labels, so that clients cannot create new series.
pub(crate) fn named(method: &Method) -> &'static str {
    match method.as_str() {
        "GET" => "GET",
        "HEAD" => "HEAD",
        "POST" => "POST",
        "PUT" => "PUT",
        "PATCH" => "PATCH",
        "DELETE" => "DELETE",
        _ => "other",
    }
}
