//! A Raft group of real `jeroboam` processes, with their files in one directory.
//!
//! ```text
//! tokens.toml   pki/member-1/   member-1/   member-1.log
//! ```
//!
//! Members use mutual TLS and free ports on loopback unless their settings say otherwise. A group whose
//! addresses are fixed can be opened again on the same directory, with another binary too.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use serde::Deserialize;
use serde_json::{Value, json};

pub use crate::member::{Member, Settings};
use crate::{Cli, Error, Wait, member::Config, process::Program};

/// The limit of every command and wait. It is generous, because none of them measures speed.
const LIMIT: Duration = Duration::from_secs(120);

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
    pub fn new(token: &str, project: &str, user: &str, role: &str) -> Self {
        Self {
            token: token.to_owned(),
            project: project.to_owned(),
            user: user.to_owned(),
            role: role.to_owned(),
        }
    }

    /// Returns the entry for a token file.
    pub fn toml(&self) -> String {
        // A JSON string is a TOML string too.
        let [token, project, user, role] =
            [&self.token, &self.project, &self.user, &self.role].map(|text| json!(text));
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
        let config = self.config.clone().map_or_else(|| self.write("empty.toml", ""), Ok)?;
        let mut common = Settings::new();
        if !self.tokens.is_empty() {
            let file = self.write("tokens.toml", &self.tokens.iter().map(Token::toml).collect::<String>())?;
            common.insert("api.tokens".to_owned(), file.display().to_string());
        }
        common.extend(self.settings.clone());
        let client = reqwest::Client::builder()
            .no_proxy()
            .timeout(Duration::from_secs(5))
            .pool_max_idle_per_host(0)
            .build();
        let client =
            client.map_err(|error| Error::Setup(format!("failed to build the HTTP client: {error}")))?;
        let mut members = Vec::new();
        for (number, own) in (1..).zip(&self.members) {
            members.push(
                self.member(number, &config, common.clone().into_iter().chain(own.clone()).collect()).await?,
            );
        }
        Ok(Group { members, client })
    }

    fn write(&self, name: &str, text: &str) -> Result<PathBuf, Error> {
        let path = self.directory.join(name);
        fs::write(&path, text).map_err(Error::file("write", &path))?;
        Ok(path)
    }

    async fn member(&self, number: u64, config: &Path, mut settings: Settings) -> Result<Member, Error> {
        let name = format!("member-{number}");
        let data =
            settings.remove("member.data_dir").map_or_else(|| self.directory.join(&name), PathBuf::from);
        let mut member = Member::new(&name, &self.binary, data, self.directory.join(format!("{name}.log")))?;
        member.address = settings.remove("api.listen").unwrap_or(member.address);
        member.peer = settings.remove("peer.listen").unwrap_or(member.peer);
        if settings.remove("peer.insecure").is_none_or(|insecure| insecure != "true") {
            let cli = Cli::new(&self.binary).with("--config", config);
            let pki = self.directory.join("pki");
            if !pki.exists() {
                cli.create_ca(&pki, LIMIT).await?;
            }
            if !member.tls.insert(pki.join(&name)).exists() {
                cli.certify(&pki, number, None, LIMIT).await?;
            }
        }
        settings.entry("member.name".to_owned()).or_insert(name);
        settings.entry("log.format".to_owned()).or_insert_with(|| "human".to_owned());
        Ok(Member { settings, config: Config::FlagsOver(config.to_owned()), ..member })
    }
}

/// Members with numbers from 1. Dropping the group kills those that it has started.
#[derive(Debug)]
pub struct Group {
    members: Vec<Member>,
    client: reqwest::Client,
}

impl Group {
    /// Begins the description of a group without members.
    pub fn builder(binary: &Path, directory: &Path) -> Builder {
        Builder { binary: binary.to_owned(), directory: directory.to_owned(), ..Builder::default() }
    }

    /// Returns all members, running or not.
    pub fn members(&self) -> &[Member] {
        &self.members
    }

    /// Returns a member.
    pub fn member(&self, number: usize) -> Result<&Member, Error> {
        self.members.get(number.wrapping_sub(1)).ok_or_else(|| unknown(number))
    }

    fn member_mut(&mut self, number: usize) -> Result<&mut Member, Error> {
        self.members.get_mut(number.wrapping_sub(1)).ok_or_else(|| unknown(number))
    }

    /// Returns a member's process.
    pub fn program(&mut self, number: usize) -> Result<&mut Program, Error> {
        Ok(&mut self.member_mut(number)?.program)
    }

    /// Starts every member that does not run, and waits until all are ready and new ones vote.
    pub async fn start(&mut self) -> Result<(), Error> {
        let has_data =
            |number: &usize| self.member(*number).is_ok_and(|member| member.data.join("IDENTITY").exists());
        let (old, new): (Vec<_>, Vec<_>) = (1..=self.members.len()).partition(has_data);
        // All at once, because one alone has no quorum.
        for &number in &old {
            if !responds(&self.client, &self.member(number)?.address, "/livez").await {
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

    /// Starts a member for the first time, and waits until it is ready. Member 1 bootstraps the group, and
    /// the others join through it.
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
        let flags: Vec<_> = further.iter().map(|(key, value)| format!("--set={key}={value}")).collect();
        self.member_mut(number)?.spawn(&flags.iter().map(String::as_str).collect::<Vec<_>>())
    }

    /// Waits until a member is ready. Fails at once if its process exits.
    pub async fn ready(&mut self, number: usize) -> Result<(), Error> {
        let client = self.client.clone();
        let member = self.member_mut(number)?;
        let address = member.address.clone();
        let what = format!("member {number} to be ready; its log is {}", member.program.log().display());
        member
            .until(&what, Wait::every_ms(25, LIMIT), async || responds(&client, &address, "/readyz").await)
            .await
    }

    async fn voting(&self) -> Result<(), Error> {
        let all_vote = async || {
            let status: Value =
                serde_json::from_str(&self.command(1, &["status", "--json"]).await.unwrap_or_default())
                    .unwrap_or_default();
            Ok(status["members"]
                .as_array()
                .into_iter()
                .flatten()
                .filter(|member| member["voter"] == true)
                .count()
                == self.members.len())
        };
        Wait::every_ms(100, LIMIT).until("all members to vote", all_vote).await
    }

    /// Runs a command of the CLI against a member, and returns its output.
    pub async fn command(&self, number: usize, arguments: &[&str]) -> Result<String, Error> {
        self.member(number)?.cli().run(arguments, LIMIT).await
    }

    /// Stops the running members with SIGTERM. Fails unless each exits with status 0.
    pub async fn stop(&mut self) -> Result<(), Error> {
        let programs = self.members.iter_mut().map(|member| &mut member.program);
        let mut running: Vec<_> =
            programs.filter_map(|program| program.is_running().then_some(program)).collect();
        running.iter_mut().try_for_each(|program| program.ask_to_stop())?;
        for program in running {
            let status = program.wait(LIMIT).await?;
            if !status.success() {
                return Err(program.ended(status));
            }
        }
        Ok(())
    }
}

async fn responds(client: &reqwest::Client, address: &str, path: &str) -> bool {
    client
        .get(format!("http://{address}{path}"))
        .send()
        .await
        .is_ok_and(|response| response.status().is_success())
}

fn unknown(number: usize) -> Error {
    Error::Setup(format!("there is no member {number}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::process::free_port;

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
