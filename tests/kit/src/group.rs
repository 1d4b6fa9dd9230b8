//! A Raft group of real `jeroboam` processes, with their files in one directory.
//!
//! ```text
//! tokens.toml   pki/member-1/   member-1/   member-1.log
//! ```
//!
//! Members use mutual TLS and free ports on loopback unless their settings say otherwise. A group whose addresses are fixed can be opened
//! again on the same directory, with another binary too.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::{
    Error,
    process::{Program, free_port, run},
};

/// The limit of every command and wait. It is generous, because none of them measures speed.
const LIMIT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// Configuration keys with their values, as `--set` takes them.
pub type Settings = BTreeMap<String, String>;

/// A static token.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Token {
    token: String,
    project: String,
    user: String,
    role: String,
}

impl Token {
    /// Creates the token of a user with one role.
    #[must_use]
    pub fn new(token: &str, project: &str, user: &str, role: &str) -> Self {
        Self { token: token.to_owned(), project: project.to_owned(), user: user.to_owned(), role: role.to_owned() }
    }

    /// A JSON string is a TOML string too.
    fn toml(&self) -> String {
        let [token, project, user, role] = [&self.token, &self.project, &self.user, &self.role].map(|text| json!(text));
        format!("[[token]]\ntoken = {token}\nproject_id = {project}\nuser_id = {user}\nroles = [{role}]\n")
    }
}

/// Describes a [`Group`].
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Builder {
    binary: PathBuf,
    directory: PathBuf,
    /// A configuration file, which the settings override.
    #[serde(default)]
    config: Option<PathBuf>,
    #[serde(default)]
    tokens: Vec<Token>,
    #[serde(default)]
    settings: Settings,
    /// Each member's own settings, which override those of all.
    members: Vec<Settings>,
}

impl Builder {
    /// Adds a static token.
    #[must_use]
    pub fn token(mut self, token: Token) -> Self {
        self.tokens.push(token);
        self
    }

    /// Sets a configuration key of all members.
    #[must_use]
    pub fn set(mut self, key: &str, value: &str) -> Self {
        self.settings.insert(key.to_owned(), value.to_owned());
        self
    }

    /// Adds a member whose API listens at this address, and whose peer port is one higher.
    #[must_use]
    pub fn member_at(mut self, host: &str, port: u16) -> Self {
        let addresses = [("api.listen", port), ("peer.listen", port + 1)];
        self.members.push(addresses.map(|(key, port)| (key.to_owned(), format!("{host}:{port}"))).into());
        self
    }

    /// Writes the tokens and the certificates that are missing. Starts nothing.
    pub async fn build(self) -> Result<Group, Error> {
        fs::create_dir_all(&self.directory).map_err(Error::file("create", &self.directory))?;
        // An empty file keeps the members from reading this machine's own configuration.
        let config = self.config.as_ref().map_or_else(|| self.write("empty.toml", ""), |config| Ok(config.display().to_string()))?;
        let mut common = Settings::new();
        if !self.tokens.is_empty() {
            common.insert("api.tokens".to_owned(), self.write("tokens.toml", &self.tokens.iter().map(Token::toml).collect::<String>())?);
        }
        common.extend(self.settings.clone());
        let client = reqwest::Client::builder().no_proxy().timeout(Duration::from_secs(5)).pool_max_idle_per_host(0).build();
        let client = client.map_err(|error| Error::Setup(format!("failed to build the HTTP client: {error}")))?;
        let mut members = Vec::new();
        for (number, own) in (1..).zip(&self.members) {
            members.push(self.member(number, &config, common.clone().into_iter().chain(own.clone()).collect()).await?);
        }
        Ok(Group { binary: self.binary, config, members, client })
    }

    fn path(&self, name: &str) -> String {
        self.directory.join(name).display().to_string()
    }

