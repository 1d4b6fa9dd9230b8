//! On-disk format versions.
//!
//! A build reads every listed version and writes [`Format::NEWEST`], so a second version must be gated on the
//! cluster version, or it prevents rollback. An unlisted version was written by a newer program and is
//! rejected. Versions are never reused or removed.

use crate::error::Error;

/// A version of the data directory's layout: identity file, pointer file, names of directories, families and
/// keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u32)]
pub enum Format {
    /// 2026-11-20: the first. Log and state in RocksDB databases of their own (families `default` and
    /// `rows`), identity file with checksum, `CURRENT_STATE` pointer, snapshots as RocksDB 11 table files
    /// with a listing.
    First = 1,
}

impl Format {
    /// The version that this build writes.
    pub const NEWEST: Self = Self::First;

    /// Returns the number stored on disk.
    pub fn number(self) -> u32 {
        match self {
            Self::First => 1,
        }
    }

    /// Parses a version number. `what` names the data in the error.
    pub(crate) fn check(number: u32, what: &str) -> Result<Self, Error> {
        match number {
            1 => Ok(Self::First),
            0 => Err(Error::corrupt(what, "format 0 does not exist")),
            found => Err(Error::Newer { what: what.into(), found, newest: Self::NEWEST.number() }),
        }
    }
}
