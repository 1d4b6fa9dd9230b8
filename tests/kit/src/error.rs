//! The errors of the harness.
//!
//! An error makes the verdict *unknown*, except for [`Error::Late`] and [`Error::Ended`], which are liveness
//! violations of the product.

use std::path::PathBuf;

/// An error of the harness or its environment.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file of the harness could not be read or written.
    #[error("failed to {what} {}: {source}", path.display())]
    File {
        /// The attempted action, as a verb: "write", "open".
        what: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The underlying error.
        source: std::io::Error,
    },
    /// A program failed to start or exited with an error.
    #[error("{program}: {reason}")]
    Program {
        /// The program as it was called.
        program: String,
        /// The exit status and the end of the output.
        reason: String,
    },
    /// The product missed a time limit.
    #[error("timed out after {seconds} s waiting for {what}")]
    Late {
        /// The awaited condition, worded to follow "waiting for".
        what: String,
        /// The limit in seconds.
        seconds: u64,
    },
    /// A member exited without a signal from the harness.
    #[error("{member} exited unexpectedly with {status}: {last}")]
    Ended {
        /// The member.
        member: String,
        /// The exit status.
        status: String,
        /// The last line of its log.
        last: String,
    },
    /// A response of the product could not be parsed.
    #[error("failed to parse the response of {member} to {request}: {reason}")]
    Answer {
        /// The member that responded.
        member: String,
        /// The request.
        request: String,
        /// The parse error.
        reason: String,
    },
    /// A line of a history could not be read back.
    #[error("line {line} of {}: {reason}", path.display())]
    History {
        /// The file.
        path: PathBuf,
        /// The line, counted from 1.
        line: usize,
        /// The parse error.
        reason: String,
    },
    /// The campaign cannot be run here or with these arguments.
    #[error("{0}")]
    Setup(String),
}

impl Error {
    /// Wraps an I/O error with the file it concerns.
    pub fn file(what: &'static str, path: impl Into<PathBuf>) -> impl FnOnce(std::io::Error) -> Self {
        let path = path.into();
        move |source| Self::File { what, path, source }
    }

    /// Returns the error "timed out after `limit` waiting for `what`".
    pub fn late(what: impl Into<String>, limit: std::time::Duration) -> Self {
        Self::Late { what: what.into(), seconds: limit.as_secs() }
    }
}
