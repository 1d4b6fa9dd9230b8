//! A Raft group of real `jeroboam` processes on this machine.
//!
//! The test kit starts the processes. This module decides their configuration and hosts, and changes the
//! membership. The rest of the crate refers to members by name. Each member has a directory:
//!
//! ```text
//! <run>/tokens.toml   <run>/pki/member-1/   <run>/n1/{config.toml, token, data/}   <run>/n1.log
//! ```
//!
//! The data directories can instead be on a separate disk that simulates power loss.
//!
//! Members communicate over mutual TLS, as in production. The first member has ID 1, and
//! `jeroboam member add` assigns the others.

mod config;
mod console;
mod rebuild;

use std::{
    collections::{BTreeMap, VecDeque},
    fs,
    net::Ipv4Addr,
    ops::{Deref, DerefMut},
    path::{Path, PathBuf},
    time::Duration,
};

pub use config::Certificate;
pub(crate) use config::Entry;
pub use console::{Console, StatusText};
use itertools::Itertools;
use serde_json::Value;
use testkit::{Cli, group::Token, member::Config};

use crate::{
    Error, Wait, files,
    process::{output, run},
    rest::{
        Endpoint, Roster,
        admin::{self, Ownership, Status},
    },
};

/// The static token of the harness: an administrator of its own project.
pub(crate) const TOKEN: &str = "chaos-admin-token";
/// The static tokens of two ordinary users, each also the name of its project.
pub(crate) const TENANT_TOKENS: [&str; 2] = ["tenant-a", "tenant-b"];
/// The peer port of a member that has a host to itself.
pub(crate) const PEER_PORT: u16 = 9512;
/// Time limit for a command.
const COMMAND: Duration = Duration::from_secs(30);
/// Time limit for `doctor`, which queries a whole cloud.
const DOCTOR: Duration = Duration::from_secs(120);
/// Time limit for a member to serve, and to become a voter.
const START: Duration = Duration::from_secs(60);
/// Time limit for a member to stop.
const STOP: Duration = Duration::from_secs(30);
/// The poll interval, in milliseconds.
const POLL_MS: u64 = 20;

/// The settings of a Raft group.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// The product's binary.
    pub binary: PathBuf,
    /// The run's directory.
    pub directory: PathBuf,
    /// Voters at the beginning.
    pub size: usize,
    /// Keys of the product's configuration that differ from its defaults, `raft.keep_entries` → `1000`.
    pub tuning: BTreeMap<String, String>,
    /// A separate parent for the data directories.
    pub data: Option<PathBuf>,
    /// An administrator's token, where `tuning` names a Keystone; otherwise a fixed one from a file of
    /// tokens.
    pub token: Option<String>,
    /// The hosts of the next members, in order. A member without one listens on loopback.
    pub placements: VecDeque<Placement>,
}

/// A host for one member.
#[derive(Clone, Debug)]
pub struct Placement {
    /// The host's address.
    pub address: Ipv4Addr,
    /// The ports of the REST API and for peers.
    pub ports: [u16; 2],
    /// The command prefix that executes a program on the host.
    pub launcher: Vec<String>,
    /// Additional environment variables of the member.
    pub environment: Vec<(String, String)>,
    /// The member's data directory.
    pub data: PathBuf,
}

/// One of the test kit's members, with its client and its identity.
#[derive(Debug)]
pub struct Member {
    process: testkit::Member,
    /// The member's REST endpoint.
    pub endpoint: Endpoint,
    /// The number the product knows it by; never used again.
    pub number: u64,
    directory: PathBuf,
    /// The certificate that was issued for this member.
    pub certificate: Certificate,
}

/// A way in for one new member.
#[derive(Debug)]
pub struct JoinTicket {
    number: u64,
    token: Option<String>,
}

/// Whether a new member shall vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Joins {
    /// As soon as it has caught up.
    AsVoter,
    /// Not until it is promoted.
    AsLearner,
}

/// The members of one run, in order of creation.
#[derive(Debug)]
pub struct Cluster {
    settings: Settings,
    members: Vec<Member>,
    roster: Roster,
    complaints: Vec<String>,
    /// The Raft group's ID, once a recovery or a restore has changed it.
    group: Option<String>,
}

