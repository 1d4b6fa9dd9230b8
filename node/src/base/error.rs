//! The errors that end the program, and their exit statuses.

/// An error that ends a command or the server.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The configuration is wrong.
    #[error("{0}")]
    Config(#[from] crate::base::config::Error),
    /// The data directory is in use, foreign, damaged or not writable, or it is empty and there is neither a
    /// bootstrap flag nor a token.
    #[error("{0}")]
    Directory(String),
    /// An address cannot be listened on.
    #[error("cannot listen on {address} ({key}): {reason}")]
    Address {
        /// The address.
        address: String,
        /// Its configuration key.
        key: &'static str,
        /// The cause.
        reason: String,
    },
    /// Joining or bootstrapping failed.
    #[error("{0}")]
    Membership(String),
    /// The member hit a fatal error.
    #[error("this member had to stop: {0}")]
    Fatal(String),
    /// Certificates cannot be read or created.
    #[error("{0}")]
    Certificates(String),
    /// The master keys cannot be fetched or created.
    #[error("{0}")]
    Keys(String),
    /// The queried member cannot be reached.
    #[error("{0}")]
    Unreachable(String),
    /// The queried member rejected the request.
    #[error("{0}")]
    Refused(String),
    /// A request through the cloud named by `--os-cloud` or the `OS_*` variables failed.
    #[error("{0} (connecting through Keystone; use --data-dir for a local member)")]
    Cloud(#[from] openstack_client::Error),
    /// A tenant's command, a call to the REST API, or the output failed.
    #[error(transparent)]
    Client(#[from] jeroboam_client::Error),
    /// This many `doctor` checks failed.
    #[error("{0} of the checks failed")]
    ChecksFailed(usize),
    /// The data directory cannot be used, because of this error.
    #[error("{}", one_line(.0))]
    Storage(#[source] anyhow::Error),
    /// Another failure, which is only shown.
    #[error("{}", one_line(.0))]
    Failed(#[source] anyhow::Error),
    /// A system call failed.
    #[error("{what}: {source}")]
    System {
        /// The failed action or its object.
        what: String,
        /// The cause.
        source: std::io::Error,
    },
}

impl Error {
    /// Returns a function that wraps an I/O error with its context.
    pub fn system(what: impl Into<String>) -> impl FnOnce(std::io::Error) -> Self {
        let what = what.into();
        move |source| Self::System { what, source }
    }

    /// Wraps an error of the data directory.
    pub(crate) fn storage(error: impl Into<anyhow::Error>) -> Self {
        Self::Storage(error.into())
    }

    /// Wraps an error that is only shown.
    pub(crate) fn failed(error: impl Into<anyhow::Error>) -> Self {
        Self::Failed(error.into())
    }

    /// Returns the exit status: 1 general failure, 2 configuration or usage, 3 data directory, 4 listen
    /// address, 5 fatal error.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Config(_) | Self::Cloud(openstack_client::Error::Settings(_)) => 2,
            Self::Client(error) => error.exit_code(),
            Self::Directory(_) | Self::Storage(_) => 3,
            Self::Address { .. } => 4,
            Self::Fatal(_) => 5,
            _ => 1,
        }
    }
}

/// Converts a bind failure into an error that names the configuration key.
pub(crate) fn address_error(address: &str, key: &'static str) -> impl FnOnce(std::io::Error) -> Error {
    let address = address.to_owned();
    move |error| {
        let reason = match error.kind() {
            std::io::ErrorKind::AddrInUse => "address already in use by another process".to_owned(),
            std::io::ErrorKind::AddrNotAvailable => "this host does not have that address".to_owned(),
            _ => error.to_string(),
        };
        Error::Address { address, key, reason }
    }
}

/// Returns an error and its causes as one line. Unlike `{:#}`, it does not repeat a cause that an error
/// has in its own message.
pub(crate) fn one_line(error: &anyhow::Error) -> String {
    let mut line = error.to_string();
    for cause in error.chain().skip(1) {
        let message = cause.to_string();
        if !line.contains(&message) {
            line = format!("{line}: {message}");
        }
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_cause_is_shown_once() {
        let system = Error::system("a.pem")(std::io::Error::other("no space"));
        let error = Error::failed(anyhow::Error::new(system).context("failed to save"));
        assert_eq!(error.to_string(), "failed to save: a.pem: no space");
        assert_eq!(error.exit_code(), 1);
        assert_eq!(Error::storage(std::io::Error::other("damaged")).exit_code(), 3);
    }
}
