//! Validity periods of certificates, in whole seconds and within four-digit years.

use std::time::Duration;

use rcgen::{CertificateParams, date_time_ymd};

use crate::Error;

/// Backdating of `notBefore`, for peers whose clocks are behind.
const BACKDATED: Duration = Duration::from_secs(3600);
/// The first second of the year 9999, as Unix time.
const LAST_S: u64 = 253_370_764_800;

/// A validity period, as Unix times in seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ValidityPeriod {
    pub(crate) from_s: u64,
    pub(crate) until_s: u64,
}

impl ValidityPeriod {
    /// Returns the period from [`BACKDATED`] before `now_ms` to `valid` after it.
    pub(crate) fn new(now_ms: u64, valid: Duration) -> Result<Self, Error> {
        let now_s = now_ms / 1000;
        if now_s >= LAST_S {
            return Err(Error::Time(now_ms));
        }
        let until_s = now_s.saturating_add(valid.as_secs()).min(LAST_S);
        Ok(Self { from_s: now_s.saturating_sub(BACKDATED.as_secs()), until_s })
    }

    /// Clamps this period to `other`.
    pub(crate) fn within(self, other: Self) -> Self {
        Self { from_s: self.from_s.max(other.from_s), until_s: self.until_s.min(other.until_s) }
    }

    /// Sets `notBefore` and `notAfter`.
    pub(crate) fn apply_to(self, params: &mut CertificateParams) {
        let epoch = date_time_ymd(1970, 1, 1);
        params.not_before = epoch + Duration::from_secs(self.from_s);
        params.not_after = epoch + Duration::from_secs(self.until_s);
    }
}