impl Cluster {
    /// Creates the directories and certificates, starts the first member, joins the others and waits until
    /// all serve.
    pub async fn start(settings: Settings) -> Result<Self, Error> {
        let mut cluster = Self {
            settings,
            members: Vec::new(),
            roster: Roster::default(),
            complaints: Vec::new(),
            group: None,
        };
        cluster.prepare().await?;
        for _ in 0..cluster.settings.size {
            cluster.add(Joins::AsVoter).await?;
        }
        Ok(cluster)
    }

    async fn prepare(&self) -> Result<(), Error> {
        let directory = &self.settings.directory;
        fs::create_dir_all(directory).map_err(Error::file("create", directory))?;
        if self.settings.token.is_none() {
            let entry = |token, project, role| Token::new(token, project, project, role).toml();
            let tenants = TENANT_TOKENS.map(|token| entry(token, token, "member")).concat();
            files::write(&self.tokens(), &(entry(TOKEN, "chaos", "admin") + &tenants))?;
        }
        self.cli().create_ca(&self.pki(), COMMAND).await
    }

    /// Returns the clients' view of the members, which follows membership changes.
    pub fn roster(&self) -> Roster {
        self.roster.clone()
    }

    /// Returns an administrator's token.
    pub fn token(&self) -> &str {
        self.settings.token.as_deref().unwrap_or(TOKEN)
    }

    /// Uses another binary for commands and for members that are added from now on.
    pub fn use_binary(&mut self, binary: &Path) {
        binary.clone_into(&mut self.settings.binary);
    }

    /// Names of all members, running or not.
    pub fn names(&self) -> Vec<String> {
        self.members.iter().map(|one| one.endpoint.name.to_string()).collect()
    }

    /// Returns a member by name.
    pub fn member(&mut self, name: &str) -> Result<&mut Member, Error> {
        (self.members.iter_mut())
            .find(|one| &*one.endpoint.name == name)
            .ok_or_else(|| Error::Setup(format!("unknown member {name}")))
    }

    fn find(&self, name: &str) -> Result<&Member, Error> {
        self.members
            .iter()
            .find(|one| &*one.endpoint.name == name)
            .ok_or_else(|| Error::Setup(format!("unknown member {name}")))
    }

    /// Returns all members.
    pub fn members(&mut self) -> &mut [Member] {
        &mut self.members
    }

    /// Creates and starts a member, waits until it serves (and votes, if it should), and returns its name.
    pub async fn add(&mut self, joins: Joins) -> Result<String, Error> {
        let ticket = if self.members.is_empty() {
            JoinTicket { number: 1, token: None }
        } else {
            self.invite().await?
        };
        self.admit(ticket, joins).await
    }

    /// Like [`Self::add`], with a ticket from [`Self::invite`].
    pub async fn admit(&mut self, ticket: JoinTicket, joins: Joins) -> Result<String, Error> {
        let first = ticket.token.is_none();
        let tls = self.certify(ticket.number).await?;
        let name = self.enroll(
            ticket.number,
            tls,
            &ticket.token.map_or(Entry::Bootstrap, |token| Entry::Token(token, joins)),
        )?;
        self.restart(&name).await?;
        if !first && joins == Joins::AsVoter {
            self.voting(&name, START).await?;
        }
        Ok(name)
    }

    /// Configures a member on the next host, in place of any with its number, and returns its name. Does not
    /// start it.
    pub(crate) fn enroll(&mut self, number: u64, tls: PathBuf, entry: &Entry) -> Result<String, Error> {
        let name = format!("n{number}");
        let mut member = self.make(&name, number)?;
        member.use_certificate(tls)?;
        self.configure(&member, entry)?;
        self.members.retain(|one| one.number != number);
        self.members.push(member);
        self.publish();
        Ok(name)
    }

    /// Supplies the host for a member that will be added.
    pub fn place_next(&mut self, placement: Placement) {
        self.settings.placements.push_back(placement);
    }

