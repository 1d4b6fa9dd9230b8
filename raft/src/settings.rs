//! Consensus settings. The defaults come from measurements.

use std::time::Duration;

/// Timeouts and limits. [`Settings::default`] suits three members in one data center.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The leader's heartbeat interval. Default 50 ms.
    pub heartbeat: Duration,
    /// The minimum election timeout. Grows with the measured latency. Default 150 ms.
    pub election_min: Duration,
    /// The maximum election timeout, and the length of a leader's lease. Default 300 ms.
    pub election_max: Duration,
    /// Maximum pending writes on this member; more are rejected as overloaded. Default 8,192, the size of
    /// apply's deduplication window.
    pub max_pending_writes: usize,
    /// Maximum total bytes of pending writes. Default 64 MiB.
    pub max_pending_bytes: usize,
    /// The largest encoded command. Default 1 MiB.
    pub max_command_bytes: usize,
    /// Maximum unapplied proposals on the leader, across all members; more are rejected and retried. Default
    /// 65,536.
    pub max_proposals: usize,
    /// The leader appends this many waiting proposals without further delay. Default 64.
    pub batch_entries: usize,
    /// Maximum time that the leader delays a proposal to append it together with others. Default 20 ms.
    pub batch_delay: Duration,
    /// Maximum time that a request waits for a leader to be known. Default 3 s.
    pub leader_wait: Duration,
    /// Entries kept in the log behind the applied one, for followers that lag. Default 50,000.
    pub keep_entries: u64,
    /// Minimum number of entries per purge. Default 20,000.
    pub purge_step: u64,
    /// Interval between checks for a snapshot and a purge. Default 5 s.
    pub purge_interval: Duration,
    /// A learner or follower that is this many entries behind is sent a snapshot if the entries are gone.
    /// Default 20,000.
    pub lag_threshold: u64,
    /// Entries in one message of the replication stream. Default 1,024.
    pub max_append_entries: u64,
    /// The largest message between members, in bytes. Default 32 MiB.
    pub max_message_bytes: usize,
    /// Bytes of a snapshot sent per second to one member. Default 200 MiB.
    pub snapshot_bytes_per_second: u64,
    /// Time limit for transferring and installing a snapshot. Default 10 minutes.
    pub snapshot_timeout: Duration,
    /// Changes that a subscriber may fall behind before it must re-read the state. Default 4,096.
    pub changes_capacity: usize,
    /// Time limit for the leadership transfer of a graceful stop. Default 2 s.
    pub transfer_timeout: Duration,
    /// Time that a bootstrap listens for members of an existing Raft group before it creates a new one.
    /// Default 0.
    pub bootstrap_wait: Duration,
    /// With fewer free bytes than this (or than half the file system), the space alarm is raised. Default 1
    /// GiB.
    pub space_reserve: u64,
    /// Interval, in log time, at which members compare their state digests. Must be equal on all members.
    /// Default 10 minutes.
    pub digest_interval: Duration,
    /// Connections from other members that may be open at once. Default 1,024.
    pub max_connections: usize,
}

impl Settings {
    /// Returns the timeout for connecting and for Raft's own RPCs. No failover waits for it, so it can cover
    /// any usable round trip.
    pub(crate) fn rpc_timeout(&self) -> Duration {
        self.election_max.max(Duration::from_secs(2))
    }
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            heartbeat: Duration::from_millis(50),
            election_min: Duration::from_millis(150),
            election_max: Duration::from_millis(300),
            max_pending_writes: 8_192,
            max_pending_bytes: 64 << 20,
            max_command_bytes: 1 << 20,
            max_proposals: 65_536,
            batch_entries: 64,
            batch_delay: Duration::from_millis(20),
            leader_wait: Duration::from_secs(3),
            keep_entries: 50_000,
            purge_step: 20_000,
            purge_interval: Duration::from_secs(5),
            lag_threshold: 20_000,
            max_append_entries: 1_024,
            max_message_bytes: 32 << 20,
            snapshot_bytes_per_second: 200 << 20,
            snapshot_timeout: Duration::from_secs(600),
            changes_capacity: 4_096,
            transfer_timeout: Duration::from_secs(2),
            bootstrap_wait: Duration::ZERO,
            space_reserve: 1 << 30,
            digest_interval: Duration::from_secs(600),
            max_connections: 1_024,
        }
    }
}
