//! The command line.
//!
//! `server` runs a member. `status`, `events`, `member`, `ownership`, `operation`, `secrets`, `upgrade`,
//! `snapshot` and `debug` call a running member: locally through the socket in its data directory (see
//! [`control`]), as the member's user or root; remotely as a cloud administrator, with `clouds.yaml`
//! or the `OS_*` variables. `doctor`, `pki`, `policy`, `recover`, `completion`, `man`, `config` and
//! `secrets store` need no running member. The commands of [`jeroboam_client`] call the public REST API.
//!
//! Every command takes `--json`. A failure prints one line, `jeroboam: …`, on standard error and sets the
//! exit status ([`crate::Error::exit_code`]).

mod adopt;
mod backup;
mod configuration;
mod debug;
mod doctor;
mod events;
#[cfg(feature = "faults")]
mod fault;
mod import;
mod lost_key;
mod man;
mod member;
mod member_flags;
mod operation;
mod ownership;
mod pki;
mod policy;
mod recover;
// The build with fault points has a further command.
#[cfg(all(test, not(feature = "faults")))]
mod reference;
mod secrets;
mod server;
mod setup;
mod snapshot;
mod status;
mod upgrade;

use std::{ffi::OsString, io::Write as _, path::PathBuf};

use clap::{Args, CommandFactory as _, Parser, Subcommand};
use jeroboam_client::{
    Selection, commands, completion, credential, dev_servers, environment, hint, login, output::Group,
};
use openstack_client::Profile;

use crate::{
    Error,
    base::config::{Layers, Sources},
    server::control,
};

const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (", env!("JEROBOAM_BUILD_COMMIT"), ")");

/// Container clusters as a service, compatible with the OpenStack Magnum API.
#[derive(Parser, derive_more::Debug)]
#[command(name = "jeroboam", version = VERSION, propagate_version = true, max_term_width = 110)]
// Flags may hold secrets.
#[debug("Cli(..)")]
struct Cli {
    #[command(flatten)]
    common: Common,
    #[command(subcommand)]
    command: Command,
}

/// Flags shared by all commands.
#[derive(Args)]
struct Common {
    /// The configuration file [default: /etc/jeroboam/jeroboam.toml, if it exists]
    #[arg(long, short, global = true, env = "JEROBOAM_CONFIG", value_name = "FILE")]
    config: Option<PathBuf>,
    /// Set a configuration key, for example --set raft.heartbeat=100ms. Write a list with commas, or as JSON
    /// if an item contains a comma
    #[arg(long = "set", global = true, value_name = "KEY=VALUE")]
    set: Vec<String>,
    /// The member's data directory (member.data_dir)
    #[arg(long, short, global = true, value_name = "DIR")]
    data_dir: Option<String>,
    /// Connect through this cloud in clouds.yaml. OS_CLOUD or the OS_* variables of an openrc file do the
    /// same, unless --data-dir, JEROBOAM__MEMBER__DATA_DIR, --config or --set selects a local member
    #[arg(long, global = true, value_name = "NAME", conflicts_with = "data_dir")]
    os_cloud: Option<String>,
    /// The cloud's region, instead of OS_REGION_NAME
    #[arg(long, global = true, value_name = "REGION")]
    os_region_name: Option<String>,
}