    fn make(&mut self, name: &str, number: u64) -> Result<Member, Error> {
        let directory = self.settings.directory.join(name);
        fs::create_dir_all(&directory).map_err(Error::file("create", &directory))?;
        let data = self.settings.data.as_ref().map_or_else(|| directory.join("data"), |disk| disk.join(name));
        let mut process = testkit::Member::new(
            name,
            &self.settings.binary,
            data,
            self.settings.directory.join(format!("{name}.log")),
        )?;
        process.config = Config::File(directory.join("config.toml"));
        process.tls = Some(self.pki().join(format!("member-{number}")));
        // The panic's location is enough. Symbolizing a backtrace of the large binary takes a member seconds.
        let mut environment =
            [vec![("RUST_BACKTRACE".to_owned(), "0".to_owned())], self.variables()].concat();
        if let Some(host) = self.settings.placements.pop_front() {
            [process.address, process.peer] = host.ports.map(|port| format!("{}:{port}", host.address));
            process.data = host.data;
            process.program.set_launcher(host.launcher);
            environment.extend(host.environment);
        }
        environment.iter().for_each(|(name, value)| process.program.set_environment(name, Some(value)));
        let endpoint = Endpoint::new(name, &format!("http://{}", process.address), self.token())?;
        Ok(Member { process, endpoint, number, directory, certificate: Certificate::default() })
    }

    /// Returns the tuning as environment variables.
    fn variables(&self) -> Vec<(String, String)> {
        self.settings
            .tuning
            .iter()
            .filter(|(_, value)| !is_list(value))
            .map(|(key, value)| (variable(key), value.clone()))
            .collect()
    }

    /// Gets the ID and join token for a new member from the CLI.
    pub async fn invite(&mut self) -> Result<JoinTicket, Error> {
        let out = self.admin(&["member", "add"]).await?;
        let number =
            out.split("number ").nth(1).and_then(|rest| rest.split(|one: char| !one.is_ascii_digit()).next());
        let number = number.and_then(|number| number.parse().ok());
        let token = out.split_once("--token ").and_then(|(_, rest)| rest.split_whitespace().next());
        match (number, token) {
            (Some(number), Some(token)) => Ok(JoinTicket { number, token: Some(token.to_owned()) }),
            _ => Err(Error::Program {
                program: "jeroboam member add".to_owned(),
                reason: format!("no member ID or token in the output: {out}"),
            }),
        }
    }

    /// Issues a member's certificate, and returns its directory.
    async fn certify(&self, number: u64) -> Result<PathBuf, Error> {
        self.cli().certify(&self.pki(), number, self.group.as_deref(), COMMAND).await
    }

    fn publish(&self) {
        self.roster.set(self.members.iter().map(|one| one.endpoint.clone()).collect());
    }

    fn tokens(&self) -> PathBuf {
        self.settings.directory.join("tokens.toml")
    }

    fn pki(&self) -> PathBuf {
        self.settings.directory.join("pki")
    }

    fn cli(&self) -> Cli {
        Cli::new(&self.settings.binary)
    }

