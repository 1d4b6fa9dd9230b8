//! The validity period of a certificate file.
//!
//! A start only warns about a certificate outside its period: the clock may be the wrong part, and a running
//! member recovers by itself when either is corrected. A reload has something to lose, so it keeps the
//! certificate in use.

use std::{
    path::Path,
    sync::{Mutex, MutexGuard, PoisonError},
};

use raft::platform::{OsWallClock, WallClock as _};
use x509_parser::pem::Pem;

use crate::Error;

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

    /// Like [`Validity::of`], for the contents of `path`.
    pub(crate) fn of_file(path: &Path, pem: &str) -> Result<Self, Error> {
        Self::of(pem).ok_or_else(|| {
            Error::Certificates(format!("{}: its first certificate cannot be parsed", path.display()))
        })
    }

    pub(crate) fn require_current(self, path: &Path) -> Result<(), Error> {
        let time = |second| jiff::Timestamp::from_second(second).unwrap_or_default();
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
pub(super) fn now_s() -> i64 {
    i64::try_from(OsWallClock.now_ms() / 1000).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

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