#[derive(Subcommand)]
enum Command {
    /// Run a member
    Server(Box<server::Server>),
    #[command(flatten)]
    Tenant(Box<commands::Command>),
    Setup(Box<setup::Setup>),
    /// Check this member's configuration and cloud services, and suggest fixes
    Doctor(doctor::Doctor),
    /// Show the members, the leader, and the clusters with their owners
    Status(status::Status),
    /// Show a cluster's event history
    Events(events::Events),
    /// List, add, promote, demote, replace, remove or drain members
    Member(Group<member::Member>),
    /// Show cluster ownership and planned moves; rebalance, or pin clusters to members
    Ownership(Group<ownership::Ownership>),
    /// List, show, retry, cancel or supersede operations; resolve stuck ones
    Operation(Group<operation::Operation>),
    /// Create the peer CA and member certificates
    Pki(Group<pki::Pki>),
    /// Show, rotate or store the keys that encrypt cluster secrets
    Secrets(Group<secrets::Secrets>),
    /// List, print or test the access policy (needs no running member)
    Policy(Group<policy::Policy>),
    /// Show the progress of a rolling upgrade, or finalize it
    Upgrade(Group<upgrade::Upgrade>),
    /// Take a snapshot of the state and compact the Raft log
    Snapshot(snapshot::Snapshot),
    /// Save, verify or restore a backup of the whole state
    Backup(backup::Backup),
    /// Recover from permanent quorum loss, using one member's data directory (offline)
    Recover(recover::Recover),
    /// Import templates, quotas or the configuration from Magnum
    Import(Group<import::Import>),
    /// Take over Magnum's running clusters, or hand them back
    Adopt(Group<adopt::Adopt>),
    Credential(credential::Credential),
    /// Print a completion script for a shell
    Completion(completion::Completion),
    /// Write man pages into a directory
    Man(man::Man),
    /// Collect Guru Meditation Reports and metrics for a bug report
    Debug(Group<debug::Diagnose>),
    /// Show the effective configuration or all defaults, or make a running member reload it
    Config(Group<configuration::Configuration>),
    /// Inject faults into this test build
    #[cfg(feature = "faults")]
    Fault(Group<fault::Fault>),
}

