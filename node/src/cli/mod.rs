//! The command line.
//!
//! `server` runs a member. `status`, `events`, `member`, `ownership`, `operation`, `secrets`, `upgrade` and `snapshot` call a running
//! member: locally through the socket in its data directory (see [`crate::control`]), as the member's user or root; remotely as a cloud
//! administrator, with `clouds.yaml` or the `OS_*` variables. `doctor`, `pki`, `policy`, `recover`, `completion`, `man`, `config` and
//! `secrets store` need no running member.
//!
//! A failure prints one line, `jeroboam: …`, on standard error and sets the exit status ([`crate::Error::exit_code`]).

mod completion;
mod configuration;
mod doctor;
mod events;
#[cfg(feature = "faults")]
mod fault;
mod man;
mod member;
mod operation;
mod ownership;
mod pki;
mod policy;
mod recover;
mod secrets;
mod server;
mod snapshot;
mod status;
mod table;
mod upgrade;

use std::{ffi::OsString, path::PathBuf, process::ExitCode};

use clap::{Args, Parser, Subcommand};
use openstack::Profile;

use crate::{
    Error,
    config::{Layers, Sources},
    control,
};

const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (", env!("JEROBOAM_BUILD_COMMIT"), ")");

/// Container clusters as a service, compatible with the OpenStack Magnum API.
#[derive(Parser)]
#[command(name = "jeroboam", version = VERSION, propagate_version = true, max_term_width = 110)]
struct Cli {
    #[command(flatten)]
    common: Common,
    #[command(subcommand)]
    command: Command,
}

/// Flags may hold secrets.
impl std::fmt::Debug for Cli {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Cli").finish_non_exhaustive()
    }
}

/// Flags shared by all commands.
#[derive(Args)]
struct Common {
    /// The configuration file [default: /etc/jeroboam/jeroboam.toml, if it exists]
    #[arg(long, short, global = true, env = "JEROBOAM_CONFIG", value_name = "FILE")]
    config: Option<PathBuf>,
    /// Set a configuration key, for example --set raft.heartbeat=100ms. Write a list with commas, or as JSON if an item contains a comma
    #[arg(long = "set", global = true, value_name = "KEY=VALUE")]
    set: Vec<String>,
    /// The member's data directory (member.data_dir)
    #[arg(long, short, global = true, value_name = "DIR")]
    data_dir: Option<String>,
    /// Connect through this cloud in clouds.yaml, as an administrator. OS_CLOUD or the OS_* variables of an openrc file do the same, unless
    /// --data-dir, JEROBOAM__MEMBER__DATA_DIR, --config or --set selects a local member
    #[arg(long, global = true, value_name = "NAME", conflicts_with = "data_dir")]
    os_cloud: Option<String>,
}

#[derive(Subcommand)]
enum Command {
    /// Run a member
    Server(Box<server::Server>),
    /// Check this member's configuration and cloud services, and suggest fixes
    Doctor(doctor::Doctor),
    /// Show the members, the leader, and the clusters with their owners
    Status(status::Status),
    /// Show a cluster's event history
    Events(events::Events),
    /// List, add, promote, demote, replace, remove or drain members
    #[command(subcommand)]
    Member(member::Member),
    /// Show cluster ownership and planned moves; rebalance, or pin clusters to members
    #[command(subcommand)]
    Ownership(ownership::Ownership),
    /// List, show, retry, cancel or supersede operations; resolve stuck ones
    #[command(subcommand)]
    Operation(operation::Operation),
    /// Create the peer CA and member certificates
    #[command(subcommand)]
    Pki(pki::Pki),
    /// Show, rotate or store the keys that encrypt cluster secrets
    #[command(subcommand)]
    Secrets(secrets::Secrets),
    /// List, print or test the access policy (needs no running member)
    #[command(subcommand)]
    Policy(policy::Policy),
    /// Show the progress of a rolling upgrade, or finalize it
    #[command(subcommand)]
    Upgrade(upgrade::Upgrade),
    /// Take a snapshot of the state and compact the Raft log
    Snapshot(snapshot::Snapshot),
    /// Recover from permanent quorum loss, using one member's data directory (offline)
    Recover(recover::Recover),
    /// Print a completion script for a shell
    Completion(completion::Completion),
    /// Write man pages into a directory
    Man(man::Man),
    /// Show the effective configuration, or all keys with their defaults
    #[command(subcommand)]
    Config(configuration::Configuration),
    /// Inject faults into this test build
    #[cfg(feature = "faults")]
    #[command(subcommand)]
    Fault(fault::Fault),
}

impl Command {
    fn needs_running_member(&self) -> bool {
        match self {
            Self::Secrets(secrets) => !matches!(secrets, secrets::Secrets::Store { .. }),
            Self::Status(_)
            | Self::Events(_)
            | Self::Member(_)
            | Self::Ownership(_)
            | Self::Operation(_)
            | Self::Upgrade(_)
            | Self::Snapshot(_) => true,
            _ => false,
        }
    }
}

/// Parses the arguments, runs the command and returns the exit status.
pub fn main(arguments: impl IntoIterator<Item = OsString>) -> ExitCode {
    let cli = match Cli::try_parse_from(arguments) {
        Ok(cli) => cli,
        Err(error) => {
            // If the output is closed, there is nowhere to report that.
            let _closed = error.print();
            return ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(2));
        }
    };
    match run(&cli) {
        Ok(code) => code,
        Err(error) => {
            eprintln!("jeroboam: {error}");
            error.exit_code()
        }
    }
}

