//! The three members.

use std::{
    fs,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use testkit::{
    Group,
    group::{Member, Settings, Token},
};

use crate::{Failure, rest::TOKEN};

/// REST ports; the peer ports are one higher. Not those of `make up`, so that both can run.
const PORTS: [u16; 3] = [9551, 9561, 9571];

/// All members. Dropping this kills them.
pub(crate) struct Members {
    directory: PathBuf,
    group: Group,
}

impl Members {
    /// Creates the directory, the tokens and the certificates.
    pub(crate) async fn prepare(directory: &Path) -> Result<Self, Failure> {
        let binary = std::env::current_exe().map_err(text)?.with_file_name("jeroboam");
        let builder = Group::builder(&binary, directory).token(Token::new(TOKEN, "demo", "alice", "admin"));
        let builder = PORTS.into_iter().fold(builder, |builder, port| builder.member_at("127.0.0.1", port));
        Ok(Self { directory: directory.to_owned(), group: builder.build().await.map_err(text)? })
    }

    /// Starts a member for the first time. Returns the time until it was ready.
    pub(crate) async fn add(&mut self, number: u64) -> Result<Duration, Failure> {
        let started = Instant::now();
        self.group.add(index(number)?).await.map_err(text)?;
        Ok(started.elapsed())
    }

    /// Restarts a member on its data directory. Returns the time until it was ready.
    pub(crate) async fn start_again(&mut self, number: u64) -> Result<Duration, Failure> {
        let started = Instant::now();
        self.group.spawn(index(number)?, &Settings::new()).map_err(text)?;
        self.group.ready(index(number)?).await.map_err(text)?;
        Ok(started.elapsed())
    }

    /// Runs a CLI command against one member.
    pub(crate) async fn on(&self, number: u64, arguments: &[&str]) -> Result<String, Failure> {
        self.group.command(index(number)?, arguments).await.map_err(text)
    }

    /// Sends SIGKILL and waits for the process to exit.
    pub(crate) async fn kill(&mut self, number: u64) -> Result<(), Failure> {
        self.group.program(index(number)?).map_err(text)?.kill().await.map_err(text)
    }

    /// Sends SIGTERM to all members and waits for them to exit.
    pub(crate) async fn stop(&mut self) -> Result<Duration, Failure> {
        let started = Instant::now();
        self.group.stop().await.map_err(text)?;
        Ok(started.elapsed())
    }

    /// Returns the member with this ID.
    pub(crate) fn get(&self, number: u64) -> Result<&Member, Failure> {
        self.group.member(index(number)?).map_err(text)
    }

    /// Returns the REST addresses of all other members.
    pub(crate) fn addresses_without(&self, number: u64) -> Vec<String> {
        (1..).zip(self.addresses()).filter(|(other, _)| *other != number).map(|(_, address)| address).collect()
    }

    /// Returns the REST addresses of all members.
    pub(crate) fn addresses(&self) -> Vec<String> {
        self.group.members().iter().map(|member| member.address.clone()).collect()
    }

    /// Deletes the demo's directory.
    pub(crate) fn remove_directory(&self) -> Result<(), Failure> {
        fs::remove_dir_all(&self.directory).map_err(|error| format!("{}: {error}", self.directory.display()))
    }
}

fn index(number: u64) -> Result<usize, Failure> {
    number.try_into().map_err(text)
}

fn text(error: impl ToString) -> Failure {
    error.to_string()
}