    fn write(&self, name: &str, text: &str) -> Result<String, Error> {
        let path = self.path(name);
        fs::write(&path, text).map_err(Error::file("write", &path))?;
        Ok(path)
    }

    async fn member(&self, number: usize, config: &str, mut settings: Settings) -> Result<Member, Error> {
        let name = format!("member-{number}");
        if settings.get("peer.insecure").is_none_or(|insecure| insecure != "true") {
            let (pki, tls) = (self.path("pki"), self.path(&format!("pki/{name}")));
            if !Path::new(&pki).exists() {
                run(&self.binary, &["pki", "init", "--dir", &pki, "--config", config], LIMIT).await?;
            }
            if !Path::new(&tls).exists() {
                run(&self.binary, &["pki", "member", &number.to_string(), "--dir", &pki, "--config", config], LIMIT).await?;
            }
            settings.insert("peer.tls_dir".to_owned(), tls);
        }
        let mut or = |key: &str, default: String| settings.entry(key.to_owned()).or_insert(default).clone();
        or("member.name", name.clone());
        or("log.format", "human".to_owned());
        or("peer.listen", format!("127.0.0.1:{}", free_port()?));
        let (address, data) = (or("api.listen", format!("127.0.0.1:{}", free_port()?)), or("member.data_dir", self.path(&name)));
        let program = Program::new(&name, &self.binary, Vec::new(), self.path(&format!("{name}.log")).into());
        Ok(Member { program, address, data, settings })
    }
}

/// One member of a [`Group`].
#[derive(Debug)]
pub struct Member {
    /// The process.
    pub program: Program,
    /// The REST API's `host:port`.
    pub address: String,
    /// The data directory.
    pub data: String,
    settings: Settings,
}

/// Members with numbers from 1. Dropping the group kills those that it has started.
#[derive(Debug)]
pub struct Group {
    binary: PathBuf,
    config: String,
    members: Vec<Member>,
    client: reqwest::Client,
}

impl Group {
    /// Begins the description of a group without members.
    #[must_use]
    pub fn builder(binary: &Path, directory: &Path) -> Builder {
        Builder { binary: binary.to_owned(), directory: directory.to_owned(), ..Builder::default() }
    }

    /// Returns all members, running or not.
    #[must_use]
    pub fn members(&self) -> &[Member] {
        &self.members
    }

    /// Returns a member.
    pub fn member(&self, number: usize) -> Result<&Member, Error> {
        self.members.get(number.wrapping_sub(1)).ok_or_else(|| unknown(number))
    }

    /// Returns a member's process.
    pub fn program(&mut self, number: usize) -> Result<&mut Program, Error> {
        Ok(&mut self.members.get_mut(number.wrapping_sub(1)).ok_or_else(|| unknown(number))?.program)
    }

    /// Starts every member that does not run, and waits until all are ready and new ones vote.
    pub async fn start(&mut self) -> Result<(), Error> {
        let has_data = |number: &usize| self.member(*number).is_ok_and(|member| Path::new(&member.data).join("IDENTITY").exists());
        let (old, new): (Vec<_>, Vec<_>) = (1..=self.members.len()).partition(has_data);
        // All at once, because one alone has no quorum.
        for &number in &old {
            if !self.responds(number, "/livez").await? {
                self.spawn(number, &Settings::new())?;
            }
        }
        for &number in &old {
            self.ready(number).await?;
        }
        for &number in &new {
            self.add(number).await?;
        }
        if new.iter().any(|number| *number > 1) { self.voting().await } else { Ok(()) }
    }

    /// Starts a member for the first time, and waits until it is ready. Member 1 bootstraps the group, and the others join through it.
    pub async fn add(&mut self, number: usize) -> Result<(), Error> {
        let (key, value) = match number {
            1 => ("cluster.bootstrap", "true".to_owned()),
            _ => ("cluster.token", self.command(1, &["member", "add", "--quiet"]).await?.trim().to_owned()),
        };
        self.spawn(number, &Settings::from([(key.to_owned(), value)]))?;
        self.ready(number).await
    }

