//! One `jeroboam server` process, and the operator's commands against it. Every test starts its members with
//! [`Member`].

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
    time::Duration,
};

use crate::{
    Error, Wait,
    process::{Program, free_port, output, stdout},
};

/// Configuration keys with their values, as `--set` takes them.
pub type Settings = BTreeMap<String, String>;

/// The source of a member's configuration.
#[derive(Clone, Debug)]
pub enum Config {
    /// Flags alone.
    Flags,
    /// Flags, which override this file.
    FlagsOver(PathBuf),
    /// This file and the environment. The caller writes the member's addresses and directories into the file.
    File(PathBuf),
}

/// A member, running or not. Changes to its fields apply from the next [`Member::spawn`] on. Dropping it
/// kills the process.
#[derive(Debug)]
pub struct Member {
    /// The process, with its environment, signals and log. [`Program::start`] repeats the last command line.
    pub program: Program,
    /// The REST API's `host:port`.
    pub address: String,
    /// The `host:port` for the other members.
    pub peer: String,
    /// The data directory.
    pub data: PathBuf,
    /// The certificate directory. Without one, peer connections are not encrypted.
    pub tls: Option<PathBuf>,
    /// Further keys for the command line.
    pub settings: Settings,
    /// The source of the configuration.
    pub config: Config,
}

impl Member {
    /// Describes a member with free ports on loopback.
    pub fn new(name: &str, binary: &Path, data: PathBuf, log: PathBuf) -> Result<Self, Error> {
        let address = format!("127.0.0.1:{}", free_port()?);
        let peer = format!("127.0.0.1:{}", free_port()?);
        let program = Program::new(name, binary, Vec::new(), log);
        Ok(Self { program, address, peer, data, tls: None, settings: Settings::new(), config: Config::Flags })
    }

    /// Returns the CLI, directed at this member.
    pub fn cli(&self) -> Cli {
        let cli = Cli::new(self.program.binary());
        match &self.config {
            Config::Flags => cli.with("--data-dir", &self.data),
            Config::FlagsOver(file) => cli.with("--config", file).with("--data-dir", &self.data),
            Config::File(file) => cli.with("--config", file),
        }
    }

    /// Returns the server's arguments, followed by `flags`.
    pub fn arguments(&self, flags: &[&str]) -> Vec<String> {
        let mut arguments = [self.cli().options, vec!["server".to_owned()]].concat();
        if !matches!(self.config, Config::File(_)) {
            let security = self
                .tls
                .as_ref()
                .map_or_else(|| "--insecure".to_owned(), |tls| format!("--tls-dir={}", tls.display()));
            arguments.extend([
                format!("--listen={}", self.address),
                format!("--peer-listen={}", self.peer),
                security,
            ]);
        }
        arguments.extend(self.settings.iter().map(|(key, value)| format!("--set={key}={value}")));
        arguments.extend(flags.iter().map(|flag| (*flag).to_owned()));
        arguments
    }

    /// Starts the server with additional flags. Does not wait.
    pub fn spawn(&mut self, flags: &[&str]) -> Result<(), Error> {
        self.program.set_arguments(self.arguments(flags));
        self.program.start()
    }

    /// Waits for a condition. Fails at once if the process exits.
    pub async fn until(
        &mut self,
        what: &str,
        wait: Wait,
        mut condition: impl AsyncFnMut() -> bool,
    ) -> Result<(), Error> {
        wait.until(what, async || match self.program.unexpected_exit() {
            Some(status) => Err(self.program.ended(status)),
            None => Ok(condition().await),
        })
        .await
    }
}

/// Runs `jeroboam` commands with fixed global options.
#[derive(Clone, Debug)]
pub struct Cli {
    binary: PathBuf,
    options: Vec<String>,
}

impl Cli {
    /// Creates a CLI without options.
    pub fn new(binary: &Path) -> Self {
        Self { binary: binary.to_owned(), options: Vec::new() }
    }

    /// Adds a global option.
    #[must_use]
    pub fn with(mut self, option: &str, path: &Path) -> Self {
        self.options.extend([option.to_owned(), path.display().to_string()]);
        self
    }

    /// Prepares a command, for callers that change its environment.
    pub fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.binary);
        command.args(&self.options).args(arguments).stdin(Stdio::null());
        command
    }

    /// Runs a command and returns its standard output. Fails on a non-zero exit status.
    pub async fn run(&self, arguments: &[&str], limit: Duration) -> Result<String, Error> {
        stdout(self.command(arguments), limit).await
    }

    /// Runs a command, whatever its exit status.
    pub async fn output(&self, arguments: &[&str], limit: Duration) -> Result<Output, Error> {
        output(self.command(arguments), limit).await
    }

    /// Creates the peer CA in the directory `pki`.
    pub async fn create_ca(&self, pki: &Path, limit: Duration) -> Result<(), Error> {
        self.run(&["pki", "init", "--dir", &pki.display().to_string()], limit).await.map(drop)
    }

    /// Issues a member's certificate and returns its directory. `group` overrides the CA's Raft group ID.
    pub async fn certify(
        &self,
        pki: &Path,
        number: u64,
        group: Option<&str>,
        limit: Duration,
    ) -> Result<PathBuf, Error> {
        let number = number.to_string();
        let pki = pki.display().to_string();
        let mut arguments = vec!["pki", "member", &number, "--dir", &pki];
        arguments.extend(group.into_iter().flat_map(|group| ["--cluster", group]));
        Ok(self.run(&arguments, limit).await?.trim().into())
    }
}
