//! The wall clock of the member and the nodes. It follows Tokio's paused clock, and can jump by years.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use rustls::{pki_types::UnixTime, time_provider::TimeProvider};
use tokio::time::Instant;

use super::{Site, nodes::Guest};

pub(super) const DAY_S: u64 = 86_400;

#[derive(Debug)]
pub(crate) struct Clock {
    began: Instant,
    offset_s: AtomicU64,
}

impl Default for Clock {
    fn default() -> Self {
        Self { began: Instant::now(), offset_s: 1_800_000_000.into() }
    }
}

impl Clock {
    pub(crate) fn elapsed(&self) -> Duration {
        self.began.elapsed()
    }

    pub(crate) fn skip_days(&self, days: u64) {
        self.offset_s.fetch_add(days * DAY_S, Ordering::Relaxed);
    }

    pub(super) fn has_expired(&self, guest: &Guest) -> bool {
        guest.ca_end_s < self.now().as_secs()
    }

    pub(super) fn now(&self) -> Duration {
        Duration::from_secs(self.offset_s.load(Ordering::Relaxed)) + self.elapsed()
    }
}

impl raft::platform::WallClock for Clock {
    fn now_ms(&self) -> u64 {
        self.now().as_millis().try_into().unwrap_or(u64::MAX)
    }
}

impl TimeProvider for Clock {
    fn current_time(&self) -> Option<UnixTime> {
        Some(UnixTime::since_unix_epoch(self.now()))
    }
}

/// Returns the end of the first certificate, in Unix time.
pub(super) fn end_s(certificates: &str) -> Option<u64> {
    let (_, pem) = x509_parser::pem::parse_x509_pem(certificates.as_bytes()).ok()?;
    u64::try_from(pem.parse_x509().ok()?.validity().not_after.timestamp()).ok()
}

impl Site {
    /// The remaining life of the CA with which a master signs.
    pub(crate) fn ca_days_left(&self) -> Option<u64> {
        Some(self.serving_master()?.ca_end_s.saturating_sub(self.clock.now().as_secs()) / DAY_S)
    }
}
