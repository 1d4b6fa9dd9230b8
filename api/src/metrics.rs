//! Prometheus metrics. Request metrics are recorded as they happen; Raft metrics are read at scrape time.

use std::{
    sync::{Mutex, PoisonError, atomic::AtomicU64},
    time::Duration,
};

use http::{Method, StatusCode};
use prometheus_client::{
    encoding::{
        EncodeLabelSet,
        text::{encode, encode_registry},
    },
    metrics::{
        counter::{ConstCounter, Counter},
        family::Family,
        gauge::{ConstGauge, Gauge},
        histogram::Histogram,
    },
    registry::{Registry, Unit},
};
use raft::{Handle, Role};

/// Upper bounds of the request histogram, seconds.
const BOUNDS: [f64; 14] = [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 10.0, 60.0];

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
pub(crate) struct Metrics {
    registry: Registry,
    sources: Mutex<Vec<Source>>,
    requests: Family<Answered, Histogram>,
    watches: Gauge,
    limited: Family<Limited, Counter>,
}

impl std::fmt::Debug for Metrics {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Metrics").finish_non_exhaustive()
    }
}

impl Default for Metrics {
    fn default() -> Self {
        let mut registry = Registry::default();
        let requests = Family::new_with_constructor((|| Histogram::new(BOUNDS)) as fn() -> Histogram);
        let watches = Gauge::default();
        registry.register_with_unit(
            "http_request",
            "Time from receiving the request headers to sending the response",
            Unit::Seconds,
            requests.clone(),
        );
        let limited = Family::default();
        registry.register("watch_streams", "Open watch streams", watches.clone());
        registry.register("http_limited", "Requests rejected with 429 by a rate limit", limited.clone());
        Self { registry, sources: Mutex::default(), requests, watches, limited }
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
        let mut text = String::new();
        consensus(&mut text, handle);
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
fn named(method: &Method) -> &'static str {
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

/// Appends the Raft metrics.
fn consensus(text: &mut String, handle: &Handle) {
    let status = handle.status();
    let counters = status.counters;
    let leads = u64::from(status.role == Role::Leader && status.leader.is_some());
    let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let quorum_age_ms = status.quorum_age.map_or(0, millis);
    let size = |count: usize| u64::try_from(count).unwrap_or(u64::MAX);
    let gauges: [(&str, &str, u64); 20] = [
        ("raft_term", "Current Raft term", status.term),
        ("raft_is_leader", "1 if this member is the Raft leader", leads),
        ("raft_has_leader", "1 if this member has recently heard from a leader with a quorum", u64::from(status.leader.is_some())),
        ("raft_ready", "1 if this member can serve requests", u64::from(status.unready.is_none())),
        ("raft_space_alarm", "1 if creates are refused because a member's disk is nearly full", u64::from(status.space_alarm)),
        ("raft_digest_mismatches", "Members whose state digest differs from this member's", size(status.diverged.len())),
        ("raft_digest_compared_index", "Log index of the last state digest comparison", status.compared),
        ("raft_latency_milliseconds", "Round-trip or fsync latency from which election timeouts are derived", millis(status.latency)),
        ("raft_applied_index", "Index of the last applied entry", status.applied),
        ("raft_committed_index", "Index of the last entry known to be committed", status.committed),
        ("raft_last_log_index", "Index of the last log entry", status.last_log),
        ("raft_flushed_index", "Index of the last applied entry that is durable", status.flushed),
        ("raft_snapshot_index", "Index of the last entry in the newest snapshot", status.snapshot),
        ("raft_purged_index", "Index of the last entry purged from the log", status.purged),
        ("raft_voters", "Voting members", size(status.voters.len())),
        ("raft_learners", "Non-voting members", size(status.learners.len())),
        ("raft_proposals_inflight", "Writes proposed by this member that await their outcome", size(status.pending_writes)),
        ("raft_proposals_inflight_bytes", "Total size of the in-flight writes", size(status.pending_bytes)),
        ("raft_incarnation", "Number of times this member has started", status.incarnation),
        ("raft_quorum_age_milliseconds", "Time since a quorum confirmed the leader, or since the last leader contact", quorum_age_ms),
    ];
    let counts: [(&str, &str, u64); 7] = [
        ("raft_flushes", "Batches of entries that were flushed", counters.flushes),
        ("raft_flushed_entries", "Entries in the flushed batches", counters.flushed_entries),
        ("raft_flush_microseconds", "Total time from submitting batches until they were flushed", counters.flush_micros),
        ("raft_applied_entries", "Entries applied", counters.applied_entries),
        ("raft_read_rounds", "Read-index rounds", counters.read_rounds),
        ("raft_reads", "Linearizable reads served", counters.reads),
        ("raft_resent", "Commands proposed again", counters.resent),
    ];
    let registry = {
        let mut registry = Registry::default();
        for (name, help, value) in gauges {
            registry.register(name, help, ConstGauge::new(value));
        }
        for (name, help, value) in counts {
            registry.register(name, help, ConstCounter::new(value));
        }
        let lag = Family::<[(&str, u64); 1], Gauge<u64, AtomicU64>>::default();
        registry.register("raft_peer_lag_entries", "Log entries by which a peer lags behind", lag.clone());
        for (member, peer) in &status.peers {
            lag.get_or_create(&[("peer", member.0)]).set(peer.lag);
        }
        registry
    };
    // Writing to a string cannot fail.
    encode_registry(text, &registry).unwrap_or_default();
}
