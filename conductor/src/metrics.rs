//! The conductor's counters and gauges. The `node` crate names and exports them.

use std::{
    collections::BTreeMap,
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
};

use model::{
    cluster::Status,
    defaults,
    operation::{Kind, State, StepOutcome, stuck::Stuck},
    ownership::Reason,
};

use crate::{Validity, waiters::Waiters};

/// Counters of one conductor.
#[derive(Debug, Default)]
pub struct Metrics {
    owned: AtomicU64,
    unowned: AtomicU64,
    homeless: AtomicU64,
    unmet: AtomicU64,
    fenced: AtomicU64,
    interrupted: AtomicU64,
    orphans: AtomicU64,
    grants: AtomicU64,
    grants_refused: AtomicU64,
    lapses: AtomicU64,
    moves: Mutex<BTreeMap<Reason, u64>>,
    steps: Mutex<BTreeMap<StepOutcome, u64>>,
    retries: Mutex<BTreeMap<&'static str, u64>>,
    bays: Mutex<Bays>,
    validity: Mutex<Validity>,
    open: AtomicU64,
    stuck: Mutex<BTreeMap<Stuck, u64>>,
    ended: Mutex<BTreeMap<(Kind, State), DurationHistogram>>,
    sinks: Mutex<BTreeMap<String, SinkCounts>>,
    looks: AtomicU64,
    looks_failed: AtomicU64,
    pub(crate) polls_waiting: Waiters,
    reports: AtomicU64,
    observations: AtomicU64,
}

/// Clusters by status and COE. Unknown COEs count as `other`, so that users cannot create time series.
pub type Bays = BTreeMap<(Status, &'static str), u64>;

/// Upper bounds of the duration buckets in milliseconds, from a container start to a cluster that takes its
/// full hour.
pub const BOUNDS_MS: [u64; 12] =
    [250, 500, 1_000, 2_500, 5_000, 10_000, 30_000, 60_000, 300_000, 900_000, 1_800_000, 3_600_000];

/// A histogram of operation durations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DurationHistogram {
    /// Number of operations.
    pub count: u64,
    /// Total log time from acceptance to end, in milliseconds.
    pub sum_ms: u64,
    /// Cumulative count for each bound in [`BOUNDS_MS`].
    pub within: [u64; BOUNDS_MS.len()],
}

impl DurationHistogram {
    /// Records one duration.
    pub fn add(&mut self, ms: u64) {
        self.count += 1;
        self.sum_ms = self.sum_ms.saturating_add(ms);
        for (within, bound) in self.within.iter_mut().zip(BOUNDS_MS) {
            *within += u64::from(ms <= bound);
        }
    }
}

/// Returns the metric label for a COE.
pub(crate) fn counted_coe(coe: &str) -> &'static str {
    defaults::COES.into_iter().find(|known| *known == coe).unwrap_or("other")
}

/// Delivery statistics of one event sink.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SinkCounts {
    /// Records that this member delivered.
    pub records: u64,
    /// Deliveries of this member that failed.
    pub failures: u64,
    /// Events not yet delivered; `None` unless this member is delivering.
    pub lag: Option<u64>,
    /// Events pruned before delivery; `None` unless this member is delivering.
    pub lost: Option<u64>,
}

/// A snapshot of all metrics.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Clusters that this member owns.
    pub owned: u64,
    /// Clusters without an owner; 0 except on the leader.
    pub unowned: u64,
    /// Clusters that need another owner and have no eligible one; 0 except on the leader.
    pub homeless: u64,
    /// Pins that cannot be honoured; 0 except on the leader.
    pub unmet: u64,
    /// Reports of this member that the log refused because their epoch was over.
    pub fenced: u64,
    /// Backend calls dropped because the lease expired.
    pub interrupted: u64,
    /// Orphaned backend resources that were removed.
    pub orphans: u64,
    /// Leases that this member granted as the leader.
    pub grants: u64,
    /// Leases that it refused as the leader.
    pub grants_refused: u64,
    /// Times this member's own lease expired.
    pub lapses: u64,
    /// Assignments that this member proposed as the leader, by reason.
    pub moves: BTreeMap<Reason, u64>,
    /// Steps of this member, by outcome.
    pub steps: BTreeMap<StepOutcome, u64>,
    /// Retries by this member, by step.
    pub retries: BTreeMap<&'static str, u64>,
    /// Clusters by status and COE; empty except on the leader.
    pub bays: Bays,
    /// Time until the first cluster CA of each purpose expires; empty except on the leader.
    pub validity: Validity,
    /// Open operations of all clusters; 0 except on the leader.
    pub open: u64,
    /// Open operations that make no progress, by cause.
    pub stuck: BTreeMap<Stuck, u64>,
    /// Operations that this member ended.
    pub ended: BTreeMap<(Kind, State), DurationHistogram>,
    /// Sinks of events, by name.
    pub sinks: BTreeMap<String, SinkCounts>,
    /// Cluster polls by this member.
    pub looks: u64,
    /// Polls that failed.
    pub looks_failed: u64,
    /// Polls that are due and wait for others to end.
    pub polls_waiting: u64,
    /// Log entries in which this member reported observations.
    pub reports: u64,
    /// Observations in those entries.
    pub observations: u64,
}

