//! The two documented ways to a new Raft group with the old data: `jeroboam recover` and
//! `jeroboam backup restore`.
//!
//! Both end with one running voter. The caller adds further members.

use std::path::Path;

use serde::{Deserialize, de::DeserializeOwned};

use super::{COMMAND, Cluster, Placement, config::Entry, text};
use crate::{Error, process::stdout};

/// The JSON output of `recover`.
#[derive(Deserialize)]
struct Recovered {
    raft_group: String,
    /// Older releases do not report it.
    #[serde(default)]
    last_term: u64,
    last_index: u64,
}

/// The JSON output of `backup restore`.
#[derive(Deserialize)]
struct Restored {
    raft_group: String,
}

impl Cluster {
    /// Kills all members.
    pub async fn kill_all(&mut self) -> Result<(), Error> {
        for member in &mut self.members {
            member.program.kill().await?;
        }
        Ok(())
    }

    /// Returns the term and the index of the last entry of a stopped member, or `None` if its data directory
    /// is unusable.
    pub async fn last_entry(&self, name: &str) -> Option<(u64, u64)> {
        let found: Recovered = parse("recover", &self.tell(name, &["recover", "--json"]).await.ok()?).ok()?;
        Some((found.last_term, found.last_index))
    }

    /// Returns whether a member has found that the leader lacks entries which it has committed.
    pub fn has_conflict(&self, name: &str) -> bool {
        self.find(name).is_ok_and(|member| member.data.join("CONFLICT").exists())
    }

    /// Makes one member the only voter of a new group, starts it and removes the others. All members must be
    /// stopped.
    pub async fn recover(&mut self, name: &str) -> Result<(), Error> {
        let recovered: Recovered =
            parse("recover", &self.tell(name, &["recover", "--yes", "--json"]).await?)?;
        self.group = Some(recovered.raft_group);
        self.start_new_group(name).await?;
        for old in self.names().into_iter().filter(|old| old != name) {
            self.remove(&old).await?;
        }
        Ok(())
    }

    /// Restores a backup on a new host, by that host's clock, and starts the member. All old members must be
    /// stopped. Returns its name.
    pub async fn restore(&mut self, backup: &Path, host: Placement) -> Result<String, Error> {
        let number =
            (self.members.iter().map(|member| member.number).max().unwrap_or(0) / 1000 + 1) * 1000 + 1;
        let environment = host.environment.clone();
        let name = format!("n{number}");
        self.place_next(host);
        let member = self.make(&name, number)?;
        self.configure(&member, &Entry::Nothing)?;
        let mut command = member.cli().command(&[
            "backup",
            "restore",
            &text(backup),
            "--member",
            &number.to_string(),
            "--json",
        ]);
        command.envs(environment);
        let output = stdout(command, COMMAND).await?;
        self.group = Some(parse::<Restored>("backup restore", &output)?.raft_group);
        self.members = vec![member];
        self.publish();
        self.start_new_group(&name).await?;
        Ok(name)
    }

    async fn start_new_group(&mut self, name: &str) -> Result<(), Error> {
        let directory = self.certify(self.find(name)?.number).await?;
        self.member(name)?.use_certificate(directory)?;
        self.set_entry(name, &Entry::Nothing)?;
        self.restart(name).await
    }
}

fn parse<T: DeserializeOwned>(command: &str, output: &str) -> Result<T, Error> {
    serde_json::from_str(output).map_err(|error| Error::Program {
        program: format!("jeroboam {command}"),
        reason: format!("{error}: {output}"),
    })
}
