//! Performs the actions. After an interruption the operator does only what the manual or the command's
//! message says.

use std::{path::Path, process::Command, time::Duration};

use serde_json::Value;
use testkit::Cli;
use tokio::time::Instant;

use super::{
    LIMIT,
    run::{Run, failure, require},
    step::{Action, Condition, Config, Host, Release},
};
use crate::{
    Error,
    cluster::{Entry, Joins},
    process::stdout,
    rest::admin,
};

/// The number that the manual gives for the first member after a restore.
const RESTORED: u64 = 1001;

impl Run<'_> {
    pub(super) async fn attempt(&mut self, action: Action, host: Host) -> Result<(), Error> {
        self.interrupter.involves_members = action.involves_members();
        match action {
            Action::Run(line) => self.remote(host, line).await.map(drop),
            Action::Local(line) => self.local(host, line).await.map(drop),
            Action::Pki(line, output) => self.pki(host, line, output).await,
            Action::Invite => self.invite(host).await,
            Action::Lead => self.lead(host).await,
            Action::Recover => self.new_group(host, "recover --yes --json").await,
            Action::Restore => self.restore(host).await,
            Action::Shell(script) => self.shell(host, script).await,
            Action::Configure(config) => self.configure(host, config),
            Action::Install(release) => self.install(host, release),
            Action::Start => {
                self.member(host)?.spawn(&[])?;
                self.applies_beyond(host, 0).await
            }
            Action::Replay => self.applies_beyond(host, self.clients.backlog_begins).await,
            Action::Stop => self.stop(&[self.name(host)]).await,
            Action::StopAll => self.stop(&self.harness.cluster.names()).await,
            Action::Abandon => self.harness.cluster.forget(&self.name(host)).await,
            Action::Await(condition) => self.observe(host, condition).await,
            Action::Clients(traffic) => self.clients.perform(&mut self.harness, traffic).await,
        }
    }

    fn expand(&mut self, host: Host, text: &str) -> String {
        let values = [
            ("{host}", format!("host{host}")),
            ("{member}", self.number(host).to_string()),
            ("{4}", self.number(4).to_string()),
            ("{peer}", self.member(host).map(|member| member.peer.clone()).unwrap_or_default()),
            ("{group}", self.group.as_ref().map(|group| format!("--cluster {group}")).unwrap_or_default()),
        ];
        values.iter().fold(text.to_owned(), |text, (name, value)| text.replace(name, value))
    }

    async fn command(&mut self, cli: Cli, host: Host, line: &str, changes: bool) -> Result<String, Error> {
        let mut command = cli.command(&self.expand(host, line).split_whitespace().collect::<Vec<_>>());
        command.current_dir(&self.harness.directory).envs(self.placement(host).environment);
        self.interruptible(changes, stdout(command, LIMIT)).await?
    }

    /// Draws a running member other than the host's, if there is one.
    fn other_cli(&mut self, host: Host) -> Result<Cli, Error> {
        let own = self.name(host);
        let mut others = self.running();
        others.retain(|name| *name != own);
        Ok(self.harness.cluster.member(self.harness.rng.pick(&others).unwrap_or(&own))?.cli())
    }

    async fn remote(&mut self, host: Host, line: &str) -> Result<String, Error> {
        let cli = self.other_cli(host)?;
        self.command(cli, host, line, true).await
    }

    async fn local(&mut self, host: Host, line: &str) -> Result<String, Error> {
        let cli = self.member(host)?.cli();
        self.command(cli, host, line, true).await
    }

    async fn query(&mut self, host: Host, line: &str) -> Result<Value, Error> {
        let cli = self.other_cli(host)?;
        parse(&self.command(cli, host, &format!("{line} --json"), false).await?)
    }

    async fn shell(&mut self, host: Host, script: &str) -> Result<(), Error> {
        let mut command = Command::new("sh");
        command.args(["-c", &self.expand(host, script)]).current_dir(&self.harness.directory);
        stdout(command, LIMIT).await.map(drop).map_err(|error| Error::Setup(error.to_string()))
    }

    async fn pki(&mut self, host: Host, line: &str, output: &str) -> Result<(), Error> {
        if self.harness.directory.clone().join(self.expand(host, output)).exists() {
            self.shell(host, &format!("rm -r {output}")).await?;
        }
        self.command(Cli::new(&self.campaign.options.binary), host, line, true).await.map(drop)
    }

    async fn invite(&mut self, host: Host) -> Result<(), Error> {
        if self.invited.is_none() {
            let invited = parse(&self.remote(host, "member add --json").await?)?;
            self.numbers.insert(host, invited["member"].as_u64().unwrap_or(0));
            self.invited = invited["token"].as_str().map(str::to_owned);
        }
        let members = self.query(host, "member list").await?;
        let own = self.number(host);
        require(rows(&members).any(|row| row["number"] == own), "the invited member is not listed")?;
        for unused in rows(&members).filter(|row| row["role"] == "invited" && row["number"] != own) {
            self.remote(host, &format!("member remove {}", unused["number"])).await?;
        }
        Ok(())
    }

    async fn lead(&mut self, host: Host) -> Result<(), Error> {
        self.remote(host, "member transfer-leader {member}").await?;
        let leader = self.harness.cluster.leader(LIMIT).await?;
        require(leader == self.name(host), format!("{leader} leads"))
    }

    async fn new_group(&mut self, host: Host, line: &str) -> Result<(), Error> {
        self.group = parse(&self.local(host, line).await?)?["raft_group"].as_str().map(str::to_owned);
        Ok(())
    }

    async fn restore(&mut self, host: Host) -> Result<(), Error> {
        let result = self.new_group(host, "backup restore saved.backup --json").await;
        // The killed command had finished its work, but had not printed the group's ID.
        if result.as_ref().is_err_and(|error| error.to_string().contains("move its files aside")) {
            self.shell(host, "mv {host}/data {host}/data.first").await?;
        }
        result
    }

    fn configure(&mut self, host: Host, config: Config) -> Result<(), Error> {
        let mut placement = self.placement(host);
        let mut entry = Entry::Nothing;
        match config {
            Config::WithoutToken => return self.harness.cluster.set_entry(&self.name(host), &entry),
            Config::Bootstrap => entry = Entry::Bootstrap,
            Config::Voter => entry = Entry::Token(self.invited.take().unwrap_or_default(), Joins::AsVoter),
            Config::Learner => {
                entry = Entry::Token(self.invited.take().unwrap_or_default(), Joins::AsLearner)
            }
            Config::Restored => self.numbers.extend([(host, RESTORED)]),
            Config::NewAddress => placement.address = self.placement(host + 100).address,
            Config::MovedData => placement.data.set_file_name("moved"),
        }
        let tls = placement.data.with_file_name("tls");
        self.harness.cluster.place_next(placement);
        self.harness.cluster.enroll(self.number(host), tls, &entry).map(drop)
    }

    fn install(&mut self, host: Host, release: Release) -> Result<(), Error> {
        let campaign = self.campaign;
        let binary: &Path = match release {
            Release::Current => &campaign.options.binary,
            Release::Previous => {
                campaign.previous.as_ref().ok_or_else(|| Error::Setup("--previous is missing".to_owned()))?
            }
        };
        self.harness.cluster.use_binary(binary);
        if let Ok(member) = self.member(host) {
            member.program.set_binary(binary);
        }
        Ok(())
    }

    /// Polls often, so that the step ends while a new member is still catching up.
    async fn applies_beyond(&mut self, host: Host, index: u64) -> Result<(), Error> {
        let endpoint = self.member(host)?.endpoint.clone();
        let started = Instant::now();
        while self.member(host)?.program.is_running() && started.elapsed() < LIMIT {
            let applied =
                self.interruptible(false, admin::status(&endpoint)).await?.map_or(0, |status| status.applied);
            if applied > index {
                return self.note(&format!("  applied {applied}"));
            }
            self.pause(Duration::ZERO).await?;
        }
        Err(failure(format!("the member has applied nothing beyond index {index}")))
    }

    async fn stop(&mut self, names: &[String]) -> Result<(), Error> {
        for name in names {
            let started = Instant::now();
            let mut signalled = None;
            while self.running().contains(name) {
                require(started.elapsed() < LIMIT, format!("{name} still runs"))?;
                // One signal for each process: a kill may have brought another, and a second signal would cut
                // the shutdown short.
                let program = &mut self.harness.cluster.member(name)?.program;
                if std::mem::replace(&mut signalled, program.id()) != program.id() {
                    program.ask_to_stop()?;
                }
                self.pause(Duration::ZERO).await?;
            }
            // A process that has only just started has no signal handler, and thus no exit code.
            let program = &mut self.harness.cluster.member(name)?.program;
            let status = program.wait(LIMIT).await?;
            if status.code().is_some_and(|code| code != 0) {
                return Err(program.ended(status));
            }
        }
        Ok(())
    }

    pub(super) async fn observe(&mut self, host: Host, condition: Condition) -> Result<(), Error> {
        let number = self.number(host);
        let members = self.harness.cluster.names().len();
        match condition {
            Condition::Healthy => {
                let cli = self.member(host)?.cli();
                let status = self.command(cli, host, "status", false).await?;
                require(status.lines().next().is_some_and(|line| line.ends_with(": healthy")), status)
            }
            Condition::Votes | Condition::OwnsNothing => {
                let list = self.query(host, "member list").await?;
                let row = rows(&list).find(|row| row["number"] == number).unwrap_or(&Value::Null);
                let holds =
                    if condition == Condition::Votes { row["voter"] == true } else { row["bays"] == 0 };
                require(
                    holds,
                    format!("member {number} has the role {} and {} clusters", row["role"], row["bays"]),
                )
            }
            Condition::Keys(count) => {
                let status = self.query(host, "secrets status").await?;
                require(
                    rows(&status["keys"]).map(|key| rows(&key["members"]).count()).eq(vec![members; count]),
                    status.to_string(),
                )
            }
            Condition::Rotated => {
                let status = self.query(host, "secrets status").await?;
                require(
                    rows(&status["keys"]).filter(|key| key["data_keys"] != 0).count() == 1,
                    status.to_string(),
                )
            }
        }
    }
}

pub(super) fn parse(output: &str) -> Result<Value, Error> {
    serde_json::from_str(output)
        .map_err(|error| Error::Setup(format!("a command printed no JSON: {error}: {output}")))
}

pub(super) fn rows(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
