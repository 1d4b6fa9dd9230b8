//! The validity period of a certificate file.
//!
//! A start only warns about a certificate outside its period: the clock may be the wrong part, and a running
//! member recovers by itself when either is corrected. A reload has something to lose, so it keeps the
//! certificate in use.

use std::{
    collections::BTreeMap,
    path::Path,
    sync::{Mutex, MutexGuard, PoisonError},
};

use api::Severity;
use raft::platform::{OsWallClock, WallClock as _};
use x509_parser::pem::Pem;

use crate::Error;

const DAY_S: i64 = 24 * 3600;
/// An expiry is a warning from this long before, and then an alarm.
const WARNING_S: i64 = 90 * DAY_S;
const ALARM_S: i64 = 30 * DAY_S;

/// A file with more certificates is a bundle of public CAs, of which some have always expired.
const MAX_PRIVATE_BUNDLE: usize = 8;

/// A validity period, in Unix seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Validity {
    pub(crate) from_s: i64,
    pub(crate) until_s: i64,
}

impl Validity {
    /// Returns the period of the first certificate: the leaf of a chain, or the first CA of a bundle.
    pub(crate) fn of(pem: &str) -> Option<Self> {
        let block = Pem::iter_from_buffer(pem.as_bytes()).next()?.ok()?;
        let validity = block.parse_x509().ok()?.validity().clone();
        Some(Self { from_s: validity.not_before.timestamp(), until_s: validity.not_after.timestamp() })
    }

    /// Returns the period that ends first in a chain, which needs all its certificates.
    pub(crate) fn of_chain(pem: &str) -> Option<Self> {
        by_holder(pem).into_values().min_by_key(|validity| validity.until_s)
    }

    /// Returns the periods that matter in a file of CAs, ordered by their ends.
    pub(crate) fn of_authorities(pem: &str) -> Vec<Self> {
        let mut periods = Vec::from_iter(by_holder(pem).into_values());
        periods.sort_by_key(|validity| validity.until_s);
        if periods.len() > MAX_PRIVATE_BUNDLE {
            return Vec::from_iter(periods.pop());
        }
        periods
    }

    /// Returns how urgent a renewal is, if it is due.
    ///
    /// Tools such as certbot renew a short-lived certificate when a third of its life is left. So one that
    /// lasts under a year gets its warning in the last quarter, and its alarm in the last twelfth.
    pub(crate) fn urgency(self, now_s: i64) -> Option<Severity> {
        let life_s = self.until_s.saturating_sub(self.from_s);
        let left_s = self.until_s.saturating_sub(now_s);
        if now_s < self.from_s || left_s < ALARM_S.min(life_s / 12) {
            Some(Severity::Alarm)
        } else {
            (left_s < WARNING_S.min(life_s / 4)).then_some(Severity::Warning)
        }
    }

    /// Whether it includes this time.
    pub(crate) const fn contains(self, now_s: i64) -> bool {
        self.from_s <= now_s && now_s < self.until_s
    }

    /// Completes a sentence that begins with the certificate.
    pub(crate) fn describe(self, now_s: i64) -> String {
        let end = time(self.until_s);
        match self.until_s.saturating_sub(now_s) {
            _ if now_s < self.from_s => format!("is not valid yet, before {}", time(self.from_s)),
            ..=0 => format!("has expired at {end}"),
            1..DAY_S => format!("expires within a day, at {end}"),
            left_s => format!("expires in {} days, at {end}", left_s / DAY_S),
        }
    }

    /// Like [`Validity::of`], for the contents of `path`.
    pub(crate) fn of_file(path: &Path, pem: &str) -> Result<Self, Error> {
        Self::of(pem).ok_or_else(|| {
            Error::Certificates(format!("{}: its first certificate cannot be parsed", path.display()))
        })
    }

    pub(crate) fn require_current(self, path: &Path) -> Result<(), Error> {
        let problem = match now_s() {
            now_s if now_s < self.from_s => format!("is not valid before {}", time(self.from_s)),
            now_s if now_s >= self.until_s => format!("expired at {}", time(self.until_s)),
            _ => return Ok(()),
        };
        Err(Error::Certificates(format!(
            "the certificate {} {problem}; replace it, or correct this host's clock",
            path.display()
        )))
    }
}

