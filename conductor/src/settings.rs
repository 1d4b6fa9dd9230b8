//! The conductor's timeouts, limits and keys.

use std::{sync::Arc, time::Duration};

use drivers_core::{KeyStore, limit};
use model::{operation::Kind, version::Coverage};
use secrets::Keyring;
use traces::Tracer;

/// Settings of the conductor. All members of a Raft group must have the same lease and margin.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Duration of a lease, counted from the request.
    pub lease: Duration,
    /// Extra time the leader waits before reassigning a silent member's clusters, to cover clock drift.
    pub margin: Duration,
    /// The percentage of its weight that this member has while it leads.
    pub leader_weight: u32,
    /// Time a backend may need to finish a call whose sender is gone. A successor waits this long before any
    /// conflicting call.
    pub tail: Duration,
    /// Interval of the resync of all assignments, which covers lost notifications. Up to 20 % jitter is
    /// added.
    pub resync: Duration,
    /// Shortest and longest interval between polls of a cluster, plus up to 20 % jitter. See
    /// `reconcile::poll_schedule`.
    pub looks: (Duration, Duration),
    /// Interval of the check for failing workloads. See `cluster::inspector`.
    pub workload_interval: Duration,
    /// The most engines whose events this member watches. Clusters on further ones are only polled.
    pub watches: usize,
    /// Time without a polling owner after which a cluster's health becomes unknown.
    pub unseen: Duration,
    /// Concurrent container operations per cluster.
    pub concurrency: usize,
    /// Attempts per operation, over all its owners, before it fails with the backend's error.
    pub attempts: u32,
    /// Time a shutdown waits for running steps before it drops them.
    pub stop: Duration,
    /// Timeout of one write to the log.
    pub write: Duration,
    /// Time an accepted execute waits for a caller to read its output.
    pub collect: Duration,
    /// Timeout of a live status read on behalf of an API request.
    pub live_read: Duration,
    /// Interval of the leader's balance check.
    pub balance: Duration,
    /// Whether the leader raises the cluster version as soon as all members support the new one.
    pub auto_finalize: bool,
    /// Number of events retained, and the additional backlog for sinks; `None` leaves both unchanged.
    pub events: Option<(u64, u64)>,
    /// The members' keys, which decrypt cluster secrets. Without them this member cannot authenticate to
    /// engines that require a certificate.
    pub keyring: Option<Keyring>,
    /// The address on which containers on this member's host publish their ports. Default: all of the host's.
    pub publish_address: Option<std::net::IpAddr>,
    /// The bytes of one project's snapshots, and the clusters that this limit applies to.
    pub snapshot_quota: (u64, Coverage),
    /// External store for CA keys. By default they are kept encrypted in the state.
    pub key_store: Option<Arc<KeyStore>>,
    /// Records a span for each attempt at a step. Off by default.
    pub tracer: Tracer,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            lease: Duration::from_secs(5),
            margin: Duration::from_secs(1),
            leader_weight: 100,
            // The drivers' declared value: 15 s.
            tail: limit::effect(Kind::ContainerStart).saturating_sub(limit::call(Kind::ContainerStart)),
            resync: Duration::from_secs(30),
            looks: (Duration::from_secs(10), Duration::from_secs(60)),
            workload_interval: Duration::from_secs(300),
            watches: 8192,
            unseen: Duration::from_secs(60),
            concurrency: 8,
            attempts: 20,
            stop: Duration::from_secs(10),
            write: Duration::from_secs(5),
            collect: Duration::from_secs(15),
            live_read: Duration::from_secs(1),
            balance: Duration::from_secs(10),
            auto_finalize: false,
            events: None,
            keyring: None,
            publish_address: None,
            snapshot_quota: (100 << 30, Coverage::New),
            key_store: None,
            tracer: Tracer::default(),
        }
    }
}
