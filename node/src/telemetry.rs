//! Logging, as text or JSON. Logs go to standard error; standard output is for command results.

use std::io::IsTerminal as _;

use tracing_subscriber::{EnvFilter, fmt, layer::SubscriberExt as _, util::SubscriberInitExt as _};

use crate::config::{Error, Format, Log};

/// Starts logging for the whole process.
///
/// # Errors
/// Fails if the filter is invalid or logging has already started.
pub(crate) fn start(log: &Log) -> Result<(), Error> {
    let filter = EnvFilter::try_new(&log.filter).map_err(|error| Error(format!("log.filter: {error}")))?;
    let registry = tracing_subscriber::registry().with(filter);
    let started = match log.format {
        Format::Human => {
            let colours = std::io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none();
            registry.with(fmt::layer().with_writer(std::io::stderr).with_ansi(colours)).try_init()
        }
        Format::Json => registry.with(fmt::layer().json().flatten_event(true).with_writer(std::io::stderr)).try_init(),
    };
    started.map_err(|error| Error(format!("failed to start logging: {error}")))
}