fn time(second: i64) -> jiff::Timestamp {
    jiff::Timestamp::from_second(second).unwrap_or_default()
}

/// Returns the periods of the certificates in a file, by their names and keys. Of a certificate and its
/// renewal, only the later one counts.
fn by_holder(pem: &str) -> BTreeMap<Vec<u8>, Validity> {
    let mut periods = BTreeMap::<_, Validity>::new();
    for block in Pem::iter_from_buffer(pem.as_bytes()).map_while(Result::ok) {
        let Ok(certificate) = block.parse_x509() else { continue };
        let period = certificate.validity();
        let period =
            Validity { from_s: period.not_before.timestamp(), until_s: period.not_after.timestamp() };
        let holder = [certificate.subject().as_raw(), certificate.public_key().raw].concat();
        let latest = periods.entry(holder).or_insert(period);
        if period.until_s > latest.until_s {
            *latest = period;
        }
    }
    periods
}

/// The period of the certificate that a member presents.
#[derive(Debug)]
pub(crate) struct ValidityInUse(Mutex<Validity>);

impl ValidityInUse {
    /// Takes the period of the certificate that the member starts with, and warns if it is not current.
    pub(crate) fn new(path: &Path, validity: Validity) -> Self {
        if let Err(error) = validity.require_current(path) {
            tracing::warn!("{error}");
        }
        Self(Mutex::new(validity))
    }

    /// Refuses a replacement that is not current. The certificate in use passes, so that its expiry does not
    /// block every reload.
    pub(crate) fn check_replacement(&self, path: &Path, new: Validity) -> Result<(), Error> {
        if new == *self.lock() { Ok(()) } else { new.require_current(path) }
    }

    pub(crate) fn set(&self, new: Validity) {
        *self.lock() = new;
    }

    fn lock(&self) -> MutexGuard<'_, Validity> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the wall-clock time in Unix seconds.
pub(crate) fn now_s() -> i64 {
    i64::try_from(OsWallClock.now_ms() / 1000).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_expiry_is_announced_in_time_but_not_before_a_short_certificates_usual_renewal() {
        let urgency = |life_days: i64, left_days: i64| {
            Validity { from_s: 0, until_s: life_days * DAY_S }.urgency((life_days - left_days) * DAY_S)
        };
        let (warning, alarm) = (Some(Severity::Warning), Some(Severity::Alarm));
        assert_eq!(
            [91, 89, 31, 29, -1, 826].map(|left| urgency(825, left)),
            [None, warning, warning, alarm, alarm, alarm]
        );
        assert_eq!([29, 22, 7].map(|left| urgency(90, left)), [None, warning, alarm]);
    }

    #[test]
    fn a_renewed_ca_replaces_its_former_certificate_and_public_bundles_count_by_their_last() {
        use std::time::Duration;

        let ca = |days: u64| {
            certificates::CertificateAuthority::with_validity("a", 0, Duration::from_hours(24 * days))
                .unwrap()
        };
        let ends =
            |pem: &str| Vec::from_iter(Validity::of_authorities(pem).iter().map(|one| one.until_s / DAY_S));
        let old = ca(1);
        let renewed = old.extended(0, Duration::from_hours(24 * 5)).unwrap().unwrap();
        assert_eq!(ends(&[&old, &renewed, &ca(3)].map(|one| one.certificate_pem()).concat()), [3, 5]);
        assert_eq!(ends(&String::from_iter((1..=9).map(|days| ca(days).certificate_pem().to_owned()))), [9]);
    }

    #[test]
    fn only_a_current_certificate_replaces_another() {
        let around_now = |from_s, until_s| Validity { from_s: now_s() + from_s, until_s: now_s() + until_s };
        let path = Path::new("a.pem");
        let expired = around_now(-200, -100);
        let current = around_now(-200, 100);
        let in_use = ValidityInUse::new(path, expired);
        in_use.check_replacement(path, expired).unwrap();
        in_use.check_replacement(path, current).unwrap();
        in_use.set(current);
        assert!(
            in_use.check_replacement(path, expired).unwrap_err().to_string().contains("a.pem expired at")
        );
        assert!(
            in_use
                .check_replacement(path, around_now(100, 200))
                .unwrap_err()
                .to_string()
                .contains("a.pem is not valid before")
        );
    }
}