impl Metrics {
    /// Returns a snapshot.
    pub fn counts(&self) -> Counts {
        let get = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        Counts {
            owned: get(&self.owned),
            unowned: get(&self.unowned),
            homeless: get(&self.homeless),
            unmet: get(&self.unmet),
            fenced: get(&self.fenced),
            interrupted: get(&self.interrupted),
            orphans: get(&self.orphans),
            grants: get(&self.grants),
            grants_refused: get(&self.grants_refused),
            lapses: get(&self.lapses),
            moves: self.moves.lock().unwrap_or_else(PoisonError::into_inner).clone(),
            steps: self.steps.lock().unwrap_or_else(PoisonError::into_inner).clone(),
            retries: self.retries.lock().unwrap_or_else(PoisonError::into_inner).clone(),
            bays: self.bays.lock().unwrap_or_else(PoisonError::into_inner).clone(),
            validity: self.validity.lock().unwrap_or_else(PoisonError::into_inner).clone(),
            open: get(&self.open),
            stuck: self.stuck.lock().unwrap_or_else(PoisonError::into_inner).clone(),
            ended: self.ended.lock().unwrap_or_else(PoisonError::into_inner).clone(),
            looks: get(&self.looks),
            looks_failed: get(&self.looks_failed),
            polls_waiting: self.polls_waiting.count().into(),
            reports: get(&self.reports),
            observations: get(&self.observations),
            sinks: self.sinks.lock().unwrap_or_else(PoisonError::into_inner).clone(),
        }
    }

    pub(crate) fn set_owned(&self, clusters: usize) {
        self.owned.store(u64::try_from(clusters).unwrap_or(u64::MAX), Ordering::Relaxed);
    }
    /// Sets the leader's gauges; called with zeros when leadership ends.
    pub(crate) fn set_overview(&self, unowned: usize, homeless: usize, unmet: usize) {
        for (gauge, count) in [(&self.unowned, unowned), (&self.homeless, homeless), (&self.unmet, unmet)] {
            gauge.store(u64::try_from(count).unwrap_or(u64::MAX), Ordering::Relaxed);
        }
    }
    pub(crate) fn fenced(&self) {
        self.fenced.fetch_add(1, Ordering::Relaxed);
    }
    pub(crate) fn interrupted(&self) {
        self.interrupted.fetch_add(1, Ordering::Relaxed);
    }
    pub(crate) fn orphan(&self) {
        self.orphans.fetch_add(1, Ordering::Relaxed);
    }
    pub(crate) fn granted(&self, granted: bool) {
        let counter = if granted { &self.grants } else { &self.grants_refused };
        counter.fetch_add(1, Ordering::Relaxed);
    }
    pub(crate) fn lapsed(&self) {
        self.lapses.fetch_add(1, Ordering::Relaxed);
    }
    pub(crate) fn moved(&self, reason: Reason) {
        *self.moves.lock().unwrap_or_else(PoisonError::into_inner).entry(reason).or_default() += 1;
    }
    pub(crate) fn retried(&self, step: &'static str) {
        *self.retries.lock().unwrap_or_else(PoisonError::into_inner).entry(step).or_default() += 1;
    }
    pub(crate) fn set_bays(&self, bays: Bays) {
        *self.bays.lock().unwrap_or_else(PoisonError::into_inner) = bays;
    }
    pub(crate) fn set_validity(&self, validity: Validity) {
        *self.validity.lock().unwrap_or_else(PoisonError::into_inner) = validity;
    }
    pub(crate) fn set_open(&self, open: usize, stuck: BTreeMap<Stuck, u64>) {
        self.open.store(u64::try_from(open).unwrap_or(u64::MAX), Ordering::Relaxed);
        *self.stuck.lock().unwrap_or_else(PoisonError::into_inner) = stuck;
    }
    pub(crate) fn ended(&self, kind: Kind, state: State, ms: u64) {
        let mut ended = self.ended.lock().unwrap_or_else(PoisonError::into_inner);
        ended.entry((kind, state)).or_default().add(ms);
    }
    pub(crate) fn step(&self, outcome: StepOutcome) {
        *self.steps.lock().unwrap_or_else(PoisonError::into_inner).entry(outcome).or_default() += 1;
    }
    pub(crate) fn polled(&self, succeeded: bool) {
        self.looks.fetch_add(1, Ordering::Relaxed);
        self.looks_failed.fetch_add(u64::from(!succeeded), Ordering::Relaxed);
    }
    pub(crate) fn reported(&self, clusters: usize) {
        self.reports.fetch_add(1, Ordering::Relaxed);
        self.observations.fetch_add(u64::try_from(clusters).unwrap_or(u64::MAX), Ordering::Relaxed);
    }
    fn sink(&self, name: &str, change: impl FnOnce(&mut SinkCounts)) {
        let mut sinks = self.sinks.lock().unwrap_or_else(PoisonError::into_inner);
        change(sinks.entry(name.to_owned()).or_default());
    }
    pub(crate) fn sink_delivered(&self, name: &str, records: u64) {
        self.sink(name, |sink| sink.records = sink.records.saturating_add(records));
    }
    pub(crate) fn sink_failed(&self, name: &str) {
        self.sink(name, |sink| sink.failures = sink.failures.saturating_add(1));
    }
    pub(crate) fn set_sink_lag(&self, name: &str, lag: u64, lost: u64) {
        self.sink(name, |sink| {
            sink.lag = Some(lag);
            sink.lost = Some(lost);
        });
    }
    /// Clears the sink gauges when this member stops delivering.
    pub(crate) fn sinks_idle(&self) {
        for sink in self.sinks.lock().unwrap_or_else(PoisonError::into_inner).values_mut() {
            sink.lag = None;
            sink.lost = None;
        }
    }
}