fn run(cli: &Cli) -> Result<ExitCode, Error> {
    let common = &cli.common;
    if common.os_cloud.is_some() && !cli.command.needs_running_member() {
        return Err(crate::config::Error("this command runs only locally; remove --os-cloud".to_owned()).into());
    }
    match &cli.command {
        Command::Server(server) => server.run(common),
        Command::Doctor(doctor) => doctor.run(common),
        Command::Status(status) => status.run(common),
        Command::Events(events) => events.run(common),
        Command::Member(member) => member.run(common),
        Command::Ownership(ownership) => ownership.run(common),
        Command::Operation(operation) => operation.run(common),
        Command::Pki(pki) => pki.run(),
        Command::Secrets(secrets) => secrets.run(common),
        Command::Policy(policy) => policy.run(common),
        Command::Upgrade(upgrade) => upgrade.run(common),
        Command::Snapshot(snapshot) => snapshot.run(common),
        Command::Recover(recover) => recover.run(common),
        Command::Completion(completion) => completion.run(),
        Command::Man(man) => man.run(),
        Command::Config(configuration) => configuration.run(common),
        #[cfg(feature = "faults")]
        Command::Fault(fault) => fault.run(common),
    }
    .map(|()| ExitCode::SUCCESS)
}

impl Common {
    /// Collects the configuration sources, including the command's own `flags`.
    fn sources(&self, flags: Vec<(&str, String, &str)>) -> Result<Sources, Error> {
        let fallback = || Some(PathBuf::from("/etc/jeroboam/jeroboam.toml")).filter(|path| path.exists());
        let mut all = Vec::new();
        for pair in &self.set {
            let Some((key, value)) = pair.split_once('=') else {
                return Err(crate::config::Error(format!("--set {pair}: must be KEY=VALUE")).into());
            };
            all.push((key.trim().to_owned(), value.to_owned(), "--set".to_owned()));
        }
        if let Some(directory) = &self.data_dir {
            all.push(("member.data_dir".to_owned(), directory.clone(), "--data-dir".to_owned()));
        }
        all.extend(flags.into_iter().map(|(key, value, flag)| (key.to_owned(), value, flag.to_owned())));
        Ok(Sources { file: self.config.clone().or_else(fallback), environment: environment().collect(), flags: all })
    }

    /// Returns the data directory without validating the rest of the configuration.
    fn directory(&self) -> Result<PathBuf, Error> {
        Ok(Layers::load(&self.sources(Vec::new())?)?.data_dir()?)
    }

    /// Returns the cloud to connect through, or `None` for the local member.
    fn cloud(&self) -> Result<Option<Profile>, Error> {
        let directory = self.data_dir.is_some() || environment().any(|(name, _)| name == "JEROBOAM__MEMBER__DATA_DIR");
        let here = directory || self.config.is_some() || !self.set.is_empty();
        if here && self.os_cloud.is_none() {
            return Ok(None);
        }
        Ok(Profile::find(self.os_cloud.as_deref(), &environment().collect())?)
    }

    /// Sends a request to a running member.
    fn call<A: serde::de::DeserializeOwned>(&self, request: &control::Request) -> Result<A, Error> {
        match self.cloud()? {
            Some(profile) => control::call_cloud(&profile, request),
            None => control::call(&self.directory()?, request),
        }
    }
}

/// Returns the environment, skipping variables that are not Unicode; none of those is ours.
fn environment() -> impl Iterator<Item = (String, String)> {
    std::env::vars_os().filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn the_command_line_is_well_formed() {
        Cli::command().debug_assert();
    }

    #[test]
    fn every_command_and_flag_has_help() {
        fn check(command: &clap::Command, path: &str) {
            assert!(command.get_about().is_some(), "{path} has no help");
            for argument in command.get_arguments().filter(|argument| !matches!(argument.get_id().as_str(), "help" | "version")) {
                assert!(argument.get_help().is_some(), "{path} {} has no help", argument.get_id());
            }
            for inner in command.get_subcommands().filter(|inner| inner.get_name() != "help") {
                check(inner, &format!("{path} {}", inner.get_name()));
            }
        }
        check(&Cli::command(), "jeroboam");
    }

    #[test]
    fn flags_become_keys_with_their_own_name_as_origin() {
        let cli = Cli::try_parse_from(["jeroboam", "server", "-d", "/tmp/x", "--set", "raft.heartbeat=40ms"]).unwrap();
        let sources = cli.common.sources(vec![("api.listen", "a:1".into(), "--listen")]).unwrap();
        let flags: Vec<_> = sources.flags.iter().map(|(key, value, flag)| (key.as_str(), value.as_str(), flag.as_str())).collect();
        assert_eq!(
            flags,
            [("raft.heartbeat", "40ms", "--set"), ("member.data_dir", "/tmp/x", "--data-dir"), ("api.listen", "a:1", "--listen")]
        );
        let odd = Cli::try_parse_from(["jeroboam", "--set", "raft.heartbeat", "status"]).unwrap();
        assert_eq!(odd.common.sources(vec![]).unwrap_err().to_string(), "--set raft.heartbeat: must be KEY=VALUE");
    }

    #[test]
    fn wrong_use_is_status_two() {
        for arguments in [vec!["jeroboam"], vec!["jeroboam", "member", "promote", "three"], vec!["jeroboam", "nonsense"]] {
            let error = Cli::try_parse_from(&arguments).unwrap_err();
            assert_eq!(error.exit_code(), 2, "{arguments:?}");
        }
    }
}
