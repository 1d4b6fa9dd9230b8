//! Storage errors.
//!
//! Errors are cheap to clone because a write failure is sticky: after a failed fsync the disk's content is
//! unknown, so every later write returns the same error and the member stops. Errors from opening a data
//! directory are read by operators, and name the directory, the problem and the remedy.

use std::sync::Arc;

/// A failed storage operation.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The operating system or the engine failed; sticky for writes.
    #[error("{what} failed: {reason}")]
    Io {
        /// The operation that failed.
        what: Arc<str>,
        /// The underlying error.
        reason: Arc<str>,
    },
    /// The disk is full; sticky for writes until the member restarts.
    #[error(
        "{what} failed: no space left on the data directory's device; free some space and restart the member"
    )]
    NoSpace {
        /// The operation that failed.
        what: Arc<str>,
    },
    /// Stored data failed an integrity check.
    #[error(
        "{what} is corrupt: {reason}; wipe this member's data directory and rejoin under a new member id"
    )]
    Corrupt {
        /// The affected rows or file.
        what: Arc<str>,
        /// The check that failed.
        reason: Arc<str>,
    },
    /// The engine was closed, or its disk crashed under it (simulation).
    #[error("the storage engine is closed")]
    Closed,
    /// The caller broke the log's continuity; nothing was written.
    #[error("log entry {got} cannot follow: the next index is {expected}")]
    OutOfOrder {
        /// The index that may be appended next.
        expected: u64,
        /// The index that was given.
        got: u64,
    },
    /// An entry in the middle of the log is missing.
    #[error(
        "the log has a hole: entry {missing} is missing; wipe this member's data directory and rejoin under \
         a new member id"
    )]
    Hole {
        /// First missing index.
        missing: u64,
    },
    /// The requested entries were purged; a snapshot covers them.
    #[error("log entries up to {upto} are purged")]
    Purged {
        /// The purge mark.
        upto: u64,
    },
    /// The operation would lose data or move the state backwards.
    #[error("refused: {0}")]
    Refused(Arc<str>),
    /// A snapshot's files do not match its listing, or it is older than the state.
    #[error("snapshot {name} cannot be used: {reason}")]
    Snapshot {
        /// The snapshot's name.
        name: Arc<str>,
        /// The problem with it.
        reason: Arc<str>,
    },
    /// A backup cannot be written, or is not complete and intact.
    #[error("{0}")]
    Backup(Arc<str>),
    /// Another process uses the data directory.
    #[error(
        "the data directory {directory} is in use by another process ({holder}); stop it first, or use \
         another directory"
    )]
    Locked {
        /// The directory.
        directory: Arc<str>,
        /// The holder, according to the lock file.
        holder: Arc<str>,
    },
    /// There is no member in the directory.
    #[error("the data directory {directory} holds no member yet; bootstrap or join a Raft group first")]
    Empty {
        /// The directory.
        directory: Arc<str>,
    },
    /// There already is a member in the directory.
    #[error(
        "the data directory {directory} already holds a member; use another directory or start that member"
    )]
    Occupied {
        /// The directory.
        directory: Arc<str>,
    },
    /// The directory belongs to another Raft group or member.
    #[error(
        "the data directory {directory} belongs to {found}, but {expected} was expected; check \
         member.data_dir, and after `jeroboam recover` install a certificate for the new ID"
    )]
    Foreign {
        /// The directory.
        directory: Arc<str>,
        /// The expected owner.
        expected: Arc<str>,
        /// The actual owner.
        found: Arc<str>,
    },
    /// The data was written by a newer version.
    #[error(
        "{what} has format {found}, this program reads up to {newest}; start the newer program that wrote it"
    )]
    Newer {
        /// The file or database.
        what: Arc<str>,
        /// The format found.
        found: u32,
        /// The newest format this build knows.
        newest: u32,
    },
    /// Parts of the directory are missing or inconsistent.
    #[error(
        "the data directory {directory} is damaged: {reason}; do not repair it by hand: wipe it and rejoin \
         under a new member id"
    )]
    Damaged {
        /// The directory.
        directory: Arc<str>,
        /// The damage that was found.
        reason: Arc<str>,
    },
    /// The member was permanently excluded from its Raft group.
    #[error(
        "the member in {directory} is fenced: {reason}; its data must not be used again, wipe the directory \
         to join under a new member id"
    )]
    Fenced {
        /// The directory.
        directory: Arc<str>,
        /// The reason recorded at that time.
        reason: Arc<str>,
    },
}

impl Error {
    /// Wraps an I/O error with the operation that failed.
    pub(crate) fn io(what: impl Into<Arc<str>>, error: &std::io::Error) -> Self {
        if error.kind() == std::io::ErrorKind::StorageFull {
            return Self::NoSpace { what: what.into() };
        }
        Self::Io { what: what.into(), reason: error.to_string().into() }
    }

    /// Creates an [`Error::Corrupt`].
    pub(crate) fn corrupt(what: impl Into<Arc<str>>, reason: impl Into<Arc<str>>) -> Self {
        Self::Corrupt { what: what.into(), reason: reason.into() }
    }

    /// Returns whether the member must stop because the store cannot be trusted. False for a caller's mistake
    /// or a lost race.
    pub fn is_fatal(&self) -> bool {
        !matches!(
            self,
            Self::Purged { .. }
                | Self::OutOfOrder { .. }
                | Self::Refused(_)
                | Self::Snapshot { .. }
                | Self::Backup(_)
        )
    }
}

impl From<Error> for model::Fault {
    fn from(error: Error) -> Self {
        Self::Store(error.to_string())
    }
}

impl From<Error> for std::io::Error {
    fn from(error: Error) -> Self {
        let kind = match &error {
            Error::NoSpace { .. } => std::io::ErrorKind::StorageFull,
            Error::Corrupt { .. } | Error::Hole { .. } | Error::Damaged { .. } => {
                std::io::ErrorKind::InvalidData
            }
            Error::Closed => std::io::ErrorKind::BrokenPipe,
            Error::Purged { .. } | Error::Empty { .. } => std::io::ErrorKind::NotFound,
            _ => std::io::ErrorKind::Other,
        };
        Self::new(kind, error)
    }
}