    /// Starts a member's process, with further settings for this start only. Does not wait.
    pub fn spawn(&mut self, number: usize, further: &Settings) -> Result<(), Error> {
        let settings: Settings = self.member(number)?.settings.clone().into_iter().chain(further.clone()).collect();
        let flags = settings.iter().map(|(key, value)| format!("--set={key}={value}"));
        let arguments = ["server", "--config", &self.config].map(str::to_owned).into_iter().chain(flags).collect();
        let program = self.program(number)?;
        program.set_arguments(arguments);
        program.start()
    }

    /// Waits until a member is ready. Fails at once if its process exits.
    pub async fn ready(&mut self, number: usize) -> Result<(), Error> {
        let deadline = Instant::now() + LIMIT;
        loop {
            let ready = self.responds(number, "/readyz").await?;
            let program = self.program(number)?;
            if let Some(status) = program.unexpected_exit() {
                return Err(Error::Ended { member: program.name().to_string(), status: status.to_string(), last: program.last_line() });
            }
            if ready {
                return Ok(());
            }
            if Instant::now() > deadline {
                return Err(Error::late(format!("member {number} to be ready; its log is {}", program.log().display()), LIMIT));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn responds(&self, number: usize, path: &str) -> Result<bool, Error> {
        let response = self.client.get(format!("http://{}{path}", self.member(number)?.address)).send().await;
        Ok(response.is_ok_and(|response| response.status().is_success()))
    }

    async fn voting(&self) -> Result<(), Error> {
        let deadline = Instant::now() + LIMIT;
        while Instant::now() < deadline {
            let status: Value = serde_json::from_str(&self.command(1, &["status", "--json"]).await.unwrap_or_default()).unwrap_or_default();
            if status["members"].as_array().into_iter().flatten().filter(|member| member["voter"] == true).count() == self.members.len() {
                return Ok(());
            }
            sleep(4 * POLL_INTERVAL).await;
        }
        Err(Error::late("all members to vote", LIMIT))
    }

    /// Runs a command of the CLI against a member, and returns its output.
    pub async fn command(&self, number: usize, arguments: &[&str]) -> Result<String, Error> {
        run(&self.binary, &[arguments, &["--config", &self.config, "--data-dir", &self.member(number)?.data]].concat(), LIMIT).await
    }

    /// Stops the running members with SIGTERM. Fails unless each exits with status 0.
    pub async fn stop(&mut self) -> Result<(), Error> {
        let programs = self.members.iter_mut().map(|member| &mut member.program);
        let mut running: Vec<_> = programs.filter_map(|program| program.is_running().then_some(program)).collect();
        running.iter_mut().try_for_each(|program| program.ask_to_stop())?;
        for program in running {
            let status = program.wait(LIMIT).await?;
            if !status.success() {
                return Err(Error::Ended { member: program.name().to_string(), status: status.to_string(), last: program.last_line() });
            }
        }
        Ok(())
    }
}

fn unknown(number: usize) -> Error {
    Error::Setup(format!("there is no member {number}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_member_that_exits_is_reported_without_waiting_for_the_limit() {
        let directory = tempfile::tempdir().unwrap();
        let builder = Group::builder(Path::new("false"), directory.path()).set("peer.insecure", "true");
        let mut group = builder.member_at("127.0.0.1", free_port().unwrap()).build().await.unwrap();
        assert!(matches!(group.start().await, Err(Error::Ended { member, .. }) if member == "member-1"));
        assert!(group.member(0).is_err() && group.member(2).is_err());
    }

    #[test]
    fn a_description_with_an_unknown_field_is_refused() {
        let description = json!({"binary": "b", "directory": "d", "members": [{}], "setings": {}});
        assert!(serde_json::from_value::<Builder>(description).unwrap_err().to_string().contains("setings"));
    }
}
