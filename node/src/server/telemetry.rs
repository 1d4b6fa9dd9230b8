//! Logging, as text or JSON. Logs go to standard error; standard output is for command results. [`otlp`]
//! exports traces.

pub(crate) mod otlp;

use std::io::IsTerminal as _;

use tracing_subscriber::{
    EnvFilter, Registry, fmt, layer::SubscriberExt as _, reload, util::SubscriberInitExt as _,
};

use crate::base::config::{Error, Format, Log};

/// Changes the log filter of the running process.
#[derive(Clone, Debug)]
pub(crate) struct LogFilter(reload::Handle<EnvFilter, Registry>);

impl LogFilter {
    /// Replaces the filter.
    ///
    /// # Errors
    /// Fails if the directives are invalid. The old filter then stays.
    pub(crate) fn set(&self, directives: &str) -> Result<(), Error> {
        self.0.reload(parse(directives)?).map_err(|error| Error(format!("log.filter: {error}")))
    }
}

fn parse(directives: &str) -> Result<EnvFilter, Error> {
    let current = Vec::from_iter(directives.split(',').map(with_current_target)).join(",");
    EnvFilter::try_new(current).map_err(|error| Error(format!("log.filter: {error}")))
}

/// The directories of the modules that releases up to 0.3.0 log as `node::MODULE`.
#[rustfmt::skip]
const DIRECTORIES: [(&str, &[&str]); 3] = [
    ("base", &["certificates", "reload"]),
    ("listeners", &["autoscaler", "connections", "serve"]),
    ("server", &[
        "backup", "barbican", "boot", "control", "diagnostics", "discovery", "encryption", "identity",
        "membership", "open_files", "registration", "run", "runtime", "shutdown", "signals", "systemd",
        "telemetry",
    ]),
];

/// Returns the first module of a directive's target.
fn first_module(directive: &str) -> &str {
    directive.split([':', '=', '[']).next().unwrap_or_default()
}

/// Translates the targets of releases in which all drivers were one crate, or this crate had no directories.
fn with_current_target(directive: &str) -> String {
    if let Some(rest) = directive.trim_start().strip_prefix("node::") {
        let moved = DIRECTORIES.iter().find(|(_, modules)| modules.contains(&first_module(rest)));
        return match moved {
            Some((directory, _)) => format!("node::{directory}::{rest}"),
            None => directive.to_owned(),
        };
    }
    let Some(rest) = directive.trim_start().strip_prefix("drivers::") else {
        return directive
            .strip_prefix("openstack::")
            .map_or_else(|| directive.to_owned(), |rest| format!("openstack_client::{rest}"));
    };
    match first_module(rest) {
        "native" => rest.replacen("native", "drivers_openstack", 1),
        "mesos" => rest.replacen("mesos", "drivers_marathon", 1),
        "attach" | "cloud" | "heat" | "local" => format!("drivers_{rest}"),
        "docker" | "kubernetes" | "swarm" => format!("drivers_engines::{rest}"),
        _ => format!("drivers_core::{rest}"),
    }
}

/// Starts logging for the whole process.
///
/// # Errors
/// Fails if the filter is invalid or logging has already started.
pub(crate) fn start(log: &Log) -> Result<LogFilter, Error> {
    let (filter, handle) = reload::Layer::new(parse(&log.filter)?);
    let registry = tracing_subscriber::registry().with(filter);
    let started = match log.format {
        Format::Human => {
            let colours = std::io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none();
            registry.with(fmt::layer().with_writer(std::io::stderr).with_ansi(colours)).try_init()
        }
        Format::Json => {
            registry.with(fmt::layer().json().flatten_event(true).with_writer(std::io::stderr)).try_init()
        }
    };
    started.map_err(|error| Error(format!("failed to start logging: {error}")))?;
    Ok(LogFilter(handle))
}

#[cfg(test)]
mod tests {
    #[test]
    fn released_targets_keep_their_meaning() {
        let given = [
            "drivers::native::join=debug",
            "drivers::swarm",
            "openstack::session=off",
            "drivers_openstack::join",
            "drivers=trace",
        ];
        let current = [
            "drivers_openstack::join=debug",
            "drivers_engines::swarm",
            "openstack_client::session=off",
            given[3],
            given[4],
        ];
        assert_eq!(given.map(super::with_current_target), current);
    }

    #[test]
    fn released_targets_of_this_crate_keep_their_meaning() {
        let translated = super::with_current_target;
        assert_eq!(translated("node::discovery::search=debug"), "node::server::discovery::search=debug");
        assert_eq!(translated("node::serve=off"), "node::listeners::serve=off");
        assert_eq!(translated("node::reload"), "node::base::reload");
        assert_eq!(translated("node::server::boot=warn"), "node::server::boot=warn");
        assert_eq!(translated("node=trace"), "node=trace");
    }
}
