//! The tenants' commands, and their client of the REST API. Both `jeroboam` and the small `jeroboam-client`
//! have them.
//!
//! This crate depends on no part of a member, so it builds without RocksDB.
#![deny(clippy::print_stderr, reason = "it panics if the reader has gone; use `note!`")]

/// Prints a line on standard error. If that is closed, as after `2>&1 | head`, the command still finishes its
/// work.
#[macro_export]
macro_rules! note {
    ($($format:tt)*) => { $crate::write_note(&(format!($($format)*) + "\n")) };
}

pub mod api;
pub mod commands;
pub mod completion;
pub mod credential;
pub mod dev_servers;
pub mod hint;
pub mod login;
pub mod output;
pub mod table;
mod terminal;

use std::path::{Path, PathBuf};

/// An error that ends a command.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The arguments or the login's settings are wrong.
    #[error("{0}")]
    Usage(String),
    /// The API cannot be reached.
    #[error("{0}")]
    Unreachable(String),
    /// The API has rejected the request.
    #[error("{0}")]
    Refused(String),
    /// A system call for this action or object has failed.
    #[error("{0}: {1}")]
    System(String, std::io::Error),
}

impl Error {
    fn system(subject: impl Into<String>) -> impl FnOnce(std::io::Error) -> Self {
        let subject = subject.into();
        |source| Self::System(subject, source)
    }

    /// The user has named a file that cannot be read. The message has its path and the cause.
    fn unreadable(error: input::Error) -> Self {
        Self::Usage(error.to_string())
    }

    /// Returns the exit status.
    pub fn exit_code(&self) -> u8 {
        if matches!(self, Self::Usage(_)) { 2 } else { 1 }
    }
}

/// A program's global flags, which select a cloud or a member on this host.
pub trait Selection {
    /// The value of `--os-cloud`.
    fn cloud_name(&self) -> Option<&str>;

    /// The value of `--os-region-name`.
    fn region_name(&self) -> Option<&str>;

    /// Whether there is a member's configuration, which a command ignores if it has a URL or a cloud's name.
    fn has_configuration(&self) -> bool {
        false
    }

    /// Whether there are flags that contradict `--url`.
    fn has_member_flags(&self) -> bool {
        false
    }

    /// The data directory of the selected member, if one is selected.
    fn data_dir(&self) -> Result<Option<PathBuf>, Error> {
        Ok(None)
    }
}

/// The name by which kubectl and shells call this program. The small one may be installed as `jeroboam` too.
fn program() -> &'static str {
    const SMALL: &str = "jeroboam-client";
    if std::env::args_os().next().is_some_and(|path| Path::new(&path).ends_with(SMALL)) {
        SMALL
    } else {
        "jeroboam"
    }
}

/// Like [`note!`], without ending the line.
pub fn write_note(text: &str) {
    let _closed = std::io::Write::write_all(&mut std::io::stderr(), text.as_bytes());
}

/// Parses the value of a flag.
pub fn parse_duration(text: &str) -> Result<std::time::Duration, String> {
    // As in Docker and kubectl, units can be combined.
    let combined = || text.parse::<jiff::SignedDuration>().ok()?.try_into().ok();
    input::duration(text)
        .or_else(combined)
        .ok_or_else(|| "must be a duration such as 90s, 30m or 1h30m".to_owned())
}

/// Returns the environment, skipping variables that are not Unicode; none of those is ours.
pub fn environment() -> impl Iterator<Item = (String, String)> {
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
}