    /// Runs a CLI command through the data directory of the first member for which it succeeds.
    async fn admin(&mut self, arguments: &[&str]) -> Result<String, Error> {
        let mut last = Error::Setup("no member is running".to_owned());
        let console = self.console();
        for member in self.members.iter_mut().filter_map(Member::running) {
            match console.tell(&member.endpoint.name, arguments).await {
                Ok(out) => return Ok(out),
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    /// Fetches the status of all responding members concurrently.
    pub async fn statuses(&self) -> Vec<Status> {
        let asked = self.members.iter().map(|one| admin::status(&one.endpoint));
        futures::future::join_all(asked).await.into_iter().flatten().collect()
    }

    /// Returns the highest applied index of any member.
    pub async fn applied(&self) -> u64 {
        self.statuses().await.iter().map(|one| one.applied).max().unwrap_or(0)
    }

    /// Waits for a leader and returns the name of the one with the highest term.
    pub async fn leader(&self, limit: Duration) -> Result<String, Error> {
        let leader = async || {
            Ok(self
                .statuses()
                .await
                .into_iter()
                .filter(|one| one.role == "leader")
                .max_by_key(|one| one.term))
        };
        Ok(Wait::every_ms(POLL_MS, limit).find("a leader", leader).await?.name)
    }

    /// Asks all members to take a snapshot and purge their logs. Returns how many did.
    pub async fn compact(&self) -> usize {
        let told = self.members.iter().map(|one| admin::compact(&one.endpoint));
        futures::future::join_all(told).await.into_iter().flatten().count()
    }

    /// Returns the ownership map of the first member that responds.
    pub async fn ownership(&self) -> Vec<Ownership> {
        self.roster.ask_any(|member| async move { admin::ownership(&member).await }).await.unwrap_or_default()
    }

    /// Returns the epochs of a member's clusters, by cluster.
    pub async fn owned_by(&self, number: u64) -> BTreeMap<String, u64> {
        self.ownership()
            .await
            .into_iter()
            .filter(|row| row.member == number)
            .map(|row| (row.cluster, row.epoch))
            .collect()
    }

    /// Returns the member that owns the most clusters for which `counts` holds, or `None` if none has an
    /// owner.
    pub async fn busiest_owner(&self, counts: impl Fn(&str) -> bool) -> Option<String> {
        let owned =
            self.ownership().await.into_iter().filter(|row| counts(&row.cluster)).counts_by(|row| row.member);
        owned
            .into_iter()
            .max_by_key(|(member, count)| (*count, *member))
            .and_then(|(member, _)| self.name_of(member))
    }

    /// Returns the name of the member with this ID.
    pub fn name_of(&self, number: u64) -> Option<String> {
        self.members.iter().find(|one| one.number == number).map(|one| one.endpoint.name.to_string())
    }

    /// Waits until a member responds and knows a leader. Fails at once if its process exits.
    pub async fn serving(&mut self, name: &str, limit: Duration) -> Result<(), Error> {
        let Member { process, endpoint, .. } = self.member(name)?;
        let mut last = String::new();
        let serves = async || {
            let status = admin::status(endpoint).await;
            last = status.as_ref().map_or_else(Error::to_string, |_| "it knows no leader".to_owned());
            status.is_ok_and(|status| status.leader.is_some())
        };
        match process.until("", Wait::every_ms(POLL_MS, limit), serves).await {
            Err(Error::Late { .. }) => Err(Error::late(
                format!(
                    "{name} to serve requests ({last}; its log ends with: {})",
                    process.program.last_line()
                ),
                limit,
            )),
            result => result,
        }
    }

    /// Waits until a member is a voter.
    async fn voting(&self, name: &str, limit: Duration) -> Result<(), Error> {
        let votes = async || {
            let statuses = self.statuses().await;
            let number = statuses.iter().find(|one| one.name == name).map(|one| one.member);
            Ok(number.is_some_and(|number| {
                statuses.iter().any(|one| one.role == "leader" && one.voters.contains(&number))
            }))
        };
        Wait::every_ms(POLL_MS, limit).until(&format!("{name} to become a voter"), votes).await
    }

    /// Waits until every member responds and has reached the highest applied index of the first poll.
    pub async fn settled(&self, limit: Duration) -> Result<(), Error> {
        let mut target = 0;
        let caught_up = async || {
            let statuses = self.statuses().await;
            target = target.max(statuses.iter().map(|one| one.applied).max().unwrap_or(0));
            Ok(statuses.len() == self.members.len()
                && statuses.iter().all(|one| one.applied >= target && one.leader.is_some()))
        };
        Wait::every_ms(POLL_MS, limit).until("all members to catch up", caught_up).await
    }

    /// Returns whether a member's process exits by itself within the limit.
    pub async fn exits(&mut self, name: &str, limit: Duration) -> Result<bool, Error> {
        let member = self.member(name)?;
        Wait::every_ms(POLL_MS, limit).holds(async || Ok(!member.program.is_running())).await
    }

    /// Restarts a stopped or killed member on its data directory.
    pub async fn restart(&mut self, name: &str) -> Result<(), Error> {
        self.member(name)?.spawn(&[])?;
        self.serving(name, START).await
    }

    /// Promotes a learner to voter.
    pub async fn promote(&mut self, name: &str) -> Result<(), Error> {
        self.on("promote", name).await?;
        self.voting(name, START).await
    }

    /// Takes a member out of the cluster, ends its process and forgets it.
    pub async fn remove(&mut self, name: &str) -> Result<(), Error> {
        self.on("remove", name).await?;
        self.forget(name).await
    }

    /// Ends a member's process and forgets it, without telling the others.
    pub(crate) async fn forget(&mut self, name: &str) -> Result<(), Error> {
        let member = self.member(name)?;
        if member.program.is_running() {
            // A removed member may already have exited.
            member.program.kill().await?;
        }
        self.members.retain(|one| &*one.endpoint.name != name);
        self.publish();
        Ok(())
    }

    /// Runs a CLI command against this member.
    pub async fn tell(&self, name: &str, arguments: &[&str]) -> Result<String, Error> {
        self.console().tell(&self.find(name)?.endpoint.name, arguments).await
    }

    /// Returns a way to run CLI commands without borrowing the cluster.
    pub fn console(&self) -> Console {
        Console { binary: self.settings.binary.clone(), directory: self.settings.directory.clone() }
    }

    /// Runs `doctor` with the first member's configuration and these overrides, and returns its findings.
    pub async fn doctor(&self, otherwise: &[(&str, &str)]) -> Result<Vec<Value>, Error> {
        let member = self.members.first().ok_or_else(|| Error::Setup("there are no members".to_owned()))?;
        let mut command = self.console().cli(&member.endpoint.name).command(&["doctor", "--json"]);
        command.envs(self.variables()).envs(otherwise.iter().map(|(key, value)| (variable(key), *value)));
        // Doctor exits non-zero whenever it finds a problem.
        let output = output(command, DOCTOR)
            .await
            .map_err(|_| Error::late("the output of jeroboam doctor", DOCTOR))?;
        serde_json::from_slice(&output.stdout).map_err(|error| Error::Program {
            program: "jeroboam doctor".to_owned(),
            reason: format!("{error}: {}", String::from_utf8_lossy(&output.stderr)),
        })
    }

    /// Hands the leadership to another member.
    pub async fn transfer(&mut self) -> Result<(), Error> {
        self.admin(&["member", "transfer-leader"]).await.map(drop)
    }

    async fn on(&mut self, verb: &str, name: &str) -> Result<(), Error> {
        let number = self.member(name)?.number.to_string();
        self.admin(&["member", verb, &number]).await.map(drop)
    }

    /// Asks the others to take a member's bays over, or ends that.
    pub async fn drain(&mut self, name: &str, draining: bool) -> Result<(), Error> {
        self.on(if draining { "drain" } else { "undrain" }, name).await
    }

    /// Asks for the bays to be spread as evenly as single moves can.
    pub async fn rebalance(&mut self) -> Result<(), Error> {
        self.admin(&["ownership", "rebalance"]).await.map(drop)
    }

    /// Kills a member and loses its disk; it comes back as a new member, by snapshot. Returns the new name.
    pub async fn wipe(&mut self, name: &str) -> Result<String, Error> {
        self.member(name)?.program.kill().await?;
        let directory = self.member(name)?.data.clone();
        fs::remove_dir_all(&directory).map_err(Error::file("wipe", &directory))?;
        self.remove(name).await?;
        self.add(Joins::AsVoter).await
    }

    /// Backs up a member's data directory by the documented procedure: while it is stopped.
    pub async fn back_up(&mut self, name: &str, to: &Path) -> Result<(), Error> {
        let member = self.member(name)?;
        member.program.stop(STOP).await?;
        let from = text(&member.data);
        run(Path::new("cp"), &["-a", &from, &text(to)], COMMAND).await?;
        self.restart(name).await
    }

    /// Gives all members another key for secrets while they run, and takes the former one away; both, as
    /// their files had them.
    pub async fn replace_key(&mut self) -> Result<[String; 2], Error> {
        let next = self.settings.directory.join("next.key");
        self.cli().run(&["pki", "key", &text(&next)], COMMAND).await?;
        let files: Vec<PathBuf> = self.members.iter().map(|one| one.tls_dir().join("secrets.key")).collect();
        let new = files::read(&next)?;
        let old = files.first().map_or_else(|| Ok(String::new()), |file| files::read(file))?;
        let write = |keys: &str| {
            files.iter().try_for_each(|file| fs::write(file, keys).map_err(Error::file("write", file)))
        };
        write(&format!("{new}{old}"))?;
        self.with_keys(2).await?;
        self.admin(&["secrets", "rotate"]).await?;
        write(&new)?;
        self.with_keys(1).await?;
        Ok([old, new])
    }

    /// Waits until all members have exactly `count` master keys.
    async fn with_keys(&mut self, count: usize) -> Result<(), Error> {
        let all = self.members.len();
        let everywhere = |key: &Value| {
            key.get("members").and_then(Value::as_array).is_some_and(|members| members.len() == all)
        };
        let loaded = async || {
            let shown: Value = serde_json::from_str(&self.admin(&["secrets", "status", "--json"]).await?)
                .unwrap_or_default();
            Ok(shown["keys"]
                .as_array()
                .is_some_and(|keys| keys.len() == count && keys.iter().all(everywhere)))
        };
        Wait::every_ms(POLL_MS, COMMAND)
            .until(&format!("all members to have {count} master keys"), loaded)
            .await
    }

    /// Records a violation that was found outside any history.
    pub fn complain(&mut self, words: String) {
        self.complaints.push(words);
    }

    /// Returns the total CPU time of all running members since each started.
    pub fn cpu(&self) -> Result<Duration, Error> {
        self.members.iter().map(|member| member.program.cpu()).sum()
    }

    /// Returns the CPU time spent on requests and the conductor, excluding Raft and storage.
    pub fn cpu_of_conducting(&self) -> Result<Duration, Error> {
        self.members.iter().map(|member| member.program.cpu_of_threads("rest")).sum()
    }

    /// Returns the recorded violations, unexpected exits, and panics in the logs of all current and former
    /// members.
    pub fn complaints(&mut self) -> Vec<String> {
        let mut all = self.complaints.clone();
        all.extend(self.members.iter_mut().filter_map(|one| {
            let status = one.program.unexpected_exit()?;
            Some(format!("{} exited unexpectedly: {status}", one.program.name()))
        }));
        let entries = fs::read_dir(&self.settings.directory).into_iter().flatten().flatten();
        for path in
            entries.map(|entry| entry.path()).filter(|path| path.extension().is_some_and(|end| end == "log"))
        {
            let log = fs::read(&path).unwrap_or_default();
            let log = String::from_utf8_lossy(&log);
            all.extend(
                log.lines()
                    .filter(|line| line.contains("panicked at"))
                    .map(|line| format!("{}: {line}", path.display())),
            );
        }
        all
    }

    /// Ends all members gracefully, each within its limit.
    pub async fn stop(mut self) -> Result<(), Error> {
        for member in self.members.iter_mut().filter_map(Member::running) {
            member.program.ask_to_stop()?;
        }
        for member in self.members.iter_mut().filter_map(Member::running) {
            member.program.wait(STOP).await?;
        }
        Ok(())
    }
}

impl Member {
    fn tls_dir(&self) -> PathBuf {
        self.tls.clone().unwrap_or_default()
    }

    fn running(&mut self) -> Option<&mut Self> {
        self.program.is_running().then_some(self)
    }
}

impl Deref for Member {
    type Target = testkit::Member;

    fn deref(&self) -> &Self::Target {
        &self.process
    }
}

impl DerefMut for Member {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.process
    }
}

/// Returns the environment variable for a config key.
fn variable(key: &str) -> String {
    format!("JEROBOAM__{}", key.to_uppercase().replace('.', "__"))
}

/// Returns whether a value is a TOML array. Arrays go into the file, because a variable would be split at
/// every comma.
fn is_list(value: &str) -> bool {
    value.starts_with('[')
}

fn text(path: &Path) -> String {
    path.display().to_string()
}