impl Command {
    fn needs_running_member(&self) -> bool {
        match self {
            Self::Secrets(secrets) => !matches!(secrets.command, secrets::Secrets::Store { .. }),
            Self::Backup(backup) => backup.needs_running_member(),
            Self::Import(import) => import.command.needs_running_member(),
            Self::Status(_)
            | Self::Adopt(_)
            | Self::Setup(_)
            | Self::Tenant(_)
            | Self::Credential(_)
            | Self::Debug(_)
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

/// Runs a command line, and ends the process without running C++'s static destructors. They destroy RocksDB's
/// global locks, and a storage thread that is still closing a database would then abort the process.
pub fn main(arguments: impl IntoIterator<Item = OsString>) -> ! {
    let status = exit_status(arguments);
    // As at a normal exit, a closed output is no error.
    let _closed = std::io::stdout().flush();
    signal_hook::low_level::exit(status.into())
}

fn exit_status(arguments: impl IntoIterator<Item = OsString>) -> u8 {
    let arguments = Vec::from_iter(arguments);
    let cli = match Cli::try_parse_from(&arguments).map_err(|error| hint::explain(error, &arguments)) {
        Ok(cli) => cli,
        Err(error) => {
            // If the output is closed, there is nowhere to report that.
            let _closed = error.print();
            return u8::try_from(error.exit_code()).unwrap_or(2);
        }
    };
    match run(&cli) {
        Ok(code) => code,
        Err(error) => {
            let may_be_mistyped = error.exit_code() == 2 && cli.common.data_dir.is_some();
            match hint::detach(&arguments) {
                Some(hint) if may_be_mistyped => jeroboam_client::note!("jeroboam: {error}; {hint}"),
                _ => jeroboam_client::note!("jeroboam: {error}"),
            }
            error.exit_code()
        }
    }
}

fn run(cli: &Cli) -> Result<u8, Error> {
    let common = &cli.common;
    if common.os_cloud.is_some() && !cli.command.needs_running_member() {
        return Err(crate::base::config::Error(
            "this command runs only locally; remove --os-cloud".to_owned(),
        )
        .into());
    }
    match &cli.command {
        Command::Server(server) => server.run(common),
        Command::Tenant(tenant) => return Ok(tenant.run(common)?),
        Command::Setup(setup) => return setup.run(common),
        Command::Doctor(doctor) => doctor.run(common),
        Command::Status(status) => status.run(common),
        Command::Events(events) => events.run(common),
        Command::Member(Group { command, output }) => command.run(common, *output),
        Command::Ownership(Group { command, output }) => command.run(common, *output),
        Command::Operation(Group { command, output }) => command.run(common, *output),
        Command::Pki(Group { command, output }) => command.run(*output),
        Command::Secrets(Group { command, output }) => command.run(common, *output),
        Command::Policy(Group { command, output }) => command.run(common, *output),
        Command::Upgrade(Group { command, output }) => command.run(common, *output),
        Command::Snapshot(snapshot) => snapshot.run(common),
        Command::Credential(credential) => Ok(credential.run(common)?),
        Command::Import(Group { command, output }) => return command.run(common, *output),
        Command::Adopt(Group { command, output }) => return command.run(common, *output),
        Command::Backup(backup) => backup.run(common),
        Command::Recover(recover) => recover.run(common),
        Command::Completion(completion) => Ok(completion.run::<Common>(Cli::command())?),
        Command::Debug(Group { command, output }) => command.run(common, *output),
        Command::Man(man) => man.run(),
        Command::Config(Group { command, output }) => command.run(common, *output),
        #[cfg(feature = "faults")]
        Command::Fault(Group { command, output }) => command.run(common, *output),
    }
    .map(|()| 0)
}

impl Selection for Common {
    fn region_name(&self) -> Option<&str> {
        self.os_region_name.as_deref()
    }

    fn cloud_name(&self) -> Option<&str> {
        self.os_cloud.as_deref()
    }

    fn has_configuration(&self) -> bool {
        // JEROBOAM_CONFIG is set for a whole shell, not for this command.
        self.config != std::env::var_os("JEROBOAM_CONFIG").map(PathBuf::from) || !self.set.is_empty()
    }

    fn has_member_flags(&self) -> bool {
        self.data_dir.is_some() || !self.set.is_empty()
    }

    fn data_dir(&self) -> Result<Option<PathBuf>, jeroboam_client::Error> {
        if !self.selects_local_member() {
            return Ok(None);
        }
        let directory = self.directory().map_err(|error| jeroboam_client::Error::Usage(error.to_string()))?;
        Ok(Some(directory))
    }
}

impl Common {
    /// Collects the configuration sources, including the command's own `flags`.
    fn sources(&self, flags: Vec<(&str, String, &str)>) -> Result<Sources, Error> {
        let fallback = || Some(PathBuf::from("/etc/jeroboam/jeroboam.toml")).filter(|path| path.exists());
        let mut all = Vec::new();
        for pair in &self.set {
            let Some((key, value)) = pair.split_once('=') else {
                return Err(crate::base::config::Error(format!("--set {pair}: must be KEY=VALUE")).into());
            };
            all.push((key.trim().to_owned(), value.to_owned(), "--set".to_owned()));
        }
        if let Some(directory) = &self.data_dir {
            all.push(("member.data_dir".to_owned(), directory.clone(), "--data-dir".to_owned()));
        }
        all.extend(flags.into_iter().map(|(key, value, flag)| (key.to_owned(), value, flag.to_owned())));
        Ok(Sources {
            file: self.config.clone().or_else(fallback),
            environment: environment().collect(),
            flags: all,
        })
    }

    /// Returns the data directory without validating the rest of the configuration.
    fn directory(&self) -> Result<PathBuf, Error> {
        Ok(Layers::load(&self.sources(Vec::new())?)?.data_dir()?)
    }

    /// Returns the data directory of the member to call. On a host without a member, it is that of the user's
    /// development server.
    fn running_directory(&self) -> Result<PathBuf, Error> {
        let directory = self.directory()?;
        // A development server must not stand in for a member that is down, least of all in a backup.
        if self.selects_local_member()
            || self.sources(Vec::new())?.file.is_some()
            || !matches!(directory.try_exists(), Ok(false))
        {
            return Ok(directory);
        }
        match dev_servers::running().as_slice() {
            [] => Ok(directory),
            [server] => Ok(server.data_dir.clone()),
            servers => {
                let all =
                    Vec::from_iter(servers.iter().map(|server| server.data_dir.to_string_lossy())).join(", ");
                Err(crate::base::config::Error(format!(
                    "several development servers are running; select one with --data-dir: {all}"
                ))
                .into())
            }
        }
    }

    fn selects_local_member(&self) -> bool {
        let directory =
            self.data_dir.is_some() || environment().any(|(name, _)| name == "JEROBOAM__MEMBER__DATA_DIR");
        self.os_cloud.is_none() && (directory || self.config.is_some() || !self.set.is_empty())
    }

    /// Returns the cloud to connect through, or `None` for the local member.
    fn cloud(&self) -> Result<Option<Profile>, Error> {
        if self.selects_local_member() {
            return Ok(None);
        }
        Ok(Profile::find(self.os_cloud.as_deref(), &login::variables(self))?)
    }

    /// Sends a request to a running member.
    fn call<A: serde::de::DeserializeOwned>(&self, request: &control::Request) -> Result<A, Error> {
        match self.cloud()? {
            Some(profile) => control::call_cloud(&profile, request),
            None => control::call(&self.running_directory()?, request),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_well_formed() {
        Cli::command().debug_assert();
    }

    #[test]
    fn every_command_and_flag_has_help() {
        fn check(command: &clap::Command, path: &str) {
            assert!(command.get_about().is_some(), "{path} has no help");
            for argument in command
                .get_arguments()
                .filter(|argument| !matches!(argument.get_id().as_str(), "help" | "version"))
            {
                assert!(argument.get_help().is_some(), "{path} {} has no help", argument.get_id());
            }
            for inner in command.get_subcommands().filter(|inner| inner.get_name() != "help") {
                check(inner, &format!("{path} {}", inner.get_name()));
            }
        }
        check(&Cli::command(), "jeroboam");
    }

    #[test]
    fn every_command_has_json() {
        fn without_json(command: &clap::Command, path: &str) -> Vec<String> {
            let inner = command.get_subcommands().filter(|inner| inner.get_name() != "help");
            let mut found: Vec<_> = inner
                .flat_map(|inner| without_json(inner, &format!("{path} {}", inner.get_name())))
                .collect();
            if !command.has_subcommands()
                && command.get_arguments().all(|argument| argument.get_long() != Some("json"))
            {
                found.push(path.to_owned());
            }
            found
        }
        // Building copies a group's flags to its commands. The root has no --json, so each command or group
        // has to declare and read it.
        let mut root = Cli::command();
        root.build();
        assert!(root.get_arguments().all(|argument| argument.get_long() != Some("json")));
        assert_eq!(without_json(&root, "jeroboam"), [] as [&str; 0]);
    }

    #[test]
    fn flags_become_keys_with_their_own_name_as_origin() {
        let cli = Cli::try_parse_from(["jeroboam", "server", "-d", "/tmp/x", "--set", "raft.heartbeat=40ms"])
            .unwrap();
        let sources = cli.common.sources(vec![("api.listen", "a:1".into(), "--listen")]).unwrap();
        let flags: Vec<_> = sources
            .flags
            .iter()
            .map(|(key, value, flag)| (key.as_str(), value.as_str(), flag.as_str()))
            .collect();
        assert_eq!(
            flags,
            [
                ("raft.heartbeat", "40ms", "--set"),
                ("member.data_dir", "/tmp/x", "--data-dir"),
                ("api.listen", "a:1", "--listen")
            ]
        );
        let odd = Cli::try_parse_from(["jeroboam", "--set", "raft.heartbeat", "status"]).unwrap();
        assert_eq!(
            odd.common.sources(vec![]).unwrap_err().to_string(),
            "--set raft.heartbeat: must be KEY=VALUE"
        );
    }

    #[test]
    fn wrong_use_is_status_two() {
        for arguments in
            [vec!["jeroboam"], vec!["jeroboam", "member", "promote", "three"], vec!["jeroboam", "nonsense"]]
        {
            let error = Cli::try_parse_from(&arguments).unwrap_err();
            assert_eq!(error.exit_code(), 2, "{arguments:?}");
        }
    }
}
